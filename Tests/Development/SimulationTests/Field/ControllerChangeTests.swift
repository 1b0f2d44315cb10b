import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("When the active controller changes", .needsOptimiser) struct ControllerChangeTests {
    @Test("after a rolling restart the active controller still hands over", arguments: 1...3)
    func handsOver(seed: UInt64) throws {
        let field = try ControllerField(seed: seed)
        for _ in 0..<3 {
            let active = try field.activeController()
            for id in field.others(than: active) {
                field.node(id).stop()
                try field.scene.within(30_000, "it stops") { field.node(id).isDown }
                try field.scene.pass(milliseconds: 4000)
                field.node(id).start()
                try field.settle()
            }
            let id = try field.activeController()
            // A node that does not wait is gone before the others have synced.
            for other in field.others(than: id) {
                field.node(other).trouble(spare: nil, slowSyncs: 200...200)
            }
            field.node(id).stop()
            try field.scene.within(30_000, "it stops") { field.node(id).isDown }
            try field.scene.pass(milliseconds: 100)
            let isFenced = field.scene.nodes.image?.broker(BrokerID(Int32(id)))?.isFenced
            #expect(isFenced == true)
            for node in field.scene.nodes { node.repair() }
            try field.scene.pass(milliseconds: 4000)
            field.node(id).start()
            try field.settle()
        }
    }

    @Test(
        "a request that waits for a silent controller goes to its successor",
        arguments: [0, 1000, 2000] as [Int64])
    func silentController(delay: Int64) throws {
        let field = try ControllerField()
        let silent = try field.activeController()
        try field.scene.pass(milliseconds: 200 + delay)
        field.node(silent).pause(milliseconds: 100_000)
        let others = field.others(than: silent)
        for id in others {
            field.caller(id).send(CreateTopicsRequest("t\(id)", partitions: 1), version: 5)
        }
        try field.scene.within(6000, "both topics exist") {
            others.allSatisfy { field.scene.nodes.image?.topic(named: "t\($0)") != nil }
        }
    }

    @Test("each broker names itself as the controller, so clients are never sent to a dead one")
    func namesItself() throws {
        let field = try ControllerField()
        for id in 1...3 {
            let metadata = try field.caller(id).call(MetadataRequest(), version: 9)
            let cluster = try field.caller(id).call(DescribeClusterRequest(), version: 0)
            #expect(metadata?.controllerId == Int32(id))
            #expect(cluster?.controllerId == Int32(id))
        }
    }
}
