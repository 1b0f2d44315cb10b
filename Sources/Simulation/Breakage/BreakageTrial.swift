internal import ApusHealth
internal import ApusPrimitives

/// A cluster with some history, one node that is about to be broken, and the checks that follow.
///
/// The promise: with any one node broken, writes go on within 15 s, no committed record is lost, and the health
/// check tells the truth.
final class BreakageTrial {
    let target: BreakageTarget
    let cluster: WatchedCluster
    let topic: WatchedTopic
    let victim: SimulatedNode
    /// The victim's disk before the last change of leader and the last records.
    let earlierDisk: DiskState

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
    init(_ target: BreakageTarget, trace: (@Sendable (String) -> Void)? = nil) throws(Violation) {
        let cluster = try WatchedCluster(target.layout, settings: Self.settings, trace: trace)
        guard let controller = try cluster.activeController() else {
            throw Violation("there is no active controller")
        }
        let others = cluster.brokers.filter { $0 !== controller }
        let (leader, follower) = (others[0], others[1])
        let order = [follower] + cluster.brokers.filter { $0 !== follower }
        let topic = try WatchedTopic(in: cluster, on: order)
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
        try topic.write(2)
        // Followers learn the high watermark with their next fetch, and then checkpoint it.
        try cluster.scene.pass(milliseconds: 800)
    }

    func checkPromise() throws(Violation) {
        try topic.write()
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
