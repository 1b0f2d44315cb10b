import ApusCoordination
import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusSimulation

@Suite("A node that hears nothing, or says nothing", .needsOptimiser)
struct SilentNodeTests {
    @Test(
        "a broker that can send but not receive is fenced one session after its next heartbeat",
        arguments: [0, 1000, 2000] as [Int64])
    func deafBroker(phase: Int64) throws {
        let field = try ControllerField()
        let deaf = field.node(try field.activeController() % 3 + 1)
        try field.scene.pass(milliseconds: 3000 + phase)
        for other in field.scene.nodes where other !== deaf {
            field.scene.fabric.close(from: other.host, to: deaf.host)
        }
        // The heartbeat interval, the session, and the time until the controller checks it.
        try field.scene.within(3000 + 9000 + 1300, "the broker is fenced") {
            field.scene.nodes.image?.broker(BrokerID(Int32(deaf.id)))?.isFenced == true
        }
    }

    @Test("a broker that dies soon after its start is fenced long before its session ends")
    func earlyDeath() throws {
        let field = try ControllerField()
        let node = field.node(try field.activeController() % 3 + 1)
        let id = BrokerID(Int32(node.id))
        var quickCount = 0
        for _ in 0..<10 {
            try field.settle()
            try field.scene.pass(milliseconds: 1000)
            node.kill()
            let killed = field.scene.agenda.now
            try field.scene.within(15_000, "the broker is fenced") {
                field.scene.nodes.image?.broker(id)?.isFenced == true
            }
            if field.scene.agenda.now.milliseconds(since: killed) < 1000 { quickCount += 1 }
            node.start()
        }
        // The simulator loses some resets of a dead process. Then only the session's end tells.
        #expect(quickCount >= 6)
    }

    @Test("while one voter is silent, a failed Fetch of another does not cost an election")
    func failedFetch() throws {
        let cluster = QuorumCluster(seed: 1, voters: 3)
        cluster.startAll()
        #expect(cluster.run(milliseconds: 12_000) { $0.active != nil })
        cluster.run(milliseconds: 1000)
        let leader = try #require(cluster.active)
        let followers = cluster.ids.filter { $0 != leader.id }
        cluster.pause(followers[0], milliseconds: 60_000)
        var mustFail = false
        cluster.tampering.event = { event, machine in
            guard mustFail, machine.settings.replica.id == followers[1],
                case .answered(let id, _) = event
            else { return event }
            mustFail = false
            return .unanswered(id, .disconnected)
        }
        // It asks the other controllers in turn, so the silent one is among them.
        for _ in 0..<3 {
            mustFail = true
            cluster.run(milliseconds: 5000)
            #expect(!mustFail)
            #expect(cluster.active?.activeEpoch == leader.activeEpoch)
        }
        #expect(cluster.rules.violation == nil)
    }
}
