internal import ApusPrimitives

/// CREATE, and INSERT with a query.
extension Decider {
    func decide(_ create: Create) throws -> Decision {
        let (old, place) = (catalog.source(create.name.name), create.name.place)
        let oldQuery = old.flatMap { catalog.writers(of: $0).first { !$0.isInsert } }
        let isTerminated = old?.isDerived == true && oldQuery == nil
        let unchanged = Decision(
            keptQuery: oldQuery, subject: old,
            message:
                "\(old?.title ?? "") exists already\(isTerminated ? ", and its query was terminated" : "")"
        )
        if let old {
            if create.mayExist
                || statement.repeats(old.text) && (!create.mayReplace || isTerminated)
            {
                return unchanged
            }
            guard create.mayReplace, !isTerminated else {
                throw SQLError(
                    "\(old.title) exists with another definition; \(isTerminated ? "" : "use CREATE OR REPLACE, or ")first \(old.removal)",
                    at: place)
            }
        }
        let binder = try create.query.map { select throws(SQLError) in
            try bind(select, in: oldQuery?.dialect ?? dialect)
        }
        let source = try source(of: create, binder, replacing: old)
        // The same text can mean more columns, once a source or a schema has them.
        if let old, statement.repeats(old.text), old.columns == source.columns { return unchanged }
        var (entry, decision) = (
            blank,
            Decision(
                subject: source, message: "\(old == nil ? "created" : "replaced") \(source.title)")
        )
        entry.source = source
        if let old, !source.extends(old) {
            throw SQLError(
                "OR REPLACE can only add value columns at the end of \(old.title), unless it is DELIMITED; for other changes, first \(old.removal)",
                at: place)
        }
        if let binder {
            let plan = try StreamPlan(binder, sink: source, Surroundings(binder.rules, world))
            try plan.sink?.requireWritable(at: place)
            if let oldQuery { try requireSameState(binder, plan, as: oldQuery, at: place) }
            let id =
                oldQuery?.id
                ?? "\(source.isTable ? "CTAS" : "CSAS")_\(Self.plain(source.name))_\(catalog.revision)"
            entry.query = try query(id, binder, into: source, isInsert: false, replacing: oldQuery)
            (decision.sink, decision.isNewQuery) = (plan.sink, oldQuery == nil)
            decision.keptQuery = oldQuery
            decision.message += " with the query \(id)"
        }
        (decision.entry, decision.topic) = (
            entry, try topic(of: source, create, model: binder?.sources[0].topic)
        )
        return decision
    }

    func insert(_ select: Select, into target: PlacedName, _ properties: Properties)
        throws(SQLError) -> Decision
    {
        let sink = try writable(target)
        if let same = catalog.queries.first(where: { statement.repeats($0.text) }) {
            return Decision(subject: sink.source, message: "the query \(same.id) exists already")
        }
        if startScript != nil, catalog.hasOutlived(statement, of: sink.source) {
            return skipping(for: sink.source, "terminated")
        }
        let binder = try bind(select, in: dialect)
        guard !sink.source.isTable, !binder.makesTable else {
            throw SQLError(
                "INSERT … SELECT adds a stream to a stream; for a table, use CREATE TABLE … AS",
                at: target.place)
        }
        try binder.convert(binder.arrangeColumns(), to: sink.source)
        _ = try StreamPlan(binder, sink: sink.source, Surroundings(binder.rules, world))
        let id = properties[.queryID]?.text.uppercased() ?? "INSERTQUERY_\(catalog.revision)"
        guard !id.isEmpty, id == Self.plain(id) else {
            throw statement.error("a QUERY_ID has up to 40 letters, digits and underscores")
        }
        var entry = blank
        entry.query = try query(id, binder, into: sink.source, isInsert: true, replacing: nil)
        return Decision(
            sink: sink, isNewQuery: true, entry: entry, subject: sink.source,
            message: "created the query \(id)")
    }

    // MARK: Queries

    private func requireSameState(
        _ binder: Binder, _ plan: StreamPlan, as old: PersistentQuery, at place: TextPlace
    ) throws(SQLError) {
        let difference =
            try plan.difference(from: StreamPlan(old, in: world))
            ?? binder.joinedTable(readBeyond: old.columnCounts[0]).map {
                "what it reads of \($0.title), whose stored rows lack the newer columns"
            }
        guard let difference else { return }
        throw SQLError(
            "OR REPLACE keeps a query's state, so it cannot change \(difference); first \(old.sink.removal), or use another name",
            at: place)
    }

