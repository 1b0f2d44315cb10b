internal import ApusPrimitives

/// A cluster with some history and its clients, and one node that is about to be broken.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class BreakageTrial: @unchecked Sendable {
    let target: BreakageTarget
    let terms: BreakageTerms
    let heals: Bool
    let cluster: WatchedCluster
    let topic: WatchedTopic
    let victim: SimulatedNode
    /// The victim's disk before the last change of leader and the last records.
    let earlierDisk: DiskState
    /// Connected to the leader, and to the broker that told them of it.
    let clients: BreakageClients
    /// A sound node that the operator has stopped. The repair starts it.
    var stoppedNode: SimulatedNode?
    /// The victim is down until the repair starts it.
    var isVictimHalted = false
    private(set) var repairTime: MonotonicTime?

    /// The other two nodes that do what the victim does.
    var peers: [SimulatedNode] {
        (target.role == .controller ? cluster.controllers : cluster.brokers).filter {
            $0 !== victim
        }
    }

    /// The nodes that the health check may blame for the breakage.
    var suspects: [Int] { [victim.id] + terms.otherSuspects.filter { $0 != victim.id } }

    /// Acknowledged records that are on no disk.
    var lostCount: Int {
        let lacking = cluster.brokers.map { topic.offsets(missingOn: $0) }
        return lacking.dropFirst().reduce(lacking[0]) { $0.intersection($1) }.count
    }

    private static let settings = [
        WatchedTopic.transactionSetting, "log.flush.offset.checkpoint.interval.ms=1000",
        "replica.high.watermark.checkpoint.interval.ms=200",
    ]
    /// The two timeouts are Kafka's defaults. Setting them turns the shorter waits of Apus off.
    private static let withoutHealing = [
        "internal.self.healing.enable=false", "broker.session.timeout.ms=9000",
        "replica.lag.time.max.ms=30000",
    ]

    /// Afterwards the log has five segments with an aborted transaction, two leader epochs, and records that are
    /// committed but not flushed. Every checkpoint has been written.
    init(
        _ target: BreakageTarget, terms: BreakageTerms = BreakageTerms(), heals: Bool = true,
        trace: (@Sendable (String) -> Void)? = nil
    ) throws(Violation) {
        self.heals = heals
        let healing = heals ? [] : Self.withoutHealing
        let cluster = try WatchedCluster(
            target.layout, settings: Self.settings + healing, sleepsInSyncs: terms.hasSlowSyncs,
            hasRacks: terms.hasRacks, costs: terms.hasBulkProducer ? .realBytes : .machine,
            trace: trace)
        // Otherwise the runs with and without self-healing could lose different resets.
        cluster.scene.fabric.weather.resetPercent = 100
        guard let controller = try cluster.activeController() else {
            throw Violation("there is no active controller")
        }
        let others = cluster.brokers.filter { $0 !== controller }
        let (leader, follower) = (others[0], others[1])
        let order = [follower] + cluster.brokers.filter { $0 !== follower }
        let topic = try WatchedTopic(in: cluster, on: order, settings: terms.topicSettings)
        (self.target, self.terms, self.cluster, self.topic) = (target, terms, cluster, topic)
        victim =
            switch target.role {
            case .leader: leader
            case .follower: follower
            case .controller: controller
            }
        try topic.write(9)
        try topic.writeInTransaction()
        try topic.write(7)
        try cluster.scene.pass(milliseconds: 1200)
        earlierDisk = victim.backUp()
        try topic.elect(leader)
        let bulk = terms.hasBulkProducer ? try BulkProducer(beside: topic, in: cluster) : nil
        bulk?.write(byteCount: 1)
        clients = BreakageClients(of: topic, in: cluster, bulk: bulk)
        try clients.writeOnce()
        // Followers learn the high watermark with their next fetch, and then checkpoint it.
        try cluster.scene.pass(milliseconds: 800)
    }

    /// Takes a later step of the breakage, unless it is repaired by then. No time may pass in the step.
    func after(
        milliseconds: Int64, _ step: @escaping @Sendable (BreakageTrial) throws(Violation) -> Void
    ) {
        cluster.scene.agenda.after(milliseconds: milliseconds) { [weak self] in
            guard let self, repairTime == nil else { return }
            do throws(Violation) { try step(self) } catch {
                cluster.scene.judge.accuse(error.description)
            }
        }
    }

    /// Ends what is wrong with the victim and the network.
    func relieveVictim() {
        victim.repair()
        cluster.scene.fabric.openAll()
        cluster.scene.fabric.liftLimits()
        if exchange(&isVictimHalted, with: false) { victim.start() }
    }

    /// Ends every fault, for good.
    func repair() {
        if repairTime != nil { return }
        repairTime = cluster.scene.agenda.now
        cluster.scene.trace?(.info, "everything is repaired")
        relieveVictim()
        for node in cluster.nodes { node.repair() }
        stoppedNode?.start()
    }
}
