import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("Retention when clocks disagree")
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
