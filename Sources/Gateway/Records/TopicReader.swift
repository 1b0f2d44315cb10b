internal import ApusClient
internal import ApusJSONText
internal import ApusPrimitives
internal import ApusRecordFormat
internal import Synchronization

/// The records of one response, or of one batch of events. It is full after the record that reaches a limit.
struct RecordPage {
    private(set) var records: [(record: Record, partition: TopicPartition)] = []
    private let limit: Int
    private var bytesLeft: Int

    init(records limit: Int, bytes: Int) { (self.limit, bytesLeft) = (limit, bytes) }

    var room: Int { bytesLeft > 0 ? limit - records.count : 0 }

    mutating func add(_ record: Record, of partition: TopicPartition) {
        records.append((record, partition))
        bytesLeft -= (record.key?.count ?? 0) + (record.value?.count ?? 0)
        for header in record.headers {
            bytesLeft -= 8 + header.key.count + (header.value?.count ?? 0)
        }
    }
}

extension JSONWriter {
    /// As `apus consume --json` prints it.
    mutating func write(_ record: Record, of partition: TopicPartition) {
        beginObject()
        member("topic", partition.topic)
        member("partition", partition.partition.rawValue)
        member("offset", record.offset.rawValue)
        member("timestamp", record.timestamp.rawValue)
        name("key")
        write(content: record.key)
        name("value")
        write(content: record.value)
        name("headers")
        array { json in
            for header in record.headers {
                json.array { pair in
                    pair.write(content: header.key)
                    pair.write(content: header.value)
                }
            }
        }
        endObject()
    }
}

/// Reads the committed records of one topic from known offsets, for one task.
///
/// Invariant: `offsets` are after every record that was put into a page, and before every record that was not. They
/// also move past markers, aborted records and gaps. If the log no longer has one, or the topic was created again,
/// reading throws.
final class TopicReader {
    typealias Source = ConsumerRecords<KafkaBytes?, KafkaBytes?>

    let kafka: Kafka
    private let topic: String
    private let id: TopicID
    private let meters: ServingMeters
    private let random: any RandomSource
    /// By partition.
    private var offsets: [Int32: Int64]

    init(_ topic: ClusterMetadata.Topic, offsets: [Int32: Int64], for routes: ReadRoutes) {
        (self.topic, id, self.offsets) = (topic.name, topic.id, offsets)
        (kafka, meters, random) = (routes.kafka, routes.meters, routes.random)
    }

    /// - Precondition: it reads all partitions.
    var cursor: TopicCursor {
        TopicCursor(topicID: id, offsets: offsets.sorted { $0.key < $1.key }.map(\.value))
    }

    /// Takes on the partitions that the topic has gained, from their beginning. Returns whether there are any.
    @discardableResult func addPartitions(of current: ClusterMetadata.Topic) throws -> Bool {
        try check(current.id)
        guard current.partitions.count <= TopicCursor.partitionLimit else {
            throw RegistryError(
                422,
                "A cursor has at most \(TopicCursor.partitionLimit) partitions. Read each partition by "
                    + "GET /topics/TOPIC/partitions/N/records.")
        }
        let added = current.partitions.dropFirst(offsets.count)
        for partition in added { offsets[partition.index.rawValue] = 0 }
        return !added.isEmpty
    }

    nonisolated(nonsending) func lookForPartitions() async throws -> Bool {
        try addPartitions(of: await TopicRoutes.describe(topic, kafka.cluster))
    }

    func check(_ found: TopicID) throws {
        guard found == id || found == .zero || id == .zero else {
            throw RegistryError(
                41001,
                "The cursor is of another topic than \(topic) is now: the topic may have been deleted and "
                    + "created again. Begin again with from=earliest.")
        }
    }

