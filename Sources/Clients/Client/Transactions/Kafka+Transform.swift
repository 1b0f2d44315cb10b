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
    /// An outage is waited out in the same way, for up to `outageTimeout`.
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
        var loop = TransformLoop(try transactionalProducer(transactionalID), cluster, settings)
        try await cluster.awaitStart(within: settings.outageTimeout)
        try await loop.settle()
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
    private let producer: TransactionalProducer
    private let cluster: Cluster
    private let outageLimit: Int64
    /// The failures since the last commit.
    private var pauses = RetryPauses()

    init(_ producer: TransactionalProducer, _ cluster: Cluster, _ settings: ConsumerSettings) {
        (self.producer, self.cluster, outageLimit) = (producer, cluster, settings.outageLimit)
    }

    /// Ends what an earlier transaction left open. Until then the group's offsets cannot be read.
    mutating func settle(isolation: isolated (any Actor)? = #isolation) async throws {
        while true {
            do { return try await producer.run { _ in } } catch let error as KafkaError {
                guard error.isOutage || error.asksForAbort else { throw error }
                try await pause(after: error, .stalled, "transform is held up, and keeps trying")
            }
        }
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
        } catch let error as KafkaError
            where error.isOutage || error.asksForAbort || error.isDeletion(of: offsets)
        {
            try await pause(after: error, .transactionAborted, "reading a batch again")
            // A commit with an unknown outcome is repeated here, so the offsets say what became of it.
            try await settle()
            consumer.seekToCommitted()
            return false
        }
    }

    /// Throws the error if the producer cannot go on, or if failures have gone on for too long.
    private mutating func pause(
        after error: KafkaError, _ kind: KafkaEvent.Kind, _ message: String,
        isolation: isolated (any Actor)? = #isolation
    ) async throws {
        if case .failed(let cause) = producer.coordinator.phase { throw cause }
        let (now, limits) = (cluster.clock.monotonic(), cluster.configuration)
        let pause = pauses.failed(at: now, limits.backoffMilliseconds)
        // An outage has outlasted the retries of a request before it gets here.
        let isOver =
            error.isOutage
            ? pauses.hasLasted(outageLimit - limits.timeoutMilliseconds, at: now)
            : pauses.failures > 5 && pauses.hasLasted(limits.timeoutMilliseconds, at: now)
        if isOver { throw error }
        cluster.events.post(kind, .warning, "\(message): \(error)")
        do { try await cluster.timers.sleep(milliseconds: pause) } catch {
            throw KafkaError.wrapping(error)
        }
    }
}

extension KafkaError {
    /// Whether a request of a transaction has failed only because its retries ran out of time.
    var isOutage: Bool {
        kind == .bufferFull
            || (cause as? ClientError)?.reaction(to: .initProducerId).retries == true
    }

    /// Whether another transaction from the committed offsets may succeed.
    fileprivate var asksForAbort: Bool {
        guard kind != .fenced, let code else { return kind == .transactionAborted }
        return [APIKey.produce, .txnOffsetCommit].contains {
            [.abort, .newEpoch].contains(ErrorTable.reaction(to: code, from: $0))
        }
    }

    /// Whether the input has been deleted. The consumer waits for a new topic of that name.
    fileprivate func isDeletion(of offsets: [TopicPartition: GroupOffset]) -> Bool {
        guard case .missing(.topic(let name))? = cause as? ClientError else { return false }
        return offsets.keys.contains { $0.topic.exact == name.exact }
    }
}

extension KafkaEvent.Kind {
    /// `transform` has aborted a transaction, and reads its records again.
    public static let transactionAborted = Self("transactionAborted")
}
