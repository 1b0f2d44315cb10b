import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@Suite("Rights and quotas hold on every way to a topic") struct TopicRightsTests {
    private let denied = ErrorCode.topicAuthorizationFailed.rawValue
    private let unknown = ErrorCode.unknownTopicOrPartition.rawValue

    private func ask(_ client: TestClient, for name: String) throws -> Int16? {
        var request = MetadataRequest()
        request.topics = [.init()]
        request.topics?[0].name = name
        return try client.call(request).topics.first?.errorCode
    }

    /// Allows every user one mutation, and the next in an hour.
    private func limitMutations(_ client: TestClient) throws {
        var request = AlterClientQuotasRequest()
        request.entries = [.init()]
        (request.entries[0].entity, request.entries[0].ops) = ([.init()], [.init()])
        request.entries[0].entity[0].entityType = "user"
        request.entries[0].entity[0].entityName = nil
        request.entries[0].ops[0].key = "controller_mutation_rate"
        request.entries[0].ops[0].value = 1.0 / 3600
        try eventually { try client.call(request).entries.map(\.errorCode) == [0] }
    }

    @Test("a pattern matches the topics that the user may describe", arguments: [false, true])
    func pattern(allowsEveryone: Bool) throws {
        let fixture = try SecureFixture([
            "offsets.topic.num.partitions=1", "allow.everyone.if.no.acl.found=\(allowsEveryone)",
        ])
        try fixture.admin.createTopic("t1", partitions: 1)
        try fixture.admin.createTopic("t2", partitions: 2)
        if !allowsEveryone {
            try fixture.allow("alice", .read, type: 3, "g")
            try fixture.allow("alice", .read, "t1")
        }
        let alice = try fixture.connect(as: "alice", "hers")
        var find = FindCoordinatorRequest()
        find.coordinatorKeys = ["g"]
        try eventually { try alice.call(find).coordinators.first?.errorCode == 0 }
        var join = ConsumerGroupHeartbeatRequest()
        (join.groupId, join.memberId, join.rebalanceTimeoutMs) = ("g", "a", 60_000)
        (join.subscribedTopicRegex, join.topicPartitions) = ("t.*", [])
        var response = ConsumerGroupHeartbeatResponse()
        try eventually {
            response = try alice.call(join, version: 1)
            return [0, denied].contains(response.errorCode)
        }
        let partitions = response.assignment?.topicPartitions.flatMap(\.partitions)
        #expect(partitions?.count == (allowsEveryone ? 3 : 1))
    }

    @Test("deletion by name needs Describe too, and deletion by id does not")
    func deletion() throws {
        let fixture = try SecureFixture()
        let id = try fixture.admin.call(creation("t")).topics[0].topicId
        let alice = try fixture.connect(as: "alice", "hers")
        func delete(_ name: String?, _ id: UUID128 = .zero, version: Int16 = 6) throws
            -> DeleteTopicsResponse.DeletableTopicResult
        {
            var request = DeleteTopicsRequest()
            request.timeoutMs = HangDeadline.requestMilliseconds
            if version < 6 {
                request.topicNames = [name ?? ""]
            } else {
                request.topics = [.init()]
                (request.topics[0].name, request.topics[0].topicId) = (name, id)
            }
            return try #require(try alice.call(request, version: version).responses.first)
        }
        #expect(try delete(nil, id).name == nil)
        try fixture.allow("alice", .describe, "*")
        #expect(try delete(nil, id).name == "t")
        #expect(try delete("t").errorCode == denied)
        #expect(try delete("missing").errorCode == unknown)
        try fixture.allow("alice", .delete, "t")
        try fixture.allow("alice", .describe, "t", permission: 2)
        #expect(try delete("t").errorCode == denied)
        #expect(try delete("t", version: 5).errorCode == denied)
        #expect(try delete(nil, id).errorCode == 0)
    }

    @Test("a missing topic is denied only if it would be created", arguments: [false, true])
    func missingTopic(createsTopics: Bool) throws {
        let fixture = try SecureFixture(["auto.create.topics.enable=\(createsTopics)"])
        try fixture.allow("alice", .describe, "new")
        let alice = try fixture.connect(as: "alice", "hers")
        #expect(try ask(alice, for: "new") == (createsTopics ? denied : unknown))
    }

    @Test("automatic creation counts against the client's mutation rate, internal topics do not")
    func automaticCreation() throws {
        let fixture = try BrokerFixture(["offsets.topic.num.partitions=1"])
        let client = try fixture.connect()
        try limitMutations(client)
        #expect(try ask(client, for: "a") == 0)
        #expect(try ask(client, for: "b") == unknown)
        #expect(try ask(client, for: "__consumer_offsets") == 0)
    }

    @Test("the mutation rate holds on the controller's listener")
    func controllerListener() throws {
        let cluster = try ClusterFixture(of: 1)
        try cluster.start([1])
        try limitMutations(cluster.connect(to: 1))
        let client = try cluster.connect(toControllerOf: 1)
        func create(_ name: String) throws -> Int16 {
            try client.call(creation(name)).topics[0].errorCode
        }
        try eventually { try create("a") == 0 }
        #expect(try create("b") == ErrorCode.throttlingQuotaExceeded.rawValue)
        #expect(try create("__consumer_offsets") == 0)
    }
}