    private func bind(_ select: Select, in dialect: SQLDialect) throws(SQLError) -> Binder {
        guard select.source != nil, select.limit == nil else {
            throw SQLError("a persistent query has FROM, and no LIMIT", at: select.place)
        }
        let sources = try select.sources.map { source throws(SQLError) in
            if source.isTopic {
                throw SQLError(
                    "a persistent query reads streams and tables; declare one on this topic",
                    at: source.place)
            }
            return try catalog.requireSource(PlacedName(name: source.topic, place: source.place))
        }
        let binder = try Binder(select, sources: sources, Rules(dialect), isStreaming: true)
        try binder.requireStreamable()
        return binder
    }

    private func query(
        _ id: String, _ binder: Binder, into sink: DeclaredSource, isInsert: Bool,
        replacing old: PersistentQuery?
    )
        throws(SQLError) -> PersistentQuery
    {
        let others = catalog.queries.filter { $0.job != old?.job }
        if others.contains(where: { $0.id == id }) {
            throw statement.error("another query has the id \(id); TERMINATE it first")
        }
        if let rival = others.first(where: {
            $0.sink.topic == sink.topic && ($0.sink.isTable || sink.isTable)
        }) {
            throw statement.error(
                "\(rival.id) writes to \(sink.topic), and a table has its topic to itself; choose another KAFKA_TOPIC"
            )
        }
        if old == nil { try requireNoPredecessor(from: binder.sources[0], into: sink) }
        var upstream = Set(binder.sources.map(\.topic))
        for query in catalog.queriesInOrder.joined().reversed()
        where upstream.contains(query.sink.topic) {
            upstream.formUnion(query.sources.map(\.topic))
        }
        if upstream.contains(sink.topic) {
            throw statement.error(
                "the query would read its own results from the topic \(sink.topic)")
        }
        return PersistentQuery(
            id: id, job: old?.job ?? blank.jobName(of: id, in: catalog),
            text: statement.text,
            sources: binder.sources, sink: sink, isInsert: isInsert, starts: old?.starts ?? [],
            sinkPartitions: old?.sinkPartitions,
            planVersion: old?.planVersion ?? PersistentQuery.planVersion(of: dialect),
            rebuild: old?.rebuild)
    }

    /// For the names of groups and topics.
    private static func plain(_ name: String) -> String {
        String(
            name.uppercased().prefix(40).map {
                $0.isASCII && ($0.isLetter || $0.isNumber) ? $0 : "_"
            })
    }

    // MARK: Sources

    private func source(of create: Create, _ binder: Binder?, replacing old: DeclaredSource?)
        throws -> DeclaredSource
    {
        let (properties, name, place) = (
            create.properties, create.name.name.declared, create.name.place
        )
        if let binder, binder.makesTable != create.isTable {
            let kind = binder.makesTable ? "table" : "stream"
            throw SQLError(
                "this query's result is a \(kind); write CREATE \(kind.uppercased())", at: place)
        }
        let first = binder?.sources[0]
        var columns = try binder?.arrangeColumns() ?? create.columns
        let keepsKeyFormat = first?.keyFormat.kind != .absent || columns.first?.role != .key
        guard let topic = properties[.topic]?.text ?? (binder == nil ? nil : name),
            let valueFormat = try properties.format(isKey: false, inherited: first?.valueFormat)
        else {
            throw SQLError(
                "\(name) needs a topic and a format, as in WITH (KAFKA_TOPIC = 'orders', VALUE_FORMAT = 'JSON')",
                at: place)
        }
        let keyFormat =
            try properties.format(isKey: true, inherited: keepsKeyFormat ? first?.keyFormat : nil)
            ?? SQLFormat(.kafka)
        var source = DeclaredSource(
            name: name, isTable: create.isTable, isReadOnly: create.isReadOnly,
            isDerived: binder != nil, topic: topic,
            columns: [], keyFormat: keyFormat, valueFormat: valueFormat, text: statement.text)
        for (role, format) in [(SQLColumn.Role.key, keyFormat), (.value, valueFormat)]
        where binder == nil && format.kind.usesRegistry
            && !columns.contains(where: { $0.role == role })
        {
            let subject = source.subject(isKey: role == .key)
            guard let fields = subjects[subject] else {
                // A declaration that exists keeps the type that it has given to a `uint64`.
                let isStrict =
                    old.map {
                        $0.columns.contains { $0.type.hasPart(.decimal(precision: 20, scale: 0)) }
                    }
                    ?? (dialect == .postgres)
                throw SubjectNeeded(
                    subject: subject, format: format.reading(strictly: isStrict),
                    isKey: role == .key)
            }
            if fields.isEmpty, role == .value {
                throw SQLError(
                    "the registry has no columns under \(subject); declare them", at: place)
            }
            columns += fields.map { SQLColumn($0, role) }
        }
        source.columns = columns.filter { $0.role == .key } + columns.filter { $0.role != .key }
        source.window = create.query?.window.map {
            DeclaredSource.Window(
                kind: $0.advance == nil ? .session : $0.advance == $0.size ? .tumbling : .hopping,
                size: $0.size)
        }
        source.skipsSchemaErrors = try properties.flag(.skipsSchemaErrors)
        try setTime(of: &source, properties)
        try check(source, at: place)
        return source
    }

