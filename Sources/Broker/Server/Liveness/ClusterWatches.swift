internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings

/// What a broker that can have peers watches: its own work, its link to the cluster, and its followers.
struct ClusterWatches: Sendable {
    private let fencing: SelfFencing
    private let work: WorkWatch
    private let lag: LagCheck

    /// Starts them.
    init(
        _ storage: Storage, _ member: MetadataMember, _ heartbeats: Heartbeats,
        _ partitions: PartitionSet,
        _ network: any Network, epoch: BrokerEpoch
    ) {
        let configuration = partitions.view.now.settings
        fencing = SelfFencing(member, heartbeats, partitions.view, network, log: storage.world.log)
        work = WorkWatch(
            storage, member, heartbeats, fencing, partitions, loops: network.loops, epoch: epoch)
        lag = LagCheck(
            partitions, silenceSeconds: configuration.followerSilenceSeconds, loop: network.loops[0]
        )
        if configuration.layers.values.bool("internal.self.healing.enable") {
            fencing.start()
            work.start()
        }
        lag.start(every: configuration.replicaLagMilliseconds / 2)
    }

    /// Has the broker leave the in-sync sets that can do without it, for good.
    func withdraw() { work.withdraw() }

    /// Before the broker asks to shut down.
    func stopWatchingItself() {
        work.stop()
        fencing.stop()
    }

    func stopWatchingFollowers() { lag.stop() }
}
