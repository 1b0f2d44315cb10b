internal import ApusCoordination
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPeers
internal import ApusPrimitives
internal import ApusReplication
internal import ApusRequests
internal import LogCore
internal import Synchronization

/// Keeps one broker's disk from stopping the cluster. It does nothing in a cluster of one broker.
///
/// Inputs: failed writes, and a probe of each log directory every second. Effects, by the directory's state:
/// - *full* or *hanging*: its replicas leave the in-sync sets until it recovers (`Withdrawals`).
/// - *failed*: a heartbeat reports it at once.
///
/// The directory of the metadata log has further effects:
/// - *hanging*: the node resigns as the active controller.
/// - *hanging*, or without room for metadata, for ten seconds: the broker asks to be fenced.
/// - *failed*: the node stops.
///
/// A disk counts as hanging, and the broker asks to be fenced, only once the other brokers' disks are
/// known to work (`DiskComparison`). For their comparisons this one keeps `Storage.diskWaitSeconds`.
///
/// Time is counted in ticks, so that a paused process does not blame its disk.
final class DiskWatch: Sendable {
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

        var isSlow: Bool { probeAge ?? 0 >= DiskWatch.hangTicks }

        mutating func tick(isFull: Bool) {
            probeAge = probeAge.map { $0 + 1 }
            if !isFull, fullTicks > 0 { roomDelay = min(2 * roomDelay, DiskWatch.longestRoomDelay) }
            (fullTicks, wellTicks) = isFull ? (fullTicks + 1, 0) : (0, wellTicks + 1)
            if wellTicks > DiskWatch.longestRoomDelay { roomDelay = 1 }
        }
    }

    private final class State {
        var health: [Health]
        let comparison: DiskComparison
        /// The directories that were full or hanging at the last check.
        var troubled: [Int] = []
        var offlineCount = 0
        /// Ticks for which the metadata log has waited for room.
        var stalledTicks = 0
        /// The other brokers' disks were found working during the current wait.
        var othersWork = false

        init(directoryCount: Int, _ comparison: DiskComparison) {
            health = Array(repeating: Health(), count: directoryCount)
            self.comparison = comparison
        }
    }

    private static let tickMilliseconds: Int64 = 1000
    private static let (hangTicks, fenceTicks, longestRoomDelay) = (4, 9, 32)

    private let storage: Storage
    private let member: MetadataMember
    private let heartbeats: Heartbeats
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
        max(onlineHealth.compactMap(\.probeAge).max() ?? 0, state.stalledTicks)
    }

    init(
        _ storage: Storage, _ member: MetadataMember, _ heartbeats: Heartbeats,
        _ partitions: PartitionSet, epoch: BrokerEpoch
    ) {
        scope = Scope(on: member.quorum.loop)
        let comparison = DiskComparison(
            view: partitions.view,
            network: member.security.brokers(over: member.peers.network.sockets))
        self.storage = storage
        self.member = member
        self.heartbeats = heartbeats
        withdrawals = LoopBound(
            Withdrawals(
                node: member.quorum.log.replica.id, epoch: epoch, storage: storage, cluster: member,
                partitions: partitions), on: scope.loop)
        home = storage.directories.firstIndex { $0.log(MetadataLog.partition) != nil } ?? 0
        bound = LoopBound(
            State(directoryCount: storage.directories.count, comparison), on: scope.loop)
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

    func stop() {
        scope.execute { [self] in
            scope.end()
            state.comparison.close()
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
        compare()
        reconcile()
    }

    private func compare() {
        let wait = waitTicks
        // The last probe counts too: a disk whose every sync is slow does not work between two of them.
        let reported = max(wait, onlineHealth.map(\.lastProbeTicks).max() ?? 0)
        storage.diskWaitSeconds.store(Int32(clamping: reported), ordering: .relaxed)
        guard wait >= Self.hangTicks, !state.othersWork else { return }
        state.comparison.run(against: wait) { [self] found in
            // The wait may have ended meanwhile.
            guard scope.isOpen, isActive, waitTicks >= wait else { return }
            state.othersWork = found
            if !found, wait == Self.hangTicks {
                storage.world.log(
                    .warn,
                    "a log directory has not been written for \(wait) s; this broker keeps its "
                        + "partitions until the disks of most other brokers are known to work")
            }
            reconcile()
        }
    }

    private func hangs(_ index: Int) -> Bool { state.othersWork && state.health[index].isSlow }

    private func probe(_ index: Int) {
        let directory = storage.directories[index]
        let checksRoom = state.health[index].fullTicks >= state.health[index].roomDelay
        let isTaken = scope.submit(to: .probing, of: storage.world.background) {
            directory.probe()
            if checksRoom { directory.checkRoom() }
        } then: { [self] in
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
            !directories[$0].isOffline && (directories[$0].isFull || hangs($0))
        }
        logChanges(to: now)
        state.troubled = now
        if hangs(home) { member.quorum.resign(because: "its disk does not respond") }
        withdrawals.value.reconcile(troubled: state.troubled)

        let wantsFence =
            state.othersWork
            && max(state.health[home].probeAge ?? 0, state.stalledTicks) >= Self.fenceTicks
        if wantsFence != heartbeats.wantsFence || storage.offlineCount != state.offlineCount {
            (heartbeats.wantsFence, state.offlineCount) = (wantsFence, storage.offlineCount)
            heartbeats.beat()
        }
        if let failure = directories[home].failure {
            member.quorum.failed("the log directory of the metadata log is offline: \(failure)")
        }
    }

    /// Takes back every effect if this broker has become the only one: nobody can take its place.
    private func standDown() {
        (state.troubled, state.stalledTicks, state.othersWork) = ([], 0, false)
        withdrawals.value.reconcile(troubled: [])
        if exchange(&heartbeats.wantsFence, with: false) { heartbeats.beat() }
    }

    private func logChanges(to now: [Int]) {
        for index in now where !state.troubled.contains(index) {
            storage.world.log(
                .warn,
                "log directory \(storage.directories[index].path) "
                    + (hangs(index) ? "does not respond" : "is full")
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
