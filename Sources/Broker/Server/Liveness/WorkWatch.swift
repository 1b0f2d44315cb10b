internal import ApusConnections
internal import ApusCoordination
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusRequests
internal import ApusWireProtocol
internal import LogCore
internal import Synchronization

/// Lets a broker count as alive only while it does its work. It does nothing in a cluster of one broker.
///
/// Inputs: failed writes, and each second a probe of every log directory and of the threads (`ThreadProbes`). `Fitness`
/// judges the waits beside those of the other brokers (`PeerSurvey`). Effects:
/// - A directory is *full*, *hangs*, or has no descriptor: its replicas leave the in-sync sets until it recovers
///   (`Withdrawals`). If it is *slow*, only those of synced topics do.
/// - A directory has *failed*: a heartbeat reports it at once. If it is the metadata log's, the node stops.
/// - The process or a client loop keeps pausing: all replicas leave.
/// - A client loop stands still for four seconds: all replicas leave, and writers are sent elsewhere (`SelfFencing`).
/// - A loop, a lane or the metadata log stands still for nine seconds: the same, and the broker asks to be fenced.
/// - The node resigns as the active controller where `Fitness` has a reason.
///
/// It runs on the quorum's loop, whose own silence the controller notices.
final class WorkWatch: Sendable {
    private struct Health {
        var probe = Wait()
        /// Ticks for which the directory has been full.
        var fullTicks = 0
        /// Ticks before a full directory is checked for room. It doubles with each relapse, because a
        /// quota can fail writes while the disk reports free space.
        var roomDelay = 1
        /// Ticks since the directory was last full.
        var wellTicks = 0
        /// The last probe could not open its file.
        var lacksDescriptors = false

        mutating func tick(isFull: Bool) {
            probe.tick()
            if !isFull, fullTicks > 0 { roomDelay = min(2 * roomDelay, WorkWatch.longestRoomDelay) }
            (fullTicks, wellTicks) = isFull ? (fullTicks + 1, 0) : (0, wellTicks + 1)
            if wellTicks > WorkWatch.longestRoomDelay { roomDelay = 1 }
        }
    }

    private final class State {
        var health: [Health]
        var fitness: Fitness
        let survey: PeerSurvey
        let threads: ThreadProbes
        /// The directories whose replicas were leaving at the last check.
        var troubled = Withdrawals.Troubles()
        var offlineCount = 0
        /// Ticks for which the metadata log has waited for room.
        var stalledTicks = 0
        var isStopping = false

        init(directoryCount: Int, home: Int, _ survey: PeerSurvey, _ threads: ThreadProbes) {
            health = Array(repeating: Health(), count: directoryCount)
            fitness = Fitness(directoryCount: directoryCount, home: home)
            (self.survey, self.threads) = (survey, threads)
        }
    }

    private static let tickMilliseconds: Int64 = 1000
    private static let longestRoomDelay = 32

    private let storage: Storage
    private let member: MetadataMember
    private let heartbeats: Heartbeats
    private let fencing: SelfFencing
    private let view: CurrentView
    private let withdrawals: LoopBound<Withdrawals>
    /// The index of the directory with the metadata log.
    private let home: Int
    /// On the quorum's loop; ends at `stop`.
    private let scope: Scope
    private let bound: LoopBound<State>

    private var state: State { bound.value }
    private var fitness: Fitness { state.fitness }
    private var isActive: Bool { member.feed.newest.brokers.count > 1 }
    private var online: [Int] {
        storage.directories.indices.filter { !storage.directories[$0].isOffline }
    }

    init(
        _ storage: Storage, _ member: MetadataMember, _ heartbeats: Heartbeats,
        _ fencing: SelfFencing,
        _ partitions: PartitionSet, loops: [any EventLoop], epoch: BrokerEpoch
    ) {
        scope = Scope(on: member.quorum.loop)
        let threads = ThreadProbes(loops: loops, background: storage.world.background, in: scope) {
            storage.directories.reduce(0) { $0 &+ $1.upkeepSteps }
        }
        let survey = PeerSurvey(
            view: partitions.view,
            network: member.security.brokers(over: member.peers.network.sockets))
        self.storage = storage
        self.member = member
        self.heartbeats = heartbeats
        self.fencing = fencing
        view = partitions.view
        withdrawals = LoopBound(
            Withdrawals(
                node: member.quorum.log.replica.id, epoch: epoch, storage: storage, cluster: member,
                partitions: partitions), on: scope.loop)
        home = storage.directories.firstIndex { $0.log(MetadataLog.partition) != nil } ?? 0
        bound = LoopBound(
            State(directoryCount: storage.directories.count, home: home, survey, threads),
            on: scope.loop)
    }

