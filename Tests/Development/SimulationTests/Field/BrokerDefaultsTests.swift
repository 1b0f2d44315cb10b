import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("With dedicated controllers, a topic that is created on first use", .needsOptimiser)
struct BrokerDefaultsTests {
    @Test("gets what the broker's file sets, and the controller's defaults for the rest")
    func autoCreation() throws {
        let cluster = try WatchedCluster(
            .dedicated, settings: ["auto.create.topics.enable=true"],
            brokerSettings: ["default.replication.factor=3", "num.partitions=2"])
        try cluster.waitUntilHealthy()
        let request = MetadataRequest.with { $0.topics = [.with { $0.name = "new" }] }
        _ = try cluster.call(cluster.anyBroker, request, version: 9)
        try cluster.until { cluster.brokers.image?.topic(named: "new") == nil ? "no topic" : nil }
        #expect(
            cluster.brokers.image?.topic(named: "new")?.partitions.map(\.replicas.count) == [3, 3])
    }

    @Test(
        "has three replicas, and its last one refuses acks=all unless the brokers' files allow it",
        arguments: [nil, 1] as [Int?])
    func withoutSettings(minimum: Int?) throws {
        let cluster = try WatchedCluster(
            .dedicated, settings: ["auto.create.topics.enable=true"],
            brokerSettings: minimum.map { ["min.insync.replicas=\($0)"] } ?? [])
        try cluster.waitUntilHealthy()
        let id = TopicPartition(topic: "new", partition: PartitionIndex(0))
        let request = MetadataRequest.with { $0.topics = [.with { $0.name = id.topic }] }
        _ = try cluster.call(cluster.anyBroker, request, version: 9)
        try cluster.until { cluster.brokers.image?.partition(id)?.isr.count == 3 ? nil : "too few" }
        for broker in cluster.brokers.dropFirst() { try cluster.stop([broker]) }
        try cluster.until {
            cluster.brokers.image?.partition(id)?.isr.count == 1 ? nil : "too many"
        }

        let batch = RecordBatchBuilder.batch(
            [(nil, Bytes("a"))], at: cluster.scene.agenda.clock.wall())
        let written = try cluster.call(
            cluster.anyBroker, ProduceRequest(batch, to: id.topic), version: 9)
        let expected: ErrorCode = minimum == nil ? .notEnoughReplicas : .noError
        #expect(written?.responses.first?.partitionResponses.first?.errorCode == expected.rawValue)

        let question = DescribeConfigsRequest.with {
            $0.resources = [
                .with { ($0.resourceType, $0.resourceName) = (2, id.topic) },
                .with { ($0.resourceType, $0.resourceName) = (4, "4") },
            ]
            $0.resources[0].configurationKeys = ["min.insync.replicas"]
            $0.resources[1].configurationKeys = ["default.replication.factor"]
        }
        let described = try cluster.call(cluster.anyBroker, question, version: 4)?.results.flatMap(
            \.configs)
        #expect(described?.map(\.value) == ["\(minimum ?? 2)", "3"])
        #expect(described?.map(\.configSource) == [minimum == nil ? 5 : 4, 5])
    }
}
