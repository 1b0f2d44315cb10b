internal import ApusConnections
internal import ApusNetworking
internal import ApusPrimitives

/// The state that a broker's partitions share, and the loop that owns it. Any thread may send it an input.
///
/// That loop also carries heartbeats, so nothing on it touches a file or takes a partition's lock, which an append
/// holds while it writes. Its inputs are values that the publication lane has computed. In-sync proposals need
/// those locks, so they have a scope of their own on a client loop.
struct ControlLoop: Sendable {
    /// Ends when the broker stops.
    let scope: Scope
    private let proposalScope: Scope
    private let fetchers: LoopBound<FetcherSet>
    private let reports: LoopBound<DirectoryReports>
    private let proposals: LoopBound<InSyncProposals>

    init(
        node: BrokerID, epoch: BrokerEpoch, cluster: any ClusterControl, view: CurrentView,
        network: PeerNetwork, world: World
    ) {
        let scope = Scope(on: cluster.loop)
        self.scope = scope
        fetchers = LoopBound(
            FetcherSet(
                node: node, epoch: epoch, view: view, network: network, loop: scope.loop,
                world: world),
            on: scope.loop)
        reports = LoopBound(
            DirectoryReports(node: node, epoch: epoch, cluster: cluster, scope: scope),
            on: scope.loop)
        proposalScope = Scope(on: network.loops[0])
        proposals = LoopBound(
            InSyncProposals(node: node, epoch: epoch, cluster: cluster, scope: proposalScope),
            on: proposalScope.loop)
    }

    /// Has a partition's open proposal sent. It keeps nothing that refers to the view, so partitions may hold it.
    var propose: @Sendable (Partition) -> Void {
        { [proposalScope, proposals] partition in
            proposalScope.execute { proposals.value.add(partition) }
        }
    }

    /// Queues a job that may take partitions' locks. Partitions may hold it too.
    var soon: @Sendable (@escaping @Sendable () -> Void) -> Void {
        { [proposalScope] job in proposalScope.execute(job) }
    }

    /// Assigns the partitions to the fetchers of their leaders. Takes their locks, so not for the loop.
    func follow(_ partitions: [Partition], without removed: [TopicPartition] = []) {
        if partitions.isEmpty, removed.isEmpty { return }
        let leaders = partitions.map { ($0, $0.followedLeader) }
        scope.execute { fetchers.value.update(leaders, removed: removed) }
    }

    /// Stops fetching these partitions, and resumes all others.
    func pauseFetching(_ ids: Set<TopicPartition>) { scope.execute { fetchers.value.pause(ids) } }

    /// Tells the controller in which log directories replicas are, unless it knows.
    func report(_ places: ReplicaPlaces) { scope.execute { reports.value.add(places) } }

    /// Calls `done` when the end of every fetcher is queued on its loop.
    func stop(_ done: @escaping @Sendable () -> Void) {
        proposalScope.execute {
            proposalScope.end()
            proposals.value.removeAll()
        }
        scope.loop.execute {
            scope.end()
            fetchers.value.stop()
            done()
        }
    }
}
