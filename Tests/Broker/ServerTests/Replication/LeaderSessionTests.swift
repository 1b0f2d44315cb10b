import ApusMetadata
import ApusNetworking
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Dispatch
import Testing

@testable import ApusReplication
@testable import ApusRequests

/// What a follower tells its leader, and what a leader tells a follower.
@Suite("Fetch sessions of followers (KIP-227)") struct LeaderSessionTests {
    private static let (first, second) = (id(0), id(1))
    private static func id(_ index: Int32) -> TopicPartition {
        TopicPartition(topic: "t", partition: PartitionIndex(index))
    }

    /// The logs of a follower, and the session that it is in.
    private struct Follower {
        var session = LeaderSession()
        var ends: [TopicPartition: Int64] = [first: 0, second: 0]
        var topicID = TopicID(high: 0, low: 7)

        mutating func next() -> (number: Int, request: FetchRequest)? {
            let (ends, topicID) = (ends, topicID)
            return session.nextRequest(all: ends.keys) { id in
                ends[id].map {
                    LeaderSession.Position(
                        topicID: topicID, epoch: LeaderEpoch(1), end: Offset($0), start: .zero,
                        lastEpoch: .none)
                }
            }
        }

        mutating func ask() throws -> (number: Int, request: FetchRequest) {
            let next = next()
            return try #require(next)
        }

        /// Asks for everything, and gets a session.
        mutating func open() throws -> Int {
            let (number, request) = try ask()
            #expect(request.sessionEpoch == 0 && request.partitions == [0, 1])
            var response = FetchResponse()
            response.sessionId = 5
            session.answered(request, with: response)
            return number
        }

        mutating func append(_ id: TopicPartition, upTo end: Int64) {
            ends[id] = end
            session.note(id)
        }
    }

    @Test("in a stream, what is on its way counts after a confirmation, and not after a new start")
    func stream() throws {
        var follower = Follower()
        var (number, offer) = try follower.ask()
        offer.streamWindowBytes = 1
        var response = FetchResponse.with { ($0.sessionId, $0.streamRequests) = (5, 0) }
        follower.session.answered(offer, with: response)
        #expect(try follower.ask().request.streamResponses == 0)

        let position = LeaderSession.Position(
            topicID: follower.topicID, epoch: LeaderEpoch(1), end: Offset(3), start: .zero,
            lastEpoch: .none)
        follower.session.note(Self.second)
        for id in [Self.first, Self.second] { follower.session.confirm(id, at: position) }
        let request = try follower.ask().request
        #expect(request.topics.flatMap(\.partitions).map(\.fetchOffset) == [3, 0])
        #expect(request.forgottenTopicsData.flatMap(\.partitions) == [1])

        response.streamRequests = 1
        number = follower.session.streamed(response) ?? -1
        let found = [Self.first, Self.second].map {
            follower.session.relevance(of: $0, inAnswerTo: number)
        }
        #expect(found == [.full(position), .none])
        response.sessionId = 7
        #expect(follower.session.streamed(response) == nil)
        #expect(try follower.ask().request.streamResponses == 1)
    }

    @Test("after the first request each names what has changed, and no more")
    func changes() throws {
        var follower = Follower()
        _ = try follower.open()
        for epoch in 1...2 as ClosedRange<Int32> {
            let quiet = try follower.ask().request
            #expect(quiet.sessionId == 5 && quiet.sessionEpoch == epoch)
            #expect(quiet.partitions.isEmpty && quiet.forgottenTopicsData.isEmpty)
        }
        follower.append(Self.second, upTo: 4)
        // Looked at, and the same.
        follower.session.note(Self.first)
        let changed = try follower.ask().request
        #expect(changed.partitions == [1] && changed.topics[0].partitions[0].fetchOffset == 4)
        follower.ends[Self.first] = nil
        follower.session.note(Self.first)
        let left = try follower.ask().request
        #expect(left.partitions.isEmpty && left.forgottenTopicsData.map(\.partitions) == [[0]])
    }

    @Test("without partitions there is nothing to ask, and with new ones all starts over")
    func nothing() throws {
        var follower = Follower()
        _ = try follower.open()
        follower.ends = [:]
        for id in [Self.first, Self.second] { follower.session.note(id) }
        let last = try follower.ask().request
        #expect(last.forgottenTopicsData.count == 1)
        let none = follower.next()
        #expect(none == nil)
        follower.append(Self.first, upTo: 3)
        let again = try follower.ask().request
        // The leader is told which session it can forget.
        #expect(again.sessionEpoch == 0 && again.sessionId == 5 && again.partitions == [0])
    }

    @Test("a leader that gives no session is told everything each time")
    func refused() throws {
        var follower = Follower()
        let request = try follower.ask().request
        follower.session.answered(request, with: FetchResponse())
        for _ in 0..<2 {
            let next = try follower.ask().request
            #expect(next.sessionEpoch == -1 && next.partitions == [0, 1])
        }
        #expect(!follower.session.isOpen)
    }

    @Test("an answer counts as far as its leader knew what the follower has")
    func relevance() throws {
        var follower = Follower()
        _ = try follower.open()
        let (held, _) = try follower.ask()
        let unknown = follower.session.relevance(of: Self.id(9), inAnswerTo: held)
        #expect(unknown == .none)
        guard case .full = follower.session.relevance(of: Self.first, inAnswerTo: held) else {
            Issue.record("the leader knew it")
            return
        }
        follower.append(Self.first, upTo: 3)
        guard case .late = follower.session.relevance(of: Self.first, inAnswerTo: held) else {
            Issue.record("the log has more by now")
            return
        }
        let (urgent, _) = try follower.ask()
        let overtaken = follower.session.relevance(of: Self.first, inAnswerTo: held)
        #expect(overtaken == .none)
        guard case .full = follower.session.relevance(of: Self.first, inAnswerTo: urgent) else {
            Issue.record("the second request said it")
            return
        }
    }

    @Test("a topic that has taken another one's name is a new one to the leader")
    func sameName() throws {
        var follower = Follower()
        _ = try follower.open()
        follower.topicID = TopicID(high: 0, low: 8)
        follower.session.note(Self.first)
        let next = try follower.ask().request
        #expect(next.forgottenTopicsData.map(\.topicId) == [TopicID(high: 0, low: 7)])
        #expect(next.topics.map(\.topicId) == [TopicID(high: 0, low: 8)])
    }
}

