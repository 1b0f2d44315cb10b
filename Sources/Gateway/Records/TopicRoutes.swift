internal import ApusClient
internal import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSchemas

/// What the REST Proxy tells of brokers, topics and the cluster, with the caller's rights.
struct TopicRoutes {
    let cluster: Cluster
    let request: HTTPRequest

    /// Nil for another path.
    func response(_ path: [String]) async throws -> HTTPResponse? {
        if path.first == "v3" { return try await clusters(path).map { HTTPResponse($0) } }
        return try await answer(path).map { HTTPResponse($0, as: RecordRoutes.v2Type) }
    }

    private func answer(_ path: [String]) async throws -> JSONValue? {
        if path.isEmpty { return .object(JSONMembers()) }
        if path == ["brokers"] {
            let brokers = try await cluster.describe(topics: []).brokers
            return ["brokers": .array(brokers.map { .integer($0.id.rawValue) })]
        }
        if path == ["topics"] {
            let topics = try await cluster.describe(topics: nil).topics
            return .array(topics.filter { !$0.isInternal }.map { .string($0.name) })
        }
        guard path.first == "topics", path.count == 2 || path[2] == "partitions",
            path.count <= 4 || path[4...] == ["offsets"]
        else { return nil }
        let topic = try await Self.describe(path[1], cluster)
        let partitions = topic.partitions.map(Self.json)
        if path.count == 2 {
            let settings = try await settings(of: topic.name)
            return [
                "name": .string(topic.name), "configs": settings, "partitions": .array(partitions),
            ]
        }
        if path.count == 3 { return .array(partitions) }
        let number = try RecordRoutes.partition(path[3])
        guard number < partitions.count else { throw RegistryError.noPartition(number) }
        if path.count == 4 { return partitions[Int(number)] }
        let first = try await cluster.offsets(of: topic.name, [number], at: .earliest)[number]
        let end = try await cluster.offsets(of: topic.name, [number], at: .latest)[number]
        return ["beginning_offset": .integer(first ?? 0), "end_offset": .integer(end ?? 0)]
    }

    /// Empty for a caller without DescribeConfigs.
    private func settings(of topic: String) async throws -> JSONValue {
        let settings = (try? await Admin(cluster).settings(of: [topic])[topic]?.get()) ?? []
        return .object(JSONMembers(settings.map { ($0.name, .optional($0.value)) }))
    }

    private static func json(_ partition: ClusterMetadata.Partition) -> JSONValue {
        let replicas = partition.replicas.map { id -> JSONValue in
            [
                "broker": .integer(id.rawValue), "leader": .bool(id == partition.leader),
                "in_sync": .bool(partition.inSync.contains(id)),
            ]
        }
        return [
            "partition": .integer(partition.index.rawValue),
            "leader": .integer(partition.leader?.rawValue ?? -1), "replicas": .array(replicas),
        ]
    }

    private func clusters(_ path: [String]) async throws -> JSONValue? {
        guard path.starts(with: ["v3", "clusters"]), path.count <= 3 else { return nil }
        if path.count == 3 { try await Self.require(clusterID: path[2], cluster) }
        let id = try await cluster.identifier()
        // Relative, because only the caller knows the address at which it reaches the gateway.
        let list = (request.path.hasPrefix("/kafka") ? "/kafka" : "") + "/v3/clusters"
        let metadata: JSONValue = [
            "self": .string("\(list)/\(id)"), "resource_name": .string("crn:///kafka=\(id)"),
        ]
        let one: JSONValue = [
            "kind": "KafkaCluster", "metadata": metadata, "cluster_id": .string(id),
        ]
        if path.count == 3 { return one }
        let page: JSONValue = ["self": .string(list), "next": .null]
        return ["kind": "KafkaClusterList", "metadata": page, "data": .array([one])]
    }

    // MARK: For the other routes

    static func require(clusterID: String, _ cluster: Cluster) async throws {
        guard try await cluster.identifier().exact == clusterID.exact else {
            throw RegistryError(
                404, "Cluster \(clusterID.abridged) cannot be found. GET /v3/clusters gives the id."
            )
        }
    }

    static func check(name: String) throws {
        guard (1...249).contains(name.utf8.count) else {
            throw RegistryError(40401, "The name of a topic has 1 to 249 characters.")
        }
    }

    static func describe(_ name: String, _ cluster: Cluster) async throws -> ClusterMetadata.Topic {
        try check(name: name)
        return try await cluster.describe(topics: [name]).topic(name)
    }
}

extension Cluster {
    /// A partition is left out if it has no record of that time or later.
    nonisolated func offsets(
        of topic: String, _ partitions: some Sequence<Int32>, at query: OffsetQuery
    ) async throws -> [Int32: Int64] {
        let asked = partitions.map { TopicPartition(topic: topic, partition: PartitionIndex($0)) }
        var offsets: [Int32: Int64] = [:]
        for (partition, found) in try await Admin(self).offsets(of: asked, at: query) {
            offsets[partition.partition.rawValue] = try found.get()?.rawValue
        }
        return offsets
    }
}
