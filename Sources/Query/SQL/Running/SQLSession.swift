package import ApusPrimitives

/// What a statement gives, piece by piece.
package enum SQLOutput {
    /// Comes first, with the columns that are known before any row.
    case columns([String])
    /// Never empty.
    case rows([SQLRow])
    /// Something was passed over. A query that ends gives these last.
    case warning(String)
    /// What a statement has done, or what it has to say beside its rows.
    case message(String)
}

/// Runs statements that read topics, one after another, and keeps what `SET` has said.
package struct SQLSession {
    package typealias Receive = nonisolated(nonsending) (SQLOutput) async throws -> Void

    package var settings = SessionSettings()
    /// How many threads may fill batches of columns. With 1, a query starts no task.
    package var threads = 1
    /// Without columns, the row evaluator reads every record. Tests compare the two ways.
    package var usesColumns = true
    /// Whether errors may name this topic, and what is declared on it.
    package var mayDescribe: (String) -> Bool = { _ in true }
    /// The caller keeps these two up to date.
    package var catalog = SQLCatalog(named: "")
    package var schemas: (any SQLSchemas)?
    let topics: any SQLTopics
    private let clock: any Clock
    private let files: any FileSystem
    let memory: MemoryBudget
    package let isStopped: () -> Bool

    /// - Parameters:
    ///   - memory: the bytes that a query may hold, and the setting that its error names.
    ///   - isStopped: once it is true, the statement ends with `CancellationError`.
    package init(
        _ topics: any SQLTopics, clock: any Clock, files: any FileSystem,
        memory: (limit: Int, setting: String), isStopped: @escaping () -> Bool
    ) {
        self.isStopped = isStopped
        (self.topics, self.clock, self.files) = (topics, clock, files)
        self.memory = MemoryBudget(limit: memory.limit, setting: memory.setting)
    }

    /// The settings that have an effect, by ksqlDB's names.
    package var properties: [(name: String, value: String)] {
        [("ksql.service.id", catalog.name)] + settings.properties
    }

    /// Throws the mistakes that can be found without reading anything. A SET takes effect.
    package mutating func check(_ statement: SQLStatement) throws(SQLError) {
        _ = try settings.apply(statement)
        guard case .select(let select) = statement.kind, try streamPlan(of: statement) == nil else {
            return
        }
        // Only the records tell which source a name belongs to.
        if readsTopics(select), select.emitPlace == nil, select.needsNames { return }
        _ = try plan(select)
    }

    /// Such as "; did you mean orders?", or empty.
    package nonisolated(nonsending) func hint(forTopic name: String) async -> String {
        name.hint(among: ((try? await topics.names()) ?? []).filter(mayDescribe))
    }

    // MARK: Declared sources

    /// The streams and tables that a SELECT reads, also through subqueries; none if it reads topics.
    package func declaredSources(of statement: SQLStatement) -> [DeclaredSource] {
        if case .select(let select) = statement.kind {
            select.storedSources.compactMap(catalog.source)
        } else {
            []
        }
    }

    /// The columns of a SELECT's result; nil unless it reads streams or tables.
    package func resultFields(of statement: SQLStatement) throws(SQLError) -> [SQLField]? {
        guard case .select(let select) = statement.kind else { return nil }
        let fields = try bind(select)?.resultFields.map { SQLField($0.name, $0.type.shown) }
        return select.isExplained && fields != nil ? [SQLField(PlanText.column, .string)] : fields
    }

    /// The plan of a push query that only a stream job can run; nil for any other statement.
    package func streamPlan(
        of statement: SQLStatement, counting failures: ExpressionFailures = ExpressionFailures()
    )
        throws(SQLError) -> StreamPlan?
    {
        guard case .select(let select) = statement.kind, statement.follows,
            select.featureOfJobs != nil || select.groupsTable(in: catalog),
            let binder = try bind(select)
        else { return nil }
        try binder.requireStreamable()
        return try StreamPlan(binder, sink: nil, surroundings(of: select), failures)
    }

    /// nil if the query reads topics.
    func bind(_ select: Select) throws(SQLError) -> Binder? {
        try BoundStatement(
            catalog.resolving(select, in: settings.dialect), in: catalog, Rules(settings.dialect))?
            .main
    }

    // MARK: Running

    package nonisolated(nonsending) mutating func run(_ statement: SQLStatement, _ receive: Receive)
        async throws
    {
        switch statement.kind {
        case .set:
            if let warning = try settings.apply(statement) { try await receive(.warning(warning)) }
        case .select(let select) where select.isPrint:
            let keys = select.source.flatMap { PrintedKeys(of: $0.topic, in: catalog) }
            try await run(select) { output in
                guard let keys, case .rows(let rows) = output else {
                    return try await receive(output)
                }
                try await receive(.rows(rows.map(keys.decode)))
            }
        case .select(let select): try await run(select, receive)
        case .describe(let source): try await describe(source, receive)
        case .show(.topics):
            guard let names = try await topics.names() else {
                throw SQLError.unsupported("SHOW TOPICS on an EventLog", at: statement.place)
            }
            try await receive(.columns(["topic"]))
            let shown = names.filter { !$0.hasPrefix("__") && !$0.hasPrefix(catalog.name + "-") }
                .sortedByBytes()
            if !shown.isEmpty {
                try await receive(
                    .rows(shown.map { SQLRow(columns: ["topic"], values: [.string($0)]) }))
            }
        default: throw statement.error("this statement needs a catalog", .unsupported)
        }
    }

    func readsTopics(_ select: Select) -> Bool {
        select.storedSources.contains { catalog.source($0) == nil }
    }

    private func surroundings(of select: Select) -> Surroundings {
        // A query that ends has one time, so that all rows are judged alike.
        let start = select.emitPlace == nil ? clock.wall().rawValue : nil
        let rules = Rules(settings.dialect, readsTopics: readsTopics(select))
        return Surroundings(rules: rules, files: files) { [clock] in start ?? clock.wall().rawValue
        }
    }

    /// - Parameter facts: by the names of the stored sources.
    func plan(_ select: Select, facts: [Name: SourceFacts] = [:]) throws(SQLError) -> StatementPlan
    {
        try select.requireNoJob()
        return try StatementPlan(select, in: catalog, surroundings(of: select)) {
            facts[$0.topic] ?? SourceFacts()
        }
    }

    nonisolated(nonsending) func withTopics(_ plan: Plan) async throws -> Plan {
        guard !plan.sources.isEmpty else { return plan }
        var plan = plan
        plan.sources[0].scan.startsAtEnd =
            plan.follows && !plan.hasStart && settings.startsAtEarliest != true
        guard let names = try await topics.names() else { return plan }
        for (index, source) in plan.sources.enumerated() where source.written.isStored {
            guard let found = source.written.topic.index(in: names) else {
                let name = source.scan.topic
                let hint = name.hint(
                    among: names
                        + (source.coder == nil
                            ? catalog.showing(mayDescribe).sources.map(\.name) : []))
                throw SQLError(
                    "there is no topic \(name)\(hint.isEmpty ? "; SHOW TOPICS lists them" : hint)",
                    at: source.written.place, .unknownTopic)
            }
            plan.sources[index].scan.topic = names[found]
        }
        return plan
    }

    nonisolated(nonsending) func run(_ select: Select, _ receive: Receive) async throws {
        var plans = try await plan(select, facts: facts(for: select))
        plans.main = try await withTopics(plans.main)
        for index in plans.parts.indices {
            plans.parts[index].plan = try await withTopics(plans.parts[index].plan)
        }
        if select.isExplained {
            try await receive(.columns([PlanText.column]))
            return try await receive(.rows(PlanText(plans, usesColumns: usesColumns).rows))
        }
        var pipeline = try Pipeline(plans.main, memory, isStopped: isStopped)
        try await receive(.columns(plans.main.columnNames))
        var correlated: [CorrelatedQuery] = []
        var warnings: [String] = []
        do {
            warnings += try await storeSubqueries(of: plans, for: pipeline.evaluation, &correlated)
            warnings += try await run(&pipeline, of: plans, receive)
        } catch {
            throw correlated.lazy.compactMap(\.error).first ?? error
        }
        warnings += correlated.flatMap { $0.takeWarnings() }
        var seen: Set<ExactString> = []
        for warning in warnings where seen.insert(warning.exact).inserted {
            try await receive(.warning(warning))
        }
    }

    /// Gives the pipeline all its sources. Returns its last warnings, and those of the subqueries that it has run.
    nonisolated(nonsending) func run(
        _ pipeline: inout Pipeline, of plans: StatementPlan, _ receive: Receive
    )
        async throws -> [String]
    {
        let plan = pipeline.plan
        if plan.sources.isEmpty { try pipeline.addEmptyRow() }
        let warnings = try await read(plan.readingOrder[...], of: plans, into: &pipeline, receive)
        for join in plan.joins.indices {
            try await feed(pipeline.unmatchedRows(of: join), &pipeline, receive) {
                try $0.add(unmatched: $1, of: join)
            }
        }
        try await feed(pipeline.endInput(), &pipeline, receive) { try $0.emit($1) }
        try pipeline.results.finish()
        try await handOver(&pipeline, receive)
        return warnings + pipeline.takeWarnings(isAtEnd: true)
    }

    /// Gives the pipeline these sources. Returns the warnings of the subqueries among them.
    nonisolated(nonsending) func read(
        _ sources: ArraySlice<Int>, of plans: StatementPlan, into pipeline: inout Pipeline,
        _ receive: Receive
    ) async throws -> [String] {
        let plan = pipeline.plan
        var warnings: [String] = []
        pipeline.schemas = schemas
        for source in sources where !pipeline.results.isComplete {
            if let part = plans.part(for: plan.sources[source].written.query) {
                warnings += try await read(part, of: plans, as: source, into: &pipeline, receive)
            } else if plan.sources[source].written.function != nil {
                try await feed(pipeline.generatedRows(of: source), &pipeline, receive) {
                    try $0.add(generated: $1, of: source)
                }
            } else {
                try await read(source, into: &pipeline, receive)
                try await feed(pipeline.endSource(), &pipeline, receive) {
                    try $0.add(entry: $1, of: source)
                }
            }
            try pipeline.requireAbsences(in: source)
        }
        return warnings
    }
}
