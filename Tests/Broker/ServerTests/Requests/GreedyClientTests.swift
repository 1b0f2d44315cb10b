import ApusPrimitives
import ApusSecurity
import ApusTestSupport
import ApusWireProtocol
import Testing

@Suite("What is cheap to send is cheap to refuse") struct GreedyClientTests {
    private let small = ["memory.max=67108864", "transaction.state.log.num.partitions=1"]

    @Test("a name with a long run of combining marks is not looked up")
    func marks() throws {
        let fixture = try SecureFixture()
        func name(_ marks: Int) -> String { "a" + String(repeating: "\u{301}", count: marks) }
        var request = DescribeGroupsRequest()
        request.groups = [name(30) + name(30)]
        #expect(try fixture.admin.call(request).groups.count == 1)
        request.groups = [name(31)]
        #expect(throws: FixtureError.self) { try fixture.admin.call(request) }
        _ = try fixture.connect().login(PlainLogin(user: name(31), password: Secret("x")))
        #expect(
            fixture.broker.log.all.count { $0.hasPrefix("warn") && $0.contains("combining marks") }
                == 2)
    }

    @Test("a very long name is not looked up for each of many partitions")
    func longName() throws {
        let fixture = try BrokerFixture()
        func describe(_ name: String) throws -> Int {
            var request = DescribeProducersRequest()
            request.topics = [.init()]
            (request.topics[0].name, request.topics[0].partitionIndexes) = (name, Array(0..<300))
            return try fixture.connect().call(request, version: 0).topics[0].partitions.count
        }
        #expect(try describe(String(repeating: "é", count: 120)) == 300)
        for letter in ["e\u{301}", "xyz"] {
            #expect(throws: FixtureError.self) {
                try describe(String(repeating: letter, count: 10_900))
            }
        }
    }

    @Test("sessions of followers push out the oldest when they name too much together")
    func followerSessions() throws {
        let fixture = try BrokerFixture(small)
        var topic = FetchRequest.FetchTopic()
        topic.topic = "none"
        topic.partitions = (0..<16_000).map { index in
            var partition = FetchRequest.FetchPartition()
            partition.partition = Int32(index)
            return partition
        }
        var request = FetchRequest()
        (request.replicaId, request.sessionEpoch, request.topics) = (99, 0, [topic])
        let client = try fixture.connect()
        let sessions = try (0..<2).map { _ in try client.call(request, version: 11).sessionId }
        (request.sessionId, request.sessionEpoch, request.topics) = (sessions[0], 1, [])
        #expect(
            try client.call(request, version: 11).errorCode
                == ErrorCode.fetchSessionIdNotFound.rawValue)
        (topic.topic, topic.partitions) = (String(repeating: "x", count: 250), [])
        (request.sessionId, request.topics) = (sessions[1], [topic])
        #expect(
            try client.call(request, version: 11).errorCode
                == ErrorCode.invalidTopicException.rawValue)
    }

    @Test("the Kelvin sign is no K: it has neither the password nor the rights of that user")
    func lookalike() throws {
        let fixture = try SecureFixture([
            "super.users=User:Kate", "sasl.scram.initial.user=\u{212a}ate",
            "sasl.scram.initial.password=x",
        ])
        let mechanism = try #require(ScramMechanism(name: "SCRAM-SHA-256"))
        #expect(try fixture.connect().login(mechanism, user: "Kate", "x").errorCode != 0)
        let other = try fixture.connect()
        #expect(try other.login(mechanism, user: "\u{212a}ate", "x").errorCode == 0)
        #expect(
            try other.call(creation("t")).topics[0].errorCode
                == ErrorCode.topicAuthorizationFailed.rawValue)
    }

    @Test("too many who have not logged in push out the oldest of them, and nobody who has")
    func strangers() throws {
        let fixture = try SecureFixture(small)
        let alice = try fixture.connect(as: "alice", "hers")
        let strangers = try (0...128).map { _ in
            let client = try fixture.connect()
            _ = try client.choose("SCRAM-SHA-256")
            return client
        }
        try eventually { strangers[0].hasAnswer }
        #expect(try alice.call(MetadataRequest()).brokers.count == 1)
        let long = "n,,n=a,r=" + String(repeating: "x", count: 10_000)
        #expect(try strangers[128].authenticate(long.utf8).errorCode != 0)
    }

    @Test("a request may name as much as there is memory for")
    func elements() throws {
        let fixture = try BrokerFixture(small)
        var request = ListGroupsRequest()
        request.statesFilter = Array(repeating: "", count: 30_000)
        #expect(try fixture.connect().call(request).groups.isEmpty)
        request.statesFilter.append("")
        #expect(throws: FixtureError.self) { try fixture.connect().call(request) }
    }

    @Test(
        "transactional ids have a share of the memory; those that are known go on, and are found by a pattern"
    )
    func transactionalIDs() throws {
        let fixture = try BrokerFixture(small)
        let client = try fixture.connect()
        func begin(_ id: String) throws -> Bool {
            var request = InitProducerIdRequest()
            (request.transactionalId, request.transactionTimeoutMs) = (id, 60_000)
            return try client.call(request, version: 4).errorCode == 0
        }
        var find = FindCoordinatorRequest()
        (find.key, find.keyType) = ("known", 1)
        try eventually { try client.call(find, version: 1).errorCode == 0 && begin("known") }
        let taken = try (0..<270).count {
            try begin("\($0)" + String(repeating: "x", count: 32_000))
        }
        #expect((250..<270).contains(taken))
        #expect(try begin("known"))
        var list = ListTransactionsRequest()
        list.transactionalIdPattern = "k.*"
        #expect(try client.call(list).transactionStates.map(\.transactionalId) == ["known"])
        try client.createTopic("t", partitions: 5)
        let known = TransactionalClient("known", timeout: 60_000, isSecondGeneration: false) { _ in
            try fixture.connect()
        }
        #expect(try known.begin() == 0 && known.add("t", [0, 1, 2, 3, 4]) == 0)
    }
}
