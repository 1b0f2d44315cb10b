import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("A stopped cluster moves", .needsOptimiser)
struct RelocationTests {
    @Test(
        "it elects a leader at its new addresses, and records them",
        arguments: [false, true], 1...3 as ClosedRange<UInt64>)
    func newAddresses(leavesSilence: Bool, seed: UInt64) throws {
        let scene = try ClusterScene(of: 3, seed: seed, overrides: [])
        scene.fabric.weather = .calm
        // Nodes that found a cluster themselves keep the voters' addresses in the log.
        for node in scene.nodes {
            node.change { $0 = DiskState() }
            node.start()
        }
        try scene.within(30_000, "the nodes start") { scene.nodes.allSatisfy(\.isUp) }
        for node in scene.nodes { node.stop() }
        try scene.within(60_000, "the nodes stop") { scene.nodes.allSatisfy(\.isDown) }

        try scene.relocate(leavesSilence: leavesSilence)
        for node in scene.nodes { node.start() }
        try scene.within(15_000, "the nodes start again") { scene.nodes.allSatisfy(\.isUp) }

        let caller = Caller(scene, to: scene.nodes[0])
        caller.start()
        defer { caller.stop() }
        try scene.pass(milliseconds: 2000)
        let quorum = try #require(try caller.call(DescribeQuorumRequest(), version: 2))
        #expect(quorum.nodes.map { $0.listeners.first?.host } == scene.nodes.map(\.host))
    }
}
