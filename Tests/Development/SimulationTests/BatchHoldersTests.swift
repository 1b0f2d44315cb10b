import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusSimulation

@Suite("The nodes that hold an acknowledged batch", .needsOptimiser)
struct BatchHoldersTests {
    @Test(
        "a leader without the batch counts only if it lost power since", arguments: [true, false])
    func leaderWithoutBatch(losesPower: Bool) throws {
        let field = try ClusterField()
        let leader = try field.leader()
        let holders = BatchHolders(among: field.scene.nodes, leader: leader)
        try field.insist(field.records(0..<1))
        try field.requireEqualReplicas()
        let log = "\(ClusterField.partition)"
        #expect(holders.find(at: 0, of: log).count == 3)
        if losesPower { field.node(leader).losePower(.nothing) } else { field.node(leader).kill() }
        field.node(leader).change { disk in
            for path in disk.paths where path.hasPrefix("/data/\(log)/") { disk.remove(path) }
        }
        #expect(holders.find(at: 0, of: log).count == (losesPower ? 3 : 0))
    }

    @Test("a follower is a former holder only of what it had when it lost power")
    func followerLosesBatch() throws {
        let field = try ClusterField()
        let leader = try field.leader()
        let holders = BatchHolders(among: field.scene.nodes, leader: leader)
        try field.insist(field.records(0..<1))
        try field.requireEqualReplicas()
        field.node(leader % 3 + 1).losePower(.nothing)
        try field.insist(field.records(1..<2))
        let log = "\(ClusterField.partition)"
        #expect(holders.find(at: 0, of: log).count == 2)
        #expect(holders.findIncludingFormer(at: 0, of: log).count == 3)
        #expect(holders.findIncludingFormer(at: 1, of: log).count == 2)
    }
}