    private func check(_ source: DeclaredSource, at place: TextPlace) throws(SQLError) {
        var names: Set<ExactString> = []
        for column in source.columns {
            if (DeclaredSource.placeFields + DeclaredSource.windowFields).contains(where: {
                $0.name == column.name
            }) {
                throw SQLError(
                    "the name \(column.name) is reserved; give that column another", at: place)
            }
            guard names.insert(column.name.exact).inserted else {
                throw SQLError("two columns are called \(column.name)", at: place)
            }
            if column.role == .key, column.type.hasMap {
                throw SQLError("the key \(column.name) cannot have a MAP", at: place)
            }
        }
        if source.columns.isEmpty {
            throw SQLError(
                "\(source.title) needs a list of columns, such as (id INT, name STRING), because \(source.valueFormat.kind.rawValue) has no schema",
                at: place)
        }
        guard source.columns.contains(where: { $0.role == .value }) else {
            throw SQLError("\(source.title) needs a column that is not in its key", at: place)
        }
        if source.isTable, source.keyCount == 0 {
            throw SQLError(
                "\(source.title) needs a key, such as (id STRING PRIMARY KEY)", at: place)
        }
        if source.topic.hasPrefix(catalog.name + "-"), !source.isReadOnly {
            throw SQLError(
                "topics that begin with \(catalog.name)- belong to the catalog; only a SOURCE can have one",
                at: place)
        }
        _ = try SourceCoder(source, at: place)
    }

    private func setTime(of source: inout DeclaredSource, _ properties: Properties) throws(SQLError)
    {
        source.timePattern = properties[.timestampPattern]?.text
        guard let (text, place) = properties[.timestamp] else {
            if let pattern = properties[.timestampPattern] {
                throw SQLError("TIMESTAMP_FORMAT needs TIMESTAMP", at: pattern.place)
            }
            return
        }
        let (names, quoted) = (
            source.columns.map(\.name),
            (try? Lexer.tokens(of: text))?.first { $0.kind == .quotedName }
        )
        let name = Name(quoted?.text ?? text, isQuoted: quoted != nil)
        guard let index = name.index(amongDeclared: names) else {
            throw SQLError(
                "there is no column \(name.declared)\(text.hint(among: names))", at: place)
        }
        let type = source.columns[index].type
        guard type == .string || source.timePattern == nil && [.bigint, .timestamp].contains(type)
        else {
            throw SQLError(
                "the column for TIMESTAMP is a BIGINT, a TIMESTAMP, or a STRING with a TIMESTAMP_FORMAT or in ISO 8601",
                at: place)
        }
        source.timeColumn = names[index]
    }

    private func topic(of source: DeclaredSource, _ create: Create, model: String?) throws(SQLError)
        -> Decision.Topic
    {
        let (properties, window) = (create.properties, create.query?.window)
        let retention =
            try properties.number(.retention, in: -1...1 << 44).map(Int64.init) ?? window?.retention
        if let retention, retention >= 0 {
            guard !source.isTable || window != nil else {
                throw statement.error(
                    "a table without windows keeps all its rows; leave RETENTION_MS out")
            }
            guard retention >= max((window?.size ?? 0) + (window?.grace ?? 0), 1) else {
                throw statement.error(
                    "the retention must be above zero, and at least a window's size plus its grace period"
                )
            }
        }
        return Decision.Topic(
            name: source.topic, partitions: try properties.number(.partitions, in: 1...100_000),
            replicas: try properties.number(.replicas, in: 1...Int(Int16.max)),
            isCompacted: source.isTable,
            retention: retention ?? (source.isTable ? -1 : nil), model: model,
            lacksRetention: window != nil && retention == nil)
    }
}
