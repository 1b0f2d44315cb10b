package import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSettings
package import ApusWireProtocol
internal import LogCore
internal import Synchronization

/// What a partition does while another broker leads it. Each call names the leader epoch that it is
/// for: once that is over, it changes nothing and is refused.
extension Partition {
    /// Appends what the leader sent, as it is, and takes over how far it is committed and where the
    /// leader's log begins.
    ///
    /// - Parameter end: where the log ended when the records were asked for.
    /// - Returns: false where the log has to be flushed before it takes them.
    @discardableResult
    package func copy(
        _ records: Bytes, in epoch: LeaderEpoch, at end: Offset, highWatermark: Offset,
        logStart: Offset
    ) throws(Refusal) -> Bool {
        let whole = try Self.wholeBatches(of: records, upTo: epoch)
        var isTaken = true
        var hasNews = false
        try change(in: epoch) { () throws(LogError) in
            let before = try log.logEndOffset
            guard whole.isEmpty || before == end else {
                throw .unexpectedEndOffset(expected: end, actual: before)
            }
            // Before the records: a new log has no mark, and a power cut may have left one above the end.
            let stored = log.highWatermark
            let known = min(stored ?? .zero, before)
            if known != stored { log.highWatermark = known }
            let isFlushDue =
                whole.isEmpty ? false : try log.appendAsFollower(whole, flushDuty: .caller)
            let newEnd = try log.logEndOffset
            isTaken = whole.isEmpty || newEnd > end
            // No loop waits for a disk, and nobody for this.
            if isFlushDue, isTaken { log.commit(upTo: newEnd) { _ in } }
            let mark = min(max(highWatermark, try log.logStartOffset), newEnd)
            hasNews = mark > known
            log.highWatermark = mark
            if logStart > (try log.logStartOffset), logStart <= newEnd {
                try log.advanceLogStart(to: logStart)
            }
        }
        // Consumers that read here.
        if hasNews { for waiter in state.withLock({ $0.waiting.all }) { waiter.wake() } }
        return isTaken
    }

    /// What replicas have counts when it is on their disks (`acknowledge.after.flush`).
    var mustFlushCopies: Bool { configuration.acknowledgesAfterFlush }

    /// Calls `body` once when all that the log has now is on disk, or will not be, from any thread. Syncs are
    /// shared with other partitions of the directory.
    func whenFlushed(_ body: @escaping @Sendable (Refusal?) -> Void) {
        do throws(LogError) {
            log.commit(upTo: try log.logEndOffset) { body($0.map { Refusal($0) }) }
        } catch {
            body(Refusal(error))
        }
    }

    /// Blocks.
    package func flush() throws(Refusal) {
        do throws(LogError) { try log.flush() } catch { throw Refusal(error) }
    }

    /// Cuts the log, so that it ends at the offset that `target` gives. If that is below the high watermark,
    /// the tail is set aside first, and the log is left as it is if that fails. Blocks.
    func cut(
        in epoch: LeaderEpoch, at target: (Log) throws(LogError) -> Offset
    ) throws(Refusal) {
        try changeSlowly(in: epoch) { () throws(LogError) in
            let end = try target(log)
            if let mark = log.highWatermark ?? log.restoredHighWatermark,
                end < min(mark, try log.logEndOffset)
            {
                let path = try log.setAsideTail(from: end)
                context.warn(
                    "the leader of \(id) lacks committed records: this replica also loses offsets from \(end) on"
                        + (path.map { ". They are kept in \($0); read them with apus log dump" }
                            ?? ""))
            }
            try log.truncate(to: end)
        }
    }

    /// Empties the log, which goes on at the offset. Blocks.
    package func restart(in epoch: LeaderEpoch, at start: Offset) throws(Refusal) {
        try changeSlowly(in: epoch) { () throws(LogError) in
            try log.truncateFully(startingAt: start)
            log.highWatermark = start
        }
    }

    /// The log's end may still go back, by what began in an earlier leader epoch: nothing may rest on it yet.
    package var isBeingCut: Bool { state.withLock { $0.isBeingCut } }

    /// Runs what waits for the disk without the lock, which loops take. Should this broker become the
    /// leader meanwhile, it takes no records before the end: they might be cut.
    private func changeSlowly(
        in epoch: LeaderEpoch, _ body: () throws(LogError) -> Void
    ) throws(Refusal) {
        try state.withLock { (state) throws(Refusal) in
            try requireFollowing(epoch, state)
            state.isBeingCut = true
        }
        defer { state.withLock { $0.isBeingCut = false } }
        do throws(LogError) { try body() } catch { throw Refusal(error) }
    }

    private func change(
        in epoch: LeaderEpoch, _ body: () throws(LogError) -> Void
    ) throws(Refusal) {
        try state.withLock { (state) throws(Refusal) in
            try requireFollowing(epoch, state)
            do throws(LogError) { try body() } catch { throw Refusal(error) }
        }
    }

    private func requireFollowing(_ epoch: LeaderEpoch, _ state: State) throws(Refusal) {
        guard !state.isLeading, state.leadership.epoch == epoch, !state.isBeingCut else {
            throw Refusal(.fencedLeaderEpoch, "leader epoch \(epoch) of \(id) is over")
        }
    }

    /// The batches without a last one that is cut off, each proven to be what was sent.
    private static func wholeBatches(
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
