import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusSimulation

@Suite("What the simulator can do to a machine", .needsOptimiser)
struct BrokenMachineTests {
    private func end(on node: SimulatedNode) -> Int {
        StoredLog("/data/\(ClusterField.partition)", on: node.content).end
    }

    @Test("a follower stores nothing more while its disk hangs or fails", arguments: [true, false])
    func brokenDisk(hangs: Bool) throws {
        let field = try ClusterField()
        let follower = field.node(try field.leader() % 3 + 1)
        if hangs { follower.hangDisk() } else { follower.failDisk() }
        for number in Int32(0)..<3 { try field.insist(field.records(number..<number + 1)) }
        // The call that stalls an event loop still takes effect.
        #expect(end(on: follower) <= (hangs ? 1 : 0))
        follower.repair()
        if !hangs {
            follower.kill()
            try field.start([Int32(follower.id)])
        }
        try field.requireEqualReplicas()
    }

    @Test("a restored node has what its backup had, and catches up")
    func restore() throws {
        let field = try ClusterField()
        let id = try field.leader() % 3 + 1
        try field.insist(field.records(0..<2))
        let backup = field.node(id).backUp()
        try field.insist(field.records(2..<5))
        field.node(id).kill()
        field.node(id).restore(backup)
        #expect(end(on: field.node(id)) == 2)
        try field.start([id])
        try field.requireEqualReplicas()
    }
}
