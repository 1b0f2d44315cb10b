internal import ApusClient
internal import ApusPrimitives

/// Why the registry cannot run on this topic. A process that is starting ends with it.
struct UnusableTopic: Error, CustomStringConvertible {
    let description: String
    /// Whether a process that has loaded the topic ends too.
    var isFinal = false
}

/// The topic `_schemas` in its cluster: whether it is fit for use, and who else writes to it.
struct SchemasTopic: Sendable {
    static let electionSetting = "unclean.leader.election.enable"

    let kafka: Kafka
    let settings: GatewaySettings
    let log: any LogSink

    var name: String { settings.topic }
    var partition: KafkaPartition { KafkaPartition(name, 0) }

    /// Throws `UnusableTopic` if it could lose schemas or their order. Makes it a synced topic, or a power cut could
    /// give one id to two schemas.
    ///
    /// - Returns: its id, if the cluster has topic ids.
    func prepare(mayCreate: Bool) async throws -> String? {
        func describe() async throws -> (String?, Int) {
            let topic = try await kafka.admin.describeTopic(name)
            return (topic.id, topic.partitions.count)
        }
        var (id, partitions) = (String?.none, 0)
        do {
            (id, partitions) = try await describe()
        } catch let error as KafkaError where error.kind == .unknownTopic && mayCreate {
            try await create()
            (id, partitions) = try await describe()
        }
        guard partitions == 1 else {
            throw UnusableTopic(
                description: "the topic \(name) has \(partitions) partitions, but must have one. "
                    + "Name another topic in kafkastore.topic")
        }
        if let policy = try await deletingPolicy() {
            throw UnusableTopic(
                description: "the topic \(name) has cleanup.policy=\(policy), and would lose "
                    + "schemas. Set cleanup.policy=compact on it")
        }
        if !settings.isReadOnly, let warning = try await kafka.admin.requireSync(of: name) {
            log(.warn, warning)
        }
        return id
    }

    /// Throws while `apus restore` fills the topic, which then lacks some of its ids.
    func requireNoRestore() async throws { _ = try await deletingPolicy() }

    /// The topic's `cleanup.policy`, if that deletes. Throws if an unfinished restore explains it.
    private func deletingPolicy() async throws -> String? {
        let settings = try await kafka.admin.settings(ofTopic: name)
        guard let policy = settings["cleanup.policy"],
            ConfigurationText.list(policy).contains("delete")
        else { return nil }
        // A restore loads every topic with these. ACLs may hide its marker topic from the gateway.
        if settings["retention.ms"] == "-1", settings["max.message.bytes"] == "\(1 << 30)" {
            throw KafkaError(.timedOut, "apus restore has not finished writing \(name)")
        }
        return policy
    }

    private func create() async throws {
        let brokers = try await kafka.admin.describeCluster().brokers.count
        let replicas = max(min(brokers, settings.replicationFactor), 1)
        var topic = ["cleanup.policy": "compact", Self.electionSetting: "false"]
        if replicas >= 3 { topic["min.insync.replicas"] = "2" }
        do {
            try await KafkaAdmin.creatingSynced(topic) {
                try await kafka.admin.createTopic(
                    name, partitions: 1, replicationFactor: Int16(clamping: replicas), settings: $0)
            }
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
