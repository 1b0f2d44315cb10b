import ApusNetworking
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusReplication
@testable import ApusRequests
@testable import ApusServer
@testable import ApusSettings

/// A consumer without a session, at a broker that only serves fetches. Each topic has one partition.
private final class Scene {
    static let names = ["a", "b", "c", "d", "e"]

    let lone: [LonePartition]
    let client: TestClient
    private let fixture: HandlerFixture

    init() throws {
        let world = World.posix(log: CollectedLog())
        lone = try Self.names.map { _ in try LonePartition() }
        var replicas = LocalReplicas()
        for (name, one) in zip(Self.names, lone) { replicas.partitions[name] = [one.partition] }
        let view = CurrentView(
            ClusterView(image: lone[0].image, settings: lone[0].settings, replicas: replicas))
        let polls = LongPolls(view)
        let followers = FollowerSessions(
            view: view, longPolls: polls, world: world, limit: 0, maxBytes: 1000
        ) { _, _ in }
        fixture = try HandlerFixture(
            FetchHandler(
                view: view, sessions: FetchSessions(limit: 0) { _, _ in }, followers: followers,
                longPolls: polls, world: world, maxBytes: 1000))
        client = try fixture.connect()
    }

    static func request(_ named: [(String, Int64)], wait: Int32 = 0) -> FetchRequest {
        var request = FetchRequest()
        (request.minBytes, request.maxWaitMs) = (1, wait)
        request.topics = named.flatMap { fetchRequest($0.0, from: $0.1).topics }
        return request
    }

    /// Sends a fetch that waits longer than the test may take, and returns once it waits.
    func poll(_ named: [(String, Int64)]) throws -> Int32 {
        let correlation = try client.send(Self.request(named, wait: 600_000), version: 12)
        // The only loop answers this after it has parked the first.
        _ = try fresh(fetchRequest("a", from: 0), version: 12)
        return correlation
    }

    /// The response on a new connection, for which the broker remembers nothing.
    func fresh(_ request: FetchRequest, version: Int16) throws -> FetchResponse {
        try fixture.connect().call(request, version: version)
    }

    func append(to index: Int) throws {
        _ = try lone[index].partition.append(batch(["x"]), acks: 1, now: PosixClock().wall())
    }

    var waiterCounts: [Int] { lone.map { $0.partition.withState { $0.consumers.all.count } } }
}

extension FetchResponse {
    /// All that a consumer is told, as text.
    fileprivate var lines: [String] {
        ["\(errorCode) \(sessionId)"]
            + responses.flatMap { topic in
                topic.partitions.map {
                    "\(topic.topic) \($0.partitionIndex) \($0.errorCode) \($0.highWatermark) "
                        + "\($0.lastStableOffset) \($0.logStartOffset) \($0.records?.count ?? -1) "
                        + "\($0.abortedTransactions?.count ?? -1) \($0.preferredReadReplica)"
                }
            }
    }

    fileprivate var topicsWithRecords: [String] {
        responses.filter { $0.partitions[0].records?.count ?? 0 > 0 }.map(\.topic)
    }
}

@Suite("A consumer that names all its partitions in each fetch")
struct ImplicitSessionTests {
    private let all = Scene.names.map { ($0, Int64(0)) }

    @Test("gets the responses that a new connection gets", arguments: [4, 11, 12] as [Int16])
    func sameResponses(version: Int16) throws {
        let scene = try Scene()
        var (ends, state) = ([Int64](repeating: 0, count: all.count), UInt64(version))
        func random(_ bound: Int) -> Int {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return Int(state >> 33) % bound
        }
        for step in 0..<120 {
            var named = all.indices.map { ($0 + step) % all.count }.map {
                (Scene.names[$0], ends[$0])
            }
            let index = random(all.count)
            switch random(12) {
            case 0...2: try scene.append(to: index)
            case 3: named.remove(at: index)
            case 4: named.append(named[index])
            case 5: named[index].1 = Int64(random(20))
            case 6: named.insert(("unknown", 0), at: index)
            case 7:
                _ = try scene.lone[index].partition.deleteRecords(before: Offset(ends[index]))
                scene.lone[index].partition.wakeAll()
            default: break
            }
            var request = Scene.request(named)
            request.isolationLevel = Int8(step / 25 % 2)
            if random(4) == 0 { request.maxBytes = 1 }
            let response = try scene.client.call(request, version: version)
            #expect(
                try response.lines == scene.fresh(request, version: version).lines, "step \(step)")
            for topic in response.responses
            where topic.partitions[0].errorCode == 0 && random(3) > 0 {
                ends[try #require(Scene.names.firstIndex(of: topic.topic))] =
                    topic.partitions[0].highWatermark
            }
        }
    }

    @Test("has its quiet partitions watched instead of read, until it names them no more")
    func watched() throws {
        let scene = try Scene()
        _ = try scene.client.call(Scene.request(all), version: 12)
        #expect(scene.waiterCounts == [1, 1, 1, 1, 1])
        _ = try scene.client.call(Scene.request(Array(all[1...])), version: 12)
        #expect(scene.waiterCounts == [0, 1, 1, 1, 1])
    }

    @Test("is woken by a record or a new leader of a quiet partition")
    func woken() throws {
        let scene = try Scene()
        _ = try scene.client.call(Scene.request(all), version: 12)
        var correlation = try scene.poll(all)
        try scene.append(to: 2)
        var response = try scene.client.receive(
            FetchRequest.self, version: 12, correlation: correlation)
        #expect(
            response.responses.map(\.topic) == Scene.names && response.topicsWithRecords == ["c"])

        correlation = try scene.poll(all.map { $0.0 == "c" ? ("c", 1) : $0 })
        try scene.lone[0].elect(2, epoch: 6, followers: [1])
        response = try scene.client.receive(
            FetchRequest.self, version: 12, correlation: correlation)
        let codes = response.responses.map { $0.partitions[0].errorCode }
        #expect(codes == [ErrorCode.notLeaderOrFollower.rawValue, 0, 0, 0, 0])
    }

    @Test("may send a second fetch while the first one waits, and both get the record")
    func pipelined() throws {
        let scene = try Scene()
        _ = try scene.client.call(Scene.request(all), version: 12)
        let correlations = [try scene.poll(all), try scene.poll(all.reversed())]
        try scene.append(to: 3)
        for correlation in correlations {
            let response = try scene.client.receive(
                FetchRequest.self, version: 12, correlation: correlation)
            #expect(response.responses.count == all.count && response.topicsWithRecords == ["d"])
        }
    }

    @Test("leaves no watch behind when its connection closes")
    func closed() throws {
        let fixture = try BrokerFixture()
        var client: TestClient? = try fixture.connect()
        try client?.createTopic("t", partitions: 3)
        var request = FetchRequest()
        request.topics = (0..<3).flatMap { fetchRequest("t", from: 0, partition: $0).topics }
        _ = try client?.call(request, version: 12)
        let partition = try fixture.broker.view.now.partition("t", 2)
        #expect(partition.withState { $0.consumers.all.count } == 1)
        client = nil
        try eventually { partition.withState { $0.consumers.all.isEmpty } }
    }
}
