import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import LogCore
import Testing

@testable import ApusMetadata
@testable import ApusReplication
@testable import ApusRequests
@testable import ApusServer
@testable import ApusSettings

/// A consumer with a session of the topics "a", "b" and "c", at a broker that only serves fetches.
private final class SessionScene {
    static let names = ["a", "b", "c"]

    let lone: [LonePartition]
    let sessions = FetchSessions(limit: 9) { _, _ in }
    let client: TestClient
    private let fixture: HandlerFixture
    private let view: CurrentView
    private var id: Int32 = 0
    private var epoch: Int32 = 0

    init(world: World = .posix(log: CollectedLog())) throws {
        lone = try Self.names.map { _ in try LonePartition() }
        var replicas = LocalReplicas()
        for (name, one) in zip(Self.names, lone) { replicas.partitions[name] = [one.partition] }
        let view = CurrentView(
            ClusterView(image: lone[0].image, settings: lone[0].settings, replicas: replicas))
        self.view = view
        let polls = LongPolls(view)
        let followers = FollowerSessions(
            view: view, longPolls: polls, world: world, limit: 0, maxBytes: 1000
        ) { _, _ in }
        fixture = try HandlerFixture(
            FetchHandler(
                view: view, sessions: sessions, followers: followers, longPolls: polls,
                world: world, maxBytes: 1000))
        client = try fixture.connect()
    }

    func open() throws -> FetchResponse {
        let response = try client.call(next(naming: Self.names.map { ($0, 0) }), version: 12)
        id = response.sessionId
        return response
    }

    func next(naming named: [(String, Int64)] = [], wait: Int32 = 0) -> FetchRequest {
        var request = FetchRequest()
        (request.sessionId, request.sessionEpoch) = (id, epoch)
        (request.minBytes, request.maxWaitMs) = (1, wait)
        request.topics = named.flatMap { fetchRequest($0.0, from: $0.1).topics }
        epoch += 1
        return request
    }

    /// Sends a fetch that waits longer than the test may take, and returns once it waits.
    func poll(naming named: [(String, Int64)] = []) throws -> Int32 {
        let correlation = try client.send(next(naming: named, wait: 600_000), version: 12)
        // The only loop answers this after it has parked the first.
        _ = try fixture.connect().call(fetchRequest("a", from: 0), version: 12)
        return correlation
    }

    func receive(_ correlation: Int32) throws -> FetchResponse {
        try client.receive(FetchRequest.self, version: 12, correlation: correlation)
    }

    /// The topics that the next fetch would read.
    func planned() throws -> [String] {
        try sessions.begin(next(), world: .posix(log: CollectedLog())).targets.map(\.topic)
    }

    func append(to index: Int) throws {
        _ = try lone[index].partition.append(batch(["x"]), acks: 1, now: PosixClock().wall())
    }

    /// Deletes all topics as a broker does: it publishes the new view, then retires the partitions.
    func deleteTopics() {
        view.publish(
            ClusterView(image: lone[0].image, settings: lone[0].settings, replicas: LocalReplicas())
        )
        for one in lone { one.partition.step(.retired(isDeleted: true)) }
    }

    var waiterCounts: [Int] { lone.map { $0.partition.withState { $0.consumers.all.count } } }
}

