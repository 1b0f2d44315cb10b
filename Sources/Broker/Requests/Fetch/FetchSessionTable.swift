internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// Fetch sessions (KIP-227): a client that reads many partitions names only those that changed.
///
/// A state machine. Inputs: the session part of each fetch request and the time; the outcome of
/// each answered fetch. Outputs: a plan, or the refusal that makes the client start over.
///
/// A session's states: *absent*; *open* with the epoch the next request must carry. `begin` with
/// epoch 0 opens, with the expected epoch advances, with -1 closes; anything else is refused and
/// changes nothing. The table holds at most `limit` sessions; at the bound the one unused longest
/// gives way if it has been idle for `evictionMilliseconds`, else the newcomer is served without a
/// session. So is who names more partitions than a session, or all together, may remember; a session
/// that grows beyond that is closed.
///
/// Only a session's newest request changes it. An older one that waits for quiet partitions is woken, and
/// answers at once.
struct FetchSessionTable: Sendable {
    private struct Session {
        var nextEpoch: Int32
        var lastUsed: MonotonicTime
        var partitions: SessionPartitions
        /// The fetch that is woken when a quiet partition changes.
        var waiter: (any PartitionWaiter)?
        /// A call of `countFetches` is scheduled.
        var isCountDue = false
    }

    /// What is left to do after the table's lock is released.
    struct Effects: Sendable {
        /// Their watches are to be unparked.
        var released: [QuietPartition] = []
        var woken: [any PartitionWaiter] = []
    }

    private let limit: Int
    private let evictionMilliseconds: Int64
    private let bounds: TargetBounds
    private var sessions: [Int32: Session] = [:]
    /// Of all sessions.
    private(set) var targetCount = 0
    /// What the broker's other tables hold, which counts towards the same limits.
    var elsewhere = (sessions: 0, targets: 0)
    var effects = Effects()

    /// How many partitions may be remembered, known to the cluster or not; about 100 bytes each,
    /// and a few hundred more while they are quiet.
    struct TargetBounds {
        var ofSession = 100_000
        var ofAll = 500_000
    }

    init(
        limit: Int, evictionMilliseconds: Int64 = 120_000, bounds: TargetBounds = TargetBounds()
    ) {
        self.limit = limit
        self.evictionMilliseconds = evictionMilliseconds
        self.bounds = bounds
    }

    var count: Int { sessions.count }

    /// - Parameters:
    ///   - newID: what a new session would be called; drawn by the caller, positive.
    ///   - changed: partitions the request names, each once.
    ///   - forgotten: those to drop (topic, partition filled in).
    mutating func begin(
        session id: Int32, epoch: Int32, changed: [FetchTarget], forgotten: [FetchTarget],
        newID: Int32, now: MonotonicTime
    ) throws(Refusal) -> FetchPlan {
        switch epoch {
        case -1:
            close(id)
            return FetchPlan(session: 0, isIncremental: false, targets: changed)
        case 0:
            close(id)
            guard !changed.isEmpty, sessions[newID] == nil, makeRoom(now: now),
                hasRoom(changed.count)
            else { return FetchPlan(session: 0, isIncremental: false, targets: changed) }
            put(Session(nextEpoch: 1, lastUsed: now, partitions: .init(changed)), at: newID)
            return FetchPlan(session: newID, isIncremental: false, targets: changed, nextEpoch: 1)
        default:
            guard let expected = sessions[id]?.nextEpoch else {
                throw Refusal(.fetchSessionIdNotFound, "no fetch session \(id)")
            }
            guard expected == epoch, var session = take(id) else {
                throw Refusal(
                    .invalidFetchSessionEpoch,
                    "fetch session \(id): epoch \(expected) expected, \(epoch) found")
            }
            session.nextEpoch = epoch == Int32.max ? 1 : epoch + 1
            session.lastUsed = now
            if let waiter = session.waiter.take() { effects.woken.append(waiter) }
            let countBefore = session.partitions.count
            session.partitions.update(
                changed: changed, forgotten: forgotten, released: &effects.released)
            let count = session.partitions.count
            guard count <= countBefore || hasRoom(count) else {
                session.partitions.close(released: &effects.released)
                // The client then sends a full fetch, and is served without a session.
                throw Refusal(
                    .fetchSessionIdNotFound,
                    "fetch session \(id) is closed: it grew to \(count) partitions")
            }
            put(session, at: id)
            return FetchPlan(
                session: id, isIncremental: true, targets: session.partitions.open,
                nextEpoch: session.nextEpoch, hasQuiet: session.partitions.hasQuiet,
                partitionCount: count)
        }
    }

