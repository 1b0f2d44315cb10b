internal import ApusCodecs
internal import ApusEvents
internal import ApusPrimitives
internal import ApusSQL
internal import LogCore

/// SHOW, DESCRIBE and EXPLAIN.
extension SQLConnection {
    /// nil for a statement that asks neither about the catalog nor about the settings.
    nonisolated(nonsending) func answer(_ statement: SQLStatement) async throws -> [SQLOutput]? {
        if statement.listing == .properties {
            return Self.table(
                ["property", "value"], session.properties.map { [.string($0), .string($1)] })
        }
        guard let question = try CatalogQuestion(statement, session.catalog) else { return nil }
        return try await answer(question, isExtended: statement.isExtended)
    }

    private nonisolated(nonsending) func answer(_ question: CatalogQuestion, isExtended: Bool)
        async throws -> [SQLOutput]
    {
        switch question {
        case .sources(let sources, _):
            let rows = sources.map {
                [
                    $0.name, $0.topic, $0.keyFormat.kind.rawValue, $0.valueFormat.kind.rawValue,
                    $0.window?.kind.rawValue,
                ] + (isExtended ? [$0.text] : [])
            }
            return Self.table(
                ["name", "topic", "key_format", "value_format", "window"]
                    + (isExtended ? ["statement"] : []),
                rows.map { $0.map(Self.text) })
        case .source(let source):
            let rows = source.columns.map {
                [$0.name, $0.type.description, $0.role.name].map(Self.text)
            }
            let writers = session.catalog.writers(of: source)
            let reports = writers.isEmpty ? [] : try await catalogLog.reports()
            let sentences = writers.map { query in
                let status = QueryStatus(of: query, in: reports)
                return
                    "\(query.id) writes it (\(status.state)): \(status.deadLetters.counted("dead letter")), "
                    + "\(status.lateRecords.counted("late record")), \(status.failedExpressions.counted("failed expression"))"
            }
            return Self.table(["column", "type", "role"], rows) + sentences.map(SQLOutput.message)
        case .queries(let queries):
            let reports = try await catalogLog.reports()
            let brief = ["id", "sink", "state", "instances", "lag", "reason"]
            let rows = zip(queries, await catalogLog.lags(of: queries)).map { query, lag in
                facts(of: query, reports, lag: lag).filter { isExtended || brief.contains($0.key) }
            }
            return Self.table(rows.first?.map(\.key) ?? brief, rows.map { $0.map(\.value) })
        case .query(let query):
            let lag = await catalogLog.lags(of: [query])[0]
            let facts = facts(of: query, try await catalogLog.reports(), lag: lag)
            return Self.table(["property", "value"], facts.map { [.string($0), $1] })
        }
    }

    private func facts(of query: PersistentQuery, _ reports: [InstanceReport], lag: Int64?)
        -> KeyValuePairs<String, SQLValue>
    {
        let status = QueryStatus(of: query, in: reports)
        return [
            "id": .string(query.id), "sources": .array(query.sources.map { .string($0.name) }),
            "sink": .string(query.sink.name),
            "state": .string(status.state.rawValue), "instances": .integer(Int64(status.instances)),
            "lag": lag.map(SQLValue.integer) ?? .null, "reason": Self.text(status.reason),
            "dead_letters": .integer(Int64(status.deadLetters)),
            "dead_letter_topic": .string(query.deadLetters),
            "late_records": .integer(Int64(status.lateRecords)),
            "failed_expressions": .integer(Int64(status.failedExpressions)),
            "last_failure": Self.text(status.lastFailure), "job": .string(query.job),
            "dialect": Self.text(query.dialect?.rawValue), "statement": .string(query.text),
        ]
    }

    static func text(_ text: String?) -> SQLValue { text.map(SQLValue.string) ?? .null }

    static func table(_ columns: [String], _ rows: [[SQLValue]]) -> [SQLOutput] {
        [.columns(columns)]
            + (rows.isEmpty ? [] : [.rows(rows.map { SQLRow(columns: columns, values: $0) })])
    }
}
