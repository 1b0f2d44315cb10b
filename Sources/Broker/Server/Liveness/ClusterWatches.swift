internal import ApusHealing
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings

/// What a broker that can have peers watches: its own work, its link to the cluster, and its followers.
struct ClusterWatches: Sendable {
    private let links: LinkWatch
    private let work: WorkWatch
    private let lag: LagCheck

    /// Starts them.
    init(
        _ storage: Storage, _ member: MetadataMember, _ heartbeats: Heartbeats,
        _ partitions: PartitionSet,
        _ network: any Network, epoch: BrokerEpoch
    ) {
        let settings = partitions.view.now.settings
        let machine = HealingMachine(
            silenceTicks: settings.followerSilenceSeconds, cutOffTicks: settings.cutOffSeconds,
            mayFenceItself: settings.layers.values.bool("broker.self.fencing.enable"))
        partitions.view.liveness.machine.withLock { $0 = machine }
        let healer = Healer(view: partitions.view, network: network, log: storage.world.log)
        work = WorkWatch(storage, member, heartbeats, healer, partitions, epoch: epoch)
        lag = LagCheck(
            partitions, silenceSeconds: settings.followerSilenceSeconds, loop: network.loops[0])
        links = LinkWatch(member, heartbeats, healer, lag)
        if settings.layers.values.bool("internal.self.healing.enable") {
            links.start()
            work.start()
        }
        lag.start()
    }

    /// Has the broker leave the in-sync sets that can do without it, for good.
    func withdraw() { work.withdraw() }

    /// Before the broker asks to shut down.
    func stopWatchingItself() {
        work.stop()
        links.stopWatchingContact()
    }

    func stopWatchingFollowers() {
        links.stop()
        lag.stop()
    }
}
