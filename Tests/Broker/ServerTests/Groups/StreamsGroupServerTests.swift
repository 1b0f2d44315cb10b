import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@Suite("Streams groups, over the wire")
struct StreamsGroupServerTests {
    private let settings = [
        "offsets.topic.num.partitions=1", "group.streams.initial.rebalance.delay.ms=0",
        "group.streams.assignment.interval.ms=0",
    ]

    /// A member joins "g" with a topology that reads "t" and has the changelog "log".
    private func join(replicas: Int16 = 0) -> StreamsGroupHeartbeatRequest {
        var log = StreamsGroupHeartbeatRequest.TopicInfo()
        (log.name, log.replicationFactor) = ("log", replicas)
        log.topicConfigs = [.with { ($0.key, $0.value) = ("cleanup.policy", "compact") }]
        var request = StreamsGroupHeartbeatRequest()
        (request.groupId, request.memberId, request.rebalanceTimeoutMs) = ("g", "a", 60_000)
        (request.activeTasks, request.standbyTasks, request.warmupTasks) = ([], [], [])
        request.topology = .with {
            $0.subtopologies = [
                .with {
                    ($0.subtopologyId, $0.sourceTopics, $0.stateChangelogTopics) = (
                        "0", ["t"], [log]
                    )
                }
            ]
        }
        return request
    }

    /// Creates "t", and waits for the coordinator.
    private func prepare(_ client: TestClient) throws {
        try client.createTopic("t", partitions: 2)
        try eventually {
            _ = try client.call(FindCoordinatorRequest.with { $0.coordinatorKeys = ["g"] })
            return try describe(client).errorCode == ErrorCode.groupIdNotFound.rawValue
        }
    }

    private func describe(_ client: TestClient) throws
        -> StreamsGroupDescribeResponse.DescribedGroup
    {
        let request = StreamsGroupDescribeRequest.with { $0.groupIds = ["g"] }
        return try #require(try client.call(request).groups.first)
    }

    private func status(_ client: TestClient, replicas: Int16 = 0) throws -> String {
        try client.call(join(replicas: replicas)).status?.first?.statusDetail ?? ""
    }

    private func waitForTasks(_ client: TestClient) throws {
        try eventually { try client.call(join()).activeTasks?.first?.partitions == [0, 1] }
    }

    @Test("the broker creates the changelog with its settings, and the group outlives a restart")
    func start() throws {
        let fixture = try BrokerFixture(settings)
        var client = try fixture.connect()
        try prepare(client)
        #expect(try status(client) == "Missing internal topics: log.")
        try waitForTasks(client)
        var configs = DescribeConfigsRequest()
        configs.resources = [.with { ($0.resourceType, $0.resourceName) = (2, "log") }]
        configs.resources[0].configurationKeys = ["cleanup.policy"]
        try eventually { try client.call(configs).results[0].configs.map(\.value) == ["compact"] }

        try fixture.restart()
        client = try fixture.connect()
        try eventually { try describe(client).groupState == "Stable" }
        let group = try describe(client)
        #expect(group.topology?.subtopologies?.first?.stateChangelogTopics.first?.partitions == 2)
        #expect(group.members.flatMap(\.assignment.activeTasks).map(\.partitions) == [[0, 1]])
    }

    @Test(
        "a failure to create a topic is shown in the status and logged, and is not retried at once")
    func failure() throws {
        let fixture = try BrokerFixture(
            settings + ["group.streams.heartbeat.interval.ms=15000"])
        let client = try fixture.connect()
        try prepare(client)
        try eventually { try status(client, replicas: 3).contains("Could not create log (") }
        for _ in 0..<5 { #expect(try status(client, replicas: 3).contains("Could not create")) }
        try eventually {
            fixture.log.all.count { $0.contains("cannot create an internal topic") } == 1
        }
    }

    @Test(
        "a member needs Read on the group and Describe on its topics, and Create for those to create"
    )
    func rights() throws {
        let fixture = try SecureFixture(settings)
        try prepare(fixture.admin)
        let alice = try fixture.connect(as: "alice", "hers")
        let group = ErrorCode.groupAuthorizationFailed.rawValue
        let topic = ErrorCode.topicAuthorizationFailed.rawValue
        #expect(try alice.call(join()).errorCode == group && describe(alice).errorCode == group)
        try fixture.allow("alice", .read, type: 3, "g")
        try fixture.allow("alice", .read, "t")
        try eventually { try alice.call(join()).errorCode == topic }
        try fixture.allow("alice", .describe, "log")
        try eventually { try status(alice).hasSuffix("not authorized to create log.") }
        #expect(try describe(alice).groupState == "NotReady")
        try fixture.allow("alice", .create, "log")
        try waitForTasks(alice)

        try fixture.allow("bob", .describe, type: 3, "g")
        try fixture.allow("bob", .describe, "t")
        let bob = try fixture.connect(as: "bob", "his")
        try eventually { try describe(bob).errorCode == topic }
        #expect(try describe(bob).topology == nil)
    }

    @Test("with streams.version 0 both requests are refused, until it is raised")
    func feature() throws {
        let fixture = try BrokerFixture(settings)
        let client = try fixture.connect()
        try prepare(client)
        func set(_ level: Int16) throws {
            var update = UpdateFeaturesRequest()
            update.featureUpdates = [
                .with { ($0.feature, $0.maxVersionLevel) = ("streams.version", level) }
            ]
            update.featureUpdates[0].upgradeType = level == 0 ? 2 : 1
            #expect(try client.call(update).errorCode == 0)
        }
        try set(0)
        try eventually { try describe(client).errorCode == ErrorCode.unsupportedVersion.rawValue }
        #expect(try client.call(join()).errorMessage?.contains("streams.version=1") == true)
        try set(1)
        try waitForTasks(client)
    }
}