    /// As `SessionPartitions.finish`. Returns whether the caller is to schedule `countFetches`.
    mutating func finish(
        _ plan: FetchPlan, sent: [FetchTarget], hadData: [Bool], watched: [Int: QuietPartition]
    ) -> Bool {
        guard isNewest(plan), var session = take(plan.session) else {
            effects.released += watched.inRepeatableOrder(by: \.key).map(\.value)
            return false
        }
        defer { put(session, at: plan.session) }
        session.waiter = nil
        session.partitions.finish(
            sent: sent, hadData: hadData, watched: watched, released: &effects.released)
        return plan.hasQuiet && !exchange(&session.isCountDue, with: true)
    }

    mutating func countFetches(of id: Int32) {
        sessions[id]?.isCountDue = false
        sessions[id]?.partitions.countFetches()
    }

    // MARK: Quiet partitions

    mutating func wake(_ watch: QuietWatch) {
        guard sessions[watch.session]?.partitions.wake(watch, released: &effects.released) == true,
            let waiter = sessions[watch.session]?.waiter.take()
        else { return }
        effects.woken.append(waiter)
    }

    /// Opens the partitions that have changed since the plan was made or this was last called, and has the
    /// next change wake `waiter`. nil if the session is closed, or has a newer request.
    mutating func openWoken(
        for plan: FetchPlan, waiter: any PartitionWaiter
    ) -> [QuietPartition]? {
        guard isNewest(plan) else { return nil }
        sessions[plan.session]?.waiter = waiter
        return sessions[plan.session]?.partitions.openWoken()
    }

    /// For a request that will not be answered.
    mutating func abandon(_ plan: FetchPlan) {
        if isNewest(plan) { sessions[plan.session]?.waiter = nil }
    }

    // MARK: Room

    private func isNewest(_ plan: FetchPlan) -> Bool {
        sessions[plan.session]?.nextEpoch == plan.nextEpoch
    }

    /// Removes a session, so that it is changed without a copy.
    private mutating func take(_ id: Int32) -> Session? {
        let session = sessions.removeValue(forKey: id)
        targetCount -= session?.partitions.count ?? 0
        return session
    }

    private mutating func put(_ session: Session, at id: Int32) {
        targetCount += session.partitions.count
        sessions[id] = session
    }

    private mutating func close(_ id: Int32) {
        guard var session = take(id) else { return }
        session.partitions.close(released: &effects.released)
        if let waiter = session.waiter { effects.woken.append(waiter) }
    }

    /// Whether there is room for another session with `count` targets.
    private func hasRoom(_ count: Int) -> Bool {
        count <= bounds.ofSession && targetCount + elsewhere.targets + count <= bounds.ofAll
    }

    private mutating func makeRoom(now: MonotonicTime) -> Bool {
        sessions.count + elsewhere.sessions < limit || evictIdle(now: now)
    }

    /// Closes the session that was unused longest, if it has been idle for long enough.
    mutating func evictIdle(now: MonotonicTime) -> Bool {
        // Ties go to the lower id, so that the choice does not hang on the table's order.
        let oldest = sessions.lazy.map { (lastUsed: $0.value.lastUsed, key: $0.key) }.min {
            ($0.lastUsed, $0.key) < ($1.lastUsed, $1.key)
        }
        guard let oldest, now.milliseconds(since: oldest.lastUsed) >= evictionMilliseconds
        else { return false }
        close(oldest.key)
        return true
    }
}
