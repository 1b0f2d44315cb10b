import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("A leader that hangs or loses its link", .needsOptimiser)
struct HungLeaderTests {
    enum Fault: CaseIterable { case hang, lostLink }

    private func harm(_ id: Int32, by fault: Fault, in field: DiskField) {
        if fault == .hang { return field.node(id).pause(milliseconds: 6000) }
        for other in field.ids where other != id {
            field.scene.fabric.close(from: field.node(id).host, to: field.node(other).host)
            field.scene.fabric.close(from: field.node(other).host, to: field.node(id).host)
        }
    }

    private func partitionEpochs(_ field: DiskField) throws -> [PartitionEpoch] {
        try field.topics.map { try field.partition($0).partitionEpoch }
    }

    @Test(
        "is replaced within 2.5 s, or 4 s if it led the quorum, and rejoins afterwards",
        arguments: Fault.allCases, [false, true])
    func failover(fault: Fault, leadsQuorum: Bool) throws {
        let field = try DiskField()
        for phase: Int64 in [0, 170, 340] {
            try field.scene.pass(milliseconds: 1000 + phase)
            let controller = try field.activeController()
            let victim = leadsQuorum ? controller : controller % 3 + 1
            let topic = "in-phase-\(phase)"
            try field.create(topic, on: [victim] + field.ids.filter { $0 != victim })
            try field.requireWrites(to: [topic], within: 1000)
            try field.scene.pass(milliseconds: phase)

            let start = field.scene.agenda.now
            harm(victim, by: fault, in: field)
            try field.until("another broker leads", within: 10_000) {
                try field.partition(topic).leader != BrokerID(victim)
            }
            // The victim also followed these.
            try field.requireWrites(to: [topic] + field.topics, within: 10_000)
            #expect(
                field.scene.agenda.now.milliseconds(since: start) <= (leadsQuorum ? 4000 : 2500))

            field.node(victim).goOn()
            field.scene.fabric.openAll()
            try field.until("it is in sync again", within: 30_000) {
                try field.inSyncCount(of: victim) == 3 && field.scene.nodes.agree
            }
        }
    }

    @Test("keeps its partitions for a whole session if the operator has set one")
    func explicitSession() throws {
        let field = try DiskField(overrides: ["broker.session.timeout.ms=9000"])
        let epochs = try partitionEpochs(field)
        harm(try field.activeController() % 3 + 1, by: .hang, in: field)
        try field.scene.pass(milliseconds: 5900)
        #expect(try partitionEpochs(field) == epochs)
    }

    @Test("is not confused with a voter that waits for a sync of the metadata log")
    func slowSync() throws {
        let field = try DiskField()
        let controller = try field.activeController()
        let epochs = try partitionEpochs(field)
        field.node(controller % 3 + 1).trouble(spare: nil, slowSyncs: 3000...3000)
        try field.create("other", on: [controller], at: controller)
        try field.scene.pass(milliseconds: 2900)
        #expect(try partitionEpochs(field) == epochs)
    }

    @Test("is not what a controller sees after the whole cluster was paused")
    func pausedCluster() throws {
        let field = try DiskField()
        let epochs = try partitionEpochs(field)
        for pause: Int64 in [1900, 2600, 5000] {
            for node in field.scene.nodes { node.pause(milliseconds: pause) }
            try field.scene.pass(milliseconds: pause + 5000)
            #expect(try partitionEpochs(field) == epochs)
        }
    }
}
