internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

extension LogSchedule {
    /// Cleaning, and syncs that several logs share.
    static let rewriting: [LogSchedule] = [
        LogSchedule("compaction", "rounds of cleaning swap groups of segments for smaller ones") {
            $0.cleanup = .compact
            $0.deleteRetentionMilliseconds = 500
        } prepare: { scene throws(Violation) in
            try scene.begin()
            try scene.fillKeys(log, 12)
            try scene.must(scene.writeCheckpoints())
        } run: { scene throws(Violation) in
            try scene.must(scene.clean(log))
            try scene.fillKeys(log, 6)
            try scene.must(scene.clean(log))
            scene.clock.advance(milliseconds: 1000)
            try scene.fillKeys(log, 4)
            try scene.must(scene.clean(log))
            try scene.must(scene.writeCheckpoints())
        },
        LogSchedule("group-commit", "one round of syncs for two logs, which both are told of") {
            _ in
        } prepare: { scene throws(Violation) in
            try scene.begin([log, other])
        } run: { scene throws(Violation) in
            for number in 0..<3 {
                try scene.fill(log, 2 + number)
                try scene.must(scene.append(other, [1, 2]))
                try scene.must(scene.commitTogether([log, other]))
                try scene.must(scene.append(other, [1]))
            }
        },
        LogSchedule("transactions", "transactions of three producers, committed and aborted") { _ in
        } run: { scene throws(Violation) in
            for round in 0..<6 {
                for id in 0..<3 where (round + id) % 3 != 2 {
                    try scene.must(
                        scene.append(
                            log, [1 + id], producer: ProducerID(Int64(id)), isTransactional: true))
                }
                // One stays open over rounds, and so over segments.
                let id = ProducerID(Int64(round % 3))
                let result: ControlRecord.TransactionResult = round % 2 == 0 ? .abort : .commit
                try scene.must(scene.endTransaction(log, of: id, result))
                if round % 3 == 1 { try scene.must(scene.flush(log)) }
                if round == 5 { try scene.must(scene.writeCheckpoints()) }
            }
        },
        LogSchedule(
            "retention-transaction",
            "retention and snapshots go past the beginnings of transactions that are open"
        ) { _ in
        } run: { scene throws(Violation) in
            for round in 0..<4 {
                for id in 0..<2 { try scene.appendTransactional(log, ProducerID(Int64(id))) }
                try scene.fill(log, 5)
                if round % 2 == 1 { try scene.must(scene.flush(log)) }
                try scene.must(scene.retain(log, bytes: 900))
                if round == 2 { try scene.must(scene.writeCheckpoints()) }
                // One transaction stays open over rounds and outlives its first segments.
                let result: ControlRecord.TransactionResult = round % 2 == 0 ? .abort : .commit
                try scene.must(
                    scene.endTransaction(log, of: ProducerID(round == 3 ? 0 : 1), result))
            }
            try scene.must(scene.retain(log, bytes: 0))
            try scene.appendTransactional(log, ProducerID(1))
        },
        LogSchedule(
            "retention-aborted", "retention deletes aborted transactions below the recovery point"
        ) { _ in
        } prepare: { scene throws(Violation) in
            try scene.begin()
            try scene.abortTransactions(log, 8)
            try scene.must(scene.flush(log))
            try scene.must(scene.writeCheckpoints())
        } run: { scene throws(Violation) in
            try scene.must(scene.retain(log, bytes: 1500))
        },
        LogSchedule(
            "expired-producers",
            "a clean stop replaces the snapshot that alone tells of an open transaction"
        ) {
            $0.producerExpirationMilliseconds = 1000
        } prepare: { scene throws(Violation) in
            try scene.begin()
            try scene.appendTransactional(log, ProducerID(0))
            // A snapshot with few producers is left as it is.
            for id: Int64 in 1...70 {
                try scene.must(scene.append(log, producer: ProducerID(id)))
            }
            try scene.must(scene.retain(log, bytes: 0))
            try scene.must(scene.close())
            try scene.must(scene.open(quietly: true))
        } run: { scene throws(Violation) in
            // The producers' silence counts from the first of these.
            for _ in 0..<2 { try scene.must(scene.keepHouse(after: 1000)) }
            try scene.must(scene.close())
        },
        LogSchedule("cursor-commit", "a topic, its settings and its cursors, through a store") {
            scene throws(Violation) in
            try scene.runCursors()
        },
        LogSchedule(
            "store-transactions",
            "a store's transactions over three partitions, each whole or not there"
        ) { scene throws(Violation) in
            try scene.runTransactions()
        },
        LogSchedule(
            "store-transactions-full-disk", "a store's transactions, some refused for want of room"
        ) { scene throws(Violation) in
            try scene.runTransactionsOnFullDisk()
        },
        LogSchedule("store-housekeeping", "a store's retention, compaction and key indexes") {
            scene throws(Violation) in
            try scene.runHousekeeping()
        },
        LogSchedule("backup", "backups that link closed segments, each replacing the last") {
            scene throws(Violation) in
            try scene.runBackups(to: "/backup")
        },
        LogSchedule("backup-copying", "the same on another file system") {
            scene throws(Violation) in
            try scene.runBackups(to: SimulatedDisk.mountPoint + "/backup")
        },
    ]
}

extension LogScene {
    func abortTransactions(_ partition: TopicPartition, _ count: Int) throws(Violation) {
        for _ in 0..<count {
            try appendTransactional(partition, ProducerID(0))
            try must(endTransaction(partition, of: ProducerID(0), .abort))
        }
    }

    fileprivate func appendTransactional(
        _ partition: TopicPartition, _ producer: ProducerID
    ) throws(Violation) {
        try must(append(partition, [1, 2], producer: producer, isTransactional: true))
    }
}
