internal import ApusClient
internal import ApusEventsSQL
internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSQL

/// The objects with which ksqlDB responds to statements. They show only what the caller may describe.
struct SQLEntities {
    typealias Entity = (type: String, members: JSONMembers)

    let catalog: SQLCatalog
    let catalogLog: CatalogLog
    /// The caller's.
    let cluster: Cluster
    let rights: SQLRights

    // MARK: Commands

    /// Nil for INSERT VALUES.
    func entity(of decision: Decision, _ statement: SQLStatement) -> Entity? {
        guard decision.rows.isEmpty else { return nil }
        let (name, query) = (decision.subject?.name ?? "_", decision.entry?.query?.id)
        let kind = decision.subject?.isTable == true ? "Table" : "Stream"
        var (id, message) = (
            "\(kind.lowercased())/`\(name)`/create",
            query.map { "Created query with ID \($0)" } ?? "\(kind) created"
        )
        if statement.verb == "DROP" {
            (id, message) = ("\(kind.lowercased())/\(name)/drop", decision.message)
        } else if statement.verb == "TERMINATE" {
            let ended = catalog.queries.first {
                [$0.job] == decision.entry?.endedJobs && rights.shows($0)
            }
            (id, message) = ("terminate/\(ended?.id ?? "ALL")/execute", "Query terminated.")
        }
        let members: JSONMembers = [
            "commandId": .string(id),
            "commandStatus": Self.success(
                decision.entry == nil ? decision.message : message, query),
            "commandSequenceNumber": .integer(decision.entry?.revision ?? catalog.revision - 1),
        ]
        return ("currentStatus", members)
    }

    /// A command is complete when it gets its response, so this only says whether its effect still holds.
    func status(_ kind: String, _ written: String, _ action: String) -> JSONValue? {
        let source = catalog.sources.first {
            [$0.name, "`\($0.name)`"].contains(written) && kind == ($0.isTable ? "table" : "stream")
                && rights.allows(.describe, $0.topic)
        }
        switch (kind, action, source) {
        case (_, "create", let source?):
            return Self.success(
                "\(source.title) exists", catalog.writers(of: source).last(where: rights.shows)?.id)
        case ("stream", "drop", nil), ("table", "drop", nil):
            return Self.success("there is no such \(kind)", nil)
        case ("terminate", "execute", _)
        where !catalog.queries.contains { $0.id == written && rights.shows($0) }:
            return Self.success("there is no such query", nil)
        default: return nil
        }
    }

    private static func success(_ message: String, _ query: String?) -> JSONValue {
        ["status": "SUCCESS", "message": .string(message), "queryId": .optional(query)]
    }

    // MARK: Questions

    /// nil for a statement that does not ask about the catalog.
    func answer(_ statement: SQLStatement) async throws -> Entity? {
        let isExtended = statement.isExtended
        let named = try CatalogQuestion(statement, catalog)
        guard let question = named ?? CatalogQuestion(describingAll: statement, catalog) else {
            return nil
        }
        switch question {
        case .sources(let sources, _) where isExtended || named == nil:
            let all = try await descriptions(of: sources, isExtended: isExtended)
            return ("source_descriptions", ["sourceDescriptions": all])
        case .sources(let sources, let areTables):
            let all = sources.filter { rights.allows(.describe, $0.topic) }.map {
                Self.json($0, with: ["isWindowed": .bool($0.window != nil)])
            }
            return Self.entity(areTables ? "tables" : "streams", .array(all))
        case .queries(let queries) where isExtended:
            let reports = try await catalogLog.reports()
            let all = queries.filter(rights.shows).map { description(of: $0, reports) }
            return ("query_descriptions", ["queryDescriptions": .array(all)])
        case .queries(let queries):
            return Self.entity("queries", try await listWithProgress(queries))
        case .source(let source):
            try rights.require(.describe, [source.topic])
            let reports = try await catalogLog.reports()
            return Self.entity(
                "sourceDescription", await description(of: source, reports, isExtended: isExtended))
        case .query(let query):
            try rights.require(.describe, ([query.sink] + query.sources).map(\.topic))
            return Self.entity(
                "queryDescription", description(of: query, try await catalogLog.reports()))
        }
    }

    /// One whose type is also the name of its only member.
    private static func entity(_ name: String, _ value: JSONValue) -> Entity {
        (name, [name: value])
    }

    private static func json(_ source: DeclaredSource, with more: JSONMembers) -> JSONValue {
        var members: JSONMembers = [
            "type": source.isTable ? "TABLE" : "STREAM", "name": .string(source.name),
            "topic": .string(source.topic),
            "keyFormat": .string(source.keyFormat.kind.rawValue),
            "valueFormat": .string(source.valueFormat.kind.rawValue),
        ]
        for member in more { members[member.name] = member.value }
        return .object(members)
    }

    func descriptions(of sources: [DeclaredSource], isExtended: Bool) async throws -> JSONValue {
        let reports = try await catalogLog.reports()
        var all: [JSONValue] = []
        for source in sources where rights.allows(.describe, source.topic) {
            all.append(await description(of: source, reports, isExtended: isExtended))
        }
        return .array(all)
    }

