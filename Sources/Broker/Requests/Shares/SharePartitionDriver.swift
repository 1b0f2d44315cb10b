internal import ApusGroupsAndTransactions
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol
internal import Synchronization

/// Runs a `SharePartition` while this broker leads its partition without a break. Callable from any thread.
///
/// States: *loaded*; *ended*, for good, when another broker may have led, or when no session has the partition and the
/// machine is idle. Each input takes the lock once. Effects are carried out after it is released, so a response
/// or a write that completes at once can never deadlock.
final class SharePartitionDriver: PartitionWaiter, Sendable {
    private struct State {
        var machine: SharePartition
        /// The machine's settings are from this view.
        var view: ClusterView
        var sessionCount = 0
        /// What requests are told once it has ended.
        var ending = SharePartitionDriver.ended
    }

    let key: SharePartitionKey
    let partition: Partition
    let context: ShareContext
    let waiters = ShareWaiters()
    let examined = Guarded(ExaminedRecords())
    private let state: Guarded<State>
    /// Set under the lock.
    private let isEnded = Atomic(false)
    /// The machine's leader epoch. Set under the lock.
    private let currentEpoch: Atomic<Int32>
    private let scope: Scope
    private let alarm: LoopBound<Alarm>
    private let didEnd: @Sendable (SharePartitionDriver) -> Void

    private static let ended = Refusal(
        .notLeaderOrFollower, "this broker no longer leads the share partition")

    /// - Parameter loop: runs its timer.
    init(
        _ key: SharePartitionKey, of partition: Partition, in epoch: LeaderEpoch,
        view: ClusterView, _ context: ShareContext, on loop: any EventLoop,
        didEnd: @escaping @Sendable (SharePartitionDriver) -> Void
    ) {
        self.key = key
        self.partition = partition
        currentEpoch = Atomic(epoch.rawValue)
        self.context = context
        self.didEnd = didEnd
        let machine = SharePartition(
            leaderEpoch: epoch, settings: Self.settings(of: key, reading: partition, in: view))
        state = Guarded(State(machine: machine, view: view), rank: .registry)
        let scope = Scope(on: loop)
        self.scope = scope
        alarm = LoopBound(Alarm(in: scope), on: loop)
    }

    var hasEnded: Bool { isEnded.load(ordering: .relaxed) }
    var epoch: LeaderEpoch { LeaderEpoch(currentEpoch.load(ordering: .relaxed)) }
    var archivingCount: Int { state.withLock { $0.machine.archivingCount } }
    var keepsTooMany: Bool { state.withLock { $0.machine.keepsTooMany } }
    var stall: (letters: Refusal?, state: Refusal?) { state.withLock { $0.machine.stall } }

    /// Whether it is the driver for a request that found this broker leading this partition in this epoch,
    /// possibly in an old view.
    func serves(_ other: Partition, in otherEpoch: LeaderEpoch) -> Bool {
        let own = epoch
        return !hasEnded
            && (own > otherEpoch
                || partition === other && Self.isUnbroken(from: own, to: otherEpoch))
    }

    /// The view's leader epoch, if this broker has led from its own epoch up to that one.
    func continuingEpoch(in view: ClusterView) -> LeaderEpoch? {
        guard let image = view.image.topic(key.topic)?[key.partition],
            image.leader == view.settings.nodeID,
            Self.isUnbroken(from: epoch, to: image.leaderEpoch)
        else { return nil }
        return image.leaderEpoch
    }

    /// Another leader would have had an epoch between the two.
    private static func isUnbroken(from own: LeaderEpoch, to other: LeaderEpoch) -> Bool {
        (0...1).contains(Int64(other.rawValue) - Int64(own.rawValue))
    }

    // MARK: Inputs

    /// Keeps it loaded for a session, until `detach`. Returns false if it has ended.
    func attach() -> Bool {
        state.withLock { state in
            if hasEnded { return false }
            if state.sessionCount == 0 { partition.park(self) }
            state.sessionCount += 1
            state.machine.sessionJoined()
            return true
        }
    }

