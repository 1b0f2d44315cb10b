internal import ApusClient
internal import ApusPrimitives
internal import ApusRecordFormat

/// Reads partitions without a group, for `consume` and `copy`.
struct PartitionRead {
    /// Records of one partition that have not been returned yet. Never empty.
    private struct Cursor {
        let partition: TopicPartition
        var records: ArraySlice<Record>

        var timestamp: Timestamp { records[records.startIndex].timestamp }
    }

    /// Whether partitions are merged by their records' timestamps. Each keeps its own order. Not for
    /// following: a silent partition would hold up all others.
    var mergesByTime = false
    private let source: ConsumerRecords<KafkaBytes?, KafkaBytes?>
    /// Where reading stops; empty if it goes on.
    private let ends: [TopicPartition: Offset]
    /// The partitions that have more to come.
    private var unfinished: Set<TopicPartition>
    /// Those of them that have no cursor.
    private var drained: Set<TopicPartition>
    private var isFirstFetch = true
    /// The last one is read next.
    private var cursors: [Cursor] = []

    /// Runs `body` with a reader that is closed afterwards.
    static func with(
        _ partitions: [TopicPartition], from start: RecordPlace, follows: Bool,
        readsCommitted: Bool, _ admin: Admin,
        _ body: (inout PartitionRead) async throws -> ExitCode
    ) async throws -> ExitCode {
        let positions = try await start.offsets(of: partitions, admin)
        let ends = try await RecordPlace.query(readsCommitted ? .latestStable : .latest).offsets(
            of: follows ? [] : partitions, admin)
        let open = positions.filter { partition, position in
            ends[partition].map { position < $0 } ?? true
        }
        let starts = open.map { (KafkaPartition($0), ReadStart.offset($1.rawValue)) }
        let limits = ends.map { (KafkaPartition($0), $1.rawValue) }
        return try await Kafka.reading(admin.cluster, committed: readsCommitted) { kafka in
            try await kafka.read(
                Dictionary(uniqueKeysWithValues: starts), key: .optional(.bytes),
                value: .optional(.bytes),
                until: follows ? .never : .offsets(Dictionary(uniqueKeysWithValues: limits))
            ) { records in
                var read = PartitionRead(records, Set(open.keys), ends: ends)
                return try await body(&read)
            }
        }
    }

    private init(
        _ source: ConsumerRecords<KafkaBytes?, KafkaBytes?>, _ partitions: Set<TopicPartition>,
        ends: [TopicPartition: Offset]
    ) {
        (self.source, self.ends) = (source, ends)
        (unfinished, drained) = (partitions, partitions)
    }

    /// Fetches more, once `next` has returned nil. Returns false if all is read.
    mutating func fetch() async throws -> Bool {
        if drained.isEmpty { return false }
        // The first fetch waits for all leaders, so that small topics print in the order of their
        // partitions.
        let gathers = isFirstFetch && !ends.isEmpty
        let pauses = gathers || mergesByTime
        isFirstFetch = false
        source.consumer.resume(drained.map(KafkaPartition.init))
        var arrived: [TopicPartition: [Record]] = [:]
        repeat {
            let before = drained.count
            try await receive(into: &arrived)
            if pauses { source.consumer.pause(arrived.keys.map(KafkaPartition.init)) }
            if drained.count == before { break }
        } while gathers && !drained.isEmpty
        for (partition, records) in arrived.sorted(by: { $0.key > $1.key }) {
            insert(Cursor(partition: partition, records: records[...]))
        }
        return true
    }

    private mutating func receive(into arrived: inout [TopicPartition: [Record]]) async throws {
        guard let batch = try await source.nextBatchToPrint() else {
            (unfinished, drained) = ([], [])
            return
        }
        var rest = batch[...]
        while let partition = rest.first?.topicPartition {
            let run = rest.prefix { $0.topicPartition == partition }
            arrived[partition.base, default: []] += run.map(\.stored.record)
            rest = rest[run.endIndex...]
        }
        for (partition, position) in ends.isEmpty ? [:] : source.consumer.positions
        where position.offset >= ends[partition.base]?.rawValue ?? .max {
            unfinished.remove(partition.base)
        }
        drained = drained.intersection(unfinished).subtracting(arrived.keys)
    }

    /// The next record; nil if `fetch` is due.
    mutating func next() -> (record: Record, partition: TopicPartition)? {
        // A drained partition may hold the oldest record.
        if mergesByTime, !drained.isEmpty { return nil }
        guard var cursor = cursors.popLast(), let record = cursor.records.popFirst() else {
            return nil
        }
        if !cursor.records.isEmpty {
            insert(cursor)
        } else if unfinished.contains(cursor.partition) {
            drained.insert(cursor.partition)
        }
        return (record, cursor.partition)
    }

    private mutating func insert(_ cursor: Cursor) {
        let later = cursors.lastIndex { !mergesByTime || $0.timestamp >= cursor.timestamp }
        cursors.insert(cursor, at: later.map { $0 + 1 } ?? 0)
    }
}
