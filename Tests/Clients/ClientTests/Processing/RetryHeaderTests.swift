import ApusPrimitives
import ApusRecordFormat
import Testing

@testable import ApusClient

@Suite("Copies of a failed record have the headers of Spring for Apache Kafka")
struct RetryHeaderTests {
    private static let zero: KafkaBytes = [0, 0, 0, 0, 0, 0, 0, 0]

    /// The headers of the copy of a record at offset 0 of `topic`, by name.
    private func copy(
        from topic: String, _ headers: [KafkaHeader] = [], steps: [RetryStep]
    ) throws -> [String: [KafkaBytes?]] {
        var builder = RecordBatchBuilder()
        builder.append(
            timestamp: Timestamp(258), key: nil, value: nil,
            headers: headers.map { RecordHeader(key: Bytes($0.name), value: $0.value?.bytes) })
        var records = try FetchedRecords(
            TopicPartition(topic, 3), from: LogPosition(offset: .zero), try builder.build(),
            aborted: AbortedTransactions([]))
        let record = try #require(try records.next())
        let plan = try RetryPlan("t", group: "g", steps: steps, deadLetters: "t-dlt")
        let copy = try #require(plan.copy(of: record, error: NeverHappened(), now: Timestamp(1)))
        return Dictionary(grouping: copy.headers, by: \.name).mapValues { $0.map(\.value) }
    }

    @Test("a copy for a retry topic also has the names that Spring's retry topics use")
    func retryTopic() throws {
        let headers = try copy(from: "t", steps: [.topic(after: .milliseconds(4))])
        for prefix in ["kafka_", "kafka_dlt-"] {
            #expect(headers[prefix + "original-topic"] == ["t"])
            #expect(headers[prefix + "original-partition"] == [[0, 0, 0, 3]])
            #expect(headers[prefix + "original-offset"] == [Self.zero])
            #expect(headers[prefix + "original-timestamp"] == [[0, 0, 0, 0, 0, 0, 1, 2]])
            #expect(headers[prefix + "original-timestamp-type"] == ["CreateTime"])
            #expect(headers[prefix + "exception-message"] == ["NeverHappened()"])
        }
        #expect(headers["kafka_dlt-original-consumer-group"] == ["g"])
        #expect(headers["retry_topic-attempts"] == [[0, 0, 0, 2]])
        #expect(headers["retry_topic-backoff-timestamp"] == [[0, 0, 0, 0, 0, 0, 0, 5]])
    }

    @Test("a record that Spring wrote to a retry topic keeps its origin, and loses its old error")
    func fromSpring() throws {
        let written = [
            KafkaHeader("kafka_original-topic", "t"),
            KafkaHeader("kafka_original-partition", [0, 0, 0, 9]),
            KafkaHeader("kafka_exception-stacktrace", "old"),
            KafkaHeader("retry_topic-original-timestamp", [7]), KafkaHeader("own", "kept"),
        ]
        let headers = try copy(from: "t-retry-0", written, steps: [.topic(after: .zero)])
        #expect(headers["kafka_dlt-original-topic"] == ["t"])
        #expect(headers["kafka_original-partition"] == [[0, 0, 0, 9]])
        #expect(headers["retry_topic-original-timestamp"] == [[7]])
        #expect(headers["kafka_exception-stacktrace"] == nil && headers["own"] == ["kept"])
    }

    @Test("without retry topics, a dead letter has only the names of Spring's dead letters")
    func deadLetter() throws {
        let headers = try copy(from: "t", steps: [])
        #expect(headers["kafka_dlt-original-topic"] == ["t"])
        #expect(headers.keys.allSatisfy { $0.hasPrefix("kafka_dlt-") })
    }
}
