import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@Suite("Clients are held to their quotas") struct QuotaTests {
    private let fixture: SecureFixture
    private let large = String(repeating: "x", count: 100_000)

    init() throws {
        fixture = try SecureFixture(["allow.everyone.if.no.acl.found=true"])
        try fixture.admin.createTopic("t")
    }

    private func alice() throws -> TestClient { try fixture.connect(as: "alice", "hers") }

    private func set(
        _ key: String, _ value: Double, for type: String = "user", _ name: String = "alice"
    ) throws {
        var request = AlterClientQuotasRequest()
        request.entries = [.init()]
        (request.entries[0].entity, request.entries[0].ops) = ([.init()], [.init()])
        request.entries[0].entity[0].entityType = type
        request.entries[0].entity[0].entityName = name
        request.entries[0].ops[0].key = key
        request.entries[0].ops[0].value = value
        #expect(try fixture.admin.call(request).entries.map(\.errorCode) == [0])
    }

    @Test(
        "a producer is answered at once, and its next request waits for as long as the answer says")
    func producer() throws {
        try set("producer_byte_rate", 50_000)
        let (alice, clock) = (try alice(), PosixClock())
        let began = clock.monotonic()
        let delay = try alice.call(produceRequest("t", batch([large])), version: 9).throttleTimeMs
        #expect((1...2000).contains(delay))
        #expect(
            try fixture.admin.call(produceRequest("t", batch([large])), version: 9).throttleTimeMs
                == 0)
        _ = try alice.call(MetadataRequest())
        #expect(clock.monotonic().milliseconds(since: began) >= delay)
    }

    @Test(
        "a connection that has produced is held to a quota that changes, and to that of its client id"
    )
    func changes() throws {
        try set("producer_byte_rate", 1e9)
        let alice = try alice()
        func delay(_ client: TestClient) throws -> Int32 {
            try client.call(produceRequest("t", batch([large])), version: 9).throttleTimeMs
        }
        #expect(try [delay(alice), delay(alice)] == [0, 0])
        try set("producer_byte_rate", 1000)
        #expect(try delay(alice) > 30_000)

        try set("producer_byte_rate", 1000, for: "client-id", "slow")
        #expect(try delay(fixture.admin) == 0)
        let request = try produceRequest("t", batch([large]))
        let frame = try #require(request.frame(version: 9, correlationID: 7, clientID: "slow"))
        for case .bytes(let bytes) in frame { try fixture.admin.send(raw: bytes) }
        let answer = try fixture.admin.receive(ProduceRequest.self, version: 9, correlation: 7)
        #expect(answer.throttleTimeMs > 30_000)
    }

    @Test("new connections do not let a producer go on without end")
    func reconnecting() throws {
        try set("producer_byte_rate", 100)
        #expect(try alice().produce("t", batch([large])).errorCode == 0)
        #expect(throws: FixtureError.self) { try alice().produce("t", batch([large])) }
        #expect(try fixture.admin.values("t", from: 0) == [large])
    }

    @Test("a consumer in debt gets no records, not on a new connection either")
    func consumer() throws {
        try set("consumer_byte_rate", 1000)
        #expect(try fixture.admin.produce("t", batch([large])).errorCode == 0)
        #expect(try alice().values("t", from: 0) == [large])
        let answer = try alice().call(fetchRequest("t", from: 0, maxWaitMs: 60_000), version: 12)
        #expect(answer.throttleTimeMs > 30_000)
        #expect(answer.responses[0].partitions[0].records?.count ?? 0 == 0)
    }

    @Test("time in handlers counts against request_percentage")
    func time() throws {
        try set("request_percentage", 0.001)
        let alice = try alice()
        try eventually { try alice.call(MetadataRequest()).throttleTimeMs > 0 }
    }

    @Test("who has made too many partitions is refused, or delayed if it knows no such refusal")
    func mutations() throws {
        try set("controller_mutation_rate", 0.01)
        #expect(try alice().call(creation("a", partitions: 2)).topics[0].errorCode == 0)
        let refused = try alice().call(creation("b"))
        #expect(refused.topics[0].errorCode == ErrorCode.throttlingQuotaExceeded.rawValue)
        #expect(refused.throttleTimeMs > 100_000)
        let old = try alice().call(creation("b"), version: 5)
        #expect(old.topics[0].errorCode == 0 && old.throttleTimeMs > 200_000)
    }

    @Test("connections beyond the rate of their address are closed")
    func connections() throws {
        try set("connection_creation_rate", 1, for: "ip", "127.0.0.1")
        let clients = try (0..<20).map { _ in try fixture.connect() }
        #expect(clients.contains { (try? $0.call(ApiVersionsRequest(), version: 0)) == nil })
        #expect(try fixture.admin.call(DescribeClientQuotasRequest()).entries?.count == 1)
    }
}
