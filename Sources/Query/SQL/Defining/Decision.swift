package import ApusPrimitives

/// What a statement that writes comes to. Its caller carries it out.
package struct Decision {
    /// A topic that must exist.
    package struct Topic {
        package let name: String
        package let partitions: Int?
        package let replicas: Int?
        package let isCompacted: Bool
        /// In milliseconds, or -1 for no limit.
        package let retention: Int64?
        /// The input whose settings a new topic gets where the statement has none.
        package let model: String?
        /// Whether it has windows, and the statement does not say how long they stay.
        package let lacksRetention: Bool
    }

    /// What holds instead if this topic has records.
    package var ifTopicHasRecords: (topic: String, decision: () -> Decision)?
    package var topic: Topic?
    /// What is going to be written. Its schemas have to be registered.
    package var sink: SourceCoder?
    /// For the sink.
    package var rows: [(columns: [SQLValue], time: Int64?)] = []
    /// Whether the entry's query still needs its starts.
    package var isNewQuery = false
    /// The query of a definition that is repeated or replaced. It keeps its position.
    package var keptQuery: PersistentQuery?
    package var entry: CatalogEntry?
    /// It is deleted before the entry is written, unless that is only a first step.
    package var deletedTopic: String?
    /// Whether the statement has to be decided again once the entry counts.
    package var isFirstStep = false
    /// The stream or table that the statement is about.
    package var subject: DeclaredSource?
    package var message: String
    package var warning: String?
    /// Whether the statement is skipped, although its subject does not exist.
    package var leavesSubjectMissing = false
}

