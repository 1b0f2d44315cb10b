internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives
internal import ApusRecordFormat
internal import Synchronization

/// The producer of `produce` and `copy`, with a count of what became of its records.
struct RecordWriter {
    struct Report: Sendable {
        /// Acknowledged, or with `--acks 0` sent.
        var delivered = 0
        /// Refused, or not acknowledged in time.
        var failed = 0
        /// The first error of each partition.
        var failures: [TopicPartition: ClientError] = [:]
    }

    private final class Tally: Sendable {
        let report = Mutex(Report())

        func didComplete(_ batch: DeliveryReport) {
            report.withLock { report in
                guard let error = batch.error else {
                    report.delivered += batch.recordCount
                    return
                }
                report.failed += batch.recordCount
                let partition = TopicPartition(
                    topic: batch.topic, partition: PartitionIndex(batch.partition))
                report.failures[partition] = report.failures[partition] ?? error.underlying
            }
        }
    }

    private let kafka: Kafka
    private let tally = Tally()

    /// The producer ends when the cluster is closed.
    init(_ cluster: Cluster, _ producer: ProducerSettings) {
        var settings = KafkaSettings("")
        settings.producer = producer
        settings.producer.didComplete = { [tally] in tally.didComplete($0) }
        kafka = Kafka(cluster, settings: settings)
    }

    /// What has become of the records so far.
    var progress: Report { tally.report.withLock { $0 } }

    /// Has the cluster create the topic, if it does that.
    func create(_ topic: String) async throws {
        do { try await kafka.prepareToSend(to: topic) } catch let error as KafkaError {
            throw error.underlying
        }
    }

    @discardableResult @inline(__always)
    nonisolated(nonsending) func enqueue(
        _ record: ProducerRecord, onDelivery: DeliveryCallback? = nil
    ) async throws -> Delivery {
        do { return try await kafka.enqueue(record, onDelivery: onDelivery) } catch let error
            as KafkaError
        {
            throw error.underlying
        }
    }

    /// Waits for the results of all records. Failures are in the report.
    func flush() async -> Report {
        try? await kafka.flush()
        return progress
    }
}

extension KafkaError {
    /// The form that decides the advice and the exit code.
    var underlying: ClientError { cause as? ClientError ?? .invalid(message) }
}

extension ProducerRecord {
    /// - Parameter timestamp: a negative one stands for now.
    init(
        topic: String, key: Bytes?, value: Bytes?, rawHeaders: [RecordHeader],
        partition: PartitionIndex?, timestamp: Int64 = -1
    ) {
        self.init(
            topic: topic, key: key.map { KafkaBytes($0) }, value: value.map { KafkaBytes($0) },
            partition: partition?.rawValue,
            timestamp: timestamp < 0 ? nil : timestamp)
        self.rawHeaders = rawHeaders
    }
}

extension Partitioner {
    /// The one that a client's properties name, if any.
    static func chosen(in properties: [String: String]) throws(UsageError) -> Partitioner? {
        do { return try Partitioner(in: properties) } catch { throw UsageError(reason: "\(error)") }
    }
}

extension ProducerSettings {
    /// What both `produce` and `copy` take.
    static let options = [
        Option("--compression", "CODEC", or: ["-z"]), Option("--batch-size", "BYTES"),
    ]

    init(_ options: Options) throws(UsageError) {
        self.init()
        let levels: [String: Acknowledgements] = [
            "0": .none, "1": .leader, "all": .all, "-1": .all,
        ]
        acks = try options.value("--acks", expecting: "0, 1 or all") { levels[$0] } ?? acks
        let codecs = BatchCompression.allCases.map(\.description).joined(separator: ", ")
        compression =
            try options.value("--compression", expecting: "one of \(codecs)") { name in
                BatchCompression.allCases.first { $0.description == name }
            } ?? compression
        batchSize = try options.number("--batch-size", in: 1...(1 << 30)) ?? batchSize
        if let time = try options.timeSpan("--linger") { linger = .milliseconds(time) }
        if let time = try options.timeSpan("--timeout") { deliveryTimeout = .milliseconds(time) }
        // By then every batch that was in the buffer has been delivered or has failed.
        maxBlock = deliveryTimeout + .seconds(60)
    }
}
