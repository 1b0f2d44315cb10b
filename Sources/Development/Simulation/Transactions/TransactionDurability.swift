/// What a run of `TransactionSeed` does to keep its records.
enum TransactionDurability {
    /// The topic has `acknowledge.after.flush`, and so have the brokers unless they opt out. A power cut excuses nothing.
    case synced(byDefault: Bool)
    /// The brokers opt out, as they do in the next case.
    case unsynced
    /// The topic has two replicas, of which one is enough and any may lead. So may the coordinators' topics.
    case unclean(withCoordinators: Bool)

    init(seed: UInt64, isAlone: Bool) {
        self =
            if seed % 2 == 1 { .synced(byDefault: seed % 4 == 3) } else if seed % 4 == 0 || isAlone
            { .unsynced } else {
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
        if case .synced(byDefault: true) = self { return [] }
        let optOut = NodeSettings.syncing(false)
        guard case .unclean(withCoordinators: true) = self else { return [optOut] }
        return [
            optOut,
            "unclean.leader.election.enable=true", "min.insync.replicas=1",
            "offsets.topic.replication.factor=2", "transaction.state.log.replication.factor=2",
            "transaction.state.log.min.isr=1",
        ]
    }
}
