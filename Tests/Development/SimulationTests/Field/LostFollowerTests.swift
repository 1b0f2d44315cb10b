import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("A leader loses its followers in turn, or on and off", .needsOptimiser)
struct LostFollowerTests {
    /// A topic with `min.insync.replicas=2`, whose leader is not the active controller.
    private struct Field {
        let cluster: WatchedCluster
        let topic: WatchedTopic
        let leader: SimulatedNode
        let followers: [SimulatedNode]

        var scene: ClusterScene { cluster.scene }
        var inSync: Set<Int> { Set(topic.partition?.isr.map { Int($0.rawValue) } ?? []) }

        init(settings: [String] = [], hasFourth: Bool = false, minimum: Int = 2) throws {
            cluster = try WatchedCluster(settings: settings)
            let controller = try cluster.activeController()
            let first = try #require(cluster.brokers.first { $0 !== controller })
            var others = cluster.brokers.filter { $0 !== first }
            if hasFourth {
                let fourth = try cluster.scene.addBroker(4, host: "node-4", settings: [])
                fourth.change { $0 = DiskState() }
                fourth.start()
                try cluster.scene.within(30_000, "it starts") { fourth.isUp }
                others.append(fourth)
            }
            (leader, followers) = (first, others)
            topic = try WatchedTopic(in: cluster, on: [first] + others, minimumInSync: minimum)
            try topic.write(3)
        }

        func cut(_ follower: SimulatedNode) {
            scene.fabric.close(from: follower.host, to: leader.host, port: 9092)
        }

        /// Tries to write, about once a second. Returns how many writes were not acknowledged.
        @discardableResult func produce(seconds: Int64) throws -> Int {
            let end = scene.agenda.now.adding(milliseconds: 1000 * seconds)
            var failures = 0
            while scene.agenda.now < end {
                let next = scene.agenda.now.adding(milliseconds: 1000)
                let (request, number) = topic.nextRequest()
                let response = try cluster.call(topic.leader, request, version: 9)?.responses
                    .first?.partitionResponses.first
                if let response, response.errorCode == 0 {
                    topic.noteAcknowledged(number, at: response.baseOffset)
                } else {
                    failures += 1
                }
                try scene.pass(milliseconds: max(next.milliseconds(since: scene.agenda.now), 1))
            }
            return failures
        }

        func requireHandover() throws {
            try topic.write()
            let successor = try #require(topic.leader)
            #expect(successor !== leader)
            try topic.requireRecords(on: successor)
        }
    }

    @Test("it hands over although its view lacks its own removal of a follower")
    func staleView() throws {
        let field = try Field()
        field.cut(field.followers[0])
        try field.produce(seconds: 1)
        try field.scene.pass(milliseconds: 3700)
        field.leader.stall(lane: .publication)
        try field.scene.within(3000, "the follower leaves") { field.inSync.count == 2 }
        field.cut(field.followers[1])
        try field.produce(seconds: 12)
        try field.requireHandover()
    }

    @Test(
        "it hands over, however far apart the links fail",
        arguments: [(0, false), (1, false), (3, false), (3, true), (15, true)])
    func inTurn(seconds: Int64, isReversed: Bool) throws {
        let field = try Field()
        field.cut(field.followers[isReversed ? 1 : 0])
        try field.produce(seconds: seconds)
        field.cut(field.followers[isReversed ? 0 : 1])
        try field.requireHandover()
        try field.produce(seconds: 3)
        #expect(field.inSync == Set(field.followers.map(\.id)))
    }

    @Test("with three followers it hands over once it cannot commit", arguments: [2, 3])
    func threeFollowers(minimum: Int) throws {
        let field = try Field(hasFourth: true, minimum: minimum)
        for follower in field.followers.reversed().prefix(5 - minimum) {
            #expect(field.topic.leader === field.leader)
            field.cut(follower)
            try field.produce(seconds: 4)
        }
        try field.requireHandover()
    }

    @Test("it hands over to an eligible replica when a stopped one returns and cannot reach it")
    func eligibleReplica() throws {
        let field = try Field(settings: ["replica.lag.time.max.ms=4000"])
        try field.cluster.stop([field.followers[0]])
        field.followers.forEach(field.cut)
        try field.produce(seconds: 12)
        #expect(field.inSync == [field.leader.id])
        field.followers[0].start()
        try field.scene.within(30_000, "it starts") { field.followers[0].isUp }
        try field.requireHandover()
        #expect(field.topic.leader === field.followers[1])
    }

    @Test("one follower that is cut off never gets the partition")
    func oneFollower() throws {
        let field = try Field(settings: ["replica.lag.time.max.ms=2000"])
        field.cut(field.followers[0])
        try field.produce(seconds: 6)
        #expect(field.topic.leader === field.leader)
        #expect(field.inSync == [field.leader.id, field.followers[1].id])
    }

    @Test("nor does it when the other one has nothing to fetch, because its disk is full")
    func besideFullDisk() throws {
        let field = try Field()
        field.followers[0].trouble(spare: 0, slowSyncs: nil)
        try field.produce(seconds: 8)
        try #require(field.inSync == [field.leader.id, field.followers[1].id])
        field.cut(field.followers[1])
        try field.produce(seconds: 12)
        #expect(field.topic.partition?.leaderEpoch == LeaderEpoch(0))
    }

    @Test(
        "a follower whose link goes on and off stops holding up writes, and rejoins when it is steady",
        arguments: [8, 4])
    func flapping(secondsOff: Int64) throws {
        let field = try Field()
        var failures: [Int] = []
        for _ in 0..<6 {
            field.cut(field.followers[0])
            failures.append(try field.produce(seconds: secondsOff))
            field.scene.fabric.openAll()
            try field.produce(seconds: 2)
        }
        #expect(failures.suffix(2) == [0, 0], "\(failures)")
        #expect(field.topic.leader === field.leader)
        try field.scene.within(10_000, "it rejoins") { field.inSync.count == 3 }
    }

    @Test("a follower on probation joins when the other one is lost")
    func neededOnProbation() throws {
        let field = try Field()
        for _ in 0..<2 {
            field.scene.fabric.openAll()
            try field.produce(seconds: 2)
            field.cut(field.followers[0])
            try field.produce(seconds: 8)
        }
        field.scene.fabric.openAll()
        try field.produce(seconds: 2)
        try #require(field.inSync.count == 2)
        field.followers[1].stop()
        try field.scene.within(2000, "it joins") { field.inSync.contains(field.followers[0].id) }
        try field.topic.write()
    }

    @Test("it hands over when the links of both followers go on and off")
    func bothFlap() throws {
        let field = try Field()
        for _ in 0..<6 {
            field.scene.fabric.openAll()
            try field.produce(seconds: 1)
            field.followers.forEach(field.cut)
            try field.produce(seconds: 4)
        }
        #expect(try field.produce(seconds: 2) == 0)
        try field.requireHandover()
    }
}