    /// Fills a page with what there is. If there is nothing, it waits for a record until `deadline`.
    nonisolated(nonsending) func read(
        into page: inout RecordPage, waitingUntil deadline: MonotonicTime
    ) async throws {
        let ends = try await kafka.cluster.offsets(of: topic, offsets.keys, at: .latestStable)
        // In any order, so that a partition with a backlog cannot keep the others from being read.
        let unread = ends.filter { $0.value != offsets[$0.key] }.map { (random.next(), $0) }
        var behind = unread.sorted { $0.0 < $1.0 }.map(\.1)[...]
        do {
            while page.room > 0, !behind.isEmpty {
                // Partitions are read together only if all of their records fit.
                var room = Int64(page.room)
                let fitting = behind.prefix { partition, end in
                    room -= min(max(end - (offsets[partition] ?? 0), 0), room + 1)
                    return room >= 0
                }
                let chosen = behind.prefix(max(fitting.count, 1))
                behind = behind.dropFirst(chosen.count)
                let limits = Dictionary(
                    uniqueKeysWithValues: chosen.map { (KafkaPartition(topic, $0), $1) })
                try await consume(chosen.map(\.key), until: .offsets(limits), fetchWait: .zero) {
                    try await fill(&page, from: $0, waitingUntil: nil)
                }
            }
        } catch  where !page.records.isEmpty {
            // The caller gets the records before the trouble, and the error with its next request.
            return
        }
        guard page.records.isEmpty, kafka.cluster.clock.monotonic() < deadline else { return }
        try await follow { try await fill(&page, from: $0, waitingUntil: deadline) }
    }

    /// Runs `body` with a consumer of all partitions that waits for new records.
    nonisolated(nonsending) func follow(
        _ body: nonisolated(nonsending) (Source) async throws -> Void
    ) async throws {
        try await consume(Array(offsets.keys), until: .never, fetchWait: .seconds(5), body)
    }

    private nonisolated(nonsending) func consume(
        _ partitions: [Int32], until end: ReadEnd, fetchWait: Duration,
        _ body: nonisolated(nonsending) (Source) async throws -> Void
    ) async throws {
        var settings = ConsumerSettings()
        settings.rack = kafka.settings.consumer.rack
        (settings.fetchMaxBytes, settings.readAheadBytes) = (1 << 20, 1 << 20)
        settings.maxDecompressedBytes = 64 << 20
        settings.fetchMaxWait = fetchWait
        settings.outageTimeout = kafka.settings.operationTimeout
        settings.failsOnMissingTopic = true
        let starts = partitions.map {
            (KafkaPartition(topic, $0), ReadStart.offset(offsets[$0] ?? 0))
        }
        try await kafka.read(
            Dictionary(uniqueKeysWithValues: starts), key: .bytes, value: .bytes, until: end,
            settings: settings, body)
    }

    /// Takes records one at a time, so that the consumer is never ahead of the page.
    ///
    /// - Parameter deadline: how long to wait for the first record. Nil reads to the consumer's end.
    nonisolated(nonsending) func fill(
        _ page: inout RecordPage, from source: Source, waitingUntil deadline: MonotonicTime?
    ) async throws {
        let (clock, before) = (kafka.cluster.clock, page.records.count)
        defer { meters.recordsRead.add(Int64(page.records.count - before), ordering: .relaxed) }
        while page.room > 0 {
            let wait = deadline.map {
                page.records.isEmpty ? max($0.milliseconds(since: clock.monotonic()), 0) : 0
            }
            guard
                let batch = try await source.nextBatch(
                    within: wait.map { .milliseconds($0) }, limit: 1)
            else { break }
            guard let record = batch.first else { if wait == 0 { break } else { continue } }
            try check(record.nextOffset.topicID)
            let stored = record.stored
            page.add(stored.record, of: stored.partition)
            offsets[record.partition] = record.nextOffset.offset
        }
        for (partition, position) in source.consumer.positions {
            try check(position.topicID)
            offsets[partition.partition] = max(position.offset, offsets[partition.partition] ?? 0)
        }
    }
}
