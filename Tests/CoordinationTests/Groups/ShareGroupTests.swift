import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

@testable import ApusGroupsAndTransactions

@Suite("Members of share groups")
struct ShareGroupTests {
    @Test("only initialized partitions are assigned, and the first member does not wait long")
    func firstMember() throws {
        let world = try ConsumerScenario(topics: [("t", 3)])
        var a = ShareClient(id: "a")
        #expect(try world.beat(&a) == .noError)
        #expect(a.epoch == 2 && a.assigned.isEmpty && a.interval == 100)
        try world.beat(&a)
        #expect(a.assigned.isEmpty)
        let orders = world.finishOrders()
        #expect(orders.map(\.startOffsets) == [[-1, -1, -1]] && orders[0].epoch.rawValue == 2)
        try world.beat(&a)
        #expect(a.epoch == 3 && a.assigned.count == 3 && a.interval == 5_000)

        let before = (world.logged, world.groups.timersSet)
        try world.beat(&a)
        #expect(before == (world.logged, world.groups.timersSet) && world.groups.orders.isEmpty)
        let group = try world.describeShare()
        #expect(group.groupState == "Stable" && group.assignorName == "simple")
        #expect(group.members.first?.assignment.topicPartitions.map(\.topicName) == ["t"])
        #expect(try world.listed(types: ["Share"]) == ["g share Stable"])
        #expect(try world.listed(types: ["consumer"]) == [])
    }

    @Test("members that join within the assignment interval share the next assignment")
    func interval() throws {
        let world = try ConsumerScenario(topics: [("t", 1)])
        _ = try world.worker("a")
        world.pass(milliseconds: 300)
        var others = ["b", "c"].map { ShareClient(id: $0) }
        for index in others.indices { try world.beat(&others[index]) }
        #expect(others.allSatisfy { $0.assigned.isEmpty && $0.interval == 700 })
        world.pass(milliseconds: 700)
        for index in others.indices { try world.beat(&others[index]) }
        #expect(others.allSatisfy { $0.assigned.count == 1 })
    }

    @Test(
        "the current epoch, the previous one and 0 are accepted, and the last two get the assignment"
    )
    func epochs() throws {
        let world = try ConsumerScenario()
        let a = try world.worker("a")
        for epoch in [a.epoch - 1, 0] {
            var again = ShareClient(id: "a", epoch: epoch)
            #expect(try world.beat(&again) == .noError)
            #expect(again.epoch == a.epoch && again.assigned == a.assigned)
        }
        for epoch in [a.epoch - 2, a.epoch + 1] {
            var fenced = ShareClient(id: "a", epoch: epoch)
            #expect(try world.beat(&fenced) == .fencedMemberEpoch)
        }
    }

    @Test("bad requests are refused and write nothing")
    func refusals() throws {
        let world = try ConsumerScenario { $0.share.maximumSize = 1 }
        _ = try world.worker("a")
        let logged = world.logged
        let cases: [(ErrorCode, (inout ShareGroupHeartbeatRequest) -> Void)] = [
            (.invalidRequest, { $0.groupId = "" }), (.invalidRequest, { $0.rackId = "" }),
            (.invalidRequest, { $0.groupId = String(repeating: "g", count: 40_000) }),
            (.invalidRequest, { $0.memberId = "" }), (.invalidRequest, { $0.memberEpoch = -2 }),
            (.invalidRequest, { $0.memberId = String(repeating: "m", count: 37) }),
            (.invalidRequest, { $0.subscribedTopicNames = [] }),
            (.groupIdNotFound, { ($0.groupId, $0.memberEpoch) = ("other", 1) }),
            (.unknownMemberId, { $0.memberEpoch = 1 }), (.unknownMemberId, { $0.memberEpoch = -1 }),
            (.groupMaxSizeReached, { _ in }),
        ]
        for (code, change) in cases {
            var request = ShareGroupHeartbeatRequest()
            (request.groupId, request.memberId, request.subscribedTopicNames) = ("g", "b", ["t"])
            change(&request)
            #expect(try world.send(request).errorCode == code.rawValue)
        }
        #expect(world.logged == logged)
    }

    @Test("a silent member is removed, also after a restart, and the empty group never expires")
    func sessions() throws {
        let world = try ConsumerScenario()
        var a = try world.worker("a")
        _ = try world.worker("b")
        try world.restart()
        world.pass(milliseconds: 44_000)
        try world.beat(&a)
        #expect(a.assigned.count == 3)
        let logged = world.logged
        world.pass(milliseconds: 1_000)
        #expect(world.recordTypes(from: logged) == [-14, -13, -10, 11])
        try world.beat(&a)
        #expect(a.assigned.count == 6)
        world.pass(milliseconds: GroupScenario.retention + 3_600_000)
        #expect(try world.listed() == ["g share Empty"])
    }

