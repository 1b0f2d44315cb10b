package import ApusPrimitives
package import ApusRecordFormat
internal import ApusWireProtocol

// What the package's `EventLog` needs from the client beyond its public API.

extension Kafka {
    /// The client's one value of this type, which the first call creates. Throws once it is closing.
    package func attachment<Value: Sendable>(_ make: () -> Value) throws -> Value {
        try part(Attachment<Value>.self) { Attachment(make()) }.value
    }

    /// Where readers of committed records stop in each partition, or else its high watermark.
    package func ends(of partitions: [KafkaPartition], isStable: Bool) async throws
        -> [KafkaPartition: Int64]
    {
        do {
            let found = try await Admin(cluster).offsets(
                of: partitions.map(\.base), at: isStable ? .latestStable : .latest)
            return try found.reduce(into: [:]) { ends, next in
                ends[KafkaPartition(next.key)] = try next.value.get()?.rawValue
            }
        } catch {
            throw KafkaError.wrapping(error)
        }
    }

    /// Describes the topics with one request. Throws `unknownTopic` if one is missing.
    package func describe(topics: [String]) async throws -> [KafkaAdmin.TopicInfo] {
        try await cluster.awaitStart()
        do {
            let known = try await cluster.describe(topics: topics)
            return try topics.map { KafkaAdmin.TopicInfo(try known.topic($0)) }
        } catch {
            throw KafkaError.wrapping(error)
        }
    }

    package func deleteRecords(before offsets: [KafkaPartition: Int64]) async throws {
        do {
            let wanted = Dictionary(offsets.map { ($0.base, Offset(rawValue: $1)) }) { $1 }
            let results = try await Admin(cluster).deleteRecords(before: wanted)
            for partition in wanted.keys.sorted() { _ = try results[partition]?.get() }
        } catch {
            throw KafkaError.wrapping(error)
        }
    }

    /// The partition that this client's producers give a key; nil if the key alone does not decide.
    package func partition(of key: Bytes, among count: Int) -> Int? {
        settings.producer.partitioner.partition(of: key, among: count)
    }

    /// Keeps this client's producers from creating the topic again once it has been deleted.
    package func neverCreate(_ topic: String) {
        cluster.neverCreated.withLock { _ = $0.insert(topic) }
    }

    /// Its `security.protocol`.
    package var securityProtocol: String {
        (cluster.configuration.credentials == nil ? "" : "SASL_")
            + (cluster.configuration.tls == nil ? "PLAINTEXT" : "SSL")
    }

    /// Posts an event. A stall or a loss that nobody would receive goes to `unheardReports`.
    package func report(
        _ kind: KafkaEvent.Kind, _ message: String, level: KafkaEvent.Level = .warning
    ) {
        if kind == .stalled || kind == .dataLost, !cluster.events.hasListeners {
            unheardReports(level == .error ? .error : .warn, "apus: \(message)")
        }
        cluster.events.post(kind, level, message)
    }
}

/// Sends records, and then waits for all of them. `flush` does not throw their failures.
package struct BulkSend {
    private let producer: Producer
    private var deliveries = DeliveryRuns()
    private var count = 0

    package init(_ kafka: Kafka) throws { producer = try kafka.producer() }

    package var isEmpty: Bool { deliveries.isEmpty }

    package nonisolated(nonsending) mutating func add(_ bulk: RecordBulk) async throws {
        count += bulk.count
        try await producer.submit(bulk, .awaited, into: &deliveries)
    }

    /// A few records linger, so that those of many tasks share a batch. Many fill batches of their own.
    package nonisolated(nonsending) func wait(isUrgent: Bool = false) async throws {
        if isUrgent || count >= RecordBulk.recordsPerLock {
            producer.withState { $0.machine.stopLingering(now: producer.clock.monotonic()) }
        }
        try await deliveries.wait()
    }
}

extension KafkaError {
    /// Whether a broker's error would have been retried if there had been time left.
    package var hasPassingCode: Bool {
        code.map { ErrorTable.reaction(to: $0, from: nil).retries } ?? false
    }
}

private final class Attachment<Value: Sendable>: KafkaPart {
    let value: Value

    init(_ value: Value) { self.value = value }

    func close(by deadline: MonotonicTime) async throws {}
}

/// Records that were read together from one batch.
package struct RecordRun {
    package let partition: KafkaPartition
    /// The batch's records, unpacked.
    package let content: Bytes
    package let places: [RecordPlace]

    fileprivate static func all(in records: [RawRecord]) -> [RecordRun] {
        var runs: [RecordRun] = []
        var start = 0
        while start < records.count {
            let batch = records[start].batch
            var end = start + 1
            while end < records.count, records[end].batch === batch { end += 1 }
            runs.append(
                RecordRun(
                    partition: KafkaPartition(batch.partition), content: batch.records.content,
                    places: (start..<end).map { records[$0].place }))
            start = end
        }
        return runs
    }
}

extension ConsumerBatch {
    /// The records, without a copy of their bytes.
    package var runs: [RecordRun] { RecordRun.all(in: records) }

    /// With `takesWholeBatches`: each record batch, and the offsets of its records that were taken.
    package var wholeRuns: [(partition: KafkaPartition, batch: Records, offsets: Range<Int64>)] {
        records.map {
            (
                KafkaPartition($0.batch.partition), $0.batch.records,
                $0.place.offset.rawValue..<$0.next.offset.rawValue
            )
        }
    }
}
