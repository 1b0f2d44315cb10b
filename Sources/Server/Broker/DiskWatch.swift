internal import ApusCoordination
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
///
/// `@unchecked Sendable`: what changes is touched on the quorum's loop only.
final class DiskWatch: @unchecked Sendable {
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

    private static let tickMilliseconds: Int64 = 1000
    private static let (hangTicks, fenceTicks, longestRoomDelay) = (4, 9, 32)

    private let storage: Storage
    private let member: MetadataMember
    private let heartbeats: Heartbeats
    private let withdrawals: Withdrawals
    private let comparison: DiskComparison
    /// The index of the directory with the metadata log.
    private let home: Int
    private var health: [Health]
    /// The directories that were full or hanging at the last check.
    private var troubled: [Int] = []
    private var offlineCount = 0
    /// Ticks for which the metadata log has waited for room.
    private var stalledTicks = 0
    /// The other brokers' disks were found working during the current wait.
    private var othersWork = false
    private var isStopped = false

    private var loop: any EventLoop { member.quorum.loop }
    private var isActive: Bool { !isStopped && member.feed.newest.brokers.count > 1 }
    private var onlineHealth: [Health] {
        zip(storage.directories, health).filter { !$0.0.isOffline }.map(\.1)
    }
    /// The longest of the current waits, for a probe or for room.
    private var waitTicks: Int { max(onlineHealth.compactMap(\.probeAge).max() ?? 0, stalledTicks) }

    init(
        _ storage: Storage, _ member: MetadataMember, _ heartbeats: Heartbeats,
        _ partitions: PartitionSet, epoch: BrokerEpoch
    ) {
        comparison = DiskComparison(
            view: partitions.view,
            network: member.security.brokers(over: member.peers.network.sockets))
        self.storage = storage
        self.member = member
        self.heartbeats = heartbeats
        withdrawals = Withdrawals(
            node: member.quorum.log.replica.id, epoch: epoch, storage: storage, cluster: member,
            partitions: partitions)
        home = storage.directories.firstIndex { $0.log(MetadataLog.partition) != nil } ?? 0
        health = storage.directories.map { _ in Health() }
    }

    func start() {
        let changed: @Sendable () -> Void = { [weak self] in
            guard let self else { return }
            loop.execute { self.reconcile() }
        }
        for directory in storage.directories { directory.onTrouble(changed) }
        member.feed.follow { _, _ in changed() }
        loop.execute { [self] in tick() }
    }

    func stop() {
        loop.execute { [self] in
            isStopped = true
            comparison.close()
        }
    }

    private func tick() {
        if isStopped { return }
        _ = loop.schedule(at: loop.now.adding(milliseconds: Self.tickMilliseconds)) { [weak self] in
            self?.tick()
        }
        guard isActive else { return }
        stalledTicks = member.quorum.isWaitingForRoom ? stalledTicks + 1 : 0
        for (index, directory) in storage.directories.enumerated() where !directory.isOffline {
            health[index].tick(isFull: directory.isFull)
            if health[index].probeAge == nil { probe(index) }
        }
        compare()
        reconcile()
    }

    private func compare() {
        let wait = waitTicks
        // The last probe counts too: a disk whose every sync is slow does not work between two of them.
        let reported = max(wait, onlineHealth.map(\.lastProbeTicks).max() ?? 0)
        storage.diskWaitSeconds.store(Int32(clamping: reported), ordering: .relaxed)
        guard wait >= Self.hangTicks, !othersWork else { return }
        comparison.run(against: wait) { [self] found in
            // The wait may have ended meanwhile.
            guard isActive, waitTicks >= wait else { return }
            othersWork = found
            if !found, wait == Self.hangTicks {
                storage.world.log(
                    .warn,
                    "a log directory has not been written for \(wait) s; this broker keeps its "
                        + "partitions until the disks of most other brokers are known to work")
            }
            reconcile()
        }
    }

    private func hangs(_ index: Int) -> Bool { othersWork && health[index].isSlow }

    private func probe(_ index: Int) {
        let directory = storage.directories[index]
        let checksRoom = health[index].fullTicks >= health[index].roomDelay
        let isTaken = storage.world.background.submit(to: .probing) { [self] in
            directory.probe()
            if checksRoom { directory.checkRoom() }
            loop.execute { [self] in
                health[index].lastProbeTicks = health[index].probeAge.take() ?? 0
                reconcile()
            }
        }
        if isTaken { health[index].probeAge = 0 }
    }

    private func reconcile() {
        guard isActive else { return standDown() }
        if othersWork, waitTicks < Self.hangTicks { othersWork = false }
        let directories = storage.directories
        let now = directories.indices.filter {
            !directories[$0].isOffline && (directories[$0].isFull || hangs($0))
        }
        logChanges(to: now)
        troubled = now
        if hangs(home) { member.quorum.resign(because: "its disk does not respond") }
        withdrawals.reconcile(troubled: troubled)

        let wantsFence =
            othersWork && max(health[home].probeAge ?? 0, stalledTicks) >= Self.fenceTicks
        if wantsFence != heartbeats.wantsFence || storage.offlineCount != offlineCount {
            (heartbeats.wantsFence, offlineCount) = (wantsFence, storage.offlineCount)
            heartbeats.beat()
        }
        if let failure = directories[home].failure {
            member.quorum.failed("the log directory of the metadata log is offline: \(failure)")
        }
    }

    /// Takes back every effect if this broker has become the only one: nobody can take its place.
    private func standDown() {
        if isStopped { return }
        (troubled, stalledTicks, othersWork) = ([], 0, false)
        withdrawals.reconcile(troubled: [])
        if exchange(&heartbeats.wantsFence, with: false) { heartbeats.beat() }
    }

    private func logChanges(to now: [Int]) {
        for index in now where !troubled.contains(index) {
            storage.world.log(
                .warn,
                "log directory \(storage.directories[index].path) "
                    + (hangs(index) ? "does not respond" : "is full")
                    + ": its replicas leave the in-sync sets that can do without them")
        }
        for index in troubled where !now.contains(index) && !storage.directories[index].isOffline {
            storage.world.log(
                .info,
                "log directory \(storage.directories[index].path) can be written again: its "
                    + "replicas catch up")
        }
    }
}
