import ApusBrokerHarness
import ApusClient
import ApusTestSupport
import Testing

@Suite("A program administers a cluster")
struct KafkaAdminTests {
    @Test("topics, settings, offsets and groups are described and changed")
    func roundTrip() async throws {
        let broker = try TestBroker(["broker.rack=left"])
        try await withKafka(.forTests(broker.address)) { kafka in
            let admin = kafka.admin
            let node = try #require(try await admin.describeCluster().brokers.first)
            #expect("\(node.host):\(node.port)" == broker.address && node.rack == "left")

            try await admin.createTopic("t", partitions: 1, settings: ["segment.ms": "700000"])
            #expect(try await errorKind { try await admin.createTopic("t") } == .topicExists)
            try await admin.increasePartitions(of: "t", to: 2)
            try await eventually { (try? await admin.describeTopic("t"))?.partitions.count == 2 }
            #expect(try await admin.listTopics().first?.partitions.first?.replicas == [node.id])
            #expect(try await admin.settings(ofTopic: "t")["segment.ms"] == "700000")
            try await admin.alterSettings(
                ofTopic: "t", ["segment.ms": nil, "retention.bytes": "7000000"])
            try await eventually {
                (try? await admin.settings(ofTopic: "t"))?["segment.ms"] != "700000"
            }

            let (first, second) = (KafkaPartition("t", 0), KafkaPartition("t", 1))
            for time: Int64 in [10, 20, 30] {
                try await kafka.send("x", to: KafkaTopic("t"), partition: 0, timestamp: time)
            }
            #expect(try await admin.offsets(of: "t", at: .timestamp(15)) == [first: 1, second: 0])
            try await admin.setOffsets(of: "g", to: [first: 1])
            #expect(try await admin.lag(of: "g") == [first: 2])
            #expect(try await admin.listGroups() == ["g"])
            #expect(try await admin.describeGroup("g").state == "Empty")
            try await admin.deleteGroup("g")
            #expect(try await errorKind { _ = try await admin.describeGroup("g") } == .notFound)
            try await admin.deleteTopic("t")
            #expect(try await errorKind { try await admin.deleteTopic("t") } == .unknownTopic)
            #expect(kafka.metrics["request-latency-avg"] ?? 0 > 0)
        }
        broker.stop()
    }
}
