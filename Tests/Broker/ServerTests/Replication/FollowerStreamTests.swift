import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusReplication
@testable import ApusRequests

/// The test is broker 2. It is in sync for the topic "live", and not for "old".
@Suite("A leader streams to a follower") final class FollowerStreamTests {
    private let topics: [String: LonePartition]
    private let handler: FetchHandler
    private let fixture: HandlerFixture
    private let client: TestClient
    private var session: Int32 = 0
    private var epoch: Int32 = 0
    private var responses: Int64 = -1
    private var correlation: Int32 = 0

    private var live: LonePartition { get throws { try #require(topics["live"]) } }

    init() throws {
        topics = ["live": try LonePartition(), "old": try LonePartition()]
        try topics["live"]?.elect(1, epoch: 6, followers: [2])
        try topics["old"]?.elect(1, epoch: 6, lagging: [2])
        handler = try FetchHandler.leading(topics, maxBytes: 1 << 20)
        fixture = try HandlerFixture(handler)
        client = try fixture.connect()
    }

    /// As a broker that stops. A session and its partitions refer to each other until it ends.
    deinit { handler.longPolls.end() }

    private func request(_ named: [String: Int64]) -> FetchRequest {
        var request = FetchRequest()
        (request.replicaId, request.sessionId, request.sessionEpoch) = (2, session, epoch)
        (request.maxWaitMs, request.streamResponses) = (600_000, responses)
        request.topics = named.flatMap { fetchRequest($0.key, from: $0.value).topics }
        epoch += 1
        return request
    }

    /// Afterwards the first record of "live" is confirmed.
    private func open(window: Int32 = 1 << 20) throws {
        var offer = request(["live": 0, "old": 0])
        offer.streamWindowBytes = window
        let response = try client.call(offer, version: 12)
        try #require(response.streamRequests == 0)
        (session, responses) = (response.sessionId, 0)
        correlation = try client.send(request([:]), version: 12)
        try append()
        try #require(try batches() == ["live": [0]])
        try confirm(["live": 1])
        try eventually { (try? live.partition.highWatermark) == Offset(1) }
    }

    private func confirm(_ named: [String: Int64]) throws {
        _ = try client.send(request(named), version: 12)
    }

    private func append(to topic: String = "live", bytes: Int = 1) throws {
        let records = try batch([String(repeating: "x", count: bytes)])
        _ = try topics[topic]?.partition.append(records, acks: 1, now: PosixClock().wall())
    }

    private func receive() throws -> FetchResponse {
        responses += 1
        return try client.receive(FetchRequest.self, version: 12, correlation: correlation)
    }

    /// The base offsets in the next response, by topic.
    private func batches() throws -> [String: [Int64]] {
        var found: [String: [Int64]] = [:]
        for topic in try receive().responses {
            guard case .bytes(let records)? = topic.partitions[0].records, !records.isEmpty else {
                continue
            }
            var batches = RecordBatches(records)
            while let batch = try batches.next() {
                found[topic.topic, default: []].append(batch.header.baseOffset.rawValue)
            }
            #expect(found[topic.topic]?.first == topic.partitions[0].streamOffset)
        }
        return found
    }

    /// The response to another request would come after anything that the stream has sent.
    private func requireSilence() throws {
        for _ in 0..<2 { _ = try client.call(fetchRequest("live", from: 0), version: 12) }
    }

    @Test("records do not wait for requests, and count only once they are confirmed")
    func sendsAhead() throws {
        try open()
        for offset: Int64 in 1...3 {
            try append()
            #expect(try batches() == ["live": [offset]])
        }
        try confirm(["live": 2])
        try requireSilence()
        #expect(try live.partition.highWatermark == Offset(2))
    }

    @Test("it stops at the window, and goes on after the last whole batch")
    func window() throws {
        try open(window: 1000)
        try append(bytes: 2000)
        #expect(try batches() == ["live": [1]])
        for _ in 0..<4 { try append(bytes: 300) }
        try requireSilence()
        try confirm(["live": 2])
        #expect(try batches() == ["live": [2, 3]] && batches() == ["live": [4]])
        try requireSilence()
    }

    @Test("a live partition goes ahead of a backlog")
    func backlog() throws {
        try open()
        for _ in 0..<3 { try append(to: "old", bytes: 300_000) }
        #expect(try batches() == ["old": [0]])
        try append()
        #expect(try batches() == ["live": [1]])
        try confirm(["old": 1])
        #expect(try batches()["old"]?.first == 1)
    }

    @Test("a partition that starts over gets one response, as with a plain fetch")
    func startOver() throws {
        try open()
        try append()
        #expect(try batches() == ["live": [1]])
        var again = request(["live": 1])
        again.forgottenTopicsData = [.with { ($0.topic, $0.partitions) = ("live", [0]) }]
        _ = try client.send(again, version: 12)
        #expect(try batches() == ["live": [1]])
        try append()
        try requireSilence()
        try confirm(["live": 2])
        #expect(try batches() == ["live": [2]])
    }

    @Test("an error is sent once")
    func lostLeadership() throws {
        try open()
        try live.elect(3, epoch: 7, followers: [1, 2])
        let codes = try receive().responses.flatMap(\.partitions).map(\.errorCode)
        #expect(codes.count { $0 != 0 } == 1)
        try confirm([:])
        try requireSilence()
    }

    @Test("a receipt for more than was sent ends the connection and the session")
    func falseReceipt() throws {
        try open()
        responses = 9
        try confirm([:])
        #expect(client.isClosedByPeer())
        #expect(try live.partition.withState { $0.followers.all.isEmpty })
    }

    @Test("a broker that stops says that the session is over")
    func stop() throws {
        try open()
        handler.longPolls.end()
        #expect(try receive().errorCode == ErrorCode.fetchSessionIdNotFound.rawValue)
    }
}