/// Checks a statement that writes against the catalog, and decides what it does. Performs no I/O.
///
/// A definition that the catalog has already changes nothing, so every instance can run the same file at each start.
package struct Decider {
    /// Thrown if columns are left to the registry. The caller adds them to `subjects`, and asks again.
    package struct SubjectNeeded: Error {
        package let subject: String
        package let format: SQLFormat
        package let isKey: Bool
    }

    let statement: SQLStatement
    let catalog: SQLCatalog
    let world: World
    /// For what is new. A query that exists keeps its own.
    package var dialect = SQLDialect.postgres
    /// Empty for a subject that does not exist. The names of topics are ASCII.
    package var subjects: [String: [SQLField]] = [:]
    /// The script that has the statement, if that runs at each start of an instance.
    package var startScript: [SQLStatement]?
    /// An entry that changes nothing yet.
    let blank: CatalogEntry

    package init(_ statement: SQLStatement, _ catalog: SQLCatalog, _ world: World) {
        (self.statement, self.catalog, self.world) = (statement, catalog, world)
        blank = CatalogEntry(after: catalog, random: world.random)
    }

    package func decide() throws -> Decision {
        switch statement.kind {
        case .create(let create):
            startScript != nil ? try decideAtStart(create) : try decide(create)
        case .insert(let target, let select, let properties):
            try insert(select, into: target, properties)
        case .insertValues(let target, let columns, let rows):
            try insert(rows, as: columns, into: target)
        case .drop(let drop): try decide(drop)
        case .terminate(let name): try terminate(name)
        case .select, .show, .describe, .explain, .set:
            throw statement.error("this statement changes nothing")
        case .connector: throw statement.error("the catalog has no connectors")
        }
    }

    // MARK: DROP and TERMINATE

    private func decide(_ drop: Drop) throws(SQLError) -> Decision {
        if drop.mayBeMissing, catalog.source(drop.name.name) == nil {
            return Decision(message: "there is no \(drop.name.name.declared) to drop")
        }
        let advice =
            drop.deletesTopic
            ? "apus topic delete removes a topic that was kept"
            : "SHOW STREAMS and SHOW TABLES list them"
        let (source, place) = (
            try catalog.requireSource(drop.name, advice: advice), drop.name.place
        )
        guard source.isTable == drop.isTable else {
            throw SQLError(
                "write DROP \(source.isTable ? "TABLE" : "STREAM") for \(source.title)", at: place)
        }
        let users = catalog.readers(of: source) + catalog.writers(of: source).filter(\.isInsert)
        guard users.isEmpty else {
            throw SQLError(
                "\(source.title) is in use; first TERMINATE \(users.map(\.id).joined(separator: " and "))",
                at: place)
        }
        if drop.deletesTopic,
            let keeper = catalog.sources.first(where: {
                $0.topic == source.topic && ($0.isReadOnly || $0 != source)
            })
        {
            throw SQLError(
                "the topic \(source.topic) cannot be deleted, because \(keeper.title) \(keeper.isReadOnly ? "is a SOURCE" : "has it too")",
                at: place)
        }
        var entry = blank
        entry.endedJobs = catalog.writers(of: source).map(\.job)
        // The name stays taken until its topic is gone, so no successor loses that, and the statement can be repeated.
        let isFirstStep = drop.deletesTopic && !entry.endedJobs.isEmpty
        if !isFirstStep { entry.dropped = source.name }
        return Decision(
            entry: entry, deletedTopic: drop.deletesTopic ? source.topic : nil,
            isFirstStep: isFirstStep, subject: source,
            message:
                "dropped \(source.title), and \(drop.deletesTopic ? "deleted" : "kept") its topic \(source.topic)"
        )
    }

    private func terminate(_ name: PlacedName?) throws(SQLError) -> Decision {
        let queries = if let name { [try catalog.requireQuery(name)] } else { catalog.queries }
        if queries.isEmpty { return Decision(message: "there is no query to terminate") }
        var entry = blank
        entry.endedJobs = queries.map(\.job)
        return Decision(
            entry: entry, message: "terminated \(queries.map(\.id).joined(separator: ", "))")
    }

    // MARK: INSERT VALUES

    func writable(_ name: PlacedName) throws(SQLError) -> SourceCoder {
        let source = try catalog.requireSource(name)
        guard !source.isReadOnly, source.window == nil else {
            throw SQLError(
                "nothing can be inserted into \(source.title), because it \(source.isReadOnly ? "is a SOURCE" : "has windows")",
                at: name.place)
        }
        let coder = try SourceCoder(source, at: name.place)
        try coder.requireWritable(at: name.place)
        return coder
    }

    private func insert(_ rows: [[Expression]], as names: [PlacedName]?, into target: PlacedName)
        throws(SQLError) -> Decision
    {
        let sink = try writable(target)
        let fields =
            sink.source.columns.filter { $0.role == .key || $0.role == .value }.map(\.field)
            + DeclaredSource.placeFields.prefix(1)
        var indexes = names == nil ? Array(fields.indices.dropLast()) : []
        for column in names ?? [] {
            let name = column.name.declared
            guard let index = column.name.index(amongDeclared: fields.map(\.name)) else {
                throw SQLError(
                    "there is no column \(name) to insert into\(name.hint(among: fields.map(\.name)))",
                    at: column.place)
            }
            if indexes.contains(index) {
                throw SQLError("\(name) is given twice", at: column.place)
            }
            indexes.append(index)
        }
        var decision = Decision(
            sink: sink, subject: sink.source,
            message: "inserted \(rows.count.counted("row")) into \(sink.source.name)")
        var bytes = 0
        let work = WorkBudget()
        for row in rows {
            guard row.count == indexes.count else {
                let expected = indexes.map { fields[$0].name }.joined(separator: ", ")
                throw SQLError(
                    "this row has \(row.count.counted("value")), and needs one for each of \(expected)",
                    at: row[0].place)
            }
            var values = Row(repeating: .null, count: fields.count)
            for (index, expression) in zip(indexes, row) {
                values[index] = try constant(expression, as: fields[index].type, work)
                bytes += values[index].weight
                guard bytes <= SQLValue.longestText else {
                    throw SQLError("the values have more than 16 MiB", at: expression.place)
                }
            }
            if sink.source.isTable, values[..<sink.keyCount].contains(where: \.isNull) {
                throw SQLError(
                    "a row of \(sink.source.title) needs its PRIMARY KEY", at: row[0].place)
            }
            let time = values.removeLast().integer
            if time ?? 0 < 0 { throw SQLError("ROWTIME cannot be negative", at: row[0].place) }
            decision.rows.append((values, time))
        }
        return decision
    }

    private func constant(_ expression: Expression, as type: SQLType, _ work: WorkBudget)
        throws(SQLError) -> SQLValue
    {
        if let column = expression.first(where: { $0.columnName != nil }) {
            throw SQLError(
                "a value is expected here; a string is written in single quotes", at: column.place)
        }
        let typed = try Typer(
            rules: Rules(dialect), lookUp: { _ in nil }, isRecordTime: { _ in false }
        )
        .check(expression)
        let compiler = Compiler(
            surroundings: Surroundings(Rules(dialect), world), lookUp: { _ in nil },
            isRecordTime: { _ in false },
            innerMember: InnerMember.init,
            partFailed: { failure, _ throws(Failure) in throw failure }, work: work)
        let evaluate = try compiler.compile(Typer.assign(typed, to: type))
        do throws(Failure) { return try evaluate([]).inMilliseconds } catch {
            throw SQLError(error.reason, at: expression.place)
        }
    }
}