    func start() {
        let changed: @Sendable () -> Void = { [weak self] in
            guard let self else { return }
            scope.execute { self.reconcile() }
        }
        for directory in storage.directories { directory.onTrouble(changed) }
        member.feed.follow { _, _ in changed() }
        scope.execute { [self] in tick(due: scope.loop.now) }
    }

    /// The broker is about to stop: all its replicas leave the in-sync sets.
    func withdraw() {
        scope.execute { [self] in
            state.isStopping = true
            reconcile()
        }
    }

    func stop() {
        scope.execute { [self] in
            scope.end()
            state.survey.close()
        }
    }

    // MARK: Measuring

    private func tick(due: MonotonicTime) {
        let next = scope.loop.now.adding(milliseconds: Self.tickMilliseconds)
        scope.schedule(at: next) { [self] in tick(due: next) }
        guard isActive else { return }
        state.stalledTicks = member.quorum.isWaitingForRoom ? state.stalledTicks + 1 : 0
        var disks = Array(repeating: Wait(), count: state.health.count)
        for index in online {
            state.health[index].tick(isFull: storage.directories[index].isFull)
            if !state.health[index].probe.isRunning { probe(index) }
            disks[index] = state.health[index].probe
        }
        state.threads.tick()
        let waits = Fitness.Waits(
            disks: disks, loop: state.threads.slowestLoop,
            flushLane: state.threads.wait(for: .durability),
            stalledTicks: max(state.stalledTicks, state.threads.laneTicks),
            isMetadataLogHeldUp: state.stalledTicks + state.threads.wait(for: .quorum).ticks > 0,
            lateMilliseconds: scope.loop.now.milliseconds(since: due))
        state.fitness.tick(waits)
        publish(fitness)
        if fitness.needsSurvey { compare() }
        reconcile()
    }

    private func probe(_ index: Int) {
        let directory = storage.directories[index]
        let checksRoom = state.health[index].fullTicks >= state.health[index].roomDelay
        let isTaken = scope.submit(to: .probing, of: storage.world.background) {
            defer { if checksRoom { directory.checkRoom() } }
            return directory.probe()
        } then: { [self] hasDescriptor in
            state.health[index].lacksDescriptors = !hasDescriptor
            state.health[index].probe.end(at: scope.loop.now)
            reconcile()
        }
        if isTaken { state.health[index].probe.begin(at: scope.loop.now) }
    }

    private func publish(_ fitness: Fitness) {
        view.liveness.waitSeconds.store(Int32(clamping: fitness.waitSeconds), ordering: .relaxed)
        view.liveness.meanWaitMilliseconds.store(fitness.meanWaitMilliseconds, ordering: .relaxed)
    }

    private func compare() {
        let wait = fitness.longestTicks
        state.survey.run { [self] result in
            guard scope.isOpen, isActive else { return }
            let quorum = member.quorum
            let survey = Fitness.Survey(
                ownTicks: wait, peers: result.peers, silent: result.silent,
                otherVoters: quorum.machine.otherVoters.map(\.id),
                majority: quorum.machine.voters.majority, isVoter: quorum.machine.isVoter)
            let isReplaced = withdrawals.value.hasLeft || heartbeats.isFenced
            state.fitness.note(survey, isReplaced: isReplaced)
            if wait == Fitness.hangTicks, !fitness.othersWork || !fitness.hasSuccessor {
                storage.world.log(
                    .warn,
                    "a log directory or a thread has not responded for \(wait) s; this broker keeps its "
                        + "partitions until most other brokers, and a quorum, are known to work"
                )
            }
            reconcile()
        }
    }

    // MARK: Acting

