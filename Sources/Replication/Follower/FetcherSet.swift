internal import ApusConnections
internal import ApusPrimitives

/// The fetchers of a broker: one for each broker that leads a partition that it follows. The control loop owns the
/// set, and each fetcher runs on a client loop.
final class FetcherSet {
    private let node: BrokerID
    private let epoch: BrokerEpoch
    private let view: CurrentView
    private let network: PeerNetwork
    private let world: World
    private var followed: [TopicPartition: FollowedLeader] = [:]
    private var fetchers: [BrokerID: LoopBound<ReplicaFetcher>] = [:]
    private var paused: Set<TopicPartition> = []

    /// In the order of the leaders, so that a simulated run can be repeated.
    private var inOrder: [LoopBound<ReplicaFetcher>] {
        fetchers.sorted { $0.key < $1.key }.map(\.value)
    }

    init(node: BrokerID, epoch: BrokerEpoch, view: CurrentView, network: PeerNetwork, world: World)
    {
        self.node = node
        self.epoch = epoch
        self.view = view
        self.network = network
        self.world = world
    }

    /// - Parameters:
    ///   - partitions: those that are new or have changed, with the leaders that they follow.
    ///   - removed: those that this broker no longer has.
    func update(_ partitions: [(Partition, FollowedLeader?)], removed: [TopicPartition]) {
        var leaving: [BrokerID: [TopicPartition]] = [:]
        var joining: [BrokerID: [(Partition, ReplicaGeneration)]] = [:]
        for id in removed {
            if let old = followed.removeValue(forKey: id) {
                leaving[old.id, default: []].append(id)
            }
        }
        for (partition, new) in partitions {
            let old = followed[partition.id]
            if new == old { continue }
            followed[partition.id] = new
            if let old { leaving[old.id, default: []].append(partition.id) }
            if let new { joining[new.id, default: []].append((partition, new.generation)) }
        }
        for leader in Set(leaving.keys).union(joining.keys).sorted() {
            let (new, old) = (joining[leader] ?? [], leaving[leader] ?? [])
            fetcher(of: leader).execute { $0.update(following: new, leaving: old) }
        }
    }

    private func fetcher(of leader: BrokerID) -> LoopBound<ReplicaFetcher> {
        if let fetcher = fetchers[leader] { return fetcher }
        let loop = network.loops[Int(leader.rawValue) % network.loops.count]
        let fetcher = LoopBound(
            ReplicaFetcher(
                from: leader, to: FetchingFollower(id: node, brokerEpoch: epoch), view: view,
                network: network, loop: loop, world: world), on: loop)
        fetchers[leader] = fetcher
        if !paused.isEmpty { fetcher.execute { [paused] in $0.pause(paused) } }
        return fetcher
    }

    /// Stops fetching these partitions, and resumes all others.
    func pause(_ ids: Set<TopicPartition>) {
        if paused == ids { return }
        paused = ids
        for fetcher in inOrder { fetcher.execute { $0.pause(ids) } }
    }

    func stop() {
        for fetcher in inOrder { fetcher.execute { $0.stop() } }
        (fetchers, followed) = ([:], [:])
    }
}
