internal import ApusConnections
internal import ApusLogEngine
internal import ApusNetworking
internal import ApusPrimitives

/// Has the defects of this broker's logs repaired, on the loop of `DamageWatch`. `RefillPlan` chooses each remedy.
///
/// | Defect | It stays in the queue | Next attempt |
/// |---|---|---|
/// | `badBatch` | for one attempt | when it is found again |
/// | `gap` | until the log has none | at once after progress, and otherwise after a growing delay |
/// | `lostEnd` | until the log is reopened | after a second |
///
/// One attempt of each kind runs at a time, so that a reader never waits for a long copy. An empty queue has no timer.
/// Whole logs are replaced by the `LogBacklog`, which orders that with their creation and deletion.
final class RepairQueue {
    typealias Completion = @Sendable () -> Void

    enum Outcome {
        /// The entry leaves the queue.
        case ended
        /// The gap has shrunk, or is gone.
        case progress
        case waits(String, ranOutOfRoom: Bool = false)
    }

    struct BadBatch {
        let partition: Partition
        let offset: Offset
        /// This is nil if the records have yet to be checked.
        var place: DamagedPlace?
        var done: Completion?
    }

    private struct Entry {
        let id: TopicPartition
        let since: MonotonicTime
        var due: MonotonicTime
        var batch: BadBatch?
        var backoff = Backoff(100...5000)
        /// The reason that was logged last.
        var reason: String?
    }

    /// The entries for one kind of defect.
    private struct Line {
        /// They are in the order in which they are due.
        var waiting: [Entry] = []
        var running: Entry?
        /// The partitions of both, except for bad batches.
        var ids: Set<TopicPartition> = []
    }

    /// The most positions that are remembered as checked, and as unrepaired.
    private static let limit = 1000
    /// Milliseconds before a suspected position is checked again.
    private static let checkPause: Int64 = 60_000
    /// The same after a failed repair, because another replica may soon know the records to be committed. A log is
    /// also reopened this often. That leaves time for a leader's proposal that was about to add it to the in-sync set.
    private static let retryPause: Int64 = 1000
    /// Milliseconds for which a doubtful copy is put off.
    private static let patience: Int64 = 10_000
    /// Milliseconds after a copy that ran out of room, because each one downloads its segment again.
    private static let roomPause: Int64 = 20_000

    let view: CurrentView
    let network: PeerNetwork
    let scope: Scope
    let meter: DamageMeter?
    private let storage: Storage
    private let alarm: Alarm
    private var lines: [LogDefect: Line] = [:]
    /// Earliest time each position may be rechecked.
    private var nextChecks: [Position: MonotonicTime] = [:]
    /// Damage that could not be repaired. It is logged and counted once.
    private var unrepaired: Set<String> = []

    private struct Position: Hashable {
        let id: TopicPartition
        let offset: Offset
    }

    var world: World { storage.world }
    private var now: MonotonicTime { scope.loop.now }

    init(
        storage: Storage, view: CurrentView, network: PeerNetwork, meter: DamageMeter?, scope: Scope
    ) {
        self.storage = storage
        self.view = view
        self.network = network
        self.meter = meter
        self.scope = scope
        alarm = Alarm(in: scope)
    }

    /// Releases the completions, which refer to `DamageWatch`.
    func stop() { lines = [:] }

    /// Adds the defects that these logs list. Those that are in the queue already keep their turn.
    func addDefects(of ids: Set<TopicPartition>) {
        for id in ids.sorted() {
            for defect in storage.defects(of: id)
            where lines[defect, default: Line()].ids.insert(id).inserted {
                // Whoever has removed one of the log's files may be about to remove the others.
                let due = now.adding(milliseconds: defect == .lostEnd ? 100 : 0)
                enqueue(Entry(id: id, since: now, due: due), for: defect)
            }
        }
        scheduleNext()
    }

    func add(_ batch: BadBatch) {
        var batch = batch
        // An earlier entry may repair the same place, so it is checked again.
        if let line = lines[.badBatch], line.running != nil || !line.waiting.isEmpty {
            batch.place = nil
        }
        enqueue(Entry(id: batch.partition.id, since: now, due: now, batch: batch), for: .badBatch)
        scheduleNext()
    }

    /// Has the position checked, unless that was done lately.
    func suspect(_ partition: Partition, at offset: Offset) {
        let position = Position(id: partition.id, offset: offset)
        if partition.isArchived(offset) || now < nextChecks[position] ?? now { return }
        if nextChecks.count >= Self.limit { nextChecks = nextChecks.filter { now < $0.value } }
        if nextChecks.count >= Self.limit { return }
        nextChecks[position] = now.adding(milliseconds: Self.checkPause)
        add(BadBatch(partition: partition, offset: offset))
    }

