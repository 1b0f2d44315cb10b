package import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSettings
package import ApusWireProtocol

/// Whom a replica follows.
struct FollowedLeader: Sendable, Equatable {
    let id: BrokerID
    let generation: ReplicaGeneration
}

/// What a partition does while another broker leads it. Each operation names the generation that it is for, and
/// is refused once that is over.
extension Partition {
    enum FetchReadiness: Sendable {
        case ready(LeaderSession.Position)
        case throttled(until: MonotonicTime)
        /// The leader must not count records that are about to go.
        case truncating
        /// The log has gaps, so the replica stays out of the in-sync set until they are filled.
        case incomplete
        /// The log is empty, so it starts at the archive's end instead of copying what is archived.
        case mayInstall(LeaderSession.Position)
        case generationEnded
    }

    /// nil while this broker leads, or nobody does.
    var followedLeader: FollowedLeader? {
        withState { state in
            let leader = state.machine.servedLeader
            if leader == .none || leader == context.node { return nil }
            return FollowedLeader(id: leader, generation: state.machine.generation)
        }
    }

    /// What the next fetch may tell the leader.
    func fetchReadiness(in generation: ReplicaGeneration) throws(LogError) -> FetchReadiness {
        try withState { (state) throws(LogError) in
            guard state.machine.generation == generation else { return .generationEnded }
            if state.machine.phase == .truncating { return .truncating }
            guard state.machine.phase == .following else { return .generationEnded }
            if let end = receivingThrottleEnd(&state) { return .throttled(until: end) }
            let log = state.log
            let end = try log.logEndOffset
            if !log.gaps.isEmpty, isDispensable(&state) { return .incomplete }
            let position = LeaderSession.Position(
                topicID: topicID, epoch: generation.leaderEpoch, end: end,
                start: try log.earliestOffset, lastEpoch: try log.latestEpoch ?? .none,
                lacksNote: epochNote(&state) == .missing, storedStart: log.storedStart)
            if let head = state.tier?.head, try log.logStartOffset == end,
                try log.standing(toward: head) == .differs
            {
                return .mayInstall(position)
            }
            return .ready(position)
        }
    }

    /// Appends what the leader sent, unchanged, and adopts the leader's high watermark and log start offset.
    ///
    /// - Parameters:
    ///   - end: where the log ended when the records were requested.
    ///   - arrival: by when they had arrived in the partition; `.none` stands for now.
    /// - Returns: false if the log has to be flushed before it takes them.
    @discardableResult
    func copy(
        _ records: Bytes, in generation: ReplicaGeneration, at end: Offset, highWatermark: Offset,
        logStart: Offset, arrival: Timestamp = .none
    ) throws(Refusal) -> Bool {
        let whole = try Self.wholeBatches(of: records, upTo: generation.leaderEpoch)
        #if APUS_SABOTAGE
        let checksEarly = isSabotaged("epochOutsideLock")
        if checksEarly {
            try withState { (state) throws(Refusal) in try requireFollowing(in: generation, &state)
            }
        }
        #endif
        return try perform { (state, wakeups) throws(Refusal) in
            #if APUS_SABOTAGE
            if !checksEarly { try requireFollowing(in: generation, &state) }
            #else
            try requireFollowing(in: generation, &state)
            #endif
            let log = state.log
            do throws(LogError) {
                let before = try log.logEndOffset
                guard whole.isEmpty || before == end else {
                    throw LogError.unexpectedEndOffset(expected: end, actual: before)
                }
                // Before the records: a new log has no high watermark, and a power cut may have left one
                // above the end.
                let stored = log.highWatermark
                let known = min(stored ?? .zero, before)
                if known != stored { log.highWatermark = known }
                let isFlushDue =
                    whole.isEmpty ? false : try log.appendAsFollower(whole, flushDuty: .caller)
                let newEnd = try log.logEndOffset
                let isTaken = whole.isEmpty || newEnd > end
                if arrival != .none, newEnd > before { log.noteArrival(by: arrival) }
                if isFlushDue, isTaken { log.commit(upTo: newEnd) { _ in } }
                let committed = min(max(highWatermark, try log.logStartOffset), newEnd)
                log.highWatermark = committed
                if committed > known { wakeups.add(state.consumers) }
                if logStart > (try log.logStartOffset), logStart <= newEnd {
                    try log.advanceLogStart(to: logStart)
                }
                return isTaken
            } catch {
                throw Refusal(error)
            }
        }
    }

    /// Whether copied records count only once they are on disk (`acknowledge.after.flush`).
    var mustFlushCopies: Bool { withState { $0.configuration.acknowledgesAfterFlush } }

