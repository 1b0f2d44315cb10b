internal import ApusConnections
internal import ApusCoordination
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusRequests
internal import ApusWireProtocol
internal import LogCore
internal import Synchronization

/// Lets a broker count as alive only while it does its work. It does nothing in a cluster of one broker.
///
/// Inputs: failed writes, and each second a probe of every log directory and of the threads (`ThreadProbes`). Effects:
/// - A directory is *full*, *hangs*, or has no descriptor: its replicas leave the in-sync sets until it recovers
///   (`Withdrawals`). If it is the metadata log's and hangs, the node also resigns as the active controller.
/// - A directory has *failed*: a heartbeat reports it at once. If it is the metadata log's, the node stops.
/// - A client loop stands still for four seconds: all replicas leave, and writers are sent elsewhere (`SelfFencing`).
/// - A loop, a lane or the metadata log stands still for nine seconds: the same, and the broker asks to be fenced.
///
/// A wait counts only once most other brokers are known to wait less than half as long (`PeerSurvey`).
///
/// It runs on the quorum's loop, whose own silence the controller notices. Time is counted in ticks, so that a paused
/// process does not blame its disk.
final class WorkWatch: Sendable {
    private struct Health {
        /// Ticks since the unfinished probe was submitted.
        var probeAge: Int?
        /// Ticks that the last finished probe took.
        var lastProbeTicks = 0
        /// Ticks for which the directory has been full.
        var fullTicks = 0
        /// Ticks before a full directory is checked for room. It doubles with each relapse, because a
        /// quota can fail writes while the disk reports free space.
        var roomDelay = 1
        /// Ticks since the directory was last full.
        var wellTicks = 0
        /// The last probe could not open its file.
        var lacksDescriptors = false

        var isSlow: Bool { probeAge ?? 0 >= WorkWatch.hangTicks }

        mutating func tick(isFull: Bool) {
            probeAge = probeAge.map { $0 + 1 }
            if !isFull, fullTicks > 0 { roomDelay = min(2 * roomDelay, WorkWatch.longestRoomDelay) }
            (fullTicks, wellTicks) = isFull ? (fullTicks + 1, 0) : (0, wellTicks + 1)
            if wellTicks > WorkWatch.longestRoomDelay { roomDelay = 1 }
        }
    }

    private final class State {
        var health: [Health]
        let survey: PeerSurvey
        let threads: ThreadProbes
        /// The directories whose replicas were leaving at the last check.
        var troubled: [Int] = []
        var offlineCount = 0
        /// Ticks for which the metadata log has waited for room.
        var stalledTicks = 0
        /// The other brokers were found working during the current wait.
        var othersWork = false
        var isStopping = false

        init(directoryCount: Int, _ survey: PeerSurvey, _ threads: ThreadProbes) {
            health = Array(repeating: Health(), count: directoryCount)
            (self.survey, self.threads) = (survey, threads)
        }
    }

    private static let tickMilliseconds: Int64 = 1000
    private static let (hangTicks, fenceTicks, longestRoomDelay) = (4, 9, 32)

    private let storage: Storage
    private let member: MetadataMember
    private let heartbeats: Heartbeats
    private let fencing: SelfFencing
    private let liveness: Liveness
    private let withdrawals: LoopBound<Withdrawals>
    /// The index of the directory with the metadata log.
    private let home: Int
    /// On the quorum's loop; ends at `stop`.
    private let scope: Scope
    private let bound: LoopBound<State>

    private var state: State { bound.value }
    private var isActive: Bool { member.feed.newest.brokers.count > 1 }
    private var onlineHealth: [Health] {
        zip(storage.directories, state.health).filter { !$0.0.isOffline }.map(\.1)
    }
    /// The longest of the current waits, for a probe or for room.
    private var waitTicks: Int {
        max(onlineHealth.compactMap(\.probeAge).max() ?? 0, state.stalledTicks, state.threads.ticks)
    }
    /// The broker cannot follow the metadata, or cannot serve some of its clients.
    private var wantsFence: Bool {
        state.othersWork
            && max(state.health[home].probeAge ?? 0, state.stalledTicks, state.threads.ticks)
                >= Self.fenceTicks
    }
    private var isStalled: Bool {
        wantsFence || state.othersWork && state.threads.loopTicks >= Self.hangTicks
    }

    init(
        _ storage: Storage, _ member: MetadataMember, _ heartbeats: Heartbeats,
        _ fencing: SelfFencing,
        _ partitions: PartitionSet, loops: [any EventLoop], epoch: BrokerEpoch
    ) {
        scope = Scope(on: member.quorum.loop)
        let threads = ThreadProbes(loops: loops, background: storage.world.background, in: scope)
        let survey = PeerSurvey(
            view: partitions.view,
            network: member.security.brokers(over: member.peers.network.sockets))
        self.storage = storage
        self.member = member
        self.heartbeats = heartbeats
        self.fencing = fencing
        liveness = partitions.view.liveness
        withdrawals = LoopBound(
            Withdrawals(
                node: member.quorum.log.replica.id, epoch: epoch, storage: storage, cluster: member,
                partitions: partitions), on: scope.loop)
        home = storage.directories.firstIndex { $0.log(MetadataLog.partition) != nil } ?? 0
        bound = LoopBound(
            State(directoryCount: storage.directories.count, survey, threads), on: scope.loop)
    }

