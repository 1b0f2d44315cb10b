import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusGroupsAndTransactions

@Suite("Members of streams groups")
struct StreamsGroupTests {
    @Test("the first members wait for each other and for the internal topics, then share the tasks")
    func start() throws {
        let world = try ConsumerScenario.ofStreams(topics: [("t", 2)]) { $0.initialDelay = 3_000 }
        var (a, b) = (StreamsClient("a"), StreamsClient("b"))
        try world.beat(&a)
        #expect(world.recordTypes(from: 0) == [19, 23, 17, 22])
        #expect(a.epoch == 1 && a.statuses == [5, 3] && a.last.activeTasks?.isEmpty == true)
        #expect(a.last.heartbeatIntervalMs == 1_000)
        #expect(try world.listed() == ["g streams NotReady"])
        world.pass(milliseconds: 2_999)
        try world.beat(&b)
        #expect(try b.statuses == [5] && world.describeStreams().groupState == "Assigning")
        world.pass(milliseconds: 1)
        try world.beat(&a)
        #expect(try world.describeStreams().groupState == "Reconciling")
        try world.beat(&b)
        #expect([a, b].map { $0.tasks(.active) } == [["0_0", "1_0"], ["0_1", "1_1"]])

        let (logged, timers) = (world.logged, world.groups.timersSet)
        try world.beat(&a)
        #expect(a.last.activeTasks == nil && a.last.status?.isEmpty == true)
        #expect(a.last.heartbeatIntervalMs == 5_000)
        #expect(world.logged == logged && world.groups.timersSet == timers)
    }

    @Test("a task moves only after its owner has closed it")
    func handover() throws {
        let world = try ConsumerScenario.ofStreams()
        var (a, b) = (StreamsClient("a"), StreamsClient("b"))
        a.isQuick = false
        try world.beat(&a)
        let epoch = a.epoch
        try world.beat(&b)
        try world.beat(&a)
        try world.beat(&a)
        try world.beat(&b)
        #expect(a.epoch == epoch && a.tasks(.active).count == 4 && b.open.isEmpty)
        a.closeRevokedTasks()
        try world.beat(&a)
        try world.beat(&b)
        #expect(a.epoch == b.epoch && b.tasks(.active) == ["0_1", "1_1"])
    }

    @Test("targets are computed at most once in an interval")
    func interval() throws {
        let world = try ConsumerScenario.ofStreams { $0.assignmentInterval = 1_000 }
        var (a, b) = (StreamsClient("a"), StreamsClient("b"))
        try world.beat(&a)
        try world.beat(&b)
        #expect(b.statuses == [5] && b.epoch == a.epoch)
        world.pass(milliseconds: 1_000)
        try world.beat(&b)
        #expect(b.statuses == [] && b.epoch > a.epoch)
    }

    @Test("a member is removed when its session ends, or when it keeps a revoked task")
    func deadlines() throws {
        let world = try ConsumerScenario.ofStreams()
        var (a, b) = (StreamsClient("a"), StreamsClient("b"))
        a.isQuick = false
        try world.beat(&a)
        try world.beat(&b)
        try world.beat(&a)
        world.pass(milliseconds: 29_999)
        #expect(try world.beat(&a) == .noError)
        let logged = world.logged
        world.pass(milliseconds: 1)
        #expect(world.recordTypes(from: logged) == [-22, -21, -19, 17])
        #expect(try world.beat(&a) == .unknownMemberId)
        try world.restart()
        world.pass(milliseconds: 44_999)
        #expect(try world.describeStreams().members.map(\.memberId) == ["b"])
        world.pass(milliseconds: 1)
        #expect(try world.listed() == ["g streams Empty"])
    }

    @Test("a member that missed a response gets its tasks again, and one further behind is fenced")
    func lostResponse() throws {
        let world = try ConsumerScenario.ofStreams()
        var members = [StreamsClient("a"), StreamsClient("b")]
        try world.settle(&members)
        try world.leave(&members[1])
        _ = try world.send(members[0].request)
        members[0].noteLoss()
        #expect(try world.beat(&members[0]) == .noError)
        #expect(members[0].tasks(.active).count == 4)
        #expect(try world.beat(&members[0]) { $0.memberEpoch = 1 } == .fencedMemberEpoch)
        #expect(try world.beat(&members[0]) == .noError)
        #expect(members[0].tasks(.active).count == 4)
    }

    @Test("a member that misses the response which skips several epochs is not fenced")
    func lostLeap() throws {
        let world = try ConsumerScenario.ofStreams()
        var (a, b) = (StreamsClient("a"), StreamsClient("b"))
        try world.beat(&a)
        try world.beat(&b)
        try world.beat(&a)
        try world.beat(&b) { $0.rackId = "moved" }
        #expect(try world.send(a.request).response.memberEpoch == a.epoch + 2)
        #expect(try world.beat(&a) == .noError)
    }

