internal import ApusClient
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSQL
internal import ApusSchemaSQL

/// The topics of a cluster, for queries. It uses no group.
struct ClusterTopics: SQLTopics {
    /// How often a query that follows a topic looks for new partitions, and whether it is the same topic.
    private static let checkMilliseconds: Int64 = 1000
    /// A block ends with the record batch that reaches this count.
    private static let blockRecords = 4096

    /// Why a consumer was closed.
    private enum Ending {
        case reachedEnds
        case queryIsDone
        case topicHasGrown
    }

    let session: ClusterSession
    let decoder: SchemaDecoder
    let progress: ScanProgress

    nonisolated(nonsending) func names() async throws -> [String]? {
        session.restartTimeout()
        return try await session.cluster.describe(topics: nil, by: session.deadline).topics.map(
            \.name)
    }

    private nonisolated(nonsending) func describe(
        _ scan: SQLScan, by deadline: MonotonicTime? = nil
    ) async throws -> (
        id: TopicID, partitions: [TopicPartition]
    ) {
        session.restartTimeout()
        let topic = try await session.cluster.describe(
            topics: [scan.topic], by: deadline ?? session.deadline
        )
        .topic(scan.topic)
        return (
            topic.id,
            topic.partitionIDs.filter { scan.partitions.contains(Int64($0.partition.rawValue)) }
        )
    }

    nonisolated(nonsending) func size(of topic: String) async throws -> Int64? {
        let partitions = try await describe(SQLScan(topic: topic)).partitions
        let firsts = try await RecordPlace.query(.earliest).offsets(of: partitions, session.admin)
        return try await RecordPlace.query(.latest).offsets(of: partitions, session.admin)
            .reduce(0) { $0 &+ max($1.value.rawValue &- (firsts[$1.key]?.rawValue ?? 0), 0) }
    }

    /// The consumer goes on with a topic that is created again, which would mix the records of two.
    private static func require(_ id: TopicID, toBe first: TopicID, _ scan: SQLScan) throws {
        if id != first {
            throw ClientError.invalid(
                "\(scan.topic) was created again while the query read it; run it again")
        }
    }

    nonisolated(nonsending) func read(_ scan: SQLScan, _ take: Take) async throws {
        decoder.beginTopic()
        let ((id, partitions), admin) = (try await describe(scan), session.admin)
        if partitions.isEmpty, scan.follows {
            throw ClientError.invalid("\(scan.topic) has no partition that WHERE allows")
        }
        let written =
            scan.follows ? [:] : try await RecordPlace.query(.latest).offsets(of: partitions, admin)
        // The ends come first, so that no start is beyond them for a reason other than the scan's bounds.
        let ends = try await RecordPlace.query(.latestStable).offsets(of: partitions, admin)
        let first: OffsetQuery = scan.firstTime.map { .time(Timestamp($0)) } ?? .earliest
        let firsts =
            scan.startsAtEnd
            ? ends : try await RecordPlace.query(first).offsets(of: partitions, admin)
        var (starts, stops, total) = (
            [KafkaPartition: ReadStart](), [KafkaPartition: Int64](), Int64(0)
        )
        for (partition, end) in ends {
            let earliest = (firsts[partition] ?? end).rawValue
            let start = min(max(earliest, scan.firstOffset), end.rawValue)
            let stop = scan.lastOffset < end.rawValue ? scan.lastOffset + 1 : end.rawValue
            guard scan.follows || start < stop else { continue }
            // Retention may move the start before it is read.
            let isEarliest = first == .earliest && !scan.startsAtEnd && start == earliest
            starts[KafkaPartition(partition)] = isEarliest ? .earliest : .offset(start)
            stops[KafkaPartition(partition)] = stop
            total += max(stop - start, 0)
        }
        var ending = starts.isEmpty ? Ending.reachedEnds : .topicHasGrown
        while ending == .topicHasGrown {
            ending = try await read(
                scan, &starts, until: scan.follows ? nil : stops, total, id, take)
        }
        if ending == .reachedEnds, !scan.startsAtEnd,
            ends.contains(where: { $1 < written[$0] ?? $1 })
        {
            let firstOffset = Offset(scan.firstOffset)
            let rest = ends.merging(firsts, uniquingKeysWith: max).mapValues {
                max($0, firstOffset)
            }
            try await readHidden(scan, from: rest, take)
        }
        try Self.require(try await describe(scan).id, toBe: id, scan)
    }

