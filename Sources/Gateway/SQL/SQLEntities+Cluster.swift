internal import ApusClient
internal import ApusEventsSQL
internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSQL

/// The objects about what is not in the catalog: topics, consumer groups and settings.
extension SQLEntities {
    func topics(_ names: Set<String>, isExtended: Bool) async throws -> Entity {
        let topics = try await cluster.describe(topics: nil).topics.filter {
            names.contains($0.name)
        }
        let readers = isExtended ? try await readersByTopic() : [:]
        let list = topics.sorted { $0.name < $1.name }.map { topic -> JSONValue in
            var members: JSONMembers = [
                "name": .string(topic.name),
                "replicaInfo": .array(topic.partitions.map { .integer($0.replicas.count) }),
            ]
            if isExtended {
                let groups = readers[topic.name] ?? []
                members["consumerCount"] = .integer(groups.reduce(0, +))
                members["consumerGroupCount"] = .integer(groups.count)
            }
            return .object(members)
        }
        return (isExtended ? "kafka_topics_extended" : "kafka_topics", ["topics": .array(list)])
    }

    /// For each group that reads a topic, how many of its members do. It has only groups that the caller may describe.
    private func readersByTopic() async throws -> [String: [Int]] {
        let admin = Admin(cluster)
        let listing = try await admin.listGroups()
        if let failure = listing.failures.first { throw failure }
        var readers: [String: [Int]] = [:]
        for case .success(let group) in try await admin.describe(groups: listing.groups.map(\.id))
            .values
        {
            let topics = group.members.flatMap { Set(($0.assignment ?? []).map(\.topic)) }
            for (topic, members) in Dictionary(grouping: topics, by: \.self) {
                readers[topic, default: []].append(members.count)
            }
        }
        return readers
    }

    /// A query whose offsets cannot be found is left out, because its sources may have lost their topics.
    func offsetSummaries(of queries: [PersistentQuery]) async -> [JSONValue] {
        var summaries: [JSONValue] = []
        for query in queries where rights.shows(query) {
            for source in (try? await catalogLog.offsets(of: query)) ?? [] {
                let offsets = source.partitions.enumerated().map { index, partition -> JSONValue in
                    [
                        "partition": .integer(index), "logStartOffset": .integer(partition.start),
                        "logEndOffset": .integer(partition.end),
                        "consumerOffset": .integer(partition.position ?? 0),
                    ]
                }
                let topic: JSONValue = [
                    "kafkaTopic": .string(source.topic), "offsets": .array(offsets),
                ]
                summaries.append(["groupId": .string(source.group), "topicSummaries": [topic]])
            }
        }
        return summaries
    }

    /// The columns of a topic's first records, and a statement that would declare them.
    nonisolated(nonsending) static func topic(
        describedBy statement: SQLStatement, in session: SQLSession
    )
        async throws -> Entity
    {
        let draft = try await session.draft(for: statement)
        let format = await (session.schemas as? CallerSchemas)?.valueFormat(of: draft.topic)
        let fields = draft.fields.map { field -> JSONValue in
            ["name": .string(field.name), "type": .string(field.type.description)]
        }
        return (
            "topic_description",
            [
                "topic": .string(draft.topic), "fields": .array(fields),
                "declaration": .string(draft.statement(withSchema: format)),
            ]
        )
    }

    /// - Parameter unchanged: a session that has the gateway's settings, without those of the request.
    static func properties(of session: SQLSession, unchanged: SQLSession) -> Entity {
        let all = session.properties.map { name, value -> JSONValue in
            let isOfQuery = name.hasSuffix("auto.offset.reset") || name == "sql.dialect"
            return [
                "name": .string(name), "scope": "KSQL", "value": .string(value),
                "editable": .bool(isOfQuery), "level": isOfQuery ? "QUERY" : "SERVER",
            ]
        }
        let overwritten = zip(session.properties, unchanged.properties).filter { $0 != $1 }
        let defaults = session.properties.filter { property in
            [SQLQueryOptions().catalog, "latest", "exactly_once_v2", "ksqldb"].contains(
                property.value)
        }
        let members: JSONMembers = [
            "properties": .array(all),
            "overwrittenProperties": .array(overwritten.map { .string($0.0.name) }),
            "defaultProperties": .array(defaults.map { .string($0.name) }),
        ]
        return ("properties", members)
    }
}
