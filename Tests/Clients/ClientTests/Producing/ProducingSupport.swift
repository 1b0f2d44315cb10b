import ApusBrokerHarness
import ApusNetworking
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusClient

extension Cluster {
    /// A client over this cluster, with time enough for a busy machine.
    nonisolated func kafka(_ change: (inout ProducerSettings) -> Void = { _ in }) -> Kafka {
        var settings = KafkaSettings("")
        settings.closeTimeout = .seconds(600)
        settings.producer.deliveryTimeout = .seconds(600)
        settings.producer.transactionTimeout = .seconds(600)
        settings.producer.maxBlock = .seconds(600)
        change(&settings.producer)
        return Kafka(self, settings: settings)
    }

    /// The records in the first segment of a partition of "t", committed or not. A marker has
    /// the value "commit" or "abort".
    nonisolated func storedRecords(partition index: Int32 = 0) async throws -> [Record] {
        var part = FetchRequest.FetchPartition()
        (part.partition, part.partitionMaxBytes) = (index, 1 << 24)
        var topic = FetchRequest.FetchTopic()
        (topic.topic, topic.partitions) = ("t", [part])
        var request = FetchRequest()
        request.topics = [topic]
        let partition = TopicPartition(topic: "t", partition: PartitionIndex(index))
        let response = try await callLeader(of: partition, request, atMost: 12)
        guard case .bytes(let bytes)? = response.responses.first?.partitions.first?.records else {
            return []
        }
        var (batches, all) = (RecordBatches(bytes), [Record]())
        while let batch = try batches.next() {
            var records = try batch.records(decompressionLimit: 1 << 24)
            while var record = try records.next() {
                if batch.header.attributes.isControl {
                    record.value = Bytes(record.key?[3] == 1 ? "commit" : "abort")
                }
                all.append(record)
            }
        }
        return all
    }
}

extension KafkaTopic<String, String> {
    static var text: Self { KafkaTopic("t", key: .utf8, value: .utf8) }
}

/// Keeps what an interceptor is told.
final class Reports: ProducerInterceptor {
    let all = Shared<[DeliveryReport]>([])

    var delivered: Int { all.now.filter { $0.error == nil }.map(\.recordCount).reduce(0, +) }

    func didComplete(_ report: DeliveryReport) { all.change { $0.append(report) } }
}

/// The `KafkaError` that `body` throws, or nil.
func failure(of body: () async throws -> Void) async throws -> KafkaError? {
    do { try await body() } catch let error as KafkaError { return error }
    return nil
}

/// Runs `body` against a new broker that has the topic "t", and creates no others by itself.
func withTopic(
    partitions: Int32 = 1, settings: [(String, String)] = [], transactionVersion: Int16 = 2,
    _ body: (Cluster) async throws -> Void
) async throws {
    let broker = try TestBroker([
        "auto.create.topics.enable=false", "transaction.state.log.num.partitions=1",
    ])
    try await withCluster(broker.endpoint) { cluster in
        var topic = NewTopic(name: "t", partitions: partitions)
        for setting in settings { topic.settings.append(setting) }
        _ = try await Admin(cluster).create(topic)
        try await eventually { (try? await cluster.topic("t")) != nil }
        if transactionVersion < 2 {
            let name = "transaction.version"
            try await Admin(cluster).update(
                FeatureUpdate([(name, transactionVersion)], .downgrade, isTrial: false))
            try await eventually {
                let features = try? await Admin(cluster).features()
                return features?.first { $0.name == name }?.level == transactionVersion
            }
        }
        try await body(cluster)
    }
    withExtendedLifetime(broker) {}
}