    private func reconcile() {
        guard isActive else { return standDown() }
        var now = Withdrawals.Troubles()
        now.unwritable = online.filter { trouble(of: $0) != nil }
        now.slow = online.filter { fitness.limps($0) && !now.unwritable.contains($0) }
        if let reason = fitness.reasonToResign { member.quorum.resign(because: reason) }
        logChanges(to: now)
        state.troubled = now
        now.isStopping = state.isStopping
        withdrawals.value.reconcile(now)
        fencing.set(.fenced, fitness.isStalled && heartbeats.isFenced)
        fencing.set(.stalled, fitness.isStalled && isReplaceable)
        view.liveness.report(troubles)
        let wantsFence = fitness.wantsFence
        if wantsFence != heartbeats.wantsFence || storage.offlineCount != state.offlineCount {
            (heartbeats.wantsFence, state.offlineCount) = (wantsFence, storage.offlineCount)
            heartbeats.beat()
        }
        if let failure = storage.directories[home].failure {
            member.quorum.failed("the log directory of the metadata log is offline: \(failure)")
        }
    }

    /// Other brokers can take some partition of this one.
    private var isReplaceable: Bool {
        withdrawals.value.hasSuccessors || view.now.hasUnseenSuccessor(view.liveness)
    }

    /// Why all replicas of a directory leave the in-sync sets; nil if they need not.
    private func trouble(of index: Int) -> String? {
        if fitness.hangs(index) { return "does not respond" }
        if storage.directories[index].isFull { return "is full" }
        if state.health[index].lacksDescriptors { return "has no file descriptor left" }
        if fitness.isStalled {
            let stall = state.threads.stalls.first?.name ?? "the metadata log"
            return "is not served, because \(stall) stands still"
        }
        return fitness.stutters ? "is served slowly, because this broker keeps pausing" : nil
    }

    /// Takes back every effect if this broker has become the only one: nobody can take its place.
    private func standDown() {
        (state.troubled, state.stalledTicks) = (Withdrawals.Troubles(), 0)
        state.fitness = Fitness(directoryCount: state.health.count, home: home)
        publish(fitness)
        withdrawals.value.reconcile(state.troubled)
        for doubt in [Liveness.Doubt.fenced, .stalled] { fencing.set(doubt, false) }
        view.liveness.report([])
        if exchange(&heartbeats.wantsFence, with: false) { heartbeats.beat() }
    }

    // MARK: Reporting

    /// What the health check is told.
    private var troubles: [BrokerTrouble] {
        var found = state.threads.stalls
        for index in online {
            let (path, ticks) = (storage.directories[index].path, state.health[index].probe.ticks)
            if ticks >= Fitness.hangTicks {
                found.append(BrokerTrouble(.stalled, path, Int64(ticks)))
            } else if let mean = fitness.disks[index].slowMean {
                let kind: BrokerTrouble.Kind =
                    withdrawals.value.hasSyncedReplica(in: index) ? .slow : .slowWithoutHarm
                found.append(BrokerTrouble(kind, path, mean))
            }
        }
        for (name, memory) in [("the process", fitness.pauses), ("an event loop", fitness.loops)] {
            if let mean = memory.slowMean { found.append(BrokerTrouble(.slow, name, mean)) }
        }
        let lacksDescriptors = online.contains { state.health[$0].lacksDescriptors }
        return found + (lacksDescriptors ? [BrokerTrouble(.outOfDescriptors, "")] : [])
    }

    private func logChanges(to now: Withdrawals.Troubles) {
        func log(_ level: LogLevel, _ index: Int, _ text: String) {
            storage.world.log(level, "log directory \(storage.directories[index].path) \(text)")
        }
        let (before, leave) = (state.troubled, "leave the in-sync sets that can do without them")
        for index in now.unwritable where !before.unwritable.contains(index) {
            log(.warn, index, "\(trouble(of: index) ?? ""): its replicas \(leave)")
        }
        for index in now.slow where !before.slow.contains(index) {
            log(.warn, index, "is much slower than its peers: replicas of synced topics \(leave)")
        }
        for index in before.unwritable + before.slow
        where !(now.unwritable + now.slow).contains(index) && online.contains(index) {
            log(.info, index, "can be written again: its replicas catch up")
        }
    }
}
