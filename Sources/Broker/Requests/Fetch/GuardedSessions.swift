internal import ApusLogEngine
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol
internal import Synchronization

/// What all tables of a broker's sessions hold together. It is written only when a session begins, ends or changes its size.
final class SessionTotals: Sendable {
    fileprivate let sessions = Atomic(0)
    fileprivate let targets = Atomic(0)
}

/// A `FetchSessionTable` under its lock, with the effects that need partitions. Callable from any thread.
final class GuardedSessions: Sendable {
    /// The place at which a session wakes the fetch that waits in it.
    static let place = -1
    /// A fetch counts in the meters of quiet partitions at most this much later.
    private static let countingMilliseconds: Int64 = 1000

    private let table: Guarded<FetchSessionTable>
    private let totals: SessionTotals
    private let takesSlots: Bool

    /// - Parameter takesSlots: its sessions count against the limit of all tables.
    init(_ table: FetchSessionTable, among totals: SessionTotals, takesSlots: Bool) {
        self.table = Guarded(table)
        self.totals = totals
        self.takesSlots = takesSlots
    }

    /// Changes the table under its lock, and carries out the effects without it.
    private func change<Value: Sendable>(_ body: (inout FetchSessionTable) -> Value) -> Value {
        let (value, effects) = table.withLock { table -> (Value, FetchSessionTable.Effects) in
            let value = body(&table)
            return (value, exchange(&table.effects, with: FetchSessionTable.Effects()))
        }
        for waiter in effects.woken { waiter.wake(at: Self.place) }
        for entry in effects.released { entry.partition.unpark(entry.watch) }
        return value
    }

    /// The same for a change that may open, close or resize sessions.
    private func changeTotals<Value: Sendable>(_ body: (inout FetchSessionTable) -> Value) -> Value
    {
        change { table in
            let (sessions, targets) = (table.count, table.targetCount)
            table.elsewhere = (
                takesSlots ? totals.sessions.load(ordering: .relaxed) - sessions : 0,
                totals.targets.load(ordering: .relaxed) - targets
            )
            defer {
                if takesSlots, table.count != sessions {
                    totals.sessions.add(table.count - sessions, ordering: .relaxed)
                }
                if table.targetCount != targets {
                    totals.targets.add(table.targetCount - targets, ordering: .relaxed)
                }
            }
            return body(&table)
        }
    }

    /// As `FetchSessionTable.evictIdle`.
    func evictIdle(now: MonotonicTime) -> Bool { changeTotals { $0.evictIdle(now: now) } }

    /// As `FetchSessionTable.begin`.
    func begin(
        session id: Int32, epoch: Int32, changed: [FetchTarget], forgotten: [FetchTarget],
        newID: Int32, now: MonotonicTime
    ) throws(Refusal) -> FetchPlan {
        var plan = try changeTotals { table -> Result<FetchPlan, Refusal> in
            Result { () throws(Refusal) in
                try table.begin(
                    session: id, epoch: epoch, changed: changed, forgotten: forgotten, newID: newID,
                    now: now)
            }
        }.get()
        if plan.session != 0 { plan.table = self }
        return plan
    }

    func close(_ id: Int32) {
        _ = try? begin(
            session: id, epoch: -1, changed: [], forgotten: [], newID: 0,
            now: MonotonicTime(nanoseconds: 0))
    }

    /// As `FetchSessionTable.openWoken`.
    func openWoken(for plan: FetchPlan, waiter: any PartitionWaiter) -> [QuietPartition]? {
        table.withLock { $0.openWoken(for: plan, waiter: waiter) }
    }

    /// For a request that will not be answered.
    func abandon(_ plan: FetchPlan) { table.withLock { $0.abandon(plan) } }

    /// Has the session remember what the response says.
    func remember(_ outcome: FetchOutcome, of reading: FetchReading, on loop: any EventLoop) {
        let (plan, sent) = (reading.plan, outcome.targets)
        let hadData = sent.indices.map { outcome.byteCount(at: $0) > 0 }
        let watched = watchIdle(in: outcome, of: reading)
        guard change({ $0.finish(plan, sent: sent, hadData: hadData, watched: watched) })
        else { return }
        let id = plan.session
        loop.enter { [self] in
            _ = loop.schedule(at: loop.now.adding(milliseconds: Self.countingMilliseconds)) {
                [self] in table.withLock { $0.countFetches(of: id) }
            }
        }
    }

    /// Parks a watch with each partition that has nothing to tell until it wakes its waiters. These are not:
    ///
    /// - a follower's partitions, because each of its fetches reports progress.
    /// - those that the consumer may be sent elsewhere for, as soon as a replica in its rack catches up.
    /// - those that this broker follows, because their log start offset moves without a wake-up.
    private func watchIdle(
        in outcome: FetchOutcome, of reading: FetchReading
    ) -> [Int: QuietPartition] {
        if reading.follower != nil || reading.mayRedirect(in: reading.view.now) { return [:] }
        var watched: [Int: QuietPartition] = [:]
        for (index, target) in outcome.targets.enumerated() {
            guard outcome.data[index].errorCode == 0,
                target.fetchOffset == target.sentHighWatermark,
                outcome.byteCount(at: index) == 0, let partition = outcome.sources[index]
            else { continue }
            guard partition.isLeading else { continue }
            // Weak, or the sessions and their partitions would keep each other alive after the broker.
            let watch = QuietWatch(session: reading.plan.session, target.identity) {
                [weak self] watch in self?.change { $0.wake(watch) }
            }
            partition.park(watch)
            // A change between the reading and the parking woke nobody.
            let now = try? reading.read(target, of: partition, room: 0, minOneBatch: false)
            if let now, now.highWatermark == target.sentHighWatermark,
                now.slice.logStartOffset == target.sentLogStart, partition.isLeading
            {
                watched[index] = QuietPartition(target, of: partition, watch: watch)
            } else {
                partition.unpark(watch)
            }
        }
        return watched
    }
}
