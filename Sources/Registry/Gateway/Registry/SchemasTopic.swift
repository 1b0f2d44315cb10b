internal import ApusClient
internal import ApusPrimitives

/// Why the registry cannot run on this topic. The process ends with it.
struct UnusableTopic: Error, CustomStringConvertible {
    let description: String
}

/// The topic `_schemas` in its cluster: whether it is fit for use, and who else writes to it.
struct SchemasTopic: Sendable {
    let kafka: Kafka
    let settings: GatewaySettings
    let log: any LogSink

    var name: String { settings.topic }
    var partition: KafkaPartition { KafkaPartition(name, 0) }

    /// Throws `UnusableTopic` if it could lose schemas or their order.
    func prepare(mayCreate: Bool) async throws {
        let partitions: Int
        do {
            partitions = try await kafka.admin.describeTopic(name).partitions.count
        } catch let error as KafkaError where error.kind == .unknownTopic && mayCreate {
            try await create()
            partitions = try await kafka.admin.describeTopic(name).partitions.count
        }
        guard partitions == 1 else {
            throw UnusableTopic(
                description: "the topic \(name) has \(partitions) partitions, but must have one. "
                    + "Name another topic in kafkastore.topic")
        }
        let policy = try await kafka.admin.settings(ofTopic: name)["cleanup.policy"] ?? "compact"
        if ConfigurationText.list(policy).contains("delete") {
            throw UnusableTopic(
                description: "the topic \(name) has cleanup.policy=\(policy), and would lose "
                    + "schemas. Set cleanup.policy=compact on it")
        }
    }

    private func create() async throws {
        let brokers = try await kafka.admin.describeCluster().brokers.count
        let replicas = max(min(brokers, settings.replicationFactor), 1)
        var topic = ["cleanup.policy": "compact", "unclean.leader.election.enable": "false"]
        if replicas >= 3 { topic["min.insync.replicas"] = "2" }
        do {
            try await kafka.admin.createTopic(
                name, partitions: 1, replicationFactor: Int16(clamping: replicas), settings: topic)
            let level: LogLevel = replicas < settings.replicationFactor ? .warn : .info
            let count = "\(replicas) of \(settings.replicationFactor) replicas"
            log(level, "created the topic \(name) with \(count)")
        } catch let error as KafkaError where error.kind == .topicExists {}
    }

    /// The offset up to which all transactions have ended.
    func end() async throws -> Int64 {
        guard let end = try await kafka.ends(of: [partition], isStable: true)[partition] else {
            throw KafkaError(.unknownTopic, "the topic \(name) has no end offset")
        }
        return end
    }

    /// Throws while Confluent's registry or Karapace runs on this cluster. They write without a
    /// transaction, so nothing fences them.
    func requireNoOtherRegistry() async throws {
        let group = settings.otherRegistryGroup
        if group.isEmpty { return }
        let members: Int
        do {
            members = try await kafka.admin.describeGroup(group).members.count
        } catch let error as KafkaError where error.kind == .notFound {
            return
        } catch let error as KafkaError where error.kind == .authorizationFailed {
            throw RegistryError.cannotStore(
                "the gateway needs Describe on the group \(group), to see that no other registry "
                    + "runs. If none can, set schema.registry.group.id to nothing")
        }
        if members > 0 {
            throw RegistryError.notPermitted(
                "The registry is in read-only mode while the group \(group) has members: another "
                    + "registry writes to this cluster. Stop it first")
        }
    }
}