    /// Waits for a place in the lane if it is full, so that no staged file is left behind.
    func inBackground<Value: Sendable>(
        _ lane: BackgroundLane, _ job: @escaping @Sendable () -> Value,
        then: @escaping (Value) -> Void
    ) {
        if scope.submit(to: lane, of: world.background, job, then: then) { return }
        scope.schedule(after: 100) { [self] in inBackground(lane, job, then: then) }
    }

    // MARK: Taking turns

    private func enqueue(_ entry: Entry, for defect: LogDefect) {
        let last = lines[defect]?.waiting.lastIndex { $0.due <= entry.due }
        lines[defect, default: Line()].waiting.insert(entry, at: last.map { $0 + 1 } ?? 0)
    }

    private func scheduleNext() {
        let times = lines.values.compactMap { $0.running == nil ? $0.waiting.first?.due : nil }
        guard let due = times.min() else { return }
        alarm.set(noLaterThan: max(due, now)) { [self] in
            for defect in LogDefect.allCases where lines[defect]?.running == nil {
                guard let entry = lines[defect]?.waiting.first, entry.due <= now else { continue }
                lines[defect]?.waiting.removeFirst()
                lines[defect]?.running = entry
                start(entry, for: defect)
            }
            scheduleNext()
        }
    }

    private func start(_ entry: Entry, for defect: LogDefect) {
        if let batch = entry.batch { return repair(batch) }
        let id = entry.id
        let waited = now.milliseconds(since: entry.since)
        if defect == .lostEnd { return reopen(id, hasWaited: waited >= Self.retryPause) }
        let replica = try? view.now.replica(id.topic, id.partition.rawValue)
        guard let replica, replica.hasGaps else {
            replica?.cancelRefillRequest()
            return finish(.gap, .ended)
        }
        RepairAttempt(replica, hasWaited: waited >= Self.patience, queue: self) { [self] in
            finish(.gap, $0)
        }.start()
    }

    private func finish(_ defect: LogDefect, _ outcome: Outcome) {
        guard var entry = lines[defect]?.running.take() else { return }
        defer { scheduleNext() }
        switch outcome {
        case .ended:
            lines[defect]?.ids.remove(entry.id)
            entry.batch?.done?()
            return
        case .progress:
            entry.backoff.reset()
            entry.due = now
        case .waits where defect == .lostEnd: entry.due = now.adding(milliseconds: Self.retryPause)
        case .waits(let reason, let ranOutOfRoom):
            entry.due = now.adding(
                milliseconds: ranOutOfRoom ? Self.roomPause : entry.backoff.next())
            // Most waits are over within seconds, as when all brokers start.
            guard ranOutOfRoom || entry.backoff.isAtLimit, entry.reason != reason else { break }
            entry.reason = reason
            world.log(.warn, "the refill of log \(entry.id) waits: \(reason)")
        }
        enqueue(entry, for: defect)
    }

    // MARK: Lost ends and bad batches

    private func reopen(_ id: TopicPartition, hasWaited: Bool) {
        let job = { @Sendable [storage, view, scope] in
            scope.isOpen && storage.reopenInterrupted(id, view.now, hasWaited: hasWaited)
        }
        inBackground(.loading, job) { [self] wasTried in
            let isLeft = wasTried && storage.defects(of: id).contains(.lostEnd)
            finish(.lostEnd, isLeft ? .waits("it is still interrupted") : .ended)
        }
    }

    private func repair(_ batch: BadBatch) {
        let partition = batch.partition
        let job = { @Sendable [offset = batch.offset, place = batch.place] () -> DamagedPlace? in
            if let place { return place }
            // A log that cannot be read at all has logged why.
            let part = try? partition.currentLog.check(
                from: offset, byteCount: CheckRound.partBytes.upperBound, isClosedOnly: false)
            if case .damaged(let place)? = part { return place }
            return nil
        }
        inBackground(.maintenance, job) { [self] place in
            guard let place else { return finish(.badBatch, .ended) }
            if !unrepaired.contains("\(place)") { meter?.noteDamage() }
            RepairAttempt(partition, at: place, queue: self) { [self] outcome in
                if case .waits(let refusals, _) = outcome {
                    giveUp(place, of: partition.id, refusals)
                } else {
                    unrepaired.remove("\(place)")
                }
                finish(.badBatch, .ended)
            }.start()
        }
    }

    /// Damage that no replica can repair is logged once, and left as it is.
    private func giveUp(_ place: DamagedPlace, of id: TopicPartition, _ refusals: String) {
        for position in nextChecks.keys where position.id == id && !refusals.isEmpty {
            nextChecks[position] = now.adding(milliseconds: Self.retryPause)
        }
        if unrepaired.count < Self.limit, !unrepaired.insert("\(place)").inserted { return }
        let reason =
            refusals.isEmpty
            ? "there is no other replica: restore the file from a copy"
            : "no other replica could help: \(refusals)"
        world.log(.error, "\(place) is damaged (\(place.reason)), and \(reason)")
    }
}
