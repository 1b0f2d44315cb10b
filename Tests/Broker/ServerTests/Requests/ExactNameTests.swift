import ApusPrimitives
import ApusSecurity
import ApusTestSupport
import ApusWireProtocol
import Testing

@Suite("Names that differ only in their Unicode form are different names")
struct ExactNameTests {
    private let names = ["caf\u{E9}", "cafe\u{301}"]
    private var sorted: [ExactString] { names.map(\.exact).sorted() }
    private let settings = [
        "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
    ]

    private func find(_ keys: [String], type: Int8 = 0, _ client: TestClient) throws -> [Int16] {
        var request = FindCoordinatorRequest()
        (request.keyType, request.coordinatorKeys) = (type, keys)
        return try client.call(request).coordinators.map(\.errorCode)
    }

    @Test("two groups have their own offsets and settings, also after a restart")
    func groups() throws {
        let fixture = try BrokerFixture(settings)
        try fixture.connect().createTopic("t")
        #expect(try find(names, fixture.connect()) == [0, 0])
        for (index, name) in names.enumerated() {
            let group = try GroupClient(fixture, group: name)
            try eventually { try group.commit(Int64(index)) == 0 }
            let timeout = ("consumer.session.timeout.ms", "5000\(index)")
            #expect(try group.client.alter((32, name), [timeout]).code == .noError)
        }
        try fixture.restart()
        #expect(try names.map { try GroupClient(fixture, group: $0).committed() } == [0, 1])
        let client = try fixture.connect()
        #expect(try client.call(ListGroupsRequest()).groups.map(\.groupId.exact) == sorted)
        var describe = DescribeGroupsRequest()
        describe.groups = names
        #expect(try client.call(describe).groups.map(\.groupId).exactSet == names.exactSet)
        var configs = DescribeConfigsRequest()
        configs.resources = names.map { name in
            var resource = DescribeConfigsRequest.DescribeConfigsResource()
            (resource.resourceType, resource.resourceName) = (32, name)
            resource.configurationKeys = ["consumer.session.timeout.ms"]
            return resource
        }
        let values = try client.call(configs).results.flatMap(\.configs).map(\.value)
        #expect(values == ["50000", "50001"])
        var delete = DeleteGroupsRequest()
        delete.groupsNames = [names[0]]
        #expect(try client.call(delete).results.map(\.errorCode) == [0])
        #expect(
            try client.call(ListGroupsRequest()).groups.map(\.groupId.exact) == [names[1].exact])
    }

    @Test("two transactional ids do not fence each other")
    func transactionalIDs() throws {
        let fixture = try BrokerFixture(settings)
        let client = try fixture.connect()
        _ = try find(names, type: 1, client)
        let producers = try names.map { name in
            var request = InitProducerIdRequest()
            (request.transactionalId, request.transactionTimeoutMs) = (name, 60_000)
            var response = InitProducerIdResponse()
            try eventually {
                response = try client.call(request, version: 4)
                return response.errorCode == 0
            }
            return response.producerId
        }
        #expect(producers[0] != producers[1])
        var describe = DescribeTransactionsRequest()
        describe.transactionalIds = names
        #expect(try client.call(describe).transactionStates.map(\.producerId) == producers)
    }

    @Test("an ACL is for the bytes of its name or prefix")
    func rights() throws {
        let fixture = try SecureFixture(settings)
        let alice = try fixture.connect(as: "alice", "hers")
        func isAllowed(_ group: String) throws -> Bool {
            var request = HeartbeatRequest()
            request.groupId = group
            return try alice.call(request).errorCode != ErrorCode.groupAuthorizationFailed.rawValue
        }
        try fixture.allow("alice", .read, type: 3, names[0])
        #expect(try names.map(isAllowed) == [true, false])
        try fixture.allow("alice", .read, type: 3, "cafe", pattern: 4)
        #expect(try names.map(isAllowed) == [true, true])
        try fixture.allow("alice", .read, type: 3, names[0], pattern: 4, permission: 2)
        #expect(try names.map(isAllowed) == [false, true])
    }

    @Test("two SCRAM users have their own passwords")
    func users() throws {
        let fixture = try SecureFixture()
        let (mechanism, salt) = (ScramMechanism.allCases[0], Array("salt".utf8))
        var request = AlterUserScramCredentialsRequest()
        request.upsertions = names.enumerated().map { index, name in
            var user = AlterUserScramCredentialsRequest.ScramCredentialUpsertion()
            (user.name, user.mechanism, user.iterations) = (name, mechanism.rawValue, 4096)
            user.salt = Bytes(salt)
            user.saltedPassword = Bytes(
                mechanism.hash.stretch(Array("\(index)".utf8), salt: salt, iterations: 4096))
            return user
        }
        #expect(try fixture.admin.call(request).results.map(\.errorCode) == [0, 0])
        for (index, name) in names.enumerated() {
            #expect(try fixture.connect().login(mechanism, user: name, "\(index)").errorCode == 0)
        }
        let known = try fixture.admin.call(DescribeUserScramCredentialsRequest())
        #expect(known.results.map(\.user.exact) == sorted)
    }

    @Test("two client ids have their own quotas")
    func quotas() throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        var request = AlterClientQuotasRequest()
        request.entries = names.enumerated().map { index, name in
            var entry = AlterClientQuotasRequest.EntryData()
            (entry.entity, entry.ops) = ([.init()], [.init()])
            (entry.entity[0].entityType, entry.entity[0].entityName) = ("client-id", name)
            (entry.ops[0].key, entry.ops[0].value) = ("producer_byte_rate", Double(1 + index))
            return entry
        }
        #expect(try client.call(request).entries.map(\.errorCode) == [0, 0])
        var describe = DescribeClientQuotasRequest()
        describe.components = [.init()]
        (describe.components[0].entityType, describe.components[0].match) = ("client-id", names[1])
        #expect(try client.call(describe).entries?.flatMap(\.values).map(\.value) == [2])
    }

    @Test("the Kelvin sign does not name a topic with a K")
    func topics() throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        try client.createTopic("K")
        let code = try client.produce("\u{212A}", batch(["x"])).errorCode
        #expect(code == ErrorCode.unknownTopicOrPartition.rawValue)
        var delete = DeleteTopicsRequest()
        (delete.topicNames, delete.timeoutMs) = (
            ["\u{212A}", "K"], HangDeadline.requestMilliseconds
        )
        #expect(try client.call(delete, version: 5).responses.map(\.errorCode) == [code, 0])
    }
}
