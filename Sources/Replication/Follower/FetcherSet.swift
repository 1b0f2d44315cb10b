internal import ApusMetadata
internal import ApusNetworking
internal import ApusPeers
internal import ApusPrimitives
internal import Synchronization

/// The fetchers of a broker, one for each broker that leads partitions of which it has replicas.
///
/// Inputs: the partitions that the metadata has changed. Callable from one thread at a time.
final class FetcherSet: Sendable {
    private struct Following: Equatable {
        let leader: BrokerID
        let epoch: LeaderEpoch
    }
    private struct State {
        var followed: [TopicPartition: Following] = [:]
        var fetchers: [BrokerID: ReplicaFetcher] = [:]
    }
    private let state = Mutex(State())
    /// Not in `state`, whose holder may be waiting for a disk that hangs.
    private let pauses = Mutex<(ids: Set<TopicPartition>, fetchers: [ReplicaFetcher])>(([], []))
    private let own: BrokerID
    private let epoch: BrokerEpoch
    private let listener: String
    private let view: CurrentView
    private let network: PeerNetwork
    private let world: World

    /// - Parameter listener: by whose name brokers know each other's addresses.
    init(
        own: BrokerID, epoch: BrokerEpoch, listener: String, view: CurrentView,
        network: PeerNetwork, world: World
    ) {
        self.own = own
        self.epoch = epoch
        self.listener = listener
        self.view = view
        self.network = network
        self.world = world
    }

    /// Follows the leaders of partitions as they are now.
    ///
    /// - Parameters:
    ///   - partitions: of this broker, that are new or have changed.
    ///   - removed: those that it has no more.
    func update(_ partitions: [Partition], removed: [TopicPartition]) {
        state.withLock { state in
            var leaving: [BrokerID: [TopicPartition]] = [:]
            var joining: [BrokerID: [(Partition, LeaderEpoch)]] = [:]
            for id in removed {
                if let old = state.followed.removeValue(forKey: id) {
                    leaving[old.leader, default: []].append(id)
                }
            }
            for partition in partitions {
                let new = partition.following.map { Following(leader: $0.leader, epoch: $0.epoch) }
                let old = state.followed[partition.id]
                if new == old { continue }
                state.followed[partition.id] = new
                if let old { leaving[old.leader, default: []].append(partition.id) }
                if let new { joining[new.leader, default: []].append((partition, new.epoch)) }
            }
            for leader in Set(leaving.keys).union(joining.keys).sorted() {
                fetcher(of: leader, &state).update(
                    following: joining[leader] ?? [], leaving: leaving[leader] ?? [])
            }
        }
    }

    private func fetcher(of leader: BrokerID, _ state: inout State) -> ReplicaFetcher {
        if let fetcher = state.fetchers[leader] { return fetcher }
        let (view, listener) = (view, listener)
        let loops = network.loops
        let directory = ReplicaFetcher.Directory(
            address: { view.now.image.address(of: leader, on: listener) },
            ownEpoch: epoch,
            topicName: { view.now.image.topic($0)?.name })
        let fetcher = ReplicaFetcher(
            from: leader, to: own, directory, network: network,
            loop: loops[Int(leader.rawValue) % loops.count], world: world)
        state.fetchers[leader] = fetcher
        pauses.withLock { pauses in
            pauses.fetchers.append(fetcher)
            if !pauses.ids.isEmpty { fetcher.pause(pauses.ids) }
        }
        return fetcher
    }

    /// Stops fetching these partitions, and resumes all others. From any thread; never blocks.
    func pause(_ ids: Set<TopicPartition>) {
        pauses.withLock { pauses in
            if pauses.ids == ids { return }
            pauses.ids = ids
            for fetcher in pauses.fetchers { fetcher.pause(ids) }
        }
    }

    func stop() {
        let fetchers = state.withLock { state in
            defer { (state.fetchers, state.followed) = ([:], [:]) }
            return state.fetchers.sorted { $0.key < $1.key }.map(\.value)
        }
        pauses.withLock { $0.fetchers = [] }
        for fetcher in fetchers { fetcher.stop() }
    }
}
