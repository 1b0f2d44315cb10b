internal import ApusConnections
internal import ApusPrimitives
internal import ApusSettings

/// The fetchers of a broker: up to `num.replica.fetchers` for each broker that leads a partition that it follows. The
/// control loop owns the set, and the fetchers take turns on the client loops.
///
/// A partition goes to the fetcher of its leader that has the fewest, and stays there while that broker leads it. If that
/// fetcher is left behind (`FetcherPlace`), it goes on to one that the leader serves.
final class FetcherSet {
    private struct FetcherID: Hashable, Comparable {
        let leader: BrokerID
        let number: Int

        static func < (left: Self, right: Self) -> Bool {
            (left.leader, left.number) < (right.leader, right.number)
        }
    }

    private typealias Moves = [FetcherID: (
        joining: [ReplicaFetcher.Copy], leaving: [TopicPartition]
    )]

    private let node: BrokerID
    private let epoch: BrokerEpoch
    private let view: CurrentView
    private let network: PeerNetwork
    private let world: World
    private let loop: any JobLoop
    /// For each leader.
    private let fetcherCount: Int
    private var followed: [TopicPartition: (leader: FollowedLeader, by: FetcherID)] = [:]
    private var fetchers: [FetcherID: LoopBound<ReplicaFetcher>] = [:]
    private var teams: [BrokerID: FetcherPlace.Team] = [:]
    /// How many partitions each fetcher has.
    private var loads: [FetcherID: Int] = [:]
    private var paused: Set<TopicPartition> = []

    /// Sorted, so that a simulated run can be repeated.
    private var inOrder: [LoopBound<ReplicaFetcher>] {
        fetchers.sorted { $0.key < $1.key }.map(\.value)
    }

    init(
        node: BrokerID, epoch: BrokerEpoch, view: CurrentView, network: PeerNetwork,
        loop: any JobLoop, world: World
    ) {
        self.loop = loop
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
        var moves = Moves()
        for id in removed { leave(id, &moves) }
        for (partition, new) in partitions where new != followed[partition.id]?.leader {
            let old = leave(partition.id, &moves)
            guard let new else { continue }
            let number = old?.leader == new.id ? old?.number : emptiest(of: new.id) { _ in true }
            join(partition, following: new, by: number ?? 0, &moves)
        }
        carryOut(moves)
    }

    /// A fetcher has left these partitions. What has changed meanwhile has its fetcher already.
    private func reassign(_ copies: [ReplicaFetcher.Copy], from old: FetcherID) {
        var moves = Moves()
        for (partition, generation) in copies {
            let leader = FollowedLeader(id: old.leader, generation: generation)
            guard let known = followed[partition.id], known.leader == leader, known.by == old,
                let team = teams[old.leader]
            else { continue }
            leave(partition.id, &moves)
            let number = emptiest(of: old.leader, where: team.isServed) ?? old.number
            join(partition, following: leader, by: number, &moves)
        }
        carryOut(moves)
    }

    private func emptiest(of leader: BrokerID, where isFit: (Int) -> Bool) -> Int? {
        (0..<fetcherCount).filter(isFit).map { FetcherID(leader: leader, number: $0) }
            .min { loads[$0, default: 0] < loads[$1, default: 0] }?.number
    }

    @discardableResult private func leave(_ id: TopicPartition, _ moves: inout Moves) -> FetcherID?
    {
        guard let old = followed.removeValue(forKey: id)?.by else { return nil }
        moves[old, default: ([], [])].leaving.append(id)
        loads[old, default: 0] -= 1
        return old
    }

    private func join(
        _ partition: Partition, following leader: FollowedLeader, by number: Int,
        _ moves: inout Moves
    ) {
        let new = FetcherID(leader: leader.id, number: number)
        followed[partition.id] = (leader, new)
        moves[new, default: ([], [])].joining.append((partition, leader.generation))
        loads[new, default: 0] += 1
    }

    private func carryOut(_ moves: Moves) {
        for (id, move) in moves.sorted(by: { $0.key < $1.key }) {
            fetcher(id).execute { $0.update(following: move.joining, leaving: move.leaving) }
        }
    }

    private func fetcher(_ id: FetcherID) -> LoopBound<ReplicaFetcher> {
        if let fetcher = fetchers[id] { return fetcher }
        // From the last loop down, because the first one has other duties.
        let loop = network.loops[network.loops.count - 1 - fetchers.count % network.loops.count]
        let team = teams[id.leader] ?? FetcherPlace.Team(size: fetcherCount)
        teams[id.leader] = team
        let set = LoopBound(self, alreadyOn: self.loop)
        let fetcher = LoopBound(
            ReplicaFetcher(
                from: id.leader, to: FetchingFollower(id: node, brokerEpoch: epoch),
                at: FetcherPlace(id.number, in: team), view: view, network: network, loop: loop,
                world: world
            ) { copies in set.execute { $0.reassign(copies, from: id) } }, on: loop)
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