    func start() {
        let changed: @Sendable () -> Void = { [weak self] in
            guard let self else { return }
            scope.execute { self.reconcile() }
        }
        for directory in storage.directories { directory.onTrouble(changed) }
        member.feed.follow { _, _ in changed() }
        scope.execute { [self] in tick() }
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

    private func tick() {
        scope.schedule(after: Self.tickMilliseconds) { [self] in tick() }
        guard isActive else { return }
        state.stalledTicks = member.quorum.isWaitingForRoom ? state.stalledTicks + 1 : 0
        for (index, directory) in storage.directories.enumerated() where !directory.isOffline {
            state.health[index].tick(isFull: directory.isFull)
            if state.health[index].probeAge == nil { probe(index) }
        }
        state.threads.tick()
        compare()
        reconcile()
    }

    private func compare() {
        let wait = waitTicks
        // The last probe counts too: a disk whose every sync is slow does not work between two of them.
        let reported = max(wait, onlineHealth.map(\.lastProbeTicks).max() ?? 0)
        liveness.waitSeconds.store(Int32(clamping: reported), ordering: .relaxed)
        guard wait >= Self.hangTicks, !state.othersWork else { return }
        state.survey.run { [self] responses, _ in
            let found = 2 * responses.count { 2 * Int($0.diskWaitSeconds) < wait } > responses.count
            // The wait may have ended meanwhile.
            guard scope.isOpen, isActive, waitTicks >= wait else { return }
            state.othersWork = found
            if !found, wait == Self.hangTicks {
                storage.world.log(
                    .warn,
                    "a log directory or a thread has not responded for \(wait) s; this broker keeps its "
                        + "partitions until most other brokers are known to work")
            }
            reconcile()
        }
    }

    private func hangs(_ index: Int) -> Bool { state.othersWork && state.health[index].isSlow }

    private func probe(_ index: Int) {
        let directory = storage.directories[index]
        let checksRoom = state.health[index].fullTicks >= state.health[index].roomDelay
        let isTaken = scope.submit(to: .probing, of: storage.world.background) {
            defer { if checksRoom { directory.checkRoom() } }
            return directory.probe()
        } then: { [self] hasDescriptor in
            state.health[index].lacksDescriptors = !hasDescriptor
            let ticks = state.health[index].probeAge.take()
            state.health[index].lastProbeTicks = ticks ?? 0
            reconcile()
        }
        if isTaken { state.health[index].probeAge = 0 }
    }

    private func reconcile() {
        guard isActive else { return standDown() }
        if state.othersWork, waitTicks < Self.hangTicks { state.othersWork = false }
        let directories = storage.directories
        let now = directories.indices.filter {
            !directories[$0].isOffline && trouble(of: $0) != nil
        }
        logChanges(to: now)
        state.troubled = now
        if hangs(home) { member.quorum.resign(because: "its disk does not respond") }
        if wantsFence { member.quorum.resign(because: "it is stalled") }
        withdrawals.value.reconcile(troubled: state.isStopping ? Array(directories.indices) : now)
        fencing.set(.stalled, isStalled)
        let lacksDescriptors = onlineHealth.contains(where: \.lacksDescriptors)
        liveness.report(
            state.threads.stalls(ofAtLeast: Self.hangTicks)
                + (lacksDescriptors ? [BrokerTrouble(.outOfDescriptors, "")] : []))
        if wantsFence != heartbeats.wantsFence || storage.offlineCount != state.offlineCount {
            (heartbeats.wantsFence, state.offlineCount) = (wantsFence, storage.offlineCount)
            heartbeats.beat()
        }
        if let failure = directories[home].failure {
            member.quorum.failed("the log directory of the metadata log is offline: \(failure)")
        }
    }

    /// Why a directory's replicas leave the in-sync sets; nil if they need not.
    private func trouble(of index: Int) -> String? {
        if hangs(index) { return "does not respond" }
        if storage.directories[index].isFull { return "is full" }
        if state.health[index].lacksDescriptors { return "has no file descriptor left" }
        guard isStalled else { return nil }
        let stall =
            state.threads.stalls(ofAtLeast: Self.hangTicks).first?.name ?? "the metadata log"
        return "is not served, because \(stall) stands still"
    }

    /// Takes back every effect if this broker has become the only one: nobody can take its place.
    private func standDown() {
        (state.troubled, state.stalledTicks, state.othersWork) = ([], 0, false)
        withdrawals.value.reconcile(troubled: [])
        fencing.set(.stalled, false)
        liveness.report([])
        if exchange(&heartbeats.wantsFence, with: false) { heartbeats.beat() }
    }

    private func logChanges(to now: [Int]) {
        for index in now where !state.troubled.contains(index) {
            storage.world.log(
                .warn,
                "log directory \(storage.directories[index].path) "
                    + (trouble(of: index) ?? "")
                    + ": its replicas leave the in-sync sets that can do without them")
        }
        for index in state.troubled
        where !now.contains(index) && !storage.directories[index].isOffline {
            storage.world.log(
                .info,
                "log directory \(storage.directories[index].path) can be written again: its "
                    + "replicas catch up")
        }
    }
}