    @Test("a partition added to a known topic starts at 0, and so does a re-created topic")
    func topicChanges() throws {
        let world = try ConsumerScenario(topics: [("t", 1)])
        var a = try world.worker("a")
        try world.grow("t", to: 3)
        try world.beat(&a)
        #expect(world.finishOrders().map(\.startOffsets) == [[0, 0]])
        try world.beat(&a)
        #expect(a.assigned.count == 3)

        try world.delete("t")
        try world.beat(&a)
        #expect(a.assigned.isEmpty && world.groups.orders.isEmpty)
        try world.create("t", 2)
        try world.beat(&a)
        #expect(world.finishOrders().map(\.startOffsets) == [[0, 0]])
        try world.beat(&a)
        #expect(a.assigned.topics.map(\.id) == [world.id(of: "t")])
    }

    @Test(
        "a topic that is newer than the subscription starts at 0 after a restart",
        arguments: ["creation", "order", "leave"])
    func awaitedTopic(restartAfter event: String) throws {
        let world = try ConsumerScenario(topics: [("old", 1)])
        var a = try world.worker("a", topics: ["old", "t"])
        if event == "leave" { try world.leave(try world.worker("b")) }
        try world.create("t", 2)
        if event == "order" { try world.beat(&a) }
        try world.restart()
        try world.beat(&a)
        #expect(world.finishOrders().map(\.startOffsets) == [[0, 0]])
    }

    @Test(
        "a topic that is older than the subscription does not start at 0 after a restart",
        arguments: [false, true])
    func olderTopic(subscribesBeforeRestart: Bool) throws {
        let world = try ConsumerScenario(topics: [("old", 1)])
        var a = try world.worker("a")
        try world.create("t", 1)
        // This order stays open, so no record lists "old" as initializing.
        try world.beat(&a)
        a.topics = ["old", "absent"]
        if subscribesBeforeRestart { try world.beat(&a, listsTopics: true) }
        try world.restart()
        try world.beat(&a, listsTopics: true)
        #expect(world.finishOrders().map(\.startOffsets) == [[-1]])
    }

    @Test("a member that changes its subscription loses the old topic at once")
    func resubscription() throws {
        let world = try ConsumerScenario(topics: [("t", 2), ("u", 1)])
        _ = try world.worker("a")
        var b = try world.worker("b")
        b.topics = ["u"]
        try world.beat(&b, listsTopics: true)
        #expect(b.assigned.isEmpty)
        world.finishOrders()
        try world.beat(&b)
        #expect(b.assigned.topics.map(\.id) == [world.id(of: "u")])
    }

    @Test(
        "an initialization is repeated for the whole topic, in a higher epoch",
        arguments: ["failure", "timeout", "restart"])
    func retry(after cause: String) throws {
        let world = try ConsumerScenario(topics: [("t", 2)])
        var a = ShareClient(id: "a")
        try world.beat(&a)
        let first = try #require(world.groups.orders.first)
        switch cause {
        case "failure":
            world.finishOrders { $0.key.partition.rawValue == 1 }
            try world.beat(&a)
            #expect(world.groups.orders.isEmpty && a.interval == 1_000, "it backs off")
        case "timeout": world.pass(milliseconds: 30_000)
        default: try world.restart()
        }
        world.groups.orders = []
        world.pass(milliseconds: 1_000)
        try world.beat(&a)
        let second = try #require(world.groups.orders.first)
        #expect(second.startOffsets == [-1, -1] && second.epoch > first.epoch)
        // A late result of the first attempt does not count for the second.
        world.groups.orders = [first]
        world.finishOrders()
        try world.beat(&a)
        #expect(a.assigned.isEmpty)
        world.groups.orders = [second]
        world.finishOrders()
        try world.beat(&a)
        #expect(a.assigned.count == 2)
    }

    @Test("a join that the log refuses leaves no group and orders nothing")
    func refusedAppend() throws {
        let world = try ConsumerScenario()
        world.groups.refusal = .coordinatorNotAvailable
        var a = ShareClient(id: "a")
        #expect(try world.beat(&a) == .coordinatorNotAvailable)
        #expect(try world.listed() == [] && world.groups.orders.isEmpty)
    }

