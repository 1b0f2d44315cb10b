internal import ApusPrimitives
internal import ApusRecordFormat

/// The incomplete batches of one partition, oldest first: those in `window`, then those in `unsent`.
///
/// It lives as long as the producer, whatever the metadata says, so that `next` is never forgotten.
///
/// `@unchecked Sendable`: the machine's lock guards it. What each record touches has no checks of
/// exclusive access: no access to it lasts beyond one statement of the machine.
final class PartitionQueue: @unchecked Sendable {
    /// A broker recognises the last five batches of a producer when they come again.
    static let windowLimit = 5

    let id: TopicPartition
    unowned let topic: TopicQueue
    var leader: BrokerID?
    var leaderEpoch = LeaderEpoch.none

    /// Batches that were given to a sender at least once.
    var window: [ProducerBatch] = []
    var unsent = Queue<ProducerBatch>()
    /// The last of `unsent`, while it takes more records.
    @safe @exclusivity(unchecked) var open: ProducerBatch?
    /// Whether it is in the machine's list of partitions with work.
    var isActive = false
    /// The size of the last batch, as a guess for the next.
    var lastBatchBytes = 0
    /// Bytes of keyless records that the sticky partitioner has put here.
    @safe @exclusivity(unchecked) var stickyBytes = 0

    /// Requests with a batch of this partition, which all go to `inFlightBroker`.
    var inFlight = 0
    var inFlightBroker = BrokerID.none
    /// The end of the last of `pauses`, unless an error calls for a shorter one.
    var retryAt = MonotonicTime(nanoseconds: .min)
    var pauses = RetryPauses()
    /// Why it makes no progress. A batch that times out reports this.
    var lastError: ClientError?

    /// The author of the next batch to be numbered.
    var next: RecordBatchBuilder.Producer?
    /// Whether the broker may expect another sequence than `next`.
    var needsNewEpoch = false
    /// When a batch was last acknowledged, if none has failed since. A broker that does not know a
    /// producer accepts any sequence, so without this a second batch could overtake the first.
    var acknowledgedAt: MonotonicTime?
    /// Whether the coordinator knows that it is part of the open transaction.
    var isInTransaction = false

    init(_ id: TopicPartition, in topic: TopicQueue) {
        self.id = id
        self.topic = topic
    }

    var oldest: ProducerBatch? { window.first ?? unsent.first }

    /// The batch to send next, if the window has room for it.
    var candidate: ProducerBatch? {
        if let retry = window.prefix(Self.windowLimit).first(where: \.isWaiting) { return retry }
        return window.count < Self.windowLimit ? unsent.first : nil
    }

    /// Ends the open batch.
    func seal() {
        if let batch = open.take() { lastBatchBytes = batch.sizeInBytes }
    }

    /// Moves the oldest unsent batch to the window.
    @discardableResult func advanceWindow() -> ProducerBatch? {
        guard let batch = unsent.popFirst() else { return nil }
        if batch === open { seal() }
        window.append(batch)
        return batch
    }

    /// Takes the sequences from batches that cannot be in the log and that no broker would accept
    /// after an earlier failure. They get new ones under the next epoch.
    func releaseUnusableSequences() {
        guard inFlight == 0, let first = window.first, first.isWaiting, first.followsFailure,
            first.followsGap || !first.mayBeWritten
        else { return }
        for batch in window where batch.isWaiting {
            batch.author = nil
            (batch.mayBeWritten, batch.followsFailure, batch.followsGap) = (false, false, false)
        }
    }
}

/// A topic as a producer knows it.
///
/// `@unchecked Sendable`: the machine's lock guards it. What each record touches has no checks of
/// exclusive access: no access to it lasts beyond one statement of the machine.
final class TopicQueue: @unchecked Sendable {
    let name: String
    var id = TopicID.zero
    /// Never shrinks. Only the first `count` exist.
    @safe @exclusivity(unchecked) var partitions: [PartitionQueue] = []
    /// 0 until the first metadata, and again once the metadata of an unused topic is too old.
    @safe @exclusivity(unchecked) var count = 0
    /// Callers that wait for the first metadata, or for a partition that it lacks, in order.
    var waiters: [ProducerMachine.WaitID] = []

    var isBeingLookedUp = false
    var needsLookup = false
    /// The earliest time for the next lookup.
    var lookupAt = MonotonicTime(nanoseconds: .min)
    /// The lookups since the last acknowledgement.
    var lookups = RetryPauses()
    var expiresAt = MonotonicTime(nanoseconds: .max)
    /// Whether a batch was begun since the last metadata.
    var wasUsed = false
    var missingSince: MonotonicTime?
    var lastError: ClientError?

    /// Where the last record went that the sticky or the round-robin partitioner placed.
    @safe @exclusivity(unchecked) var cursor = 0

    init(_ name: String) { self.name = name }

    /// The next partition that has a leader, or simply the next if none has.
    func nextInTurn() -> PartitionQueue {
        let step = (1...count).first { partitions[(cursor + $0) % count].leader != nil } ?? 1
        cursor = (cursor + step) % count
        return partitions[cursor]
    }

    /// The partition for a keyless record of `size` bytes: the same until its batch is full or sent.
    /// Then the one that got the fewest bytes, so that a slow broker does not get more (KIP-794).
    func sticky(for size: Int, batchBytes: Int) -> PartitionQueue {
        var chosen = partitions[cursor]
        if chosen.open.map({ $0.sizeInBytes + size > batchBytes }) ?? true {
            chosen.seal()
            let most = partitions.prefix(count).reduce(0) { max($0, $1.stickyBytes) }
            chosen = nextInTurn()
            for step in 1..<count {
                let other = partitions[(cursor + step) % count]
                if other.leader != nil, other.stickyBytes < chosen.stickyBytes { chosen = other }
            }
            cursor = Int(chosen.id.partition.rawValue)
            // A partition that is new, or was without a leader, does not get all that it missed.
            chosen.stickyBytes = max(chosen.stickyBytes, most - 2 * batchBytes)
        }
        chosen.stickyBytes += size
        return chosen
    }
}