    @Test("standbys follow the group's setting, and the standby takes over")
    func standbys() throws {
        let world = try ConsumerScenario.ofStreams()
        var members = ["a", "b", "c"].map { StreamsClient($0) }
        try world.settle(&members)
        #expect(members.flatMap { $0.tasks(.standby) } == [])
        try world.setStandbys(1)
        try world.settle(&members)
        #expect(members.flatMap { $0.tasks(.standby) }.sorted() == ["1_0", "1_1"])
        let heir = try #require(members.first { $0.tasks(.standby).contains("1_0") }).id
        let owner = try #require(members.firstIndex { $0.tasks(.active).contains("1_0") })
        try world.leave(&members[owner])
        members.remove(at: owner)
        try world.settle(&members)
        #expect(members.first { $0.tasks(.active).contains("1_0") }?.id == heir)
    }

    @Test("a member is told every endpoint's partitions when they change, and by a new coordinator")
    func endpoints() throws {
        let world = try ConsumerScenario.ofStreams { $0.standbys = 1 }
        var members = [
            StreamsClient("a1", in: "a"), StreamsClient("a2", in: "a"), StreamsClient("b"),
        ]
        (members[0].port, members[1].port, members[2].port) = (1, 1, 2)
        try world.settle(&members)
        #expect(members[0].last.partitionsByUserEndpoint == nil)
        func told() throws -> [String]? {
            try world.beat(&members[0])
            return members[0].last.partitionsByUserEndpoint?.map { entry in
                let counts = [entry.activePartitions, entry.standbyPartitions].map {
                    $0.flatMap(\.partitions).count
                }
                return "\(entry.userEndpoint.port): \(counts)"
            }
        }
        try world.restart()
        #expect(try told()?.count == 2)
        #expect(try told() == nil)
        try world.leave(&members[2])
        members.removeLast()
        try world.settle(&members)
        try world.restart()
        #expect(try told() == ["1: [4, 0]"])
    }

    @Test("a request to shut down reaches all members, until the group is empty")
    func shutdown() throws {
        let world = try ConsumerScenario.ofStreams()
        var members = [StreamsClient("a"), StreamsClient("b")]
        try world.settle(&members)
        try world.beat(&members[0]) { ($0.memberEpoch, $0.shutdownApplication) = (-1, true) }
        try world.beat(&members[1])
        #expect(members[1].statuses == [4])
        try world.leave(&members[1])
        try world.beat(&members[1])
        #expect(members[1].statuses == [])
    }

    @Test("requests that break the protocol, or use what Kafka 4.3 lacks, are refused")
    func invalidRequests() throws {
        let world = try ConsumerScenario.ofStreams()
        let task = StreamsRequest.TaskIds.with { ($0.subtopologyId, $0.partitions) = ("0", [2]) }
        let joins: [(inout StreamsRequest) -> Void] = [
            { $0.memberId = "" }, { $0.groupId = "" }, { $0.instanceId = "static" },
            { $0.topology = nil }, { $0.rebalanceTimeoutMs = -1 }, { $0.standbyTasks = nil },
            { $0.activeTasks = [task] }, { $0.taskOffsets = [] }, { $0.memberEpoch = -2 },
            { $0.topology?.subtopologies[0].sourceTopicRegex = ["t.*"] },
            { $0.processId = String(repeating: "p", count: 40_000) },
        ]
        var a = StreamsClient("a")
        for change in joins { #expect(try world.beat(&a, change) == .invalidRequest) }
        #expect(
            try world.beat(&a) {
                $0.memberEpoch = -1
                $0.topology = nil
            } == .groupIdNotFound)
        #expect(world.logged == 0)
        try world.beat(&a)
        let later: [(inout StreamsRequest) -> Void] = [
            { $0.topology = .init() }, { $0.activeTasks = [task] }, { $0.warmupTasks = [task] },
        ]
        for change in later { #expect(try world.beat(&a, change) == .invalidRequest) }
    }

    @Test("a full group takes no new member, and a change that the log refuses has no effect")
    func refusals() throws {
        let world = try ConsumerScenario.ofStreams { $0.maximumSize = 1 }
        var (a, b) = (StreamsClient("a"), StreamsClient("b"))
        world.groups.refusal = .coordinatorNotAvailable
        #expect(try world.beat(&a) == .coordinatorNotAvailable && world.listed() == [])
        world.groups.refusal = nil
        try world.beat(&a)
        #expect(try world.beat(&b) == .groupMaxSizeReached)
        a.drop()
        #expect(try world.beat(&a) == .noError)
    }

    @Test("topologies count towards the memory limit, until their groups are deleted")
    func memory() throws {
        let groups = GroupScenario(memory: GroupMemory(MemoryAllowance(limit: 50_000)))
        var client = StreamsClient("a")
        client.topology = [.init("0", reads: (0..<300).map { "topic-\($0)" })]
        func send(to group: String, epoch: Int32 = 0) throws -> Int16? {
            var request = client.request
            (request.groupId, request.memberEpoch) = (group, epoch)
            if epoch != 0 { request.topology = nil }
            let answer = try groups.ask(version: 0) { $0.streamsGroupHeartbeat(request, $1) }
            return (answer.content as? StreamsHeartbeatAnswer)?.response.errorCode
        }
        #expect(try send(to: "g") == 0 && send(to: "g", epoch: -1) == 0)
        #expect(try send(to: "h") == ErrorCode.groupMaxSizeReached.rawValue)
        _ = try groups.ask(version: 2) { $0.deleteGroup("g", $1) }
        #expect(try send(to: "h") == 0)
    }
}
