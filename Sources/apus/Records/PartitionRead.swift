internal import ApusClient
internal import ApusPrimitives
internal import ApusRecordFormat

/// Reads partitions without a group, for `consume` and `copy`. It returns every record, or throws.
struct PartitionRead {
    enum Extent {
        /// Up to the `ReadEnds`.
        case end
        case followingPartitions
        /// Also reads the partitions that the topics gain.
        case followingTopics
    }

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
    private var ends: ReadEnds
    /// Says which partitions were truncated or replaced.
    private let losses: Notes
    /// The partitions that have more to come.
    private var unfinished: Set<TopicPartition>
    /// Those of them that have no cursor.
    private var drained: Set<TopicPartition>
    private var isFirstFetch = true
    /// Whether `hiddenEnds` is still to be asked for.
    private var looksPastEnds: Bool
    /// The high watermarks of the partitions that are still to be read past their ends.
    private var hiddenEnds: [TopicPartition: Offset] = [:]
    private var hidden: HiddenRecords?
    /// The last one is read next.
    private var cursors: [Cursor] = []

    /// Runs `body` with a reader that is closed afterwards.
    static func with(
        _ partitions: [TopicPartition], from start: RecordPlace, until extent: Extent,
        readsCommitted: Bool, _ admin: Admin,
        _ body: (inout PartitionRead) async throws -> ExitCode
    ) async throws -> ExitCode {
        let place = readsCommitted && extent != .end ? start.beforeOpenTransactions : start
        let positions = try await place.offsets(of: partitions, admin)
        let ends = try await ReadEnds.of(
            extent == .end ? partitions : [], readsCommitted: readsCommitted, admin)
        let open = positions.filter { partition, position in
            ends.offsets[partition].map { position < $0 } ?? true
        }
        let assigned = positions.filter { partition, position in
            open[partition] != nil || (ends.mayMove && ends.offsets[partition] == position)
        }
        let starts = assigned.map { (KafkaPartition($0), ReadStart.offset($1.rawValue)) }
        let losses = Notes()
        let hooks = ConsumerHooks(dataLost: {
            losses.add("partition \($0.partition) has changed while it was read: \($0.kind)")
        })
        return try await Kafka.reading(admin.cluster, committed: readsCommitted) { kafka in
            var settings = kafka.settings.consumer
            settings.followsPartitions = extent == .followingTopics
            return try await kafka.read(
                Dictionary(uniqueKeysWithValues: starts), key: .optional(.bytes),
                value: .optional(.bytes), until: extent == .end ? ends.readEnd : .never,
                settings: settings, hooks: hooks
            ) { records in
                var read = PartitionRead(records, Set(open.keys), ends: ends, losses: losses)
                return try await body(&read)
            }
        }
    }

    private init(
        _ source: ConsumerRecords<KafkaBytes?, KafkaBytes?>, _ partitions: Set<TopicPartition>,
        ends: ReadEnds, losses: Notes
    ) {
        (self.source, self.ends, self.losses) = (source, ends, losses)
        (unfinished, drained) = (partitions, partitions)
        looksPastEnds = ends.mayMove
    }

    /// Waits for the open transactions that `fetch` would run into.
    mutating func awaitTransactions(_ session: ClusterSession) async throws {
        try await ends.awaitTransactions(in: unfinished, session)
    }

    /// Fetches more, once `next` has returned nil. Returns false if all is read.
    mutating func fetch(_ session: ClusterSession) async throws -> Bool {
        if drained.isEmpty {
            let moved = try await ends.move(source.consumer, session)
            if moved.isEmpty { return try await fetchHidden(session) }
            unfinished = Set(moved.keys.map(\.base))
            drained = unfinished
        }
        // The first fetch waits for all leaders, so that small topics print in the order of their
        // partitions.
        let gathers = isFirstFetch && !ends.offsets.isEmpty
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
        if let loss = losses.take().first { throw ClientError.invalid(loss) }
        if arrived.isEmpty {
            let positions = source.consumer.positions.filter { drained.contains($0.key.base) }
            try await ends.checkWait(at: positions, session)
        }
        for (partition, records) in arrived.sorted(by: { $0.key > $1.key }) {
            insert(Cursor(partition: partition, records: records[...]))
        }
        return true
    }

    /// A second transaction may have opened amid the one that the read has waited for. It hides the rest of
    /// that one. Waiting again might never end, so this reads past it.
    private mutating func fetchHidden(_ session: ClusterSession) async throws -> Bool {
        if exchange(&looksPastEnds, with: false) {
            hiddenEnds = try await RecordPlace.query(.latest).offsets(
                of: source.consumer.assignment.map(\.base), Admin(session.cluster))
        }
        while true {
            if let records = try await hidden?.next(), let partition = hidden?.partition {
                insert(Cursor(partition: partition, records: records[...]))
                return true
            }
            guard let partition = hiddenEnds.keys.min(),
                let end = hiddenEnds.removeValue(forKey: partition)
            else { return false }
            hidden = try await HiddenRecords(
                partition, from: ends.offsets[partition] ?? end, to: end, session.cluster)
        }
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
        for (partition, position) in ends.offsets.isEmpty ? [:] : source.consumer.positions
        where position.offset >= ends.offsets[partition.base]?.rawValue ?? .max {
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
