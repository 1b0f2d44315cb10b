import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Synchronization
import Testing

@Suite("Heartbeats that take too long for an event loop")
struct LongHeartbeatTests {
    private final class CountedLane: BackgroundWork {
        private let inner = BackgroundThreads()
        let count = Mutex(0)

        func submit(to lane: BackgroundLane, _ job: @escaping @Sendable () -> Void) -> Bool {
            if lane == .coordinating { count.withLock { $0 += 1 } }
            return inner.submit(to: lane, job)
        }
    }

    private let lane = CountedLane()
    private let fixture: BrokerFixture
    private let client: TestClient
    private let topics = (0..<128).map { "t\($0)" }

    init() throws {
        fixture = try BrokerFixture(["offsets.topic.num.partitions=1"], background: lane)
        client = try fixture.connect()
        var creation = CreateTopicsRequest()
        creation.topics = topics.map { name in
            .with { ($0.name, $0.numPartitions, $0.replicationFactor) = (name, 1, 1) }
        }
        try #require(try client.call(creation).topics.allSatisfy { $0.errorCode == 0 })
        try eventually {
            _ = try client.call(FindCoordinatorRequest.with { $0.coordinatorKeys = ["g"] })
            let response = try client.call(
                ConsumerGroupDescribeRequest.with { $0.groupIds = ["g"] })
            return response.groups.first?.errorCode == ErrorCode.groupIdNotFound.rawValue
        }
    }

    /// The steps that have left the loops since the last call.
    private func longSteps() -> Int { lane.count.withLock { exchange(&$0, with: 0) } }

    private func heartbeat(epoch: Int32) -> ConsumerGroupHeartbeatRequest {
        .with { ($0.groupId, $0.memberId, $0.memberEpoch) = ("g", "a", epoch) }
    }

    private func join(_ topics: [String], pattern: String? = nil) throws
        -> ConsumerGroupHeartbeatResponse
    {
        var request = heartbeat(epoch: 0)
        (request.rebalanceTimeoutMs, request.topicPartitions) = (60_000, [])
        (request.subscribedTopicNames, request.subscribedTopicRegex) = (topics, pattern)
        return try client.call(request)
    }

    @Test("a large group leaves the loops while it may change", arguments: [false, true])
    func largeGroup(byPattern: Bool) throws {
        let joined = try byPattern ? join([], pattern: "t.*") : join(topics)
        #expect(joined.assignment?.topicPartitions.count == topics.count)
        #expect(longSteps() == 1)

        #expect(try client.call(heartbeat(epoch: joined.memberEpoch)).errorCode == 0)
        #expect(longSteps() == 0)

        try client.createTopic("another")
        #expect(try client.call(heartbeat(epoch: joined.memberEpoch)).errorCode == 0)
        #expect(longSteps() == 1)

        #expect(try client.call(heartbeat(epoch: -1)).errorCode == 0)
        #expect(longSteps() == 1)
    }

    @Test("a classic join leaves the loops only if the coordinator assigns many topics for it")
    func classicJoin() throws {
        func longSteps(joining group: String, _ topics: [String]) throws -> Int {
            let subscription = ConsumerProtocolSubscription.with { $0.topics = topics }
            var request = JoinGroupRequest()
            (request.groupId, request.protocolType) = (group, "consumer")
            (request.sessionTimeoutMs, request.rebalanceTimeoutMs) = (60_000, 60_000)
            request.protocols = [
                .with { ($0.name, $0.metadata) = ("range", subscription.versionPrefixed(0)) }
            ]
            // A new classic group delays its first rebalance, so only the member id is asked for there.
            let response = try client.call(request, version: group == "g" ? 3 : 9)
            #expect(!response.memberId.isEmpty)
            return self.longSteps()
        }
        #expect(try join(["t1"]).errorCode == 0)
        #expect(try longSteps(joining: "classic", topics) == 0)
        #expect(try longSteps(joining: "g", ["t1"]) == 0)
        #expect(try longSteps(joining: "g", topics) == 1)
        #expect(try longSteps(joining: "g", ["t1"]) == 1)
    }

    @Test("a small group stays on the loops")
    func smallGroup() throws {
        #expect(try join(["t1"]).assignment?.topicPartitions.count == 1)
        #expect(try client.call(heartbeat(epoch: -1)).errorCode == 0)
        #expect(longSteps() == 0)
    }

    @Test("large share groups and streams groups leave the loops too")
    func otherKinds() throws {
        var share = ShareGroupHeartbeatRequest()
        (share.groupId, share.memberId, share.subscribedTopicNames) = ("share", "a", topics)
        #expect(try client.call(share).errorCode == 0)
        #expect(longSteps() == 1)

        var streams = StreamsGroupHeartbeatRequest()
        (streams.groupId, streams.memberId, streams.rebalanceTimeoutMs) = ("streams", "a", 60_000)
        (streams.activeTasks, streams.standbyTasks, streams.warmupTasks) = ([], [], [])
        streams.topology = .with {
            $0.subtopologies = [.with { ($0.subtopologyId, $0.sourceTopics) = ("0", topics) }]
        }
        #expect(try client.call(streams).errorCode == 0)
        #expect(longSteps() == 1)
    }
}
