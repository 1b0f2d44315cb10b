internal import ApusClient
internal import ApusJSONText
internal import ApusPrimitives

// The routes under /v1/metadata, by which tools recognize a registry and its cluster.

extension RegistryCall {
    func metadata(_ method: String, _ name: String) throws(RegistryError) -> Plan {
        let plan: Plan
        switch name {
        case "id": plan = .write { try await clusterIDs().bytes() }
        case "version":
            let json: JSONValue = ["version": .string(Release.version), "commitId": "Unknown"]
            plan = .prepared { _ in json.bytes() }
        case "deployment": plan = .prepared { _ in Bytes(#"{"attributes":[]}"#) }
        default: throw .notFound
        }
        guard method == "GET" else { throw .wrongMethod }
        return plan
    }

    private func clusterIDs() async throws -> JSONValue {
        // Once the registry has loaded, its client knows the cluster's id.
        _ = try registry.loadedView()
        let topic = registry.log.topic
        let clusters: JSONValue = [
            "kafka-cluster": .string(try await topic.kafka.cluster.identifier()),
            "schema-registry-cluster": .string(topic.settings.otherRegistryGroup),
        ]
        return ["scope": ["path": .array([]), "clusters": clusters], "id": ""]
    }
}