    /// Reads the state and chooses the start offset, unless that is done or under way.
    func load() {
        guard state.withLock({ $0.machine.needsLoading }) else { return }
        advance { machine, now in try? machine.prepareFetch(at: now) }
    }

    func detach() {
        state.withLock { $0.sessionCount -= 1 }
        advance()
    }

    /// `reply` is called once, on any thread.
    ///
    /// - Parameter loop: the caller's. The write starts late in its turn, with what others acknowledge until then.
    func acknowledge(
        _ acknowledgements: Acknowledgements, by member: ExactString, on loop: any EventLoop,
        reply: @escaping SharePartition.Reply
    ) {
        do throws(Refusal) {
            try state.withLock { (state) throws(Refusal) in
                if hasEnded { throw state.ending }
                followView(&state)
                try state.machine.acknowledge(
                    acknowledgements, by: member, at: context.world.clock.monotonic(), reply: reply)
            }
        } catch {
            return reply(error)
        }
        loop.execute { [self] in advance() }
    }

    /// The log has new records, or the partition has changed its leader.
    func wake(at _: Int) { waiters.wakeNext() }

    /// Gives the machine an input that cannot fail, or only the current settings and time.
    func advance(_ input: (inout SharePartition, MonotonicTime) -> Void = { _, _ in }) {
        // An ended share partition has no use for it.
        try? step { (machine, now) throws(Refusal) in input(&machine, now) }
    }

    /// Gives the machine an input under the lock, and then carries out its effects.
    func step<Value: Sendable>(
        _ input: (inout SharePartition, MonotonicTime) throws(Refusal) -> Value
    ) throws(Refusal) -> Value {
        var (effects, tally, isLast) = ([SharePartition.Effect](), SharePartition.Tally(), false)
        defer {
            if tally != .init() {
                context.totals.withLock { [tally] in $0.add(tally, of: key.group) }
            }
            for effect in effects { carryOut(effect) }
            if isLast { cleanUp() }
        }
        return try state.withLock { (state) throws(Refusal) in
            if hasEnded { throw state.ending }
            followView(&state)
            let now = context.world.clock.monotonic()
            state.machine.wallTime = dueTime(in: state.view, at: now)
            defer {
                effects = state.machine.takeEffects(at: now)
                tally = exchange(&state.machine.tally, with: .init())
                isLast = state.sessionCount == 0 && state.machine.isIdle
                if isLast { isEnded.store(true, ordering: .relaxed) }
            }
            return try input(&state.machine, now)
        }
    }

    /// Fails whoever waits. Records that are acquired return with the next leader.
    func end(_ refusal: Refusal = ended) {
        let effects = state.withLock { state -> [SharePartition.Effect]? in
            if isEnded.exchange(true, ordering: .relaxed) { return nil }
            state.ending = refusal
            state.machine.unload(refusal)
            return state.machine.takeEffects(at: context.world.clock.monotonic())
        }
        guard let effects else { return }
        for effect in effects { carryOut(effect) }
        cleanUp()
    }

    /// The time by which records are due: that of most brokers, so that one wrong clock makes none early or late.
    private func dueTime(in view: ClusterView, at now: MonotonicTime) -> Timestamp {
        let own = context.world.clock.wall()
        guard view.image.brokers.count > 1 else { return max(own, Timestamp(0)) }
        let time = context.view.clocks.time(own: own, at: now)
        let lead = time.isConfirmed ? time.earliest.rawValue - own.rawValue : 0
        return Timestamp(max(time.stamp.rawValue + lead, 0))
    }

    private func followView(_ state: inout State) {
        let view = context.view.now
        if view === state.view { return }
        state.view = view
        state.machine.settings = Self.settings(of: key, reading: partition, in: view)
        guard let next = continuingEpoch(in: view), next != epoch else { return }
        currentEpoch.store(next.rawValue, ordering: .relaxed)
        state.machine.continueLeading(in: next)
    }

