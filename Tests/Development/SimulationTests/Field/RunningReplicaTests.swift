import ApusHealth
import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("Files of a replica are changed by hand while its broker runs", .needsOptimiser)
struct RunningReplicaTests {
    private func harm(_ name: String, _ harm: FileBreakage.Harm = .removed, on node: SimulatedNode)
    {
        node.change { FileKind("/data/watched-0/\(name)").suffer(harm, on: &$0) }
    }

    private func bytes(on node: SimulatedNode) -> Int {
        let disk = node.content
        return disk.paths.filter { $0.hasPrefix("/data/watched-0/") && $0.hasSuffix(".log") }
            .reduce(0) { $0 + (disk.content($1)?.count ?? 0) }
    }

    private func waitUntilWhole(_ node: SimulatedNode, _ count: Int, in cluster: WatchedCluster)
        throws
    {
        try cluster.until { bytes(on: node) >= count ? nil : "node \(node.id) lacks records" }
        try cluster.waitUntilHealthy()
    }

    @Test(
        "an idle replica gets its records back without a restart",
        arguments: [
            ("oldest.log", true), ("middle.log", false), ("newest.log", false), ("*", true),
        ])
    func healed(name: String, leads: Bool) throws {
        let cluster = try WatchedCluster()
        let topic = try WatchedTopic(in: cluster, on: cluster.brokers)
        try topic.write(14)
        try cluster.scene.pass(milliseconds: 600)
        let node = try #require(cluster.brokers.first { ($0 === topic.leader) == leads })
        let count = bytes(on: node)
        harm(name, on: node)
        try #require(bytes(on: node) < count)
        try waitUntilWhole(node, count, in: cluster)
        try topic.write()
        for broker in cluster.brokers { try topic.requireRecords(on: broker) }
    }

    @Test("a leader that loses its end beside a stopped node hands over, and catches up")
    func besideStoppedNode() throws {
        let cluster = try WatchedCluster()
        let topic = try WatchedTopic(in: cluster, on: cluster.brokers)
        try topic.write(6)
        let leader = try #require(topic.leader)
        let others = cluster.brokers.filter { $0 !== leader }
        try cluster.stop([others[0]])
        try topic.write()
        harm("newest.log", .shortened, on: leader)
        try cluster.until { topic.leader === others[1] ? nil : "the whole replica does not lead" }
        try topic.write()
        for broker in [leader, others[1]] { try topic.requireRecords(on: broker) }
    }

    @Test("a sole replica that loses its end uses no offset twice, and is reported")
    func soleReplica() throws {
        let cluster = try WatchedCluster()
        let node = cluster.brokers[0]
        let topic = try WatchedTopic(in: cluster, on: [node], minimumInSync: 1)
        try topic.write(6)
        harm("*", on: node)
        try cluster.until { () throws(Violation) in
            try cluster.problems().map(\.label) == ["records lost"] ? nil : "no report"
        }
        try topic.write()
        try topic.requireRecords(on: node, from: 6)
    }

    @Test("a topic whose directories are gone is deleted, and the nodes go on")
    func deletion() throws {
        let cluster = try WatchedCluster()
        try WatchedTopic(in: cluster, on: cluster.brokers).write(2)
        for node in cluster.brokers { harm("*", on: node) }
        let request = DeleteTopicsRequest.with {
            ($0.topicNames, $0.timeoutMs) = ([WatchedTopic.name], 1000)
        }
        _ = try cluster.call(cluster.anyBroker, request, version: 5)
        try cluster.scene.pass(milliseconds: 1500)
        #expect(cluster.brokers.allSatisfy { $0.isUp })
        try WatchedTopic(in: cluster, on: cluster.brokers).write()
        try cluster.waitUntilHealthy()
    }

    @Test("a leader rebuilds a transaction index, and shows no aborted record meanwhile")
    func transactionIndex() throws {
        let cluster = try WatchedCluster(settings: [WatchedTopic.transactionSetting])
        let topic = try WatchedTopic(in: cluster, on: cluster.brokers)
        try topic.writeInTransaction()
        try topic.write(6)
        let leader = try #require(topic.leader)
        harm("newest.txnindex", .emptied, on: leader)
        try topic.requireCommittedRecords(on: leader)
        #expect(try cluster.problems().isEmpty && topic.leader === leader)
    }
}
