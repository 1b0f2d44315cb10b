package import ApusMetadata
package import ApusPrimitives

/// Makes partitions and coordinators agree after a power cut, in which each log may have lost its end.
///
/// Input: all shards. Effects, each on disk before the next, so that a part of them tears no transaction:
///
/// 1. Open transactions that their coordinator has decided to commit are committed.
/// 2. Every producer is fenced. Any may have lost records or epochs without a trace, so the fence has the
///    epoch that no client gets. The next producer gets a new producer id.
/// 3. The other open transactions are aborted.
package struct TransactionRecovery {
    private var known: [ProducerID: (transactionalID: String, producer: TransactionalProducer)] =
        [:]

    package init() {}

    package mutating func add(_ shard: borrowing TransactionShard) {
        for id in shard.entries.names {
            if let producer = shard.entries[id]?.producer { known[producer.id] = (id, producer) }
        }
    }

    /// The marker that ends a producer's open transaction in the partition.
    package func end(of found: TransactionalWriter, in partition: TopicPartition) -> (
        writer: TransactionalWriter, isCommit: Bool
    ) {
        if let producer = known[found.id]?.producer, producer.commits(found, in: partition) {
            return (producer.writer, true)
        }
        return (TransactionalWriter(id: found.id, epoch: ProducerEpoch(.max)), false)
    }

    /// The records for `__transaction_state`, each with its transactional id.
    package var fences: [(id: String, records: [EncodedRecord])] {
        known.keys.sorted().compactMap { known[$0] }.compactMap { id, producer in
            var next = TransactionalProducer(
                id: producer.id, timeout: producer.timeout, at: producer.changed)
            next.epoch = ProducerEpoch(.max)
            if next == producer { return nil }
            // The first form of the value has all of it, and every `transaction.version` reads it.
            let append = TransactionAppend(
                id: id, producer: next, lastEpoch: .none, valueVersion: 0, purpose: .upkeep)
            return (id, append.encodedRecords)
        }
    }
}

extension TransactionalProducer {
    /// Whether the writer's records are those of a transaction that is decided to commit.
    fileprivate func commits(_ found: TransactionalWriter, in partition: TopicPartition) -> Bool {
        guard case .ending(.commit, let partitions) = phase, partitions.contains(partition) else {
            return false
        }
        // With KIP-890 the decision has the epoch of the next transaction.
        let distance = Int(epoch.rawValue) - Int(found.epoch.rawValue)
        return distance == 1 || distance == 0 && clientVersion < 2
    }
}
