internal import ApusHealth
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// A cluster with some history, one node that is about to be broken, and the checks that follow.
///
/// The promise: with any one node broken, writes go on within 15 s, no committed record is lost, and the health
/// check tells the truth. A client whose request the node leaves unanswered also waits for its own timeout.
final class BreakageTrial {
    let target: BreakageTarget
    let cluster: WatchedCluster
    let topic: WatchedTopic
    let victim: SimulatedNode
    /// The victim's disk before the last change of leader and the last records.
    let earlierDisk: DiskState
    /// Connected to the leader, and to the broker that told them of it.
    private let producers: [DefaultProducer]

    /// The other two nodes that do what the victim does.
    var peers: [SimulatedNode] {
        (target.role == .controller ? cluster.controllers : cluster.brokers).filter {
            $0 !== victim
        }
    }

    private static let settings = [
        WatchedTopic.transactionSetting, "log.flush.offset.checkpoint.interval.ms=1000",
        "replica.high.watermark.checkpoint.interval.ms=200",
    ]

    /// Afterwards the log has five segments with an aborted transaction, two leader epochs, and records that are
    /// committed but not flushed. Every checkpoint has been written.
    init(
        _ target: BreakageTarget, topicSettings: [(String, String)] = [],
        trace: (@Sendable (String) -> Void)? = nil
    ) throws(Violation) {
        let cluster = try WatchedCluster(target.layout, settings: Self.settings, trace: trace)
        guard let controller = try cluster.activeController() else {
            throw Violation("there is no active controller")
        }
        let others = cluster.brokers.filter { $0 !== controller }
        let (leader, follower) = (others[0], others[1])
        let order = [follower] + cluster.brokers.filter { $0 !== follower }
        let topic = try WatchedTopic(in: cluster, on: order, settings: topicSettings)
        (self.target, self.cluster, self.topic) = (target, cluster, topic)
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
        producers = [.impatient, .librdkafka, .java].map {
            DefaultProducer($0, of: topic, in: cluster)
        }
        try write()
        // Followers learn the high watermark with their next fetch, and then checkpoint it.
        try cluster.scene.pass(milliseconds: 800)
    }

    /// Has each producer write one record after another for a while, at least one.
    ///
    /// - Parameter limit: milliseconds that a producer may take for a record.
    private func write(
        for duration: Int64 = 0,
        within limit: (DefaultProducer.Timings) -> Int64 = { _ in WatchedCluster.promise }
    ) throws(Violation) {
        let agenda = cluster.scene.agenda
        let end = agenda.now.adding(milliseconds: duration)
        for producer in producers { producer.write() }
        while agenda.now < end || producers.contains(where: { $0.writingSince != nil }) {
            try cluster.scene.pass(milliseconds: duration > 0 ? 500 : 20)
            for producer in producers {
                let wait = producer.writingSince.map(agenda.now.milliseconds(since:)) ?? 0
                try require(
                    wait <= limit(producer.timings),
                    "\(producer.timings.name) has waited \(wait) ms for a write")
                if agenda.now < end { producer.write() }
            }
        }
    }

    /// Checks the cluster while the breakage lasts, and then repairs it.
    func checkPromise(during breakage: LastingBreakage) throws(Violation) {
        let suspects = [victim.id] + (breakage.otherEnd.map { [$0] } ?? [])
        cluster.avoided = suspects
        try write(for: WatchedCluster.promise) {
            WatchedCluster.promise
                + (breakage.silencesClients && $0.socket > WatchedCluster.promise ? $0.socket : 0)
        }
        // As the controller does every five minutes. It must not give the partition to a node that cannot lead it.
        _ = try cluster.call(
            cluster.anyBroker, ElectLeadersRequest.with { $0.topicPartitions = nil }, version: 2)
        try write(for: 3000) { _ in 3000 }
        try cluster.until { () throws(Violation) in try wrongFinding(suspects: suspects) }
        victim.repair()
        cluster.scene.fabric.openAll()
        cluster.avoided = []
    }

    /// The health check must blame no other node than the suspects, and one of them if a replica is out of sync.
    private func wrongFinding(suspects: [Int]) throws(Violation) -> String? {
        let names = suspects.flatMap { ["Broker \($0)", "Controller \($0)"] }
        let blaming = try cluster.problems().filter { !$0.subject.isEmpty }
        if let other = blaming.first(where: { !names.contains($0.subject) }) {
            return other.sentence
        }
        let isInSync = topic.partition?.isr.count == cluster.brokers.count
        return blaming.isEmpty && !isInSync ? "a replica is out of sync, and no node is named" : nil
    }

    func checkPromise() throws(Violation) {
        try write()
        try cluster.until { () throws(Violation) in try unexplainedProblem() }
        for broker in cluster.brokers where broker.isUp { try topic.requireRecords(on: broker) }
        // Whatever the victim has, the others must not lose anything by following it.
        if victim.isUp, cluster.brokers.contains(where: { $0 === victim }) {
            try topic.elect(victim)
        }
        try topic.write()
        for broker in cluster.brokers where broker.isUp { try topic.requireRecords(on: broker) }
        try cluster.until { () throws(Violation) in try unexplainedProblem() }
    }

    /// The health check must name a victim that is down, and must not blame another node. It may find nothing wrong
    /// with a victim that is up, which then has to serve every record.
    private func unexplainedProblem() throws(Violation) -> String? {
        let problems = try cluster.problems()
        let names = ["Broker \(victim.id)", "Controller \(victim.id)"]
        if victim.isUp {
            // A voter that has forgotten its votes gets them back from the operator only.
            return problems.first { $0.label != "no vote" || !names.contains($0.subject) }?.sentence
        }
        if let other = problems.first(where: { !$0.subject.isEmpty && !names.contains($0.subject) })
        {
            return other.sentence
        }
        let isNamed = problems.contains { names.contains($0.subject) }
        return isNamed && victim.isDown ? nil : "node \(victim.id) is neither up nor reported down"
    }
}