    /// Calls `body` once, from any thread, when all that the log has now is on disk or never will be.
    package func whenFlushed(_ body: @escaping @Sendable (Refusal?) -> Void) {
        let log = currentLog
        do throws(LogError) {
            log.commit(upTo: try log.logEndOffset, on: context.currentLoop) {
                body($0.map { Refusal($0) })
            }
        } catch {
            body(Refusal(error))
        }
    }

    /// Blocks.
    package func flush() throws(LogError) {
        try currentLog.flush()
        if isLeading { noteFlush() }
    }

    /// Truncates the log to the offset that `target` returns. If that is below the high watermark, the tail is set
    /// aside first, and the log is left as it is if that fails. Blocks.
    func truncate(
        in generation: ReplicaGeneration, to target: (Log) throws(LogError) -> Offset
    ) throws(Refusal) {
        try whileTruncating(in: generation) { (log) throws(LogError) in
            let end = try target(log)
            try setAsideCommitted(of: log, from: end, lackedBy: "the leader")
            try log.truncate(to: end)
        }
    }

    /// Keeps the tail that is about to go, if it has committed records. Blocks.
    func setAsideCommitted(of log: Log, from end: Offset, lackedBy other: String) throws(LogError) {
        guard let committed = log.knownHighWatermark, end < min(committed, try log.logEndOffset)
        else { return }
        let path = try log.setAsideTail(from: end)
        context.warn(
            "\(other) of \(id) lacks committed records: this replica also loses offsets from \(end) on"
                + (path.map { ". They are kept in \($0); read them with apus log dump" } ?? ""))
    }

    /// Empties the log, which continues at the offset. Blocks.
    func restart(in generation: ReplicaGeneration, at start: Offset) throws(Refusal) {
        try whileTruncating(in: generation) { (log) throws(LogError) in
            try log.truncateFully(startingAt: start)
            log.highWatermark = start
        }
    }

    /// Deletes what the leader has deleted, without a fetch. Blocks.
    func adoptLogStart(_ start: Offset, in generation: ReplicaGeneration) throws(Refusal) {
        let log = currentLog
        if let end = try? log.logEndOffset, start > end {
            return try restart(in: generation, at: start)
        }
        // Records above the high watermark may differ from the leader's.
        guard let committed = log.highWatermark else { return }
        try copy(
            .empty, in: generation, at: .none, highWatermark: committed,
            logStart: min(start, committed))
    }

    /// Runs `body` without the lock, which loops take.
    ///
    /// - Parameter evenIfElected: also for a leader that has not started its epoch.
    func whileTruncating(
        in generation: ReplicaGeneration, evenIfElected: Bool = false,
        _ body: (Log) throws(LogError) -> Void
    ) throws(Refusal) {
        let log = try perform { (state, wakeups) throws(Refusal) in
            let isElected = state.machine.mustStartEpoch && state.machine.generation == generation
            if !(evenIfElected && isElected) { try requireFollowing(in: generation, &state) }
            step(.truncationStarted, &state, &wakeups)
            return state.log
        }
        defer { step(.truncationEnded) }
        do throws(LogError) { try body(log) } catch { throw Refusal(error) }
    }

    private func requireFollowing(
        in generation: ReplicaGeneration, _ state: inout State
    ) throws(Refusal) {
        guard state.machine.phase == .following, state.machine.generation == generation else {
            throw Refusal(
                .fencedLeaderEpoch, "leader epoch \(generation.leaderEpoch) of \(id) is over")
        }
    }

    /// The batches without a last one that is incomplete. Each one's checksum is verified.
    static func wholeBatches(
        of records: Bytes, upTo epoch: LeaderEpoch
    ) throws(Refusal) -> Bytes {
        var batches = RecordBatches(records)
        var latest = LeaderEpoch.none
        do throws(BatchError) {
            while let batch = try batches.next() {
                try batch.validate(from: .log)
                latest = max(latest, batch.header.partitionLeaderEpoch)
            }
        } catch {
            throw Refusal(error)
        }
        if latest > epoch {
            throw Refusal(
                .fencedLeaderEpoch, "records of leader epoch \(latest), later than \(epoch)")
        }
        return records.slice(0..<batches.position)
    }
}

extension Partition {
    func copy(
        _ records: Bytes, from data: FetchResponse.PartitionData, in generation: ReplicaGeneration,
        at end: Offset
    ) throws(Refusal) -> Bool {
        try copy(
            records, in: generation, at: end, highWatermark: Offset(data.highWatermark),
            logStart: Offset(data.logStartOffset), arrival: Timestamp(data.arrivalTime))
    }

    func flushCopies() throws(Refusal) {
        do throws(LogError) { try flush() } catch { throw Refusal(error) }
    }
}
