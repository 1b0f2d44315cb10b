internal import ApusConnections
internal import ApusPrimitives
internal import ApusSettings

/// The fetchers of a broker: up to `num.replica.fetchers` for each broker that leads a partition that it follows. The
/// control loop owns the set, and the fetchers take turns on the client loops.
///
/// A partition goes to the fetcher of its leader that has the fewest, and stays there while that broker leads it.
final class FetcherSet {
    private struct FetcherID: Hashable, Comparable {
        let leader: BrokerID
        let number: Int

        static func < (left: Self, right: Self) -> Bool {
            (left.leader, left.number) < (right.leader, right.number)
        }
    }

    private let node: BrokerID
    private let epoch: BrokerEpoch
    private let view: CurrentView
    private let network: PeerNetwork
    private let world: World
    /// For each leader.
    private let fetcherCount: Int
    private var followed: [TopicPartition: (leader: FollowedLeader, by: FetcherID)] = [:]
    private var fetchers: [FetcherID: LoopBound<ReplicaFetcher>] = [:]
    private var teams: [BrokerID: FetcherPlace.Team] = [:]
    /// How many partitions each fetcher of a leader has.
    private var loads: [BrokerID: [Int]] = [:]
    private var paused: Set<TopicPartition> = []

    /// Sorted, so that a simulated run can be repeated.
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
        fetcherCount =
            view.now.settings.replicas.fetcherCount ?? min(max(network.loops.count / 2, 1), 8)
    }

    /// - Parameters:
    ///   - partitions: those that are new or have changed, with the leaders that they follow.
    ///   - removed: those that this broker no longer has.
    func update(_ partitions: [(Partition, FollowedLeader?)], removed: [TopicPartition]) {
        var leaving: [FetcherID: [TopicPartition]] = [:]
        var joining: [FetcherID: [(Partition, ReplicaGeneration)]] = [:]
        func leave(_ id: TopicPartition) -> FetcherID? {
            guard let old = followed.removeValue(forKey: id)?.by else { return nil }
            leaving[old, default: []].append(id)
            loads[old.leader]?[old.number] -= 1
            return old
        }
        for id in removed { _ = leave(id) }
        for (partition, new) in partitions where new != followed[partition.id]?.leader {
            let old = leave(partition.id)
            guard let new else { continue }
            let next = assign(to: new.id, preferring: old)
            followed[partition.id] = (new, next)
            joining[next, default: []].append((partition, new.generation))
        }
        for id in Set(leaving.keys).union(joining.keys).sorted() {
            let (new, old) = (joining[id] ?? [], leaving[id] ?? [])
            fetcher(id).execute { $0.update(following: new, leaving: old) }
        }
    }

    private func assign(to leader: BrokerID, preferring old: FetcherID?) -> FetcherID {
        var counts = loads.removeValue(forKey: leader) ?? Array(repeating: 0, count: fetcherCount)
        let number =
            old?.leader == leader ? old?.number : counts.indices.min { counts[$0] < counts[$1] }
        counts[number ?? 0] += 1
        loads[leader] = counts
        return FetcherID(leader: leader, number: number ?? 0)
    }

    private func fetcher(_ id: FetcherID) -> LoopBound<ReplicaFetcher> {
        if let fetcher = fetchers[id] { return fetcher }
        // From the last loop down, because the first one has other duties.
        let loop = network.loops[network.loops.count - 1 - fetchers.count % network.loops.count]
        let team = teams[id.leader] ?? FetcherPlace.Team(size: fetcherCount)
        teams[id.leader] = team
        let fetcher = LoopBound(
            ReplicaFetcher(
                from: id.leader, to: FetchingFollower(id: node, brokerEpoch: epoch),
                at: FetcherPlace(id.number, in: team), view: view, network: network, loop: loop,
                world: world), on: loop)
        fetchers[id] = fetcher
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
        (fetchers, followed, teams, loads) = ([:], [:], [:], [:])
    }
}
