internal import ApusPrimitives
internal import ApusWireProtocol
internal import Synchronization

extension Kafka {
    /// Reads a topic as a member of a group, and runs each batch in a transaction. What `body`
    /// sends and the batch's offsets commit together, so each record has its output exactly once.
    ///
    ///     try await kafka.transform(orders, group: "invoicing", transactionalID: "invoicing-1") {
    ///         batch, transaction in
    ///         for record in batch {
    ///             try await transaction.enqueue(Invoice(record.value), to: invoices)
    ///         }
    ///     }
    ///
    /// Positions that have moved without a record, such as a start at `.latest` or one past a
    /// transaction marker, are committed as in `consume`, in transactions of their own if need be.
    ///
    /// If the member loses its partitions or the broker asks for an abort, the transaction is
    /// aborted and reading goes back to the committed offsets. `body` may then see records again.
    ///
    /// - Parameters:
    ///   - transactionalID: as for `transaction(id:)`. Each member needs its own.
    ///   - end: with an end, this returns once the member's partitions have been read that far.
    ///   - settings: nil for those of the client. `commitMode` and `readsCommitted` are ignored:
    ///     only transactions commit, and only committed records are read.
    /// - Throws: the error of `body` or of a transaction. Whatever it is, a later call goes on from
    ///   the committed offsets without losing or repeating output.
    public func transform<Key, Value>(
        _ topic: KafkaTopic<Key, Value>, group: String, transactionalID: String,
        until end: ReadEnd = .never, settings: ConsumerSettings? = nil,
        hooks: ConsumerHooks = ConsumerHooks(), isolation: isolated (any Actor)? = #isolation,
        _ body: (ConsumerBatch<Key, Value>, KafkaTransaction) async throws -> Void
    ) async throws {
        var settings = settings ?? self.settings.consumer
        (settings.commitMode, settings.commitsInLoop, settings.readsCommitted) = (
            .manual, true, true
        )
        var loop = TransformLoop(try transactionalProducer(transactionalID), cluster)
        // Aborts what a predecessor left open. Until then the group's offsets cannot be read.
        try await loop.producer.run { _ in }
        let interval = settings.commitInterval
        try await consume(topic, group: group, until: end, settings: settings, hooks: hooks) {
            records in
            // Partitions are revoked only between batches, when no transaction is open.
            while let batch = try await records.nextBatch(within: interval) {
                try await loop.commit(batch.nextOffsets, of: records.consumer) {
                    if !batch.isEmpty { try await body(batch, $0) }
                }
            }
            try await loop.commit([:], of: records.consumer) { _ in }
        }
    }
}

/// The part of `transform` that does not depend on the records' types.
private struct TransformLoop {
    /// After these, another attempt from the committed offsets may succeed.
    private static let passingErrors: [ErrorCode] = [
        .illegalGeneration, .unknownMemberId, .rebalanceInProgress, .staleMemberEpoch,
        .fencedMemberEpoch, .transactionAbortable, .invalidProducerIdMapping, .unknownProducerId,
        .outOfOrderSequenceNumber, .invalidProducerEpoch, .invalidTxnState,
    ]

    let producer: TransactionalProducer
    private let cluster: Cluster
    /// The aborts since the last commit.
    private var pauses = RetryPauses()

    init(_ producer: TransactionalProducer, _ cluster: Cluster) {
        self.producer = producer
        self.cluster = cluster
    }

    /// Commits a batch and all other positions, or else rewinds the consumer or throws.
    mutating func commit(
        _ batch: [KafkaPartition: GroupOffset], of consumer: KafkaConsumer,
        isolation: isolated (any Actor)? = #isolation,
        _ body: (KafkaTransaction) async throws -> Void
    ) async throws {
        let due = consumer.driver.state.withLock { $0.machine.holdUncommitted() }
        // First, so that no later call looks up `latest` again and skips a batch that has failed.
        guard try await run(due.starts, of: consumer, { _ in }) else { return }
        // The batch's own offsets matter if its partitions were lost or moved meanwhile.
        let offsets = due.positions.merging(batch.map { ($0.base, $1) }) { position, _ in position }
        try await run(offsets, of: consumer, body)
    }

    /// Returns false if it has rewound the consumer.
    @discardableResult
    private mutating func run(
        _ offsets: [TopicPartition: GroupOffset], of consumer: KafkaConsumer,
        isolation: isolated (any Actor)? = #isolation,
        _ body: (KafkaTransaction) async throws -> Void
    ) async throws -> Bool {
        if offsets.isEmpty { return true }
        do {
            try await producer.run { transaction in
                try await body(transaction)
                // Read this late, because the generation may have moved on while `body` ran.
                guard let member = consumer.groupMetadata else {
                    throw KafkaError.transactionAborted("the member has lost its partitions")
                }
                let positions = Dictionary(offsets.map { (KafkaPartition($0), $1) }) { $1 }
                try await transaction.commit(positions, as: member)
            }
            consumer.driver.step { state, _ in state.machine.fetcher.noteCommitted(offsets) }
            pauses = RetryPauses()
            return true
        } catch let error as KafkaError where Self.isPassing(error, offsets) {
            let (now, limits) = (cluster.clock.monotonic(), cluster.configuration)
            if pauses.failures >= 5, pauses.hasLasted(limits.timeoutMilliseconds, at: now) {
                throw error
            }
            consumer.seekToCommitted()
            cluster.events.post(.transactionAborted, .warning, "reading a batch again: \(error)")
            await cluster.pause(milliseconds: pauses.failed(at: now, limits.backoffMilliseconds))
            return false
        }
    }

    private static func isPassing(_ error: KafkaError, _ offsets: [TopicPartition: GroupOffset])
        -> Bool
    {
        guard error.isDefinite, error.kind != .fenced else { return false }
        // The input has been deleted. The consumer waits for a new topic of that name.
        if case .missing(.topic(let name))? = error.cause as? ClientError {
            return offsets.keys.contains { $0.topic.exact == name.exact }
        }
        return error.kind == .transactionAborted
            || passingErrors.contains { $0.rawValue == error.code }
    }
}

extension KafkaEvent.Kind {
    /// `transform` has aborted a transaction, and reads its records again.
    public static let transactionAborted = Self("transactionAborted")
}