    /// Reads past open transactions. Waiting for them would fail the questions on the results of a
    /// persistent query that was killed.
    private nonisolated(nonsending) func readHidden(
        _ scan: SQLScan, from starts: [TopicPartition: Offset], _ take: Take
    ) async throws {
        let ends = try await RecordPlace.query(.latest).offsets(
            of: Array(starts.keys), Admin(session.cluster))
        for (partition, start) in starts.sorted(by: { $0.key < $1.key })
        where start.rawValue <= scan.lastOffset {
            var hidden = try await HiddenRecords(
                partition, from: start, to: ends[partition] ?? start, session.cluster)
            while let records = try await hidden.next() {
                let block = records.map { SQLRecord($0, in: partition) }
                guard try await take(block) else { return }
            }
        }
    }

    /// If the topic has grown, `starts` says where to go on.
    private nonisolated(nonsending) func read(
        _ scan: SQLScan, _ starts: inout [KafkaPartition: ReadStart],
        until stops: [KafkaPartition: Int64]?,
        _ total: Int64, _ id: TopicID, _ take: Take
    ) async throws -> Ending {
        let clock = session.cluster.clock
        var (count, ending) = (0, Ending.reachedEnds)
        var nextCheck = clock.monotonic().adding(milliseconds: Self.checkMilliseconds)
        let kafka = Kafka.reader(session.cluster, committed: true)
        var settings = kafka.settings.consumer
        settings.takesWholeBatches = true
        settings.checksWholeBatches = false
        // A query keeps up with its fetches, so one that is read ahead is enough.
        settings.readAheadBytes = settings.fetchMaxBytes
        do {
            try await kafka.read(
                starts, key: .optional(.bytes), value: .optional(.bytes),
                until: stops.map { .offsets($0) } ?? .never, settings: settings
            ) { source in
                while ending == .reachedEnds,
                    let batch = try await source.nextBatchToPrint(limit: Self.blockRecords)
                {
                    // The consumer reports a cluster that stays away, or a topic that is gone.
                    if scan.follows, clock.monotonic() >= nextCheck {
                        let soon = clock.monotonic().adding(milliseconds: Self.checkMilliseconds)
                        let now = try? await describe(scan, by: soon)
                        try Self.require(now?.id ?? id, toBe: id, scan)
                        for partition in now?.partitions.map(KafkaPartition.init) ?? []
                        where starts[partition] == nil {
                            (starts[partition], ending) = (.earliest, .topicHasGrown)
                        }
                        nextCheck = clock.monotonic().adding(milliseconds: Self.checkMilliseconds)
                    }
                    let block = try FetchedBlock(batch, before: stops, isDeclared: scan.isDeclared)
                    guard try await take(block) else {
                        ending = .queryIsDone
                        return
                    }
                    count += block.count
                    progress.show(scan.topic, read: count, of: total)
                    guard scan.follows else { continue }
                    for run in batch.wholeRuns {
                        starts[run.partition] = .offset(run.offsets.upperBound)
                    }
                }
            }
        } catch let error as KafkaError {
            guard error.kind == .offsetOutOfRange else { throw error.underlying }
            throw ClientError.invalid(
                "records of \(scan.topic) were deleted before the query read them, usually by retention; run it again"
            )
        }
        return ending
    }

    var avroLayouts: [Int32: AvroLayout] { decoder.layouts }

    nonisolated(nonsending) func decode(
        _ records: [SQLRecord], of scan: SQLScan, _ take: TakeDecoded
    ) async throws -> Bool {
        try await decoder.deliver(records, of: scan, to: take)
    }
}

extension SQLRecord {
    fileprivate init(_ record: Record, in partition: TopicPartition) {
        self.init(
            partition: Int(partition.partition.rawValue), offset: record.offset.rawValue,
            timestamp: record.timestamp.rawValue, key: record.key, value: record.value)
        for header in record.headers { headers.append((header.key.text ?? "", header.value)) }
    }
}
