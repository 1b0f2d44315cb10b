import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@Suite("Deleting the transaction log")
struct TransactionLogDeletionTests {
    private static let name = "__transaction_state"
    private static let settings = [
        "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
    ]
    private static let refused = ErrorCode.policyViolation.rawValue

    private func delete(_ names: [String], by client: TestClient) throws
        -> [DeleteTopicsResponse.DeletableTopicResult]
    {
        var request = DeleteTopicsRequest()
        (request.topicNames, request.timeoutMs) = (names, HangDeadline.requestMilliseconds)
        return try client.call(request, version: 5).responses
    }

    @Test("it is refused while a transaction is open, by name and by id, and allowed afterwards")
    func openTransaction() throws {
        let fixture = try BrokerFixture(Self.settings)
        let client = try fixture.connect()
        for topic in ["t", "other"] { try client.createTopic(topic) }
        let producer = TransactionalClient("id") { _ in try fixture.connect() }
        #expect(try producer.begin() == 0)
        #expect(try producer.send(["x"], to: "t", 0) == 0)

        let results = try delete([Self.name, "other"], by: client)
        #expect(results.map(\.name) == ["other", Self.name])
        #expect(results.map(\.errorCode) == [0, Self.refused])
        #expect(results.last?.errorMessage?.contains("a transaction is open") == true)

        var metadata = MetadataRequest()
        metadata.topics = nil
        let known = try client.call(metadata).topics.first { $0.name == Self.name }
        var target = DeleteTopicsRequest.DeleteTopicState()
        target.topicId = try #require(known).topicId
        var byID = DeleteTopicsRequest()
        (byID.topics, byID.timeoutMs) = ([target], HangDeadline.requestMilliseconds)
        #expect(try client.call(byID).responses.map(\.errorCode) == [Self.refused])

        #expect(try producer.end(commit: true) == 0)
        try eventually { try delete([Self.name], by: client).map(\.errorCode) == [0] }
        #expect(try client.committedValues("t").values == ["x"])
    }

    @Test("every broker refuses it, whichever one coordinates the transaction")
    func otherCoordinator() throws {
        let cluster = try ClusterFixture(of: 3, Self.settings)
        try cluster.start([1, 2, 3])
        try cluster.connect(to: 1).createTopic("t", partitions: 1, replicas: 3)
        let producer = TransactionalClient(
            anyNode: { 1 }, connect: { try cluster.connect(to: Int($0)) })
        #expect(try producer.begin() == 0)
        #expect(try producer.send(["x"], to: "t", 0) == 0)
        for node in 1...3 {
            let client = try cluster.connect(to: node)
            try eventually { try client.partitions(of: Self.name).count == 1 }
            let result = try delete([Self.name], by: client).first
            #expect(result?.errorMessage?.contains("a transaction is open") == true)
        }
    }
}
