import ApusHealth
import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("A slow node gives up its work, but only to a successor", .needsOptimiser)
struct SlowNodeTests {
    enum Fault: Sendable {
        case syncs(milliseconds: Int64)
        case pauses

        fileprivate func inflict(on node: SimulatedNode) {
            switch self {
            case .syncs(let milliseconds): node.slowDisk(syncMilliseconds: milliseconds)
            case .pauses: node.pause(milliseconds: 3000, every: 4000)
            }
        }
    }

    private struct Field {
        let cluster: WatchedCluster
        let topic: WatchedTopic
        let victim: SimulatedNode
        /// Neither the victim nor the active controller.
        let bystander: SimulatedNode

        var scene: ClusterScene { cluster.scene }
        var isInSync: Bool { topic.partition?.isr.contains(BrokerID(Int32(victim.id))) == true }

        init(
            _ layout: WatchedCluster.Layout = .combined, victim role: String = "leader",
            isSynced: Bool
        ) throws {
            cluster = try WatchedCluster(layout)
            let controller = try #require(try cluster.activeController())
            let others = cluster.brokers.filter { $0 !== controller }
            victim = role == "controller" ? controller : others[role == "leader" ? 0 : 1]
            bystander = others[role == "follower" ? 0 : 1]
            topic = try WatchedTopic(
                in: cluster, on: [others[0]] + cluster.brokers.filter { $0 !== others[0] },
                settings: [("acknowledge.after.flush", "\(isSynced)")])
            try topic.write()
            cluster.avoided = [victim.id]
        }

        /// Writes once a second, and each write must be quick.
        func requireQuickWrites(seconds: Int) throws {
            for _ in 0..<seconds {
                let start = scene.agenda.now
                try topic.write()
                try #require(scene.agenda.now.milliseconds(since: start) < 700)
                try scene.pass(milliseconds: 1000)
            }
        }

        /// The severities of the findings that call the victim slow.
        func blame() throws -> [Finding.Severity] {
            try cluster.findings().filter {
                $0.subject == "Broker \(victim.id)" && $0.label == "slow"
            }.map(\.severity)
        }
    }

    @Test(
        "it leaves the in-sync set, is named, and does not rejoin at once",
        arguments: [
            (.syncs(milliseconds: 3000), "leader"), (.syncs(milliseconds: 1000), "follower"),
            (.pauses, "follower"), (.pauses, "controller"),
        ] as [(Fault, String)])
    func staysOut(fault: Fault, role: String) throws {
        let field = try Field(victim: role, isSynced: true)
        fault.inflict(on: field.victim)
        try field.scene.pass(milliseconds: 21_000)
        let epoch = field.topic.partition?.partitionEpoch
        try field.requireQuickWrites(seconds: 8)
        field.victim.repair()
        try field.scene.pass(milliseconds: 10_000)
        #expect(!field.isInSync && field.topic.partition?.partitionEpoch == epoch)
        #expect(try field.blame() == [.problem])
        try field.cluster.waitUntilHealthy()
    }

    @Test("a slow disk that holds up no write keeps its replicas, and is a warning")
    func harmless() throws {
        let field = try Field(isSynced: false)
        field.victim.slowDisk(syncMilliseconds: 3000)
        try field.requireQuickWrites(seconds: 18)
        #expect(field.isInSync && field.topic.leader === field.victim)
        #expect(try field.blame() == [.warning])
    }

    @Test("disks that are slow alike move nothing")
    func slowAlike() throws {
        let field = try Field(.dedicated, isSynced: true)
        let before = field.topic.partition
        for broker in field.cluster.brokers { broker.slowDisk(syncMilliseconds: 3000) }
        field.cluster.avoided = []
        for second in 0..<40 {
            field.cluster.send(field.topic.nextRequest().request, version: 9)
            try field.scene.pass(milliseconds: 1000)
            try #require(field.topic.partition == before, "after \(second) s")
        }
    }

