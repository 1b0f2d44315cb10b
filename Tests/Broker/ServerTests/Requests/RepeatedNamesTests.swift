import ApusPrimitives
import ApusWireProtocol
import Testing

@Suite("What a request names many times is answered once")
struct RepeatedNamesTests {
    private static let count = 1000

    private func connect(to fixture: BrokerFixture, making topics: String...) throws -> TestClient {
        let client = try fixture.connect()
        for topic in topics { try client.createTopic(topic, partitions: 2) }
        return client
    }

    @Test("a partition in DescribeProducers")
    func describeProducers() throws {
        let fixture = try BrokerFixture()
        var topic = DescribeProducersRequest.TopicRequest()
        topic.name = "t"
        topic.partitionIndexes = Array(repeating: 1, count: Self.count)
        var request = DescribeProducersRequest()
        request.topics = [topic, topic]
        let answer = try connect(to: fixture, making: "t").call(request)
        #expect(answer.topics.flatMap(\.partitions).map(\.partitionIndex) == [1])
    }

    @Test("a resource in DescribeConfigs")
    func describeConfigs() throws {
        let fixture = try BrokerFixture()
        let resources = [(4, "1"), (4, ""), (2, "t")].map { (type: Int8, name: String) in
            var resource = DescribeConfigsRequest.DescribeConfigsResource()
            (resource.resourceType, resource.resourceName) = (type, name)
            resource.configurationKeys = nil
            return resource
        }
        var request = DescribeConfigsRequest()
        for _ in 0..<100 { request.resources += resources }
        let answer = try connect(to: fixture, making: "t").call(request)
        #expect(answer.results.map(\.resourceName) == ["1", "", "t"])
        #expect(answer.results.allSatisfy { $0.errorCode == 0 })
    }

    @Test("a partition in ListOffsets, OffsetForLeaderEpoch and DeleteRecords")
    func offsets() throws {
        let fixture = try BrokerFixture()
        let client = try connect(to: fixture, making: "t")

        var listed = ListOffsetsRequest.ListOffsetsTopic()
        listed.name = "t"
        listed.partitions = Array(repeating: .init(), count: Self.count)
        var list = ListOffsetsRequest()
        list.topics = [listed]
        #expect(try client.call(list).topics.flatMap(\.partitions).count == 1)

        var ended = OffsetForLeaderEpochRequest.OffsetForLeaderTopic()
        ended.topic = "t"
        ended.partitions = Array(repeating: .init(), count: Self.count)
        var ends = OffsetForLeaderEpochRequest()
        ends.topics = [ended]
        #expect(try client.call(ends).topics.flatMap(\.partitions).count == 1)

        var deleted = DeleteRecordsRequest.DeleteRecordsTopic()
        deleted.name = "t"
        deleted.partitions = Array(repeating: .init(), count: Self.count)
        var deletion = DeleteRecordsRequest()
        deletion.topics = [deleted]
        #expect(try client.call(deletion).topics.flatMap(\.partitions).count == 1)
    }

    @Test("a partition in a Fetch without a session, from where it was named last")
    func fetch() throws {
        let fixture = try BrokerFixture()
        let client = try connect(to: fixture, making: "t")
        #expect(try client.produce("t", batch(["x"])).errorCode == 0)
        var request = fetchRequest("t", from: 0)
        let first = request.topics[0].partitions[0]
        request.topics[0].partitions = Array(repeating: first, count: Self.count)
        request.topics += fetchRequest("t", from: 1).topics
        let parts = try client.call(request, version: 12).responses.flatMap(\.partitions)
        #expect(parts.map(\.errorCode) == [0])
        #expect(parts.map { $0.records?.count ?? 0 } == [0])
    }

    @Test("a topic may come again with other partitions, as Java consumers and followers ask")
    func interleavedTopics() throws {
        let fixture = try BrokerFixture()
        let client = try connect(to: fixture, making: "t", "u")
        var request = fetchRequest("t", from: 0)
        request.topics += fetchRequest("u", from: 0).topics
        request.topics += fetchRequest("t", from: 0, partition: 1).topics
        let answer = try client.call(request, version: 12).responses
        #expect(answer.map(\.topic) == ["t", "u", "t"])
        #expect(answer.flatMap(\.partitions).map(\.partitionIndex) == [0, 0, 1])
    }
}