    @Test("share groups and other groups cannot have the same id")
    func otherKinds() throws {
        let world = try ConsumerScenario()
        try world.leave(try world.worker("a"))
        let notFound = ErrorCode.groupIdNotFound.rawValue
        #expect(try world.groups.commit([("t", 0, 1)]) == [notFound])
        #expect(try world.groups.fetch(.with { $0.groupId = "g" }).errorCode == notFound)
        let deleted = try world.groups.ask(version: 0) {
            $0.deleteOffsets(.with { $0.groupId = "g" }, $1)
        }
        #expect((deleted.content as? OffsetDeleteResponse)?.errorCode == notFound)
        #expect(
            world.groups.joined(world.groups.join())?.errorCode
                == ErrorCode.inconsistentGroupProtocol.rawValue)
        let consumer = try world.error("c", epoch: 0) {
            ($0.rebalanceTimeoutMs, $0.topicPartitions, $0.subscribedTopicNames) = (1, [], ["t"])
        }
        #expect(consumer == .groupIdNotFound)
        #expect(try world.listed() == ["g share Empty"])

        #expect(try world.groups.commit([("t", 0, 1)]) { $0.groupId = "plain" } == [0])
        var b = ShareClient(id: "b")
        #expect(try world.beat(&b, group: "plain") == .groupIdNotFound)
        #expect(try world.describeShare("plain").errorCode == notFound)
    }

    @Test("share groups count against the groups' memory until they are deleted")
    func memory() throws {
        let memory = MemoryAllowance(limit: 100)
        let groups = GroupScenario(memory: GroupMemory(memory))
        func beat(_ group: String, epoch: Int32) throws -> Int16? {
            var request = ShareGroupHeartbeatRequest()
            (request.groupId, request.memberId, request.memberEpoch) = (group, "a", epoch)
            request.subscribedTopicNames = ["t"]
            let answer = try groups.ask(version: 1) { $0.shareGroupHeartbeat(request, $1) }
            return (answer.content as? ShareGroupHeartbeatResponse)?.errorCode
        }
        #expect(try beat("g", epoch: 0) == 0)
        #expect(try beat("h", epoch: 0) == ErrorCode.groupMaxSizeReached.rawValue)
        #expect(try beat("g", epoch: 2) == 0)
        #expect(try beat("g", epoch: -1) == 0 && memory.isUsedUp)
        _ = groups.submit(version: 2) { $0.deleteGroup("g", $1) }
        let order = try #require(groups.orders.first)
        groups.carryOut(groups.step { $0.finished(order, [], at: $1) })
        #expect(try beat("h", epoch: 0) == 0)
    }

    @Test("the log gives the same group wherever compaction has got to", arguments: [false, true])
    func compaction(dropsTombstones: Bool) throws {
        let world = try ConsumerScenario(topics: [("t", 2), ("u", 1)])
        try world.leave(try world.worker("a"))
        _ = world.deleteGroup()
        world.finishOrders()
        let a = try world.worker("a")
        _ = try world.worker("b", topics: ["t", "u"])
        try world.leave(a)
        _ = try world.worker("a", topics: ["u"])
        let expected = bytes(of: world.groups.shard)
        for end in 0...world.logged {
            let other = GroupScenario()
            try other.load(encoded: world.compactedLog(upTo: end, dropsTombstones: dropsTombstones))
            #expect(bytes(of: other.shard) == expected, "compacted up to \(end)")
        }
    }

    @Test("Kafka's share group goes on with its member")
    func kafkaLog() throws {
        let file = "../kafka-4.3/data/__consumer_offsets-0/00000000000000000000.log"
        let world = try ConsumerScenario(topics: [])
        try world.groups.load(try KafkaDirectories.batches(of: file).flatMap(\.records))
        let answer = try world.groups.ask(version: 0) { $0.sharePartitions(of: "workers", $1) }
        let initialized = try #require(answer.content as? AssignedPartitions)
        try world.create("jobs", 1, id: try #require(initialized.topics.first).id)
        let member = try #require(try world.describeShare("workers").members.first)
        var client = ShareClient(id: member.memberId, topics: ["jobs"], epoch: member.memberEpoch)
        #expect(try world.beat(&client, group: "workers", listsTopics: true) == .noError)
        #expect(client.epoch == member.memberEpoch && client.assigned == initialized)
        #expect(world.groups.orders.isEmpty)
    }

    @Test("a steady group looks for lost state twice a minute")
    func checksState() throws {
        let scenario = try ConsumerScenario(topics: [("t", 2)])
        var member = try scenario.worker("a")
        for _ in 0..<13 {
            scenario.pass(milliseconds: 5000)
            try scenario.beat(&member)
        }
        #expect(scenario.groups.checks.map(\.items.count) == [2, 2])
    }
}
