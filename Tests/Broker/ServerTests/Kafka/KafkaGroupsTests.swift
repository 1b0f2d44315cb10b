import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@Suite("The groups of a Kafka 4.3 node")
struct KafkaGroupsTests {
    @Test("groups of all three kinds go on where they were")
    func resume() throws {
        let fixture = try BrokerFixture()
        try fixture.restart(with: ["log.retention.ms=-1", "offsets.retention.minutes=2147483647"]) {
            removeTree($0)
            try copyTree(KafkaRecording.directory + "/../kafka-4.3/data", to: $0)
        }
        #expect(try GroupClient(fixture, group: "billing").committed(topic: "orders") == 5)
        #expect(try GroupClient(fixture, group: "audit").committed(topic: "orders") == 10)
        let client = try fixture.connect()
        #expect(
            try client.call(ListGroupsRequest()).groups.map { "\($0.groupId) \($0.groupType)" }
                == ["audit consumer", "billing classic", "workers share"])

        var describe = DescribeShareGroupOffsetsRequest()
        describe.groups = [.init()]
        (describe.groups[0].groupId, describe.groups[0].topics) = ("workers", nil)
        func startAndLag() throws -> [Int64] {
            try client.call(describe).groups.flatMap(\.topics).flatMap(\.partitions)
                .flatMap { [$0.startOffset, $0.lag] }
        }
        // Kafka stored the start offset from before the acknowledgements, with 16 finished records.
        try eventually { try startAndLag() == [0, 4] }

        var join = ShareGroupHeartbeatRequest()
        (join.groupId, join.memberId, join.subscribedTopicNames) = ("workers", "new", ["jobs"])
        let jobs = try #require(try client.call(join).assignment?.topicPartitions.first)
        #expect(jobs.partitions == [0])
        let worker = ShareWorker("new", client, topic: jobs.topicId)
        var acquired: [String] = []
        // A fetch need not return everything that is available.
        while acquired.count < 4 {
            let fetched = try worker.fetch { $0.groupId = "workers" }
            try #require(!fetched.acquired.isEmpty)
            acquired += fetched.acquired
        }
        #expect(acquired == ["3-3×2", "8-8×2", "13-13×2", "18-18×2"])
        for offset: Int64 in [3, 8, 13, 18] {
            var accept = worker.request(acknowledging: offset...offset)
            accept.groupId = "workers"
            #expect(try worker.call(accept).acquired == [])
        }
        #expect(try startAndLag().last == 0)
        #expect(!fixture.log.all.contains { $0.hasPrefix("error") }, "\(fixture.log.all)")
    }
}
