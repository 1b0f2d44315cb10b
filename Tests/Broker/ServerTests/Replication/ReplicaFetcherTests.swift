import ApusLogEngine
import ApusNetworking
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Synchronization
import Testing

@testable import ApusConnections
@testable import ApusMetadata
@testable import ApusReplication
@testable import ApusRequests
@testable import ApusSettings

/// Keeps a follower's requests, in their order, until the test answers them.
private final class Requests: Sendable {
    private let waiting = Mutex<[any Sendable]>([])

    struct Handler<Request: GuardedRequest>: RequestHandler {
        static var versions: ClosedRange<Int16> { Request.versions }
        let requests: Requests

        func handle(_ request: Request, _ call: Call<Request.Response>) {
            requests.waiting.withLock { $0.append((request, call)) }
        }
    }

    var isEmpty: Bool { waiting.withLock { $0.isEmpty } }

    /// Waits for the next request, which must be of this type.
    func next<Request: GuardedRequest>(
        _: Request.Type
    ) throws -> (request: Request, call: Call<Request.Response>) {
        try eventually { !isEmpty }
        let first = waiting.withLock { $0.removeFirst() }
        return try #require(first as? (Request, Call<Request.Response>))
    }
}

@Suite("A follower whose leader changes or goes silent")
final class ReplicaFetcherTests {
    private let lone: LonePartition
    private let clock = MovableClock(isFrozen: true)
    private let leader = Requests()
    /// Has another fetcher of the same leader.
    private let team = FetcherPlace.Team(size: 2)
    private let network: EventLoopGroup
    private let fetcher: LoopBound<ReplicaFetcher>

    init() throws {
        lone = try LonePartition()
        let (log, image) = (CollectedLog(), lone.image)
        let world = World(
            clock: clock, random: PosixRandom(), files: PosixFileSystem(),
            background: BackgroundThreads(), log: log)
        network = try EventLoopGroup(count: 1, world: world)
        let routes = [
            Route(Requests.Handler<FetchRequest>(requests: leader)),
            Route(Requests.Handler<ListOffsetsRequest>(requests: leader)),
        ]
        let router = ControllerRoutes.router(routes, image: { image }, access: nil, log: log)
        let address = try network.listen(
            on: Endpoint(host: "127.0.0.1", port: 0), name: "PLAINTEXT", options: ListenerOptions()
        ) { _ in router }.endpoint
        var endpoint = RegisterBrokerRecord.BrokerEndpoint()
        (endpoint.name, endpoint.host, endpoint.port) = ("PLAINTEXT", address.host, address.port)
        var broker = RegisterBrokerRecord()
        (broker.brokerId, broker.fenced, broker.endPoints) = (2, false, [endpoint])
        let view = CurrentView(
            ClusterView(
                image: try image.applying([.registerBroker(broker)], at: Offset(100), epoch: .zero),
                settings: lone.settings, replicas: LocalReplicas()))
        let peers = PeerNetwork(
            sockets: network, tls: nil, credentials: nil, random: PosixRandom(),
            log: RateLimitedLog(log))
        let loop = network.loops[0]
        fetcher = LoopBound(
            ReplicaFetcher(
                from: BrokerID(2), to: FetchingFollower(id: BrokerID(1), brokerEpoch: .none),
                at: FetcherPlace(0, in: team),
                view: view, network: peers, loop: loop, world: world
            ) { _ in }, on: loop)
    }

    deinit {
        fetcher.execute { $0.stop() }
        network.shutdown(drainMilliseconds: 0)
    }

    /// Broker 2 leads in the epoch, and the fetcher has acted on that.
    private func follow(in epoch: Int32) throws {
        try lone.elect(2, epoch: epoch, followers: [1])
        let followed = [(lone.partition, lone.partition.generation)]
        fetcher.execute { $0.update(following: followed, leaving: []) }
        network.loops[0].settle()
    }

    /// Waits for a Fetch and answers it without records. Returns what it asked for.
    @discardableResult
    private func answerFetch(_ code: ErrorCode = .noError) throws -> FetchRequest.FetchPartition {
        let (request, call) = try leader.next(FetchRequest.self)
        var response = FetchResponse()
        response.responses = [.init()]
        response.responses[0].topicId = lone.partition.topicID
        response.responses[0].partitions = [.init()]
        response.responses[0].partitions[0].errorCode = code.rawValue
        call.answer(response)
        return try #require(request.topics.first?.partitions.first)
    }

