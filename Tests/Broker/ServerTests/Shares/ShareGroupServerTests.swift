import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@Suite("Share groups and their offsets, over the wire")
struct ShareGroupServerTests {
    private typealias Described = DescribeShareGroupOffsetsResponse
        .DescribeShareGroupOffsetsResponseGroup

    private let settings = [
        "offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=2",
    ]

    private func coordinator(_ client: TestClient) throws -> Int {
        var find = FindCoordinatorRequest()
        find.coordinatorKeys = ["g"]
        var node: Int32 = -1
        try eventually {
            node = try client.call(find).coordinators[0].nodeId
            return node >= 0
        }
        return Int(node)
    }

    private func heartbeat(epoch: Int32 = 0) -> ShareGroupHeartbeatRequest {
        var request = ShareGroupHeartbeatRequest()
        (request.groupId, request.memberId, request.memberEpoch) = ("g", "a", epoch)
        request.subscribedTopicNames = ["t"]
        return request
    }

    private func alteration(_ offsets: [Int64], in topics: [String] = ["t"])
        -> AlterShareGroupOffsetsRequest
    {
        var request = AlterShareGroupOffsetsRequest()
        request.groupId = "g"
        request.topics = topics.map { name in
            var topic = AlterShareGroupOffsetsRequest.AlterShareGroupOffsetsRequestTopic()
            topic.topicName = name
            topic.partitions = Array(repeating: .init(), count: offsets.count)
            for (index, offset) in offsets.enumerated() {
                topic.partitions[index].partitionIndex = Int32(index)
                topic.partitions[index].startOffset = offset
            }
            return topic
        }
        return request
    }

    /// Repeats the request while a coordinator loads.
    private func alter(_ request: AlterShareGroupOffsetsRequest, _ client: TestClient) throws {
        try eventually {
            let response = try client.call(request)
            return response.errorCode == 0
                && response.responses.flatMap(\.partitions).allSatisfy { $0.errorCode == 0 }
        }
    }

    private func deletion(in topic: String) -> DeleteShareGroupOffsetsRequest {
        var request = DeleteShareGroupOffsetsRequest()
        (request.groupId, request.topics) = ("g", [.init()])
        request.topics[0].topicName = topic
        return request
    }

    private func offsets(_ client: TestClient, in topic: String? = nil) throws -> Described {
        var request = DescribeShareGroupOffsetsRequest()
        request.groups = [.init()]
        (request.groups[0].groupId, request.groups[0].topics) = ("g", nil)
        if let topic {
            request.groups[0].topics = [.init()]
            request.groups[0].topics?[0].topicName = topic
            request.groups[0].topics?[0].partitions = [0, 0]
        }
        return try #require(try client.call(request, version: 1).groups.first)
    }

    /// The start offset and the lag of each partition.
    private func positions(_ client: TestClient, in topic: String? = nil) throws -> [[Int64]] {
        try offsets(client, in: topic).topics.flatMap(\.partitions).map {
            [$0.startOffset, $0.lag]
        }
    }

    private func describe(_ client: TestClient) throws -> ShareGroupDescribeResponse.DescribedGroup
    {
        var request = ShareGroupDescribeRequest()
        request.groupIds = ["g"]
        return try #require(try client.call(request).groups.first)
    }

    @Test("a group is joined, survives a restart, has its offsets altered and is deleted")
    func life() throws {
        let fixture = try BrokerFixture(settings)
        var client = try fixture.connect()
        try client.createTopic("t", partitions: 2)
        #expect(try client.produce("t", batch(["a", "b", "c"])).errorCode == 0)
        _ = try coordinator(client)
        try eventually {
            try client.call(heartbeat()).assignment?.topicPartitions.first?.partitions == [0, 1]
        }
        #expect(try positions(client) == [[-1, -1], [-1, -1]])
        #expect(try client.call(alteration([1])).errorCode == ErrorCode.nonEmptyGroup.rawValue)
        #expect(try client.call(heartbeat(epoch: -1)).errorCode == 0)
        try alter(alteration([1]), client)

        try fixture.restart()
        client = try fixture.connect()
        try eventually { try positions(client) == [[1, 2], [-1, -1]] }
        #expect(try positions(client, in: "t") == [[1, 2]])
        #expect(try positions(client, in: "none") == [[-1, -1]])
        #expect(try describe(client).groupState == "Empty")
        #expect(try client.call(deletion(in: "t")).responses.map(\.errorCode) == [0])
        #expect(try positions(client) == [])

        try alter(alteration([2, 0]), client)
        var delete = DeleteGroupsRequest()
        delete.groupsNames = ["g"]
        #expect(try client.call(delete).results.map(\.errorCode) == [0])
        #expect(try describe(client).errorCode == ErrorCode.groupIdNotFound.rawValue)
    }