extension FetchRequest {
    fileprivate var partitions: [Int32] { topics.flatMap { $0.partitions.map(\.partition) } }
}

@Suite("A leader's answers in a follower's session", .serialized) struct FollowerSessionTests {
    /// A fetch of a broker that has no process at the moment.
    private func fetch(
        by follower: Int, _ positions: [(topic: String, offset: Int64)], session: Int32 = 0,
        epoch: Int32, maxWaitMs: Int32 = 0
    ) -> FetchRequest {
        var request = FetchRequest()
        request.replicaId = Int32(follower)
        (request.sessionId, request.sessionEpoch) = (session, epoch)
        (request.maxWaitMs, request.minBytes) = (maxWaitMs, 1)
        request.topics = positions.map { name, offset in
            fetchRequest(name, from: offset).topics[0]
        }
        return request
    }

    @Test("tell what is new, wait where nothing is, and belong to one connection")
    func session() throws {
        let cluster = try ClusterFixture(of: 3)
        try cluster.start([1, 2, 3])
        let leader = try cluster.fill("a", ["x"])
        let follower = leader % 3 + 1
        cluster.stop(follower)
        let client = try cluster.connect(to: leader)
        func call(_ request: FetchRequest) throws -> FetchResponse {
            try client.call(request, version: 12)
        }
        let opened = try call(fetch(by: follower, [("a", 1)], epoch: 0))
        #expect(opened.sessionId != 0 && opened.responses.map(\.topic) == ["a"])
        let session = opened.sessionId
        func next(_ epoch: Int32, _ positions: [(String, Int64)] = []) -> FetchRequest {
            fetch(by: follower, positions, session: session, epoch: epoch, maxWaitMs: 15_000)
        }
        let held = try client.send(next(1), version: 12)
        let producer = try cluster.connect(to: leader)
        try eventually {
            try producer.call(
                produceRequest("a", batch(["y"]), acks: 1), version: 9
            ).responses[0].partitionResponses[0].errorCode == 0
        }
        let news = try client.receive(FetchRequest.self, version: 12, correlation: held)
        let part = try #require(news.responses.first { $0.topic == "a" }?.partitions.first)
        #expect(part.errorCode == 0 && (part.records?.count ?? 0) > 0)
        // A second request ends the wait of the first.
        let waiting = try client.send(next(2, [("a", 2)]), version: 12)
        let urgent = try client.send(next(3, [("a", 0)]), version: 12)
        _ = try client.receive(FetchRequest.self, version: 12, correlation: waiting)
        let again = try client.receive(FetchRequest.self, version: 12, correlation: urgent)
        #expect((again.responses.first?.partitions.first?.records?.count ?? 0) > 0)
        #expect(try call(next(9)).errorCode == ErrorCode.invalidFetchSessionEpoch.rawValue)
        let other = try cluster.connect(to: leader).call(next(4), version: 12)
        #expect(other.errorCode == ErrorCode.fetchSessionIdNotFound.rawValue)
    }

