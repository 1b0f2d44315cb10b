import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

/// What the enumeration of breakages does not check: acks=1, settings, and more than one broken node.
@Suite("A node counts as alive only while it does its work", .needsOptimiser)
struct HalfAliveTests {
    /// A topic whose leader is not the active controller.
    private struct Field {
        let cluster: WatchedCluster
        let topic: WatchedTopic
        let leader: SimulatedNode
        let followers: [SimulatedNode]

        var scene: ClusterScene { cluster.scene }
        var inSync: Set<Int> { Set(topic.partition?.isr.map { Int($0.rawValue) } ?? []) }

        init(
            _ layout: WatchedCluster.Layout = .combined, settings: [String] = [], replicas: Int = 3
        ) throws {
            cluster = try WatchedCluster(layout, settings: settings)
            let controller = try cluster.activeController()
            let first = try #require(cluster.brokers.first { $0 !== controller })
            (leader, followers) = (first, cluster.brokers.filter { $0 !== first })
            topic = try WatchedTopic(
                in: cluster, on: Array(([leader] + followers).prefix(replicas)),
                minimumInSync: min(replicas, 2))
            try topic.write(3)
        }

        func leaderTakesWrite(acks: Int16 = 1) throws -> Bool {
            var request = topic.nextRequest().request
            request.acks = acks
            let response = try cluster.call(leader, request, version: 9)
            return response?.responses.first?.partitionResponses.first?.errorCode == 0
        }

        func cutOffLeader() throws {
            scene.isolate(leader, milliseconds: 60_000)
            try scene.pass(milliseconds: 7000)
        }
    }

    @Test(
        "a leader that is cut off takes no acks=1 writes, serves reads, and takes writes once it leads again"
    )
    func cutOff() throws {
        let field = try Field()
        try field.cutOffLeader()
        #expect(try !field.leaderTakesWrite())
        try field.topic.requireRecords(on: field.leader)
        let commit = OffsetCommitRequest.with { $0.groupId = "group" }
        #expect(try field.cluster.call(field.leader, commit, version: 8) == nil)
        field.scene.fabric.openAll()
        try field.topic.elect(field.leader)
        try field.topic.write()
    }

    @Test("with broker.self.fencing.enable=false it takes them, as Kafka does")
    func kafkasBehaviour() throws {
        let field = try Field(settings: ["broker.self.fencing.enable=false"])
        try field.cutOffLeader()
        #expect(try field.leaderTakesWrite())
    }

    @Test("it takes writes for a partition that no other broker can lead")
    func soleReplica() throws {
        let field = try Field(replicas: 1)
        try field.cutOffLeader()
        #expect(try field.leaderTakesWrite())
    }

    @Test("the last survivor serves reads and says what it knows")
    func lastSurvivor() throws {
        let field = try Field()
        for node in field.followers { node.kill() }
        try field.scene.pass(milliseconds: 10_000)
        try field.topic.requireRecords(on: field.leader)
        let request = MetadataRequest.with { $0.topics = nil }
        #expect(try field.cluster.call(field.leader, request, version: 9)?.topics.count == 1)
        let directories = DescribeLogDirsRequest.with { $0.topics = nil }
        let troubles = try field.cluster.call(field.leader, directories, version: 4)?.troubles
        #expect(troubles?.map(\.kind.rawValue).contains("selfFenced") == true)
    }

    @Test(
        "a consumer that waits for records is disconnected, except on a last survivor",
        arguments: [false, true])
    func waitingConsumer(isLastSurvivor: Bool) throws {
        let field = try Field()
        if isLastSurvivor {
            for node in field.followers { node.kill() }
        } else {
            try field.cutOffLeader()
        }
        try field.scene.pass(milliseconds: 7000)
        let before = field.scene.fabric.links.filter {
            $0.isWhole && $0.server.ownHost == field.leader.host
        }
        #expect(try field.topic.fetch(from: 3, on: field.leader)?.errorCode == 0)
        try field.scene.pass(milliseconds: 3000)
        let clients = before.filter { $0.client.ownHost == ClusterScene.clientHost }
        #expect(clients.map(\.isWhole) == [isLastSurvivor])
    }

    @Test("brokers that have lost only their controllers go on")
    func withoutControllers() throws {
        let field = try Field(.dedicated)
        for node in field.cluster.controllers { node.kill() }
        for _ in 0..<20 {
            try field.scene.pass(milliseconds: 1000)
            #expect(try field.leaderTakesWrite(acks: -1))
        }
    }

    @Test("a leader does not hand over to followers that hang")
    func hungFollowers() throws {
        let field = try Field(.dedicated)
        for node in field.followers { node.pause(milliseconds: 40_000) }
        #expect(try field.leaderTakesWrite())
        for _ in 0..<20 {
            try field.scene.pass(milliseconds: 1000)
            #expect(field.topic.leader === field.leader)
        }
    }

    @Test(
        "a follower that cannot fetch stays in sync for as long as the operator has chosen",
        arguments: [
            ("replica.lag.time.max.ms=20000", 20_000), ("broker.session.timeout.ms=9000", 11_000),
        ])
    func chosenWait(setting: String, milliseconds: Int64) throws {
        let field = try Field(settings: [setting])
        field.scene.fabric.close(from: field.followers[0].host, to: field.leader.host, port: 9092)
        #expect(try field.leaderTakesWrite())
        try field.scene.pass(milliseconds: milliseconds - 2000)
        #expect(field.inSync.count == 3)
        try field.scene.pass(milliseconds: 4000)
        #expect(field.inSync == [field.leader.id, field.followers[1].id])
    }

    @Test("a replica that cannot be reached rejoins if acks=all needs it")
    func neededReplica() throws {
        let field = try Field(.dedicated)
        for node in field.followers {
            field.scene.fabric.close(from: node.host, to: field.leader.host, port: 9092)
        }
        try field.topic.write()
        try field.scene.pass(milliseconds: 5000)
        #expect(!field.inSync.contains(field.leader.id))
        try #require(field.followers.first { $0 !== field.topic.leader }).kill()
        field.cluster.avoided = [field.leader.id]
        try field.topic.write()
        try field.scene.within(1000, "it is in sync") { field.inSync.contains(field.leader.id) }
    }

    @Test("a node without descriptors outlives an election, and takes part once it has some")
    func election() throws {
        let field = try Field()
        let controller = try #require(try field.cluster.activeController())
        field.leader.useUpDescriptors(bySockets: true)
        controller.pause(milliseconds: 6000)
        try field.scene.pass(milliseconds: 8000)
        #expect(field.leader.isUp)
        field.leader.repair()
        try field.cluster.waitUntilHealthy()
        try field.topic.write()
    }
}
