internal import ApusClient
internal import ApusPrimitives
internal import ApusRecordFormat

/// Reads partitions without a group, for `consume` and `copy`. Holds at most one fetch of each.
struct PartitionRead {
    /// A fetch of one partition, with its next record taken out.
    private struct Cursor {
        let next: Record
        let rest: ConsumedRecords
    }

    /// Whether partitions are merged by their records' timestamps. Each keeps its own order. Not for
    /// following: a silent partition would hold up all others.
    var mergesByTime = false
    private let consumer: Consumer
    /// Where reading stops; empty if it goes on.
    private let ends: [TopicPartition: Offset]
    /// The partitions that need another fetch, and from where.
    private var drained: [TopicPartition: Offset]
    /// What `consumer` reads.
    private var assigned: Set<TopicPartition> = []
    /// The last one is read next.
    private var cursors: [Cursor] = []

    init(
        _ partitions: [TopicPartition], from start: RecordPlace, follows: Bool,
        readsCommitted: Bool, _ admin: Admin
    ) async throws {
        let positions = try await start.offsets(of: partitions, admin)
        let ends = try await RecordPlace.query(readsCommitted ? .latestStable : .latest).offsets(
            of: follows ? [] : partitions, admin)
        self.ends = ends
        drained = positions.filter { partition, position in
            ends[partition].map { position < $0 } ?? true
        }
        var configuration = ConsumerConfiguration()
        configuration.readsCommitted = readsCommitted
        consumer = Consumer(admin.cluster, configuration)
    }

    /// Fetches more, once `next` has returned nil. Returns false if all is read.
    mutating func fetch() async throws -> Bool {
        if drained.isEmpty { return false }
        // Only on a change: assigning makes the consumer forget which partitions fail.
        if assigned != Set(drained.keys) {
            assigned = Set(drained.keys)
            await consumer.assign(drained)
        }
        for records in try await consumer.poll().reversed() {
            drained[records.partition] = nil
            try advance(records)
        }
        return true
    }

    /// The next record; nil if `fetch` is due.
    mutating func next() throws -> (record: Record, partition: TopicPartition)? {
        // A drained partition may hold the oldest record.
        if mergesByTime, !drained.isEmpty { return nil }
        guard let cursor = cursors.popLast() else { return nil }
        try advance(cursor.rest)
        return (cursor.next, cursor.rest.partition)
    }

    private mutating func advance(_ records: ConsumedRecords) throws {
        var rest = records
        let end = ends[rest.partition] ?? Offset(.max)
        guard let next = try rest.next(), next.offset < end else {
            if rest.nextOffset < end { drained[rest.partition] = rest.nextOffset }
            return
        }
        let later = cursors.lastIndex { !mergesByTime || $0.next.timestamp >= next.timestamp }
        cursors.insert(Cursor(next: next, rest: rest), at: later.map { $0 + 1 } ?? 0)
    }
}
