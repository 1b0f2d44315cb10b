import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@Suite("Clients may do what access rules allow") struct AccessTests {
    private let notAllowed = ErrorCode.topicAuthorizationFailed.rawValue
    private let fixture: SecureFixture
    private let alice: TestClient

    init() throws {
        fixture = try SecureFixture()
        try fixture.admin.createTopic("orders")
        alice = try fixture.connect(as: "alice", "hers")
    }

    @Test("writing: not without leave, which counts at once")
    func write() throws {
        #expect(try alice.produce("orders", batch(["x"])).errorCode == notAllowed)
        try fixture.allow("alice", .write, "orders")
        #expect(try alice.produce("orders", batch(["x"])).errorCode == 0)
        let bob = try fixture.connect(as: "bob", "his")
        #expect(try bob.produce("orders", batch(["x"])).errorCode == notAllowed)
    }

    @Test(
        "a connection that has written loses the permission at once, and the denial is logged",
        arguments: [Int16(9), 13])
    func revocation(version: Int16) throws {
        try fixture.admin.createTopic("other")
        var all = MetadataRequest()
        all.topics = nil
        let topics = try fixture.admin.call(all).topics
        /// In the order of the names.
        func codes(_ names: String...) throws -> [Int16?] {
            var request = produceRequest("", .empty)
            request.topicData = try names.map { name in
                var data = produceRequest(name, try batch([name])).topicData[0]
                data.topicId = try #require(topics.first { $0.name == name }).topicId
                return data
            }
            let answers = try alice.call(request, version: version).responses
            return request.topicData.map { data in
                answers.first { $0.name == data.name || $0.topicId == data.topicId }?
                    .partitionResponses.first?.errorCode
            }
        }
        try fixture.allow("alice", .write, "orders")
        #expect(try codes("orders") + codes("orders") == [0, 0])
        #expect(try codes("other", "orders") + codes("other") == [notAllowed, 0, notAllowed])

        var filter = DeleteAclsRequest.DeleteAclsFilter()
        (filter.resourceTypeFilter, filter.resourceNameFilter) = (2, "orders")
        (filter.principalFilter, filter.hostFilter) = (nil, nil)
        (filter.patternTypeFilter, filter.operation, filter.permissionType) = (1, 1, 1)
        var deletion = DeleteAclsRequest()
        deletion.filters = [filter]
        #expect(try fixture.admin.call(deletion).filterResults.first?.matchingAcls.count == 1)
        #expect(try codes("orders") + codes("orders") == [notAllowed, notAllowed])
        #expect(fixture.broker.log.all.count { $0.contains("lacks Write on Topic 'orders'") } == 2)
        #expect(try fixture.admin.values("orders", from: 0) == ["orders", "orders", "orders"])
    }

    @Test("the permission for a topic is none for a transactional id")
    func transactionalID() throws {
        try fixture.allow("alice", .write, "orders")
        try fixture.allow("alice", .write, type: 5, "hers")
        let codes = try [nil, "his", "hers", "his"].map { (id: String?) in
            var request = produceRequest("orders", try batch(["x"]))
            request.transactionalId = id
            return try alice.call(request, version: 9).responses[0].partitionResponses[0].errorCode
        }
        let denied = ErrorCode.transactionalIdAuthorizationFailed.rawValue
        #expect(codes == [0, denied, 0, denied])
    }

    @Test("a rule for names that begin alike, and a denial that counts over it")
    func prefixAndDenial() throws {
        try fixture.admin.createTopic("orders.secret")
        try fixture.allow("alice", .write, "ord", pattern: 4)
        #expect(try alice.produce("orders.secret", batch(["x"])).errorCode == 0)
        try fixture.allow("alice", .write, "orders.secret", permission: 2)
        #expect(try alice.produce("orders.secret", batch(["x"])).errorCode == notAllowed)
        #expect(try alice.produce("orders", batch(["x"])).errorCode == 0)
    }

    @Test("reading: of each topic in a request the answer is its own")
    func read() throws {
        try fixture.admin.createTopic("open")
        #expect(try fixture.admin.produce("open", batch(["seen"])).errorCode == 0)
        try fixture.allow("alice", .read, "open")
        var request = fetchRequest("open", from: 0)
        request.topics += fetchRequest("orders", from: 0).topics
        request.maxWaitMs = 600_000
        request.minBytes = 1 << 20
        let answer = try alice.call(request, version: 12)
        let codes = answer.responses.map { ($0.topic, $0.partitions[0].errorCode) }
        #expect(codes.first { $0.0 == "open" }?.1 == 0)
        #expect(codes.first { $0.0 == "orders" }?.1 == notAllowed)
        #expect(try alice.values("open", from: 0) == ["seen"])
    }

    @Test("topics that may not be described are not there, and none is made by asking")
    func metadata() throws {
        var all = MetadataRequest()
        all.topics = nil
        #expect(try alice.call(all).topics.isEmpty)
        try fixture.allow("alice", .describe, "orders")
        all.includeTopicAuthorizedOperations = true
        let seen = try alice.call(all).topics
        #expect(seen.map(\.name) == ["orders"])
        #expect(seen.first?.topicAuthorizedOperations == 1 << 8)
        try fixture.allow("alice", .describe, "new")
        var topic = MetadataRequest.MetadataRequestTopic()
        topic.name = "new"
        var one = MetadataRequest()
        one.topics = [topic]
        #expect(try alice.call(one).topics.first?.errorCode == notAllowed)
        try fixture.allow("alice", .create, "new")
        try eventually { try alice.call(one).topics.first?.errorCode == 0 }
    }

    @Test(
        "of several missing topics, those are made that may be",
        arguments: [Int16(0), 12])
    func partialCreation(version: Int16) throws {
        func codes(_ names: String...) throws -> [String: Int16] {
            var request = MetadataRequest()
            request.topics = names.map { name in
                var topic = MetadataRequest.MetadataRequestTopic()
                topic.name = name
                return topic
            }
            let topics = try alice.call(request, version: version).topics
            return Dictionary(uniqueKeysWithValues: topics.map { ($0.name ?? "", $0.errorCode) })
        }
        try fixture.allow("alice", .describe, "new", pattern: 4)
        try fixture.allow("alice", .create, "new1")
        let expected: [String: Int16] = ["new1": 0, "new2": notAllowed, "other": notAllowed]
        #expect(try codes("new1", "new2", "other") == expected)
        #expect(try codes("other") == ["other": notAllowed])
    }

    @Test(
        "an unknown id beside a name deletes nothing, and Delete on the cluster counts for topics")
    func deletion() throws {
        func code(_ id: UUID128) throws -> Int16? {
            var topic = DeleteTopicsRequest.DeleteTopicState()
            (topic.name, topic.topicId) = ("orders", id)
            var request = DeleteTopicsRequest()
            (request.topics, request.timeoutMs) = ([topic], HangDeadline.requestMilliseconds)
            return try alice.call(request, version: 6).responses.first?.errorCode
        }
        #expect(try code(UUID128(high: 7, low: 7)) == ErrorCode.invalidRequest.rawValue)
        #expect(try code(.zero) == notAllowed)
        try fixture.allow("alice", .delete, type: 4, "kafka-cluster")
        #expect(try code(.zero) == 0)
    }

    @Test("only who may describe the cluster hears what else he may do with it")
    func clusterOperations() throws {
        var request = DescribeClusterRequest()
        request.includeClusterAuthorizedOperations = true
        try fixture.allow("alice", .create, type: 4, "kafka-cluster")
        #expect(try alice.call(request).clusterAuthorizedOperations == 0)
        try fixture.allow("alice", .describe, type: 4, "kafka-cluster")
        let createAndDescribe: Int32 = 1 << 5 | 1 << 8
        #expect(try alice.call(request).clusterAuthorizedOperations == createAndDescribe)
    }

    @Test("groups and the cluster itself have rules of their own")
    func others() throws {
        var heartbeat = HeartbeatRequest()
        heartbeat.groupId = "g"
        #expect(
            try alice.call(heartbeat).errorCode == ErrorCode.groupAuthorizationFailed.rawValue)
        try fixture.allow("alice", .read, type: 3, "g")
        #expect(
            try alice.call(heartbeat).errorCode != ErrorCode.groupAuthorizationFailed.rawValue)
        var creation = CreateTopicsRequest()
        var topic = CreateTopicsRequest.CreatableTopic()
        (topic.name, topic.numPartitions, topic.replicationFactor) = ("mine", 1, 1)
        creation.topics = [topic]
        #expect(try alice.call(creation).topics.first?.errorCode == notAllowed)
        try fixture.allow("alice", .create, type: 4, "kafka-cluster")
        #expect(try alice.call(creation).topics.first?.errorCode == 0)
        var rules = DescribeAclsRequest()
        (rules.resourceTypeFilter, rules.patternTypeFilter) = (1, 1)
        (rules.operation, rules.permissionType) = (1, 1)
        (rules.resourceNameFilter, rules.principalFilter, rules.hostFilter) = (nil, nil, nil)
        #expect(try alice.call(rules).errorCode == ErrorCode.clusterAuthorizationFailed.rawValue)
        #expect(try fixture.admin.call(rules).resources.count == 2)
    }

    /// U+212A is the sign for Kelvin, which Swift takes for a K. No topic has it in its name.
    @Test("another spelling of a name is no way around a denial")
    func otherSpelling() throws {
        try fixture.admin.createTopic("Kunden-1")
        try fixture.allow("alice", .write, "*")
        #expect(try alice.produce("Kunden-1", batch(["x"])).errorCode == 0)
        try fixture.allow("alice", .write, "Kunden-", pattern: 4, permission: 2)
        #expect(try alice.produce("Kunden-1", batch(["x"])).errorCode == notAllowed)
        let code = try alice.produce("\u{212A}unden-1", batch(["x"])).errorCode
        #expect(code == ErrorCode.unknownTopicOrPartition.rawValue)
    }

    @Test("an empty list, which asks for all in old versions, shows no more than a new one")
    func oldMetadata() throws {
        #expect(try alice.call(MetadataRequest(), version: 0).topics.isEmpty)
        var all = DescribeTopicPartitionsRequest()
        all.responsePartitionLimit = 1
        let answer = try alice.call(all)
        #expect(answer.topics.isEmpty && answer.nextCursor == nil)
    }

    @Test(
        "who may not see a topic hears so of its committed offset, and starts no fetch session with it"
    )
    func refusalsInWords() throws {
        try fixture.allow("alice", .read, type: 3, "g")
        var topic = OffsetFetchRequest.OffsetFetchRequestTopics()
        (topic.name, topic.partitionIndexes) = ("orders", [0])
        var group = OffsetFetchRequest.OffsetFetchRequestGroup()
        (group.groupId, group.topics) = ("g", [topic])
        var request = OffsetFetchRequest()
        request.groups = [group]
        let find = { () -> [Int16] in
            let answer = try self.alice.call(request, version: 8).groups.first
            return answer?.topics.flatMap(\.partitions).map(\.errorCode) ?? []
        }
        var key = FindCoordinatorRequest()
        key.coordinatorKeys = ["g"]
        try eventually { try alice.call(key).coordinators.first?.errorCode == 0 }
        try eventually { try find() == [notAllowed] }
        var fetch = fetchRequest("orders", from: 0)
        fetch.sessionEpoch = 0
        #expect(try alice.call(fetch, version: 12).sessionId == 0)
    }

    @Test("rules are taken away by filters, and are there after a restart")
    func removal() throws {
        try fixture.allow("alice", .write, "orders")
        try fixture.allow("alice", .read, "orders")
        var filter = DeleteAclsRequest.DeleteAclsFilter()
        (filter.resourceTypeFilter, filter.patternTypeFilter) = (2, 1)
        (filter.resourceNameFilter, filter.operation, filter.permissionType) = ("orders", 4, 1)
        (filter.principalFilter, filter.hostFilter) = (nil, nil)
        var request = DeleteAclsRequest()
        request.filters = [filter]
        let taken = try fixture.admin.call(request).filterResults.first?.matchingAcls
        #expect(taken?.map(\.principal) == ["User:alice"])
        #expect(try alice.produce("orders", batch(["x"])).errorCode == notAllowed)
        try fixture.broker.restart()
        let again = try fixture.connect(as: "alice", "hers")
        #expect(try again.produce("orders", batch(["x"])).errorCode == notAllowed)
        #expect(try again.values("orders", from: 0) == [])
    }

    @Test("without an authorizer there are no rules to be made")
    func disabled() throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        var request = CreateAclsRequest()
        request.creations = [.init()]
        #expect(
            try client.call(request).results.first?.errorCode
                == ErrorCode.securityDisabled.rawValue)
    }
}
