package import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// A transactional id, its present producer and its present transaction, as the log has them.
///
/// | phase | Kafka's states | written when |
/// |---|---|---|
/// | `empty` | 0 Empty | a producer begins its work (InitProducerId) |
/// | `ongoing` | 1 Ongoing | partitions are added |
/// | `ending` | 2 PrepareCommit, 3 PrepareAbort | the transaction is decided: by EndTxn, by a new producer, or since it took too long |
/// | `ended` | 4 CompleteCommit, 5 CompleteAbort | every partition has its marker |
package struct TransactionalProducer: Equatable, Sendable {
    package enum Outcome: Sendable { case abort, commit }

    package enum Phase: Equatable, Sendable {
        case empty
        case ongoing(TransactionPartitions)
        /// The partitions are to get their markers.
        case ending(Outcome, TransactionPartitions)
        case ended(Outcome)
    }

    /// The last epoch that a client gets. The one after it is kept for fencing.
    static let lastClientEpoch = ProducerEpoch(.max - 1)

    package internal(set) var id: ProducerID
    package internal(set) var epoch: ProducerEpoch
    /// The id before this one, where its epochs were used up.
    var previousID = ProducerID.none
    /// The id that follows when the transaction has ended, where the epochs of this one are used up.
    var nextID = ProducerID.none
    /// How long a transaction may take, in milliseconds.
    package internal(set) var timeout: Int32
    package internal(set) var phase = Phase.empty
    /// When the present or last transaction began; `.none` before the first.
    package internal(set) var start = Timestamp.none
    package internal(set) var changed: Timestamp
    /// The `transaction.version` that its client works by: 2 with KIP-890, else 0.
    var clientVersion: Int16 = 0

    package var writer: TransactionalWriter { TransactionalWriter(id: id, epoch: epoch) }
    var isExhausted: Bool { epoch >= Self.lastClientEpoch }
    package var isOngoing: Bool { if case .ongoing = phase { true } else { false } }
    package var isCommitting: Bool { if case .ending(.commit, _) = phase { true } else { false } }

    /// Whether a client may act as this writer. The epoch of a fence is nobody's.
    func isHeld(by client: TransactionalWriter) -> Bool {
        client == writer && epoch <= Self.lastClientEpoch
    }

    /// Kafka's number and name of the state.
    package var status: (number: Int8, name: String) {
        switch phase {
        case .empty: (0, "Empty")
        case .ongoing: (1, "Ongoing")
        case .ending(.commit, _): (2, "PrepareCommit")
        case .ending(.abort, _): (3, "PrepareAbort")
        case .ended(.commit): (4, "CompleteCommit")
        case .ended(.abort): (5, "CompleteAbort")
        }
    }

    /// Kafka's names of all states that are shown.
    package static let statusNames = [
        "Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort",
    ]

    /// The partitions that the transaction has written to, in order.
    package var partitions: [TopicPartition] { partitionSet.all }

    package var partitionCount: Int { partitions.count }

    var partitionSet: TransactionPartitions {
        switch phase {
        case .ongoing(let partitions), .ending(_, let partitions): partitions
        case .empty, .ended: TransactionPartitions()
        }
    }
}

// MARK: The changes

extension TransactionalProducer {
    package init(id: ProducerID, timeout: Int32, at now: Timestamp) {
        self.init(id: id, epoch: ProducerEpoch(0), timeout: timeout, changed: now)
    }

    /// With more partitions. A transaction begins with its first ones.
    package func adding(
        _ partitions: [TopicPartition], clientVersion: Int16, at now: Timestamp
    ) -> TransactionalProducer {
        var next = self
        if case .ongoing(let present) = phase {
            next.phase = .ongoing(TransactionPartitions(present.all + partitions))
        } else {
            next.phase = .ongoing(TransactionPartitions(partitions))
            next.start = now
        }
        next.clientVersion = clientVersion
        next.changed = now
        return next
    }

    /// Decided, with the markers to be written.
    ///
    /// - Parameter fencing: raises the epoch, so that nothing more is taken from whoever has the
    ///   present one.
    func ending(
        _ outcome: Outcome, fencing: Bool, at now: Timestamp
    ) -> TransactionalProducer {
        var next = self
        next.phase = .ending(outcome, partitionSet)
        if fencing, epoch.rawValue < .max { next.epoch = ProducerEpoch(epoch.rawValue + 1) }
        next.changed = now
        return next
    }

    /// With all markers written.
    func ended(_ outcome: Outcome, at now: Timestamp) -> TransactionalProducer {
        var next = self
        next.phase = .ended(outcome)
        if nextID != .none {
            (next.previousID, next.id, next.nextID) = (id, nextID, .none)
            next.epoch = ProducerEpoch(0)
        }
        next.changed = now
        return next
    }

    /// The next producer with the same id.
    func raised(timeout: Int32, at now: Timestamp) -> TransactionalProducer {
        var next = TransactionalProducer(id: id, timeout: timeout, at: now)
        next.epoch = ProducerEpoch(epoch.rawValue + 1)
        return next
    }
}

// MARK: The log

extension TransactionalProducer {
    /// nil for a state that is not known here.
    package init?(_ value: TransactionLogValue) {
        let partitions = TransactionPartitions(
            (value.transactionPartitions ?? []).flatMap { topic in
                topic.partitionIds.map {
                    TopicPartition(topic: topic.topic, partition: PartitionIndex($0))
                }
            })
        let phase: Phase
        switch value.transactionStatus {
        case 0: phase = .empty
        case 1: phase = .ongoing(partitions)
        case 2: phase = .ending(.commit, partitions)
        case 3: phase = .ending(.abort, partitions)
        case 4: phase = .ended(.commit)
        case 5: phase = .ended(.abort)
        default: return nil
        }
        self.init(
            id: ProducerID(value.producerId), epoch: ProducerEpoch(value.producerEpoch),
            previousID: ProducerID(value.previousProducerId),
            nextID: ProducerID(value.nextProducerId), timeout: value.transactionTimeoutMs,
            phase: phase, start: Timestamp(value.transactionStartTimestampMs),
            changed: Timestamp(value.transactionLastUpdateTimestampMs),
            clientVersion: value.clientTransactionVersion)
    }

    package var value: TransactionLogValue {
        var value = TransactionLogValue()
        value.producerId = id.rawValue
        value.producerEpoch = epoch.rawValue
        value.previousProducerId = previousID.rawValue
        value.nextProducerId = nextID.rawValue
        value.transactionTimeoutMs = timeout
        value.transactionStatus = status.number
        value.transactionPartitions = phase == .empty ? nil : topics
        value.transactionStartTimestampMs = start.rawValue
        value.transactionLastUpdateTimestampMs = changed.rawValue
        value.clientTransactionVersion = clientVersion
        return value
    }

    private var topics: [TransactionLogValue.PartitionsSchema] {
        partitions.byTopic.map { run in
            var topic = TransactionLogValue.PartitionsSchema()
            (topic.topic, topic.partitionIds) = run
            return topic
        }
    }
}