    @Test("hold each request for its own time, whatever the one before it waited for")
    func deadlines() throws {
        let lone = try LonePartition()
        try lone.elect(1, epoch: 6, followers: [2])
        let handler = try FetchHandler.leading(["a": lone])
        let fixture = try HandlerFixture(handler)
        defer { withExtendedLifetime(fixture) { handler.longPolls.end() } }
        let client = try fixture.connect()
        let session = try client.call(fetch(by: 2, [("a", 0)], epoch: 0), version: 12).sessionId
        let start = PosixClock().monotonic()
        // Each request ends the wait of the one before.
        let held = try zip([1, 2, 3] as [Int32], [600_000, 20, 150] as [Int32]).map { epoch, wait in
            try client.send(
                fetch(by: 2, [], session: session, epoch: epoch, maxWaitMs: wait), version: 12)
        }
        for one in held { _ = try client.receive(FetchRequest.self, version: 12, correlation: one) }
        #expect(PosixClock().monotonic().milliseconds(since: start) >= 150)
    }

    @Test(
        "follow a topic that is created again, and a partition that takes a forgotten one's place")
    func replaced() throws {
        let (old, new, other) = (try LonePartition(), try LonePartition(), try LonePartition())
        for lone in [old, new, other] { try lone.elect(1, epoch: 6, followers: [2]) }
        for lone in [new, other] {
            _ = try lone.partition.append(batch(["x"]), acks: 1, now: PosixClock().wall())
        }
        let handler = try FetchHandler.leading(["a": old, "b": other])
        let fixture = try HandlerFixture(handler)
        defer { withExtendedLifetime(fixture) { handler.longPolls.end() } }
        let client = try fixture.connect()
        let session = try client.call(fetch(by: 2, [("a", 0)], epoch: 0), version: 12).sessionId
        func filled(_ request: FetchRequest) throws -> [String] {
            try client.call(request, version: 12).responses.flatMap { topic in
                topic.partitions.filter { $0.records?.count ?? 0 > 0 }.map { _ in topic.topic }
            }
        }
        var replicas = handler.view.now.replicas
        replicas.partitions["a"] = [new.partition]
        handler.view.publish(
            ClusterView(image: new.image, settings: new.settings, replicas: replicas))
        #expect(try filled(fetch(by: 2, [("a", 0)], session: session, epoch: 1)) == ["a"])
        var swap = fetch(by: 2, [("b", 0), ("b", 0)], session: session, epoch: 2)
        swap.forgottenTopicsData = [.init()]
        (swap.forgottenTopicsData[0].topic, swap.forgottenTopicsData[0].partitions) = ("a", [0])
        #expect(try filled(swap) == ["b"])
    }

