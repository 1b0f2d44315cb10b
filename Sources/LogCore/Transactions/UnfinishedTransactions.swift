internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// Ends the transactions that a store was committing when it died. `StoreTransactions` has the rules.
struct UnfinishedTransactions {
    private let cursors: PartitionCore?
    /// But for that of the cursors, and those that cannot be read.
    private var partitions: [TopicPartition: PartitionCore] = [:]

    init(_ partitions: [PartitionCore]) {
        cursors = partitions.first { $0.topic == CursorTable.topicName }
        for partition in partitions
        where partition.topic != CursorTable.topicName && !partition.log.isDamaged {
            self.partitions[partition.log.topicPartition] = partition
        }
    }

    func end() throws(LogStoreError) {
        var decided: [TopicPartition: Int64] = [:]
        if let cursors {
            if let start = try transactionStart(in: cursors) {
                let decision = try CursorTable.positions(in: cursors, from: start)
                // On disk before the other markers, which may make a partition long enough for it.
                try end([cursors], try isWhole(decision) ? .commit : .abort)
            }
            for (key, offset) in try CursorTable.positions(in: cursors) where key.isEnd {
                if let partition = partition(of: key) {
                    decided[partition.log.topicPartition] = offset
                }
            }
        }
        var (committed, aborted): ([PartitionCore], [PartitionCore]) = ([], [])
        for (id, partition) in partitions.sorted(by: { $0.key < $1.key }) {
            guard let start = try transactionStart(in: partition) else { continue }
            if decided[id, default: 0] > start {
                committed.append(partition)
            } else {
                aborted.append(partition)
            }
        }
        try end(committed, .commit)
        try end(aborted, .abort)
    }

    private func transactionStart(
        in partition: PartitionCore
    ) throws(LogStoreError) -> Int64? {
        try partition.calling { () throws(LogError) in
            try partition.log.transactionStart(of: .embeddedStore)
        }?.rawValue
    }

    /// The partition that a position is in, unless it is gone. One that has lost its topic's id is that
    /// of its name.
    private func partition(of key: CursorTable.Key) -> PartitionCore? {
        let index = PartitionIndex(Int32(truncatingIfNeeded: key.partition))
        let partition = partitions[TopicPartition(topic: key.topic, partition: index)]
        guard let id = partition?.log.topicID, id == key.topicID || id == .zero else { return nil }
        return partition
    }

    /// Whether every partition that is still there reaches as far as the decision says.
    private func isWhole(_ decision: [CursorTable.Key: Int64]) throws(LogStoreError) -> Bool {
        for (key, offset) in decision {
            if let partition = partition(of: key), try partition.endOffset < offset { return false }
        }
        return true
    }

    private func end(
        _ partitions: [PartitionCore], _ outcome: ControlRecord.TransactionResult
    ) throws(LogStoreError) {
        var targets: [SyncTarget] = []
        for partition in partitions {
            try partition.calling { () throws(LogError) in
                try partition.storeLog.endTransaction(outcome)
            }
            targets.append((partition, try partition.endOffset))
        }
        try PartitionCore.synchronize(targets)
    }
}
