internal import ApusLogEngine
internal import ApusMetadata
package import ApusPrimitives
internal import ApusRecordFormat
package import ApusWireProtocol

/// The batches of idempotent producers that a replica has lately refused with a retriable error.
///
/// The batches that such a producer has in flight arrive out of order through no fault of its own.
struct RefusedBatches: Sendable {
    private struct Entry: Sendable {
        let producer: ProducerID
        let epoch: ProducerEpoch
        let sequence: Int32
        let code: ErrorCode
        let end: MonotonicTime
    }

    /// Errors that say nothing about the batch.
    static let codes: [ErrorCode] = [.kafkaStorageError, .notEnoughReplicas, .notLeaderOrFollower]
    private static let (limit, milliseconds): (Int, Int64) = (16, 10_000)
    /// For how long after a log's opening the batches may arrive that were in flight behind a refused one.
    private static let openingMilliseconds: Int64 = 2000

    /// The earliest batch of each producer. An entry without a producer stands for the first batch of each.
    private var entries: [Entry] = []
    /// The last refusal that found no room. It stands for every producer.
    private var overflow: Entry?

    var isEmpty: Bool { entries.isEmpty }

    mutating func note(_ header: RecordBatchHeader, _ code: ErrorCode, at now: MonotonicTime) {
        if header.baseSequence < 0 || entry(of: header.producerID, before: header, at: now) != nil {
            return
        }
        forget(header.producerID, at: now)
        let entry = Entry(
            producer: header.producerID, epoch: header.producerEpoch, sequence: header.baseSequence,
            code: code, end: now.adding(milliseconds: Self.milliseconds))
        if entries.count < Self.limit { entries.append(entry) } else { overflow = entry }
    }

    /// Batches may have been refused before the replica had a log, when there was no place to note them.
    mutating func noteOpening(at now: MonotonicTime) {
        entries.append(
            Entry(
                producer: .none, epoch: .none, sequence: 0, code: .notLeaderOrFollower,
                end: now.adding(milliseconds: Self.openingMilliseconds)))
    }

    /// Forgets the producer's batch, and those that are too old.
    mutating func forget(_ producer: ProducerID, at now: MonotonicTime) {
        entries.removeAll { $0.producer == producer && producer != .none || $0.end <= now }
    }

    /// The error that an earlier batch of the same producer got.
    func code(before header: RecordBatchHeader, at now: MonotonicTime) -> ErrorCode? {
        let own = entry(of: header.producerID, before: header, at: now)
        return (own ?? entry(of: .none, before: header, at: now))?.code
    }

    private func entry(
        of producer: ProducerID, before header: RecordBatchHeader, at now: MonotonicTime
    ) -> Entry? {
        entries.first { entry in
            // Sequence numbers wrap around, so half of them count as ahead.
            let ahead = (header.baseSequence &- entry.sequence) & .max
            return entry.producer == producer
                && (producer == .none || entry.epoch == header.producerEpoch)
                && now < entry.end && header.baseSequence >= 0 && ahead > 0 && ahead <= .max / 2
        }
    }

    func overflowCode(at now: MonotonicTime) -> ErrorCode? {
        overflow.flatMap { now < $0.end ? $0.code : nil }
    }
}

/// Those who wait for the controller to confirm a leader's epoch. One request is under way at a time.
struct Confirmations: Sendable {
    typealias Waiter = (epoch: LeaderEpoch, done: @Sendable (_ isLeader: Bool) -> Void)

    fileprivate static let limit = 128

    /// They came after the last request was sent.
    fileprivate var waiting: [Waiter] = []
    /// They wait for the response to the last request.
    fileprivate var asked: [Waiter] = []
    fileprivate var isAsking = false

    /// For the end of a leader epoch, which the controller need not confirm.
    mutating func removeAll() -> [Partition.CommitWait] {
        (exchange(&asked, with: []) + exchange(&waiting, with: [])).map { waiter in
            Partition.CommitWait(isWanted: nil) { _ in waiter.done(false) }
        }
    }
}