@Suite("Partitions of a consumer's session in which nothing happens")
struct QuietPartitionTests {
    @Test("a fetch reads only the partitions that have changed")
    func onlyChanges() throws {
        let scene = try SessionScene()
        _ = try scene.open()
        #expect(try scene.planned() == [])
        try scene.append(to: 1)
        #expect(try scene.planned() == ["b"])
        let news = try scene.client.call(scene.next(), version: 12)
        #expect(news.responses.map(\.topic) == ["b"])
        #expect(
            try scene.client.call(scene.next(naming: [("b", 1)]), version: 12).responses.isEmpty)
        #expect(try scene.planned() == [])
    }

    @Test("a fetch waits although it reads no partition, and a record ends the wait")
    func waiting() throws {
        let scene = try SessionScene()
        _ = try scene.open()
        let correlation = try scene.poll()
        try scene.append(to: 2)
        let response = try scene.receive(correlation)
        #expect(response.responses.map(\.topic) == ["c"])
        #expect(response.responses.first?.partitions[0].records?.count ?? 0 > 0)
    }

    @Test("a new leader of a quiet partition ends the wait")
    func leaderChange() throws {
        let scene = try SessionScene()
        _ = try scene.open()
        let correlation = try scene.poll()
        try scene.lone[0].elect(2, epoch: 6, followers: [1])
        let codes = try scene.receive(correlation).responses.map { $0.partitions[0].errorCode }
        #expect(codes == [ErrorCode.notLeaderOrFollower.rawValue])
    }

    @Test("deleting all topics of the session ends the wait")
    func deletedTopicsEndWait() throws {
        let scene = try SessionScene()
        _ = try scene.open()
        let correlation = try scene.poll()
        scene.deleteTopics()
        let codes = try scene.receive(correlation).responses.map { $0.partitions[0].errorCode }
        let unknown = ErrorCode.unknownTopicOrPartition.rawValue
        #expect(codes == [unknown, unknown, unknown])
    }

    @Test("a newer request of the session ends the wait of an older one")
    func superseded() throws {
        let scene = try SessionScene()
        _ = try scene.open()
        let older = try scene.poll()
        let newer = try scene.client.send(scene.next(wait: 600_000), version: 12)
        #expect(try scene.receive(older).responses.isEmpty)
        try scene.append(to: 0)
        #expect(try scene.receive(newer).responses.map(\.topic) == ["a"])
    }

    @Test("a partition is left alone after its first change, when forgotten, and when closed")
    func watchesEnd() throws {
        let scene = try SessionScene()
        _ = try scene.open()
        #expect(scene.waiterCounts == [1, 1, 1])
        try scene.append(to: 0)
        #expect(scene.waiterCounts == [0, 1, 1])
        var (forget, topic) = (scene.next(), FetchRequest.ForgottenTopic())
        (topic.topic, topic.partitions) = ("b", [0])
        forget.forgottenTopicsData = [topic]
        _ = try scene.client.call(forget, version: 12)
        #expect(scene.waiterCounts == [0, 0, 1])
        var close = scene.next()
        close.sessionEpoch = -1
        _ = try scene.client.call(close, version: 12)
        #expect(scene.waiterCounts == [0, 0, 0])
    }

    @Test("a session that forgets most of its quiet partitions frees their memory")
    func shrinkingSession() throws {
        let lone = try LonePartition()
        let targets = (0..<1000 as Range<Int32>).map { number in
            FetchTarget(
                topic: "t", topicID: .zero, partition: number, fetchOffset: Offset(0), maxBytes: 1,
                currentLeaderEpoch: -1)
        }
        var watched: [Int: QuietPartition] = [:]
        for (index, target) in targets.enumerated() {
            let watch = QuietWatch(session: 1, target.identity) { _ in }
            watched[index] = QuietPartition(target, of: lone.partition, watch: watch)
        }
        var partitions = SessionPartitions(targets)
        var released: [QuietPartition] = []
        partitions.finish(
            sent: targets, hadData: targets.map { _ in false }, watched: watched,
            released: &released)
        partitions.update(changed: [], forgotten: Array(targets.dropFirst()), released: &released)
        // The dictionary is private, and only its capacity shows the memory that it holds.
        let stored = Mirror(reflecting: partitions).descendant("quiet")
        let found = stored as? [FetchTarget.Identity: QuietPartition]
        let quiet = try #require(found)
        #expect(quiet.values.map(\.target.partition) == [0])
        #expect(quiet.capacity < 100)
    }

    @Test("deleted records and the number of fetches are reported for a quiet partition")
    func logStartAndMeter() throws {
        let fixture = try BrokerFixture(["metrics.listener=127.0.0.1:0"])
        let client = try fixture.connect()
        try client.createTopic("t")
        _ = try client.produce("t", batch(["x"]))
        var request = fetchRequest("t", from: 1)
        request.sessionEpoch = 0
        request.sessionId = try client.call(request, version: 12).sessionId
        request.topics = []
        for epoch in 1...3 as ClosedRange<Int32> {
            request.sessionEpoch = epoch
            #expect(try client.call(request, version: 12).responses.isEmpty)
        }
        let meter = try #require(fixture.broker.view.now.partition("t", 0).meter)
        try eventually {
            var traffic = Traffic()
            traffic.add(meter)
            return traffic[.fetches] == 4
        }
        var part = DeleteRecordsRequest.DeleteRecordsPartition()
        part.offset = 1
        var topic = DeleteRecordsRequest.DeleteRecordsTopic()
        (topic.name, topic.partitions) = ("t", [part])
        var delete = DeleteRecordsRequest()
        (delete.topics, delete.timeoutMs) = ([topic], 30_000)
        _ = try client.call(delete, version: 2)
        request.sessionEpoch = 4
        let response = try client.call(request, version: 12)
        #expect(response.responses.first?.partitions[0].logStartOffset == 1)
    }
}

