import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("Retention when clocks disagree", .needsOptimiser)
struct WrongClockTests {
    private static let month: Int64 = 30 * 86_400_000

    private func cluster() throws -> ClusterField {
        let field = try ClusterField(
            settings: [("retention.ms", "\(Self.month / 4)")],
            overrides: ["log.retention.check.interval.ms=1000"])
        try field.insist(try field.records(0..<10))
        try field.requireEqualReplicas()
        return field
    }

    @Test("a follower whose clock is a month ahead keeps its records, also once it leads")
    func followerAhead() throws {
        let field = try cluster()
        let leader = try field.leader()
        let heir = try #require(field.replicas.first { $0 != leader })
        field.node(heir).setClock(aheadBy: Self.month)
        try field.scene.pass(milliseconds: 3000)
        try field.requireEqualReplicas()
        field.node(leader).kill()
        #expect(try field.leader(after: leader) == heir)
        try field.scene.pass(milliseconds: 3000)
        try field.requireRecords(0..<10)
    }

    @Test("a leader whose clock is a month ahead goes by the clocks of the other brokers")
    func leaderAhead() throws {
        let field = try cluster()
        field.node(try field.leader()).setClock(aheadBy: Self.month)
        try field.scene.pass(milliseconds: 3000)
        try field.requireRecords(0..<10)
    }

    @Test("followers keep what their leader keeps, even if their clocks are the majority")
    func followersAhead() throws {
        let field = try cluster()
        let leader = try field.leader()
        for id in field.replicas where id != leader { field.node(id).setClock(aheadBy: Self.month) }
        try field.scene.pass(milliseconds: 3000)
        try field.requireRecords(0..<10)
        try field.requireEqualReplicas()
    }

    @Test("a single node whose clock jumps a month ahead keeps its records")
    func singleNode() throws {
        let scene = try ClusterScene(
            of: 1, seed: 1, overrides: ["log.retention.check.interval.ms=1000"])
        scene.fabric.weather = .calm
        let node = scene.nodes[0]
        node.start()
        try scene.within(ClusterField.patience, "the node starts") { node.isUp }
        let caller = Caller(scene, to: node)
        caller.start()
        defer { caller.stop() }
        let creation = CreateTopicsRequest(
            ClusterField.topicName, partitions: 1, replicas: 1, configuration: [])
        _ = try caller.call(creation, version: 5)
        try scene.pass(milliseconds: 1000)
        var builder = RecordBatchBuilder()
        builder.append(timestamp: scene.agenda.clock.wall(), key: nil, value: Bytes("kept"))
        _ = try caller.call(
            ProduceRequest(try builder.build(), to: ClusterField.topicName), version: 9)
        try scene.pass(milliseconds: 3000)
        node.setClock(aheadBy: Self.month)
        try scene.pass(milliseconds: 5000)
        #expect(StoredLog("/data/\(ClusterField.partition)", on: node.content).batches.count == 1)
    }

    @Test("when a month has passed for all, an idle partition's records expire on every replica")
    func allAhead() throws {
        let field = try cluster()
        for node in field.scene.nodes { node.setClock(aheadBy: Self.month) }
        try field.until("every replica is empty") {
            field.scene.nodes.allSatisfy {
                StoredLog("/data/\(ClusterField.partition)", on: $0.content).content.isEmpty
            }
        }
    }
}
