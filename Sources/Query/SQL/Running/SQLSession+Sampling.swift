internal import ApusPrimitives

/// Looks at the first records of topics, for DESCRIBE and for the planner.
extension SQLSession {
    private static let sampledRecords = 1000

    nonisolated(nonsending) func describe(_ source: Select.Source, _ receive: Receive) async throws
    {
        let (summary, warnings) = try await sample(source)
        try await receive(.columns(ColumnSummary.columns))
        if case let rows = summary.rows, !rows.isEmpty { try await receive(.rows(rows)) }
        for warning in warnings { try await receive(.warning(warning)) }
    }

    /// - Parameter statement: a DESCRIBE of a topic.
    package nonisolated(nonsending) func draft(for statement: SQLStatement) async throws
        -> DraftedStream
    {
        guard case .describe(let source) = statement.kind else {
            throw statement.error("this is no DESCRIBE")
        }
        var draft = DraftedStream(topic: try await topic(of: source))
        _ = try await sample(source) { draft.add($0) }
        return draft
    }

    private nonisolated(nonsending) func topic(of source: Select.Source) async throws -> String {
        try await withTopics(plan(Select(everythingOf: source)).main).sources[0].scan.topic
    }

    /// What the planner needs to know of a query's stored sources, by their names.
    nonisolated(nonsending) func facts(for select: Select) async throws -> [Name: SourceFacts] {
        let needsNames = readsTopics(select) && select.needsNames
        let needsSizes = select.needsSizes
        guard select.emitPlace == nil, needsNames || needsSizes else { return [:] }
        var facts: [Name: SourceFacts] = [:]
        for source in select.storedSources where facts[source.topic] == nil {
            let whole = Select.Source(
                topic: source.topic, place: source.place, isTopic: source.isTopic)
            let topic = try await topic(of: whole)
            facts[source.topic] = SourceFacts(
                names: needsNames ? try await sample(whole).summary.names : nil,
                size: needsSizes ? try await topics.size(of: topic) : nil)
        }
        return facts
    }

    private nonisolated(nonsending) func sample(_ source: Select.Source) async throws -> (
        summary: ColumnSummary, warnings: [String]
    ) {
        var summary = ColumnSummary()
        let warnings = try await sample(source) { summary.add($0) }
        return (summary, warnings)
    }

    /// Returns the warnings.
    private nonisolated(nonsending) func sample(_ source: Select.Source, _ take: ([SQLRow]) -> Void)
        async throws -> [String]
    {
        var warnings: [String] = []
        var select = Select(everythingOf: source)
        select.limit = Self.sampledRecords
        try await run(select) { output in
            if case .rows(let rows) = output { take(rows) }
            if case .warning(let sentence) = output { warnings.append(sentence) }
        }
        return warnings
    }
}
