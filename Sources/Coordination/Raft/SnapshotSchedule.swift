internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives

/// How often the metadata gets a snapshot, and how much is kept. Milliseconds and bytes.
package struct SnapshotSettings: Sendable {
    /// `metadata.log.max.record.bytes.between.snapshots`
    let bytesBetween: Int64
    /// `metadata.log.max.snapshot.interval.ms`; 0 for never because of time alone.
    package let interval: Int64
    /// `metadata.max.retention.bytes`, of the log and its snapshots; negative for no limit.
    let retentionBytes: Int64
    /// `metadata.max.retention.ms`; negative for no limit.
    package let retentionMilliseconds: Int64

    package init(
        bytesBetween: Int64, interval: Int64, retentionBytes: Int64, retentionMilliseconds: Int64
    ) {
        self.bytesBetween = bytesBetween
        self.interval = interval
        self.retentionBytes = retentionBytes
        self.retentionMilliseconds = retentionMilliseconds
    }
}

/// Takes snapshots of the metadata when enough is new, and has old ones go with the log before them.
///
/// Inputs: what was replayed, and time. Effects: a file beside the log, of which the quorum hears when it
/// is on disk; a later beginning of the log, of which it hears before anything goes.
///
/// One snapshot is under way at a time. Its file is written in the background, from an image that others
/// go on from meanwhile: neither the quorum nor who follows the log waits for it.
///
/// The newest two snapshots stay, whatever the limits say: should one turn out to be damaged, the other
/// and the log after it have everything. A controller has no other clocks to compare with, so a snapshot's age
/// goes by the monotonic clock, and starts over with the process.
package final class SnapshotSchedule: Sendable {
    private struct State {
        /// The newest metadata, while no snapshot has it.
        var newest: ReplayedMetadata?
        /// Records since the last snapshot, in bytes.
        var bytes: Int64 = 0
        var lastTaken: MonotonicTime
        /// When this process first saw each stored snapshot.
        var knownSince: [SnapshotID: MonotonicTime] = [:]
        var isTaking = false
        var hasTimer = false
        /// Set when the process stops.
        var ended: Once?
    }

    private let state: Guarded<State>
    private let quorum: QuorumDriver
    private let settings: SnapshotSettings

    private var log: MetadataLog { quorum.log }
    private var world: World { quorum.log.world }

    package init(_ quorum: QuorumDriver, _ settings: SnapshotSettings) {
        self.quorum = quorum
        self.settings = settings
        state = Guarded(State(lastTaken: quorum.log.world.clock.monotonic()))
    }

    /// Takes note of what was replayed. From any thread.
    package func note(_ replayed: ReplayedMetadata) {
        let (isDue, hasTimer) = state.withLock { state in
            state.newest = replayed
            state.bytes += Int64(replayed.extent.bytes)
            return (state.bytes >= settings.bytesBetween && !state.isTaking, state.hasTimer)
        }
        if isDue { return quorum.loop.execute { [self] in take() } }
        if !hasTimer, settings.interval > 0 { quorum.loop.execute { [self] in takeInTime() } }
    }

    /// Takes a snapshot when the last one is old enough, if there is anything new.
    private func takeInTime() {
        let deadline = state.withLock { state -> MonotonicTime? in
            if state.hasTimer || state.newest == nil || state.ended != nil { return nil }
            let deadline = state.lastTaken.adding(milliseconds: settings.interval)
            state.hasTimer = deadline > quorum.loop.now
            return deadline
        }
        guard let deadline else { return }
        if deadline <= quorum.loop.now { return take() }
        _ = quorum.loop.schedule(at: deadline) { [weak self] in
            guard let self else { return }
            state.withLock { $0.hasTimer = false }
            takeInTime()
        }
    }

    /// Begins nothing more. Calls `done` when nothing is under way.
    package func end(_ done: @escaping @Sendable () -> Void) {
        let done = Once(done)
        let isTaking = state.withLock { state in
            state.ended = done
            return state.isTaking
        }
        if !isTaking { done.run() }
    }

    // MARK: One snapshot. On the quorum's loop, but for what blocks.

    private func take() {
        let source = state.withLock { state -> ReplayedMetadata? in
            guard !state.isTaking, state.ended == nil, let newest = state.newest else { return nil }
            state.isTaking = true
            (state.newest, state.bytes, state.lastTaken) = (nil, 0, quorum.loop.now)
            return newest
        }
        guard let source else { return }
        guard let snapshot = quorum.snapshot(of: source) else { return finish() }
        inBackground { [self] in
            try log.snapshots.write(snapshot)
        } then: { [self] stored in
            world.log(.info, "snapshot \(stored.id) of the metadata: \(stored.size) bytes")
            quorum.snapshotTaken(stored)
            retire()
        }
    }

    /// Has the log begin later where more is kept than need be.
    private func retire() {
        let (start, snapshots) = (quorum.machine.log.start, quorum.machine.log.snapshots)
        inBackground { [self] in
            try beginning(of: snapshots, now: start)
        } then: { [self] next in
            guard let next, next > quorum.machine.log.start else { return finish() }
            quorum.trimLog(to: next)
            inBackground { [log, world] in
                try log.log.advanceLogStart(to: next.endOffset)
                try log.log.applyRetention(now: .unconfirmed(world.clock.wall()))
                try log.snapshots.remove(before: next)
            } then: { [self] in
                finish()
            }
        }
    }

    /// The snapshot after which the log is to begin: the first with which all that is kept is neither
    /// too large nor too old.
    private func beginning(
        of snapshots: [StoredSnapshot], now start: SnapshotID
    ) throws -> SnapshotID? {
        let segments = try log.log.segments
        func size(from first: SnapshotID) -> Int64 {
            let kept = segments.indices.filter { index in
                index == segments.count - 1 || segments[index + 1].baseOffset > first.endOffset
            }
            return kept.reduce(0) { $0 + Int64(segments[$1].size) }
                + snapshots.filter { $0.id >= first }.reduce(0) { $0 + $1.size }
        }
        let now = world.clock.monotonic()
        let knownSince = state.withLock { state in
            let times = snapshots.map { ($0.id, state.knownSince[$0.id] ?? now) }
            state.knownSince = Dictionary(times, uniquingKeysWith: min)
            return state.knownSince
        }
        func isOld(_ snapshot: SnapshotID) -> Bool {
            settings.retentionMilliseconds >= 0
                && now.milliseconds(since: knownSince[snapshot] ?? now)
                    >= settings.retentionMilliseconds
        }
        var chosen = start
        for next in snapshots.dropLast() where next.id > start {
            let isLarge =
                settings.retentionBytes >= 0 && size(from: chosen) > settings.retentionBytes
            guard isLarge || isOld(next.id) else { break }
            chosen = next.id
        }
        return chosen == start ? nil : chosen
    }

    private func finish() {
        let (ended, isDue) = state.withLock { state in
            state.isTaking = false
            return (state.ended, state.bytes >= settings.bytesBetween)
        }
        ended?.run()
        if isDue { take() }
    }

    /// Runs what blocks, and `next` on the loop. Where that fails, this snapshot is given up: the log has
    /// what would be in it.
    private func inBackground<Result: Sendable>(
        _ body: @escaping @Sendable () throws -> Result,
        then next: @escaping @Sendable (Result) -> Void
    ) {
        let isTaken = world.background.submit(to: .maintenance) { [self] in
            do {
                let result = try body()
                quorum.loop.execute { next(result) }
            } catch {
                world.log(.warn, "cannot write a metadata snapshot now: \(error)")
                quorum.loop.execute { [self] in finish() }
            }
        }
        if !isTaken { finish() }
    }
}