    @Test("disks that are slow alike are all named, until they are quick again")
    func namedAlike() throws {
        let field = try Field(isSynced: true)
        for broker in field.cluster.brokers { broker.slowDisk(syncMilliseconds: 200) }
        try field.scene.pass(milliseconds: 14_000)
        let named = try field.cluster.findings().filter { $0.label == "slow" }
        #expect(named.map(\.severity) == [.warning, .warning, .warning] && field.isInSync)
        for broker in field.cluster.brokers { broker.repair() }
        try field.scene.pass(milliseconds: 14_000)
        #expect(try field.blame() == [])
    }

    @Test("beside a stopped node, one with a stalled loop still votes, and so hands over")
    func neededVoter() throws {
        let cluster = try WatchedCluster()
        let controller = try #require(try cluster.activeController())
        let others = cluster.brokers.filter { $0 !== controller }
        let topic = try WatchedTopic(in: cluster, on: others + [controller], minimumInSync: 1)
        try cluster.stop([others[1]])
        others[0].stall(loop: 1)
        try cluster.scene.within(6000, "another leads") { topic.leader === controller }
    }

    @Test("a slow replica that has left comes back when acks=all needs it")
    func needed() throws {
        let field = try Field(.dedicated, isSynced: true)
        field.victim.slowDisk(syncMilliseconds: 1000)
        try field.scene.within(20_000, "it leaves") { !field.isInSync }
        try field.cluster.stop([field.bystander])
        try field.scene.within(10_000, "it is back") { field.isInSync }
    }

    @Test(
        "beside a stopped node, one whose syncs hang keeps its writers",
        arguments: WatchedCluster.Layout.allCases.map(\.rawValue))
    func withoutSuccessor(layout: String) throws {
        let field = try Field(try #require(.init(rawValue: layout)), isSynced: false)
        try field.cluster.stop([field.bystander])
        try field.scene.pass(milliseconds: 2000)
        field.victim.slowDisk(syncMilliseconds: 99_000)
        try field.requireQuickWrites(seconds: 22)
    }

    @Test(
        "a lane that finishes no job costs the broker its partitions",
        arguments: [(BackgroundLane.producing, 12_000), (.maintenance, 33_000)]
            as [(BackgroundLane, Int64)])
    func stalledLane(lane: BackgroundLane, limit: Int64) throws {
        let field = try Field(isSynced: false)
        field.victim.stall(lane: lane)
        try field.scene.within(limit, "it leaves") { !field.isInSync }
        field.victim.repair()
        try field.cluster.waitUntilHealthy()
    }

    @Test(
        "a leader whose view stands still takes no write after a follower that rejoined has replaced it",
        arguments: [false, true])
    func staleView(isNeededElsewhere: Bool) throws {
        let cluster = try WatchedCluster(.dedicated)
        let (scene, leader, follower) = (cluster.scene, cluster.brokers[0], cluster.brokers[1])
        let topic = try WatchedTopic(in: cluster, on: [leader, follower], minimumInSync: 1)
        func takesWrite(acks: Int16) throws -> Bool {
            var request = topic.nextRequest().request
            request.acks = acks
            return try cluster.call(leader, request, version: 9)?.responses.first?
                .partitionResponses.first?.errorCode == 0
        }
        if isNeededElsewhere {
            // The controller then moves the one partition, and does not fence the broker.
            var sole = CreateTopicsRequest("sole", partitions: -1, replicas: -1)
            sole.topics[0].assignments = [.with { $0.brokerIds = [Int32(leader.id)] }]
            _ = try cluster.call(leader, sole, version: 5)
        }
        scene.fabric.close(from: follower.host, to: leader.host)
        try cluster.until { (try? takesWrite(acks: -1)) == true ? nil : "the follower is in sync" }
        try scene.pass(milliseconds: 500)
        try #require(topic.partition?.isr.count == 1)

        leader.stall(lane: .publication)
        scene.fabric.openAll()
        try scene.within(20_000, "the follower leads") { topic.leader === follower }
        #expect(try !takesWrite(acks: 1))
    }
}
