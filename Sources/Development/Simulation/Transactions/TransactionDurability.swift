/// What a run of `TransactionSeed` does to keep its records.
enum TransactionDurability {
    /// The topic has `acknowledge.after.flush`, and the brokers do not. A power cut excuses nothing.
    case synced
    /// The default settings.
    case unsynced
    /// The topic has two replicas, of which one is enough and any may lead. So may the coordinators' topics.
    case unclean(withCoordinators: Bool)

    init(seed: UInt64, isAlone: Bool) {
        self =
            if seed % 2 == 1 { .synced } else if seed % 4 == 0 || isAlone { .unsynced } else {
                .unclean(withCoordinators: seed % 8 == 6)
            }
    }

    var isSynced: Bool { if case .synced = self { true } else { false } }

    var isUnclean: Bool { if case .unclean = self { true } else { false } }

    var topicSettings: [(String, String)] {
        [
            ("acknowledge.after.flush", "\(isSynced)"),
            ("min.insync.replicas", isUnclean ? "1" : "2"),
            ("unclean.leader.election.enable", "\(isUnclean)"),
        ]
    }

    var brokerSettings: [String] {
        guard case .unclean(withCoordinators: true) = self else { return [] }
        return [
            "unclean.leader.election.enable=true", "min.insync.replicas=1",
            "offsets.topic.replication.factor=2", "transaction.state.log.replication.factor=2",
            "transaction.state.log.min.isr=1",
        ]
    }
}