    @Test("the lag comes from the partitions' leaders")
    func lagInCluster() throws {
        let cluster = try ClusterFixture(
            of: 2,
            settings + [
                "offsets.topic.replication.factor=1",
                "share.coordinator.state.topic.replication.factor=1",
                "share.coordinator.state.topic.min.isr=1",
            ])
        try cluster.start([1, 2])
        let first = try cluster.connect(to: 1)
        try eventually { try first.call(MetadataRequest()).brokers.count == 2 }
        try first.createTopic("t", partitions: 2)
        try eventually { Set(try first.partitions(of: "t").map(\.leaderId)) == [1, 2] }
        for part in try first.partitions(of: "t") {
            let leader = try cluster.connect(to: Int(part.leaderId))
            try eventually {
                try leader.produce("t", batch(["a", "b", "c"]), partition: part.partitionIndex)
                    .errorCode == 0
            }
        }
        let client = try cluster.connect(to: try coordinator(first))
        try alter(alteration([1, 2]), client)
        try eventually { try positions(client) == [[1, 2], [2, 1]] }
    }

    @Test("each request needs its rights on the group and on the topics")
    func rights() throws {
        let fixture = try SecureFixture(settings)
        for topic in ["t", "u"] { try fixture.admin.createTopic(topic) }
        _ = try coordinator(fixture.admin)
        try alter(alteration([0], in: ["t", "u"]), fixture.admin)
        let alice = try fixture.connect(as: "alice", "hers")
        let group = ErrorCode.groupAuthorizationFailed.rawValue
        let topic = ErrorCode.topicAuthorizationFailed.rawValue
        #expect(try alice.call(heartbeat()).errorCode == group)
        #expect(try describe(alice).errorCode == group && offsets(alice).errorCode == group)
        #expect(try alice.call(alteration([0])).errorCode == group)

        try fixture.allow("alice", .read, type: 3, "g")
        try fixture.allow("alice", .read, "u")
        try eventually { try offsets(alice).topics.map(\.topicName) == ["u"] }
        #expect(try alice.call(heartbeat()).errorCode == topic)
        #expect(try offsets(alice, in: "t").topics.first?.partitions.first?.errorCode == topic)
        let altered = try alice.call(alteration([0], in: ["u", "t"]))
        #expect(altered.responses.flatMap(\.partitions).map(\.errorCode) == [0, topic])
        #expect(try alice.call(deletion(in: "u")).errorCode == group)
        try fixture.allow("alice", .delete, type: 3, "g")
        try eventually { try alice.call(deletion(in: "t")).responses.map(\.errorCode) == [topic] }
        #expect(try fixture.admin.call(heartbeat()).errorCode == 0)
        let hidden = try describe(alice)
        #expect(hidden.errorCode == topic && hidden.members.isEmpty)
    }

    @Test("with share.version 0 every request is refused")
    func disabled() throws {
        let fixture = try BrokerFixture(settings)
        let client = try fixture.connect()
        var update = UpdateFeaturesRequest()
        update.featureUpdates = [.init()]
        update.featureUpdates[0].feature = "share.version"
        // A safe downgrade.
        update.featureUpdates[0].upgradeType = 2
        #expect(try client.call(update).errorCode == 0)
        let refused = ErrorCode.unsupportedVersion.rawValue
        try eventually { try client.call(heartbeat()).errorCode == refused }
        #expect(try describe(client).errorCode == refused && offsets(client).errorCode == refused)
        #expect(try client.call(alteration([0])).errorCode == refused)
        #expect(try client.call(deletion(in: "t")).errorCode == refused)
    }
}