    /// Lets time pass, and returns whether the fetcher has a stream afterwards.
    private func isStreaming(after milliseconds: Int64) -> Bool {
        clock.advance(milliseconds: milliseconds)
        network.loops[0].settle()
        let result = Atomic(false)
        fetcher.execute { result.store($0.session.isStreaming, ordering: .relaxed) }
        network.loops[0].settle()
        return result.load(ordering: .relaxed)
    }

    @Test("gives up a stream 30 s after its last response")
    func silentStream() throws {
        try follow(in: 6)
        var response = FetchResponse()
        (response.sessionId, response.streamRequests) = (1, 0)
        try leader.next(FetchRequest.self).call.answer(response)
        let first = try leader.next(FetchRequest.self).call
        #expect(isStreaming(after: 10_000))

        response.streamRequests = 1
        first.answer(response)
        let receipt = try leader.next(FetchRequest.self)
        defer { receipt.call.answer(response) }
        #expect(receipt.request.streamResponses == 1)
        #expect(isStreaming(after: 29_000))
        #expect(!isStreaming(after: 1100))
    }

    @Test("says in its requests whether another fetcher of that leader is stalled")
    func besideStalledFetcher() throws {
        var other = FetcherPlace(1, in: team)
        other.note(.stalled)
        try follow(in: 6)
        let first = try leader.next(FetchRequest.self)
        #expect(first.request.hasStalledFetcher)
        other.note(.served)
        first.call.answer(FetchResponse())
        #expect(try !leader.next(FetchRequest.self).request.hasStalledFetcher)
    }

    @Test("counts as stalled from a whole tick without a response until the next one")
    func stalled() throws {
        let other = FetcherPlace(1, in: team)
        try follow(in: 6)
        let call = try leader.next(FetchRequest.self).call
        for isStalled in [false, true] {
            clock.advance(milliseconds: 1001)
            network.loops[0].settle()
            #expect(other.isAnotherStalled == isStalled)
        }
        call.answer(FetchResponse())
        try eventually { !other.isAnotherStalled }
    }

    @Test("counts as stalled while the leader refuses all its requests")
    func refused() throws {
        let other = FetcherPlace(1, in: team)
        var refusal = FetchResponse()
        refusal.errorCode = ErrorCode.clusterAuthorizationFailed.rawValue
        try follow(in: 6)
        for _ in 0..<2 {
            try leader.next(FetchRequest.self).call.answer(refusal)
            try eventually { isRetryDue }
            clock.advance(milliseconds: 1001)
            network.loops[0].settle()
        }
        #expect(other.isAnotherStalled)
        try answerFetch()
        try eventually { !other.isAnotherStalled }
    }

    private var isRetryDue: Bool {
        let result = Atomic(false)
        fetcher.execute { result.store($0.isRetryDue, ordering: .relaxed) }
        network.loops[0].settle()
        return result.load(ordering: .relaxed)
    }

    @Test("does not tell the next leader of records that it is truncating")
    func duringTruncation() throws {
        _ = try lone.partition.append(batch(["x"]), acks: 1, now: clock.wall())
        try lone.elect(3, epoch: 6, followers: [1])
        try lone.partition.truncate(in: lone.partition.generation) { _ in
            #expect(throws: Never.self) { try follow(in: 7) }
            return .zero
        }
        clock.advance(milliseconds: 100)
        #expect(try answerFetch().fetchOffset == 0)
    }

    @Test("does not act on a late ListOffsets response")
    func lateListOffsets() throws {
        try follow(in: 6)
        try answerFetch(.offsetOutOfRange)
        let late = try leader.next(ListOffsetsRequest.self).call
        try follow(in: 7)
        // In its own epoch, a log end above the follower's leads to a second ListOffsets.
        var response = ListOffsetsResponse()
        response.topics = [.init()]
        response.topics[0].partitions = [.init()]
        response.topics[0].partitions[0].offset = 5
        late.answer(response)
        for _ in 0..<2 { #expect(try answerFetch().currentLeaderEpoch == 7) }
    }
}
