internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Batches records, and decides what is sent where, what is retried, and what has failed.
/// Performs no I/O: the driver carries out `effects`, in order, and reports back with events.
///
/// A batch is *waiting*, *in flight* or *settled*. Inputs are records (`append`), `flush` and `Event`.
///
/// Invariants:
/// - Every batch is completed exactly once, and those of a partition in the order of their records.
/// - A batch that may be in the log keeps its producer id, epoch and sequence.
/// - No sequence is given to two records under one producer id and epoch.
/// - A failure is definite only if no attempt can have reached the log.
struct ProducerMachine: ~Copyable, Sendable {
    /// Names a caller that waits: for a topic's metadata, for room, or for a flush.
    typealias WaitID = Int

    enum Event: Sendable {
        /// The time of the last `wake` has come.
        case timer
        case metadata(topics: [String], Result<ClusterMetadata, ClientError>)
        case identity(Result<ProducerIdentity, ClientError>)
        case produced(call: Int, ProduceReply)
        case partitionsAdded([TopicPartition], transaction: Int, KafkaError?)
        case cancelled(WaitID)
        /// No more records are taken. Those that were taken are still delivered.
        case closing
        /// Whatever is incomplete fails.
        case closed
    }

    enum Effect: Sendable {
        /// Calls to one broker must leave in this order.
        case send(ProduceCall)
        case lookUp(topics: [String], mayCreate: Bool)
        case requestIdentity
        case addPartitions([TopicPartition], transaction: Int)
        /// Replaces the timer.
        case wake(at: MonotonicTime)
        case complete(ProducerBatch, BatchResult)
        /// Has a delivery if the caller waited with a record.
        case resume(WaitID, Result<Delivery?, any Error>)
    }

    let limits: ProducerLimits
    /// The partition of a fixed partitioner.
    let fixedPartition: Int32?
    var effects: [Effect] = []

    var topics: [ExactString: TopicQueue] = [:]
    /// The values of `topics` in a repeatable order.
    var topicList: [TopicQueue] = []
    /// Saves hashing the name for each record.
    var lastTopic: TopicQueue?
    /// The partitions that have batches.
    var active: [PartitionQueue] = []
    var bufferedBytes = 0
    var bufferedRecords = 0
    var batchCount = 0
    /// Reused for each record.
    var headers: [RecordHeader] = []
    /// The names of the last record's headers. The next record usually has the same.
    var headerNames: [(text: ExactString, bytes: Bytes)] = []

    var waitCount = 0
    var waiters: [WaitID: Waiter] = [:]
    /// Both may still name callers that have left `waiters`.
    var waitersByAge = Queue<WaitID>()
    var waitersForRoom = Queue<WaitID>()
    var flushes: [Flush] = []
    /// The first failure that no flush has thrown yet, and the newest batch that has failed since.
    var unreported: (error: KafkaError, serial: Int)?

    var callCount = 0
    var calls: [Int: [SentBatch]] = [:]
    var callsByBroker: [BrokerID: Int] = [:]
    /// The size of the largest batch that has got a response.
    var answeredBytes = 0

    var identity: ProducerIdentity?
    var isRequestingIdentity = false
    var identityPauses = RetryPauses()
    /// nil unless the producer is transactional and has begun a transaction.
    var transaction: TransactionScope?

    var isClosing = false
    var wakeAt: MonotonicTime?
    var statistics = ProducerStatistics()

    init(_ limits: ProducerLimits) {
        self.limits = limits
        fixedPartition = if case .fixed(let index) = limits.placement { index } else { nil }
    }

    mutating func step(_ event: Event, now: MonotonicTime) {
        switch event {
        case .timer: wakeAt = nil
        case .metadata(let names, let result): update(names, with: result, now: now)
        case .identity(let result): receiveIdentity(result, now: now)
        case .produced(let call, let reply): receive(reply, to: call, now: now)
        case .partitionsAdded(let partitions, let number, let error):
            receiveAdded(partitions, transaction: number, error: error)
        case .cancelled(let id):
            flushes.removeAll { $0.id == id }
            waiters[id] = nil
            effects.append(.resume(id, .failure(CancellationError())))
        case .closing:
            isClosing = true
            failWaiters(with: .producerClosed)
        case .closed:
            isClosing = true
            transaction?.isAdding = false
            failWaiters(with: .producerClosed)
            for partition in active {
                failAll(in: partition, includingInFlight: true, with: .producerClosed)
            }
        }
        advance(now: now)
    }

    /// Does everything that is due, and sets the timer for what is not.
    ///
    /// - Parameter serial: a batch that has just begun, and should not go along with its one record.
    mutating func advance(now: MonotonicTime, sparing serial: Int? = nil) {
        for partition in active { expireBatches(of: partition, now: now) }
        admitWaiters(now: now)
        requestWhatIsMissing(now: now)
        while sendDueBatches(now: now, sparing: serial) {}
        failDoomedTransaction()
        active.removeAll { partition in
            partition.isActive = partition.oldest != nil
            return !partition.isActive
        }
        lookUpTopics(now: now)
        finishFlushes()
        if let time = nextDeadline(after: now) { wake(at: time) }
    }

    mutating func wake(at time: MonotonicTime) {
        if let wakeAt, wakeAt <= time { return }
        wakeAt = time
        effects.append(.wake(at: time))
    }

    private func nextDeadline(after now: MonotonicTime) -> MonotonicTime? {
        var wake = WakeUpTime(after: now)
        for partition in active {
            wake.isDue(partition.oldest?.created.adding(milliseconds: limits.deliveryMilliseconds))
            wake.isDue(partition.open?.created.adding(milliseconds: limits.lingerMilliseconds))
            wake.isDue(partition.retryAt)
        }
        for topic in topicList { wake.isDue(topic.needsLookup ? topic.lookupAt : topic.expiresAt) }
        if !active.isEmpty { wake.isDue(identityPauses.retryAt) }
        wake.isDue(waitersByAge.first.flatMap { waiters[$0]?.deadline })
        return wake.earliest?.nanoseconds == .max ? nil : wake.earliest
    }
}

/// A producer's settings in the form that its machine uses.
struct ProducerLimits: Sendable {
    var acks: Int16
    var isIdempotent: Bool
    var format: BatchFormat
    var transactionalID: String?
    var placement: Partitioner.Rule
    var batchBytes: Int
    var bufferBytes: Int
    var requestBytes: Int
    var requestsInFlight: Int
    var retries: Int
    var lingerMilliseconds: Int64
    var blockMilliseconds: Int64
    var deliveryMilliseconds: Int64
    /// The first pause before a retry, and the longest.
    var retryMilliseconds: ClosedRange<Int64>
    var metadataAgeMilliseconds: Int64
    /// How long to wait for a topic or a partition that was never seen.
    var newTopicMilliseconds: Int64
    /// How long to wait for a broker that was never reached.
    var unreachedMilliseconds: Int64
    /// Decides which partition gets the first keyless records.
    var seed: Int
}

/// What a producer has done since its driver last looked.
struct ProducerStatistics: Sendable {
    var recordsRetried = 0
    var batchesSplit = 0
}