/// OUT_OF_ORDER_SEQUENCE_NUMBER makes a producer start a new epoch, in which it may write a batch twice. So it gets that
/// error only if no earlier batch was refused here, and if no other broker can have accepted the missing ones.
extension Partition {
    /// A producer's records were refused, here or before they got here.
    package func noteRefusal(of records: Bytes, _ refusal: Refusal) {
        guard RefusedBatches.codes.contains(refusal.code),
            let header = try? RecordBatchHeader(reading: records)
        else { return }
        withState { $0.refused.note(header, refusal.code, at: context.clock.monotonic()) }
    }

    /// The metadata has named this replica for a while, and producers have been refused meanwhile.
    func noteLateOpening() { withState { $0.refused.noteOpening(at: context.clock.monotonic()) } }

    /// The error to repeat for records that are out of order because earlier ones were refused.
    package func earlierRefusal(before records: Bytes) -> Refusal? {
        guard let header = try? RecordBatchHeader(reading: records) else { return nil }
        let now = context.clock.monotonic()
        let code = withState {
            $0.refused.code(before: header, at: now) ?? $0.refused.overflowCode(at: now)
        }
        return code.map(repeating)
    }

    private func repeating(_ code: ErrorCode) -> Refusal {
        Refusal(code, "an earlier batch of this producer was refused by \(id)")
    }

    /// A log takes any sequence number from a producer that it does not know, or after a gap, so a batch could overtake a refused one.
    @inline(never) func requireOrder(of records: Bytes, _ state: inout State) throws(Refusal) {
        guard let header = try? RecordBatchHeader(reading: records),
            let code = state.refused.code(before: header, at: context.clock.monotonic()),
            (try? state.log.producer(header.producerID)) == nil || gapEnd(&state) > .zero,
            // A follower has copied the batch that it refused.
            (try? state.log.isNextInSequence(header)) != true
        else { return }
        throw repeating(code)
    }

    @inline(never) func noteAccepted(_ records: Bytes, _ state: inout State) {
        guard let header = try? RecordBatchHeader(reading: records) else { return }
        state.refused.forget(header.producerID, at: context.clock.monotonic())
    }

    /// Calls `body` once, from any thread: with `refusal` if this broker still leads in `epoch` by the controller's word,
    /// and otherwise with NOT_LEADER_OR_FOLLOWER.
    package func confirm(
        _ refusal: Refusal, in epoch: LeaderEpoch, _ body: @escaping @Sendable (Refusal?) -> Void
    ) {
        let doubt = Refusal(.notLeaderOrFollower, "this broker may no longer lead \(id)")
        let (isQueued, isAsking) = withState { state -> (Bool, Bool) in
            guard state.confirmations.waiting.count < Confirmations.limit else {
                return (false, true)
            }
            state.confirmations.waiting.append((epoch, { body($0 ? refusal : doubt) }))
            return (true, exchange(&state.confirmations.isAsking, with: true))
        }
        if !isQueued { body(doubt) }
        if !isAsking { askForConfirmation() }
    }

    /// Proposes the in-sync set that the partition has already, which the controller accepts from its leader only.
    private func askForConfirmation() {
        let (isAsking, leadership) = withState { state -> (Bool, Leadership) in
            state.confirmations.asked = exchange(&state.confirmations.waiting, with: [])
            state.confirmations.isAsking = !state.confirmations.asked.isEmpty
            return (state.confirmations.isAsking, state.machine.leadership)
        }
        if !isAsking { return }
        var asked = AlterPartitionRequest.PartitionData()
        asked.partitionIndex = id.partition.rawValue
        asked.leaderEpoch = leadership.epoch.rawValue
        asked.partitionEpoch = leadership.assignment.partitionEpoch.rawValue
        asked.newIsrWithEpochs = leadership.assignment.inSync.messages {
            ($0.brokerId, $0.brokerEpoch) = ($1.rawValue, BrokerEpoch.none.rawValue)
        }
        var request = AlterPartitionRequest()
        request.topics = [.with { ($0.topicId, $0.partitions) = (topicID, [asked]) }]
        context.alterPartition(request) { [self] response in
            let isAccepted =
                response?.errorCode == 0 && response?.topics.first?.partitions.first?.errorCode == 0
            let waiters = withState { exchange(&$0.confirmations.asked, with: []) }
            for waiter in waiters { waiter.done(isAccepted && waiter.epoch == leadership.epoch) }
            askForConfirmation()
        }
    }
}
