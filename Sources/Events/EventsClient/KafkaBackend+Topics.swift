internal import ApusClient
internal import ApusEvents

extension KafkaBackend {
    package func topicNames() async throws -> [String] {
        try await translating { try await session.kafka.admin.listTopics().map(\.name) }
    }

    /// Three, or one for each running broker.
    func replicasToExpect() async throws -> Int {
        min(
            try await translating { try await session.kafka.admin.describeCluster().brokers.count },
            3)
    }

    package func risks(to topic: String) async throws -> [String] {
        guard let settings = try await settings(of: topic) else { return [] }
        let info = try await translating { try await session.kafka.admin.describeTopic(topic) }
        let replicas = info.partitions.first?.replicas.count ?? 0
        var risks: [String] = []
        if settings[KafkaAdmin.syncSetting] != "true", settings["flush.messages"] != "1" {
            risks.append(
                "the brokers acknowledge the records of \(topic) before they are on disk, so a power cut of all "
                    + "its replicas can lose the last ones, usually of up to half a minute")
        }
        if settings["unclean.leader.election.enable"] == "true" {
            risks.append(
                "\(topic) has unclean.leader.election.enable=true, so a change of leader can lose acknowledged records"
            )
        }
        // On Apus a topic that got the default is given replicas and the minimum as brokers join.
        let expected = try await replicasToExpect()
        if replicas < expected {
            risks.append(
                "\(topic) has \(replicas) of the \(expected) replicas that the cluster has room for; until it has more, "
                    + "the loss of one broker can stop it or lose acknowledged records")
        } else if replicas >= 3, settings["min.insync.replicas"] == "1" {
            risks.append(
                "\(topic) has min.insync.replicas=1; until that is 2, the loss of one broker can lose acknowledged records"
            )
        }
        return risks
    }
}