    private func description(
        of source: DeclaredSource, _ reports: [InstanceReport], isExtended: Bool
    ) async -> JSONValue {
        let writers = catalog.writers(of: source)
        let dependents = catalog.readers(of: source).filter(rights.shows).map(\.sink.name)
        // A source can outlive its topic.
        let partitions = (try? await TopicRoutes.describe(source.topic, cluster))?.partitions ?? []
        let counts = writers.filter(rights.shows).map { query in
            let status = QueryStatus(of: query, in: reports)
            return
                "\(query.id): \(status.deadLetters.counted("dead letter")) in \(query.deadLetters), "
                + "\(status.lateRecords.counted("late record")), \(status.failedExpressions.counted("failed expression"))"
        }
        let showsText =
            !source.isDerived || rights.user == nil
            || writers.contains { !$0.isInsert && rights.shows($0) }
        return Self.json(
            source,
            with: [
                "windowType": .optional(source.window?.kind.rawValue),
                "fields": Self.fields(of: source),
                "readQueries": list(catalog.readers(of: source), reports),
                "writeQueries": list(writers, reports),
                "timestamp": .string(source.timeColumn ?? ""), "statistics": "",
                "errorStats": .string(counts.joined(separator: "\n")),
                "extended": .bool(isExtended),
                "partitions": .integer(partitions.count),
                "replication": .integer(partitions.first?.replicas.count ?? 0),
                "statement": .string(showsText ? source.text + ";" : ""),
                "queryOffsetSummaries": .array(
                    isExtended ? await offsetSummaries(of: writers) : []),
                "sourceConstraints": .array(dependents.map(JSONValue.string)),
                "clusterStatistics": [], "clusterErrorStats": [],
            ])
    }

    private func list(_ queries: [PersistentQuery], _ reports: [InstanceReport]) -> JSONValue {
        .array(
            queries.filter(rights.shows).map {
                .object(Self.summary(of: $0, QueryStatus(of: $0, in: reports)))
            })
    }

    /// It adds members that ksqlDB does not have, and that its clients ignore.
    private func listWithProgress(_ queries: [PersistentQuery]) async throws -> JSONValue {
        let shown = queries.filter(rights.shows)
        let reports = try await catalogLog.reports()
        return .array(
            zip(shown, await catalogLog.lags(of: shown)).map { query, lag in
                let status = QueryStatus(of: query, in: reports)
                let topics = catalogLog.internalTopics(of: query).filter {
                    rights.allows(.describe, $0)
                }
                var members = Self.summary(of: query, status)
                members["phase"] = .string(status.state.rawValue)
                members["error"] = .optional(status.reason.map { disclose($0, of: query) })
                members["lag"] = lag.map { .integer($0) } ?? .null
                members["internalTopics"] = .array(topics.map(JSONValue.string))
                return .object(members)
            })
    }

    private static func summary(of query: PersistentQuery, _ status: QueryStatus) -> JSONMembers {
        [
            "queryString": .string(query.text + ";"), "sinks": [.string(query.sink.name)],
            "sinkKafkaTopics": [.string(query.sink.topic)], "id": .string(query.id),
            "statusCount": [state(status): .integer(status.instances)],
            "queryType": "PERSISTENT", "state": .string(state(status)),
        ]
    }

    /// The texts of failures quote records.
    private func disclose(_ failure: String, of query: PersistentQuery) -> String {
        query.sources.allSatisfy { rights.allows(.read, $0.topic) }
            ? failure : "the reason needs Read on the query's sources"
    }

    private func description(of query: PersistentQuery, _ reports: [InstanceReport]) -> JSONValue {
        let status = QueryStatus(of: query, in: reports)
        let errors = [status.reason, status.lastFailure].compactMap(\.self).map {
            text -> JSONValue in
            ["errorMessage": .string(disclose(text, of: query)), "type": "UNKNOWN", "timestamp": 0]
        }
        return [
            "id": .string(query.id), "statementText": .string(query.text + ";"),
            "windowType": .optional(query.sink.window?.kind.rawValue),
            "fields": Self.fields(of: query.sink),
            "sources": .array(query.sources.map { .string($0.name) }),
            "sinks": [.string(query.sink.name)],
            "topology": "", "executionPlan": "", "overriddenProperties": [:],
            "ksqlHostQueryStatus": [:],
            "queryType": "PERSISTENT", "queryErrors": .array(errors), "tasksMetadata": [],
            "consumerGroupId": .string(query.job), "state": .string(Self.state(status)),
        ]
    }

    private static func state(_ status: QueryStatus) -> String {
        status.state == .failed ? "ERROR" : status.state == .stopped ? "UNRESPONSIVE" : "RUNNING"
    }

    private static func fields(of source: DeclaredSource) -> JSONValue {
        .array(
            source.columns.map { column in
                var field: JSONMembers = [
                    "name": .string(column.name), "schema": column.type.ksqlSchema,
                ]
                if column.role != .value { field["type"] = .string(column.role.name.uppercased()) }
                if case .header(let key?) = column.role { field["headerKey"] = .string(key) }
                return .object(field)
            })
    }
}