@Suite("Fetches whose partitions take long to read") struct SlowFetchTests {
    /// Every reading is `step` milliseconds after the one before.
    private final class SteppingClock: ApusPrimitives.Clock {
        private let step: Int64
        private let readings = Guarded<Int64>(0)

        init(step: Int64) { self.step = step }

        func monotonic() -> MonotonicTime {
            readings.withLock { count in
                count += 1
                return MonotonicTime(nanoseconds: count * step * 1_000_000)
            }
        }
        func wall() -> Timestamp { PosixClock().wall() }
        func pause(milliseconds _: Int64) {}
    }

    private final class CountedWork: BackgroundWork {
        let count = Guarded(0)
        private let work = World.posix(log: CollectedLog()).background

        func submit(to lane: BackgroundLane, _ job: @escaping @Sendable () -> Void) -> Bool {
            count.withLock { $0 += 1 }
            return work.submit(to: lane, job)
        }
    }

    private final class HeldWork: BackgroundWork {
        let jobs = Guarded<[@Sendable () -> Void]>([])

        func submit(to _: BackgroundLane, _ job: @escaping @Sendable () -> Void) -> Bool {
            jobs.withLock { $0.append(job) }
            return true
        }
    }

    @Test("it does not wait for records if its client has left meanwhile")
    func clientLeaves() throws {
        let (posix, work) = (World.posix(log: CollectedLog()), HeldWork())
        let scene = try SessionScene(
            world: World(
                clock: SteppingClock(step: 5), random: posix.random, files: posix.files,
                background: work, log: posix.log))
        let correlation = try scene.poll(naming: SessionScene.names.map { ($0, 0) })
        scene.client.endSending()
        try eventually { work.jobs.withLock { !$0.isEmpty } }
        for job in work.jobs.withLock({ exchange(&$0, with: []) }) { job() }
        #expect(try scene.receive(correlation).responses.map(\.topic) == SessionScene.names)
    }

    @Test("only a slow one leaves the loop, with the same response", arguments: [0, 5] as [Int64])
    func leavesLoop(millisecondsAPartition: Int64) throws {
        let (posix, work) = (World.posix(log: CollectedLog()), CountedWork())
        let scene = try SessionScene(
            world: World(
                clock: SteppingClock(step: millisecondsAPartition), random: posix.random,
                files: posix.files, background: work, log: posix.log))
        for index in [0, 2] { try scene.append(to: index) }
        let topics = try scene.open().responses
        #expect(topics.map(\.topic) == SessionScene.names)
        #expect(topics.map { $0.partitions[0].records?.count ?? 0 > 0 } == [true, false, true])
        #expect(work.count.withLock { $0 } == (millisecondsAPartition == 0 ? 0 : 1))
    }
}