    @Test("bring the records of a partition whose election came while a request was read")
    func electedMeanwhile() throws {
        let (late, led) = (try LonePartition(), try LonePartition())
        try late.elect(2, epoch: 6, followers: [1])
        try led.elect(1, epoch: 6, followers: [2])
        _ = try led.partition.append(batch(["x"]), acks: 1, now: PosixClock().wall())
        // The request moves the high watermark of the second partition, when it has read the first.
        let election = Election(of: late)
        led.partition.park(election)
        let handler = try FetchHandler.leading(["late": late, "led": led])
        let fixture = try HandlerFixture(handler)
        defer { withExtendedLifetime(fixture) { handler.longPolls.end() } }
        let client = try fixture.connect()
        let opened = try client.call(
            fetch(by: 2, [("late", 0), ("led", 1)], epoch: 0), version: 12)
        try #require(late.partition.isLeading)
        _ = try late.partition.append(batch(["y"]), acks: 1, now: PosixClock().wall())
        let next = fetch(by: 2, [], session: opened.sessionId, epoch: 1)
        let part = try client.call(next, version: 12).responses.first { $0.topic == "late" }
        #expect((part?.partitions.first?.records?.count ?? 0) > 0)
    }

    @Test("bring in one round all that another loop appends in one turn")
    func oneRound() throws {
        let (first, second) = (try LonePartition(), try LonePartition())
        for lone in [first, second] { try lone.elect(1, epoch: 6, followers: [2]) }
        let producers = try EventLoopGroup(count: 1, world: .posix(log: CollectedLog()))
        defer { producers.shutdown(drainMilliseconds: 0) }
        let handler = try FetchHandler.leading(["a": first, "b": second], loops: producers.loops)
        let fixture = try HandlerFixture(handler)
        defer { withExtendedLifetime(fixture) { handler.longPolls.end() } }
        let (follower, other) = (try fixture.connect(), try fixture.connect())
        func settle() throws {
            for _ in 0..<3 { _ = try other.call(fetchRequest("a", from: 0), version: 12) }
        }
        let opened = try follower.call(fetch(by: 2, [("a", 0), ("b", 0)], epoch: 0), version: 12)
        let held = try follower.send(
            fetch(by: 2, [], session: opened.sessionId, epoch: 1, maxWaitMs: 60_000), version: 12)
        try settle()
        let (appended, goOn) = (DispatchSemaphore(value: 0), DispatchSemaphore(value: 0))
        let deadline = DispatchTime.now() + .seconds(HangDeadline.seconds)
        let batches = [(first.partition, try batch(["x"])), (second.partition, try batch(["y"]))]
        producers.loops[0].execute {
            for (partition, records) in batches {
                _ = try? partition.append(records, acks: 1, now: PosixClock().wall())
                appended.signal()
                _ = goOn.wait(timeout: deadline)
            }
        }
        for _ in batches {
            try #require(appended.wait(timeout: deadline) == .success)
            try settle()
            goOn.signal()
        }
        let news = try follower.receive(FetchRequest.self, version: 12, correlation: held)
        let filled = news.responses.filter { ($0.partitions.first?.records?.count ?? 0) > 0 }
        #expect(filled.map(\.topic) == ["a", "b"])
    }
}

extension FetchHandler {
    static func leading(
        _ topics: [String: LonePartition], loops: [any EventLoop] = [], maxBytes: Int = 1000
    ) throws -> FetchHandler {
        var replicas = LocalReplicas()
        for (name, lone) in topics { replicas.partitions[name] = [lone.partition] }
        let any = try #require(topics.values.first)
        let view = CurrentView(
            ClusterView(image: any.image, settings: any.settings, replicas: replicas))
        let (polls, world) = (LongPolls(view), World.posix(log: CollectedLog()))
        return FetchHandler(
            view: view, sessions: FetchSessions(limit: 1) { _, _ in },
            followers: FollowerSessions(
                view: view, longPolls: polls, world: world, limit: 1, maxBytes: maxBytes,
                loops: loops
            ) { _, _ in }, longPolls: polls, world: world, maxBytes: maxBytes)
    }
}

/// Makes broker 1 the leader when it is woken. `@unchecked Sendable`: a `LonePartition` has constants only.
private final class Election: PartitionWaiter, @unchecked Sendable {
    private let lone: LonePartition

    init(of lone: LonePartition) { self.lone = lone }
    func wake(at _: Int) { try? lone.elect(1, epoch: 7, followers: [2]) }
}
