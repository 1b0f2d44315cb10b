import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusGroupsAndTransactions

@Suite("Topologies of streams groups and their topics")
struct StreamsTopologyTests {
    private typealias Part = StreamsRequest.Subtopology

    private func join(_ topology: [Part]) throws -> StreamsHeartbeatAnswer {
        var client = StreamsClient("a")
        client.topology = topology
        return try ConsumerScenario.ofStreams(topics: [("two", 2), ("pair", 2), ("five", 5)])
            .send(client.request)
    }

    private func created(_ topology: Part...) throws -> [String] {
        try join(topology).missingTopics.map { "\($0.name) \($0.numPartitions)" }.sorted()
    }

    @Test("a count passes from the widest input to changelogs and along repartition topics")
    func counts() throws {
        #expect(
            try created(
                Part("0", repartitioned: ["second": 0], logs: ["last"]),
                Part("1", repartitioned: ["first": 0], writes: ["second", "fixed"]),
                Part("2", reads: ["two", "five"], writes: ["first"]),
                Part("3", repartitioned: ["fixed": 3], logs: ["narrow"]))
                == ["first 5", "fixed 3", "last 5", "narrow 3", "second 5"])
    }

    @Test(
        "a subtopology passes on the widest of the inputs that are known at its first turn",
        arguments: ["1", "3"])
    func turns(id: String) throws {
        #expect(
            try created(
                Part("0", reads: ["two"], writes: ["x"]), Part("2", reads: ["five"], writes: ["y"]),
                Part(id, repartitioned: ["x": 0, "y": 0], writes: ["z"]),
                Part("4", repartitioned: ["z": 0]))
                == ["x 2", "y 5", id == "1" ? "z 2" : "z 5"])
    }

    @Test("joined repartition topics follow a source, else a fixed count, else the largest")
    func copartitioning() throws {
        let (wide, narrow) = (
            Part("0", reads: ["five"], writes: ["x"]), Part("1", reads: ["two"], writes: ["y"])
        )
        #expect(
            try created(wide, Part("2", reads: ["pair"], repartitioned: ["x": 0], joins: true))
                == ["x 2"])
        #expect(
            try created(wide, narrow, Part("2", repartitioned: ["x": 0, "y": 3], joins: true))
                == ["x 3", "y 3"])
        #expect(
            try created(wide, narrow, Part("2", repartitioned: ["x": 0, "y": 0], joins: true))
                == ["x 5", "y 5"])
    }

    @Test("subtopologies are taken in the order of a Java hash table, as Kafka takes them")
    func order() throws {
        let given = StreamsRequest.Topology.with {
            $0.subtopologies = (0..<13).map { Part("\($0)", reads: ["t\($0)"]) }
        }
        #expect(
            try StreamsTopology(given).inKafkasOrder.map(\.subtopologyId).joined(separator: " ")
                == "11 12 0 1 2 3 4 5 6 7 8 9 10")
    }

    @Test("missing sources and counts that do not fit are statuses, and nothing is created")
    func obstacles() throws {
        let cases: [(Int8, [Part])] = [
            (1, [Part("0", reads: ["two", "absent"], logs: ["log"])]),
            (2, [Part("0", reads: ["two", "five"], logs: ["log"], joins: true)]),
            (2, [Part("0", reads: ["two"], repartitioned: ["x": 3], joins: true)]),
            (2, [Part("0", reads: ["two"], logs: ["log", "five"])]),
        ]
        for (status, topology) in cases {
            let answer = try join(topology)
            #expect(answer.response.status?.map(\.statusCode) == [status])
            #expect(answer.missingTopics.isEmpty && answer.response.activeTasks?.isEmpty == true)
            // Kafka Streams gives up on missing sources after two of these.
            #expect(answer.response.heartbeatIntervalMs == 5_000)
        }
    }

    @Test("a status that names a member with the longest id can still be read")
    func longStatus() throws {
        var request = StreamsClient(String(repeating: "m", count: 32_767), in: "p").request
        request.shutdownApplication = true
        let status = try ConsumerScenario.ofStreams().send(request).response.status
        #expect(status?.map(\.statusCode) == [4] && status?[0].statusDetail.fitsRecord == true)
    }

    @Test("topologies that can never work are refused")
    func invalid() throws {
        var (counted, misjoined) = (
            Part("0", reads: ["two"], logs: ["log"]), Part("0", reads: ["two"], joins: true)
        )
        counted.stateChangelogTopics[0].partitions = 2
        misjoined.copartitionGroups[0].sourceTopics = [1]
        let topologies: [[Part]] = [
            [counted], [misjoined], [Part("0")], [Part("0", reads: ["no spaces"])],
            [Part("0", reads: ["two"], writes: ["__consumer_offsets"])],
            [Part("0", reads: ["two"]), Part("0", reads: ["five"])],
            [Part("0", reads: ["two"]), Part("1", reads: ["two"])],
            [Part("0", reads: ["two", "two"])],
            [Part("0", reads: ["two"], repartitioned: ["two": 2])],
            [Part("0", repartitioned: ["loop": 0], writes: ["loop"])],
            [Part("0", repartitioned: ["x": -1])],
            [Part("0", reads: (0..<4_100).map { String(repeating: "t", count: 245) + "\($0)" })],
        ]
        for topology in topologies {
            #expect(
                try join(topology).response.errorCode == ErrorCode.streamsInvalidTopology.rawValue)
        }
    }

    @Test("the first topology stays: an older epoch is stale, and any other difference is refused")
    func updates() throws {
        let world = try ConsumerScenario.ofStreams()
        var (a, b, c) = (StreamsClient("a"), StreamsClient("b"), StreamsClient("c"))
        try world.beat(&a) { $0.topology?.epoch = 1 }
        b.topology.removeLast()
        #expect(try world.beat(&b) { $0.topology?.epoch = 1 } == .invalidRequest)
        #expect(try world.beat(&c) { $0.topology?.epoch = 2 } == .invalidRequest)
        #expect(try world.beat(&b) == .noError && b.statuses == [0])
        c.topology.reverse()
        #expect(try world.beat(&c) { $0.topology?.epoch = 1 } == .noError)
    }

    @Test("topics are not created in the name of a member with another topology")
    func staleMember() throws {
        let world = try ConsumerScenario.ofStreams(topics: [("t", 2)])
        var (first, stale) = (StreamsClient("a").request, StreamsClient("b"))
        first.topology?.epoch = 1
        #expect(try world.send(first).missingTopics.count == 2)
        stale.topology = [Part("0", reads: ["t"])]
        for _ in 0..<2 {
            let answer = try world.send(stale.request)
            stale.take(answer.response)
            #expect(answer.missingTopics.isEmpty && stale.statuses == [0, 3])
        }
    }

    @Test(
        "tasks follow the topics: none while a source is gone, and fewer when it returns narrower")
    func changes() throws {
        let world = try ConsumerScenario.ofStreams(topics: [("t", 2)])
        var members = [StreamsClient("a")]
        members[0].topology = [Part("0", reads: ["t"])]
        try world.settle(&members)
        let epoch = members[0].epoch
        try world.create("unrelated", 1)
        try world.beat(&members[0])
        #expect(members[0].epoch == epoch)
        try world.grow("t", to: 3)
        try world.beat(&members[0])
        #expect(members[0].tasks(.active) == ["0_0", "0_1", "0_2"])
        try world.delete("t")
        try world.create("t", 1)
        try world.settle(&members)
        #expect(members[0].tasks(.active) == ["0_0"])
        try world.delete("t")
        try world.beat(&members[0])
        #expect(members[0].open.isEmpty && members[0].statuses == [1])
    }
}
