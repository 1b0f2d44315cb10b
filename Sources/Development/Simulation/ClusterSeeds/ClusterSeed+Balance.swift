internal import ApusMetadata
internal import ApusPrimitives

/// A run with the balancer on.
///
/// Phases: three of four nodes start, and get the topics. The fourth starts at some moment of the random faults.
/// After the healing the replicas and leaders have to become even, and then nothing may move. One node is killed
/// for good, and every partition has to get its three replicas back. That node returns, and is filled again.
/// The usual audit ends the run.
extension ClusterSeed {
    private static let maxMoves = 2
    private static let brokerTimeout: Int64 = 8000

    static let balanceSettings = [
        "cluster.balance.enable=true", "cluster.balance.interval.ms=1000",
        "cluster.balance.max.moves=\(maxMoves)", "cluster.balance.max.bytes.per.second=200000",
        "cluster.balance.broker.timeout.ms=\(brokerTimeout)", "cluster.balance.hold.ms=3000",
    ]

    /// Checks new metadata, and excuses the replicas that the balancer removes.
    func checkMoves(_ image: MetadataImage) {
        let all = image.topics.values.flatMap(\.partitions)
        // Internal topics grow by themselves, which removes nothing.
        let moving = image.topic(named: topic.name)?.partitions.filter(\.isBeingReassigned) ?? []
        // Those without a leader leave their slots to others, and get a leader again later.
        hasHadOfflineMove =
            hasHadOfflineMove || all.contains { $0.isBeingReassigned && $0.leader == .none }
        scene.judge.require(
            hasHadOfflineMove || moving.count <= 2 * Self.maxMoves,
            "\(moving.count) partitions move at once")
        for partition in image.topic(named: topic.name)?.partitions ?? [] {
            let target = partition.replicas.filter { !partition.removingReplicas.contains($0) }
            scene.judge.require(
                target.count == Self.replicationFactor,
                "\(topic.name)-\(partition.index) is to have the replicas \(target)")
            committedBatches.noteReassignment(
                of: Int(partition.index.rawValue), to: target.map(\.rawValue))
        }
    }

    func undergoBalancing() throws(Violation) {
        try waitForBalance()
        let before = assignments
        try scene.pass(milliseconds: 5000)
        scene.judge.require(assignments == before, "replicas move in a cluster that was even")

        let availability = AvailabilityCheck(topic, in: scene, producer: 1002)
        availability.start()
        defer { availability.stop() }
        victim.kill()
        let gone = BrokerID(Int32(victim.id))
        try scene.eventually(within: Self.brokerTimeout + 2 * Self.healing) {
            let lacking = partitions.filter {
                $0.replicas.contains(gone) || $0.isr.count != Self.replicationFactor
            }
            return lacking.first.map { "broker \(gone) is replaced: \($0)" }
        }
        victim.start()
        try scene.within(Self.healing, "node \(victim.id) is back") { victim.isUp }
        try waitForBalance()
        try availability.require(pausesBelow: Self.healing, "while broker \(gone) was replaced")
    }

    private var partitions: [PartitionImage] {
        scene.nodes.image?.topicsByName.flatMap(\.partitions) ?? []
    }

    private var assignments: [[BrokerID]] { partitions.map(\.replicas) }

    /// Until the cluster is even, and has stayed as it is for longer than the hold time.
    private func waitForBalance() throws(Violation) {
        var (last, since) = (assignments, scene.agenda.now)
        try scene.eventually(within: 3 * Self.healing) {
            if assignments != last { (last, since) = (assignments, scene.agenda.now) }
            return imbalance
                ?? (scene.agenda.now.milliseconds(since: since) < 6000
                    ? "moves come to an end" : nil)
        }
    }

    private var imbalance: String? {
        if let restless = partitions.first(where: {
            $0.isr.count != Self.replicationFactor || $0.replicas.count != Self.replicationFactor
                || $0.leader != $0.replicas.first
        }) {
            return "every partition is at rest: \(restless)"
        }
        let own = scene.nodes.image?.topic(named: topic.name)?.partitions ?? []
        let brokers = scene.nodes.map { BrokerID(Int32($0.id)) }
        let replicas = brokers.map { id in own.count { $0.replicas.contains(id) } }
        let leaders = brokers.map { id in own.count { $0.leader == id } }
        func isEven(_ counts: [Int]) -> Bool { (counts.max() ?? 0) - (counts.min() ?? 0) <= 1 }
        return isEven(replicas) && isEven(leaders)
            ? nil : "the brokers are even: replicas \(replicas), leaders \(leaders)"
    }
}