    /// A group that reads its own dead-letter topic writes no letters about letters: they would never end.
    private static func settings(
        of key: SharePartitionKey, reading partition: Partition, in view: ClusterView
    ) -> ShareGroupSettings {
        var settings = view.shareSettings(of: key.group)
        if settings.deadLetterTopic == partition.id.topic { settings.deadLetterTopic = nil }
        return settings
    }

    private func cleanUp() {
        partition.unpark(self)
        didEnd(self)
        waiters.wakeAll()
        scope.execute { [scope] in scope.end() }
    }

    // MARK: Effects

    private func carryOut(_ effect: SharePartition.Effect) {
        switch effect {
        case .read:
            context.states.read(key, leaderEpoch: epoch) { [self] result in
                // A counter that is shown from 0 on lets Prometheus see its first rise.
                if case .success = result {
                    context.totals.withLock { $0.add(DroppedRecords(), of: key.group) }
                }
                advance { machine, now in
                    machine.didRead(result, at: now)
                    endDeletedRecords(of: &machine)
                }
            }
        case .chooseStart(let reset): chooseStart(reset)
        case .write(let change):
            context.states.write(key, change) { [self] result in
                guard case .failure(let error) = result else { return didWrite(nil) }
                didWrite(error)
            }
        case .writeLetters(let ranges, let settings): writeLetters(ranges, settings)
        case .scan(let offsets, let readsCommitted): scan(offsets, readsCommitted: readsCommitted)
        case .setTimer(let time):
            scope.execute { [self] in
                alarm.value.set(noLaterThan: time) { [self] in advance { $0.timerFired(at: $1) } }
            }
        case .wake: waiters.wakeNext()
        case .respond(let replies, let refusal): for reply in replies { reply(refusal) }
        }
    }

    private func didWrite(_ refusal: Refusal?) {
        if refusal != nil { context.totals.withLock { $0.failedStateWrites += 1 } }
        advance { $0.didWrite(refusal, at: $1) }
    }

    private func chooseStart(_ reset: ShareGroupSettings.OffsetReset) {
        let choose: @Sendable () -> Void = { [self] in
            let done: @Sendable (Offset?) -> Void = { [self] offset in
                advance { $0.didChooseStart(offset, at: $1) }
            }
            do throws(Refusal) { try findStart(for: reset, then: done) } catch { done(nil) }
        }
        // A search by time reads records.
        guard case .byDuration = reset else { return choose() }
        if !context.world.background.submit(to: .requests, choose) {
            advance { $0.didChooseStart(nil, at: $1) }
        }
    }

    /// A clock that is ahead must not make a new group skip records.
    private var earliestTime: Timestamp {
        let now = context.view.clocks.time(by: context.world.clock)
        return now.isConfirmed ? now.earliest : now.stamp
    }

    /// - Parameter done: gets nil if the log cannot say yet.
    private func findStart(
        for reset: ShareGroupSettings.OffsetReset, then done: @escaping @Sendable (Offset?) -> Void
    ) throws(Refusal) {
        let time: Int64 =
            switch reset {
            case .latest: -1
            case .earliest: -2
            case .byDuration(let age): max(earliestTime.rawValue - max(age, 0), 0)
            }
        let isolation: Isolation =
            context.view.now.shareSettings(of: key.group).readsCommitted ? .committed : .uncommitted
        // The end comes first, so that a record which is appended during the search is not skipped.
        let end =
            time == -2
            ? nil : try partition.listOffset(at: -1, isolation, in: epoch, for: BrokerID.none)
        if time == -1 { return done(end?.offset) }
        let local = try partition.listOffset(at: time, isolation, in: epoch, for: BrokerID.none)
        guard partition.mustSearchArchive(at: time) else { return done((local ?? end)?.offset) }
        partition.searchArchive(at: time, isolation, local: local) { result in
            guard case .success(let found) = result else { return done(nil) }
            done((found ?? end)?.offset)
        }
    }
}
