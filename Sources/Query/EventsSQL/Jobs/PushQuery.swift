internal import ApusCodecs
internal import ApusEvents
internal import ApusPrimitives
internal import ApusSQL
internal import LogCore

/// Runs a push query that needs a stream job: one with a join, with sessions, with windows that close, or with
/// an aggregate of a table.
///
/// The job runs on a store in memory, into which the sources' records are copied, so nothing is written to the log. The job
/// can order only the records that it has, so it gets those of all sources up to one moment together.
struct PushQuery: Sendable {
    private static let rowsTopic = "rows"
    private static let lettersTopic = "letters"
    private static let jobName = "query"
    /// Has the partition and the offset that a record was copied from.
    private static let placeHeader = "apus.place"
    /// A store's transaction takes 16 MiB for one partition.
    private static let mostLagBytes = 15 << 20

    private let plan: StreamPlan
    private let failures: ExpressionFailures
    private let source: EventLog
    private let options: SQLQueryOptions
    private let statement: SQLStatement
    private let store: LogStore
    private let scratch: EventLog
    private let job: StreamJob
    private let inputs: [String]
    private let hasEnded = Watched(false)

    /// - Parameter givesDeletions: whether a row that leaves the result gives a row with `isDeletion`.
    init(
        _ statement: SQLStatement, _ plan: StreamPlan, _ failures: ExpressionFailures,
        on source: EventLog, _ options: SQLQueryOptions, givesDeletions: Bool
    ) throws {
        (self.statement, self.plan, self.failures, self.source, self.options) = (
            statement, plan, failures, source, options
        )
        var (settings, runtime) = (LogStore.Options(), EventRuntime.system)
        (settings.housekeepingInterval, settings.diskThreads, settings.compactionMemoryBytes) = (
            .seconds(1), 1, 1 << 20
        )
        (settings.onMessage, runtime.limits.trimMilliseconds) = ({ _, _ in }, 1000)
        // A store needs room for its cursors too.
        store = try LogStore.inMemory(
            capacity: min(options.memoryLimit, 1 << 50) + 12 << 20, options: settings)
        (scratch, inputs) = (store.log(in: runtime), plan.sources.indices.map { "source-\($0)" })
        var builder = QueryJob(plan) { result, context in
            guard givesDeletions || !result.isDeletion else { return }
            // Only a deletion has a key.
            let record = NewRecord(
                RecordBytes(PackedValues.pack(result.columns)), key: result.isDeletion ? "-" : nil)
            try QueryJob.append(record, to: Self.rowsTopic, context)
        }
        builder.isAbandoned = { [hasEnded] in hasEnded.value }
        (builder.schemas, builder.inputs, builder.record) = (options.schemas, inputs, Self.original)
        var job = builder.job(named: Self.jobName, deadLetters: Self.lettersTopic)
        job.memoryDivisor = 4
        self.job = job
    }

    nonisolated(nonsending) func run(in session: SQLSession, _ receive: SQLSession.Receive)
        async throws
    {
        var failure: (any Error)?
        do { try await runJob(in: session, receive) } catch { failure = error }
        try? await store.close()
        if (failure as? EventLogError)?.kind == .storageFull
            || (failure as? LogStoreError)?.isFull == true
        {
            throw statement.error(
                "the query needs more than \(options.memoryLimit >> 20) MiB for its records and its state; make it persistent, "
                    + "or raise \(options.names.memoryLimit)", .memoryLimit)
        }
        if let failure { throw failure }
    }

    private nonisolated(nonsending) func runJob(
        in session: SQLSession, _ receive: SQLSession.Receive
    ) async throws {
        var positions: [[Int64]] = []
        for declared in plan.sources.map(\.source) {
            positions.append(
                try await source.backend.offsets(
                    of: declared.topic,
                    at: session.settings.startsAtEarliest == true || declared.isTable
                        ? .earliest : .latest))
        }
        try await receive(.columns(plan.columnNames))
        if plan.limit == 0 { return }
        let partitions = min(positions.map(\.count).max() ?? 1, 64)
        try await createTopics(partitions: partitions)
        try await copy(from: &positions, among: partitions) { copies in
            try await scratch.append { output in
                for (record, place) in copies {
                    output.append(record, to: place.topic, partition: place.partition)
                }
            }
        }
        let failure = Watched<(any Error)?>(nil)
        try await withThrowingTaskGroup(of: Void.self) { group in
            func start(_ work: @escaping @Sendable () async throws -> Void) {
                group.addTask {
                    do { try await work() } catch { failure.update { $0 = $0 ?? error } }
                }
            }
            start { try await scratch.run(job) }
            start { [positions] in try await follow(from: positions, among: partitions) }
            defer {
                hasEnded.update { $0 = true }
                group.cancelAll()
            }
            try await deliver(receive) {
                if session.isStopped() { throw CancellationError() }
                if let error = failure.value { throw error }
            }
        }
    }

    /// With short-lived segments, because only whole ones give their memory back.
    private func createTopics(partitions: Int) async throws {
        var plain = TopicSettings()
        plain.segmentAge = .seconds(1)
        var state = plain
        (state.cleanup, state.indexesKeys, state.compaction.deletedKeyRetention) = (
            .compact, true, .zero
        )
        for topic in job.ownTopics {
            // The topics of steps are inputs of later stages, and the others hold state.
            let isState = job.stages(reading: topic).isEmpty
            _ = try await store.openTopic(
                topic, partitions: partitions, settings: isState ? state : plain)
        }
        for topic in [Self.rowsTopic, Self.lettersTopic] {
            _ = try await store.openTopic(topic, settings: plain)
        }
        for topic in inputs {
            plain.deletesAfterCursors = Set(job.stages(reading: topic))
            _ = try await store.openTopic(topic, partitions: partitions, settings: plain)
        }
    }

    private func follow(from starts: [[Int64]], among partitions: Int) async throws {
        var positions = starts
        let topics = Set(plan.sources.map(\.source.topic)).sorted()
        let ids = try await source.backend.describe(topics).map(\.id)
        while true {
            try await scratch.backend.runtime.sleep(milliseconds: 100)
            try await waitForRoom()
            var (next, bytes) = (positions, 0)
            do {
                guard try await source.backend.describe(topics).map(\.id) == ids else {
                    throw statement.error(
                        "a topic was created again while the query read it; run it again",
                        .unknownTopic)
                }
                try await scratch.transaction { output in
                    try await copy(from: &next, among: partitions) { copies in
                        for (record, place) in copies {
                            bytes += record.contentBytes
                            output.append(record, to: place.topic, partition: place.partition)
                        }
                        guard bytes > Self.mostLagBytes else { return }
                        throw statement.error(
                            "the query is more than \(Self.mostLagBytes >> 20) MiB behind its sources; make it persistent",
                            .memoryLimit)
                    }
                }
                positions = next
            } catch let error as EventLogError where error.kind == .unavailable {
                continue
            }
        }
    }

    /// Reads all sources up to the ends that they have now.
    private nonisolated(nonsending) func copy(
        from positions: inout [[Int64]], among partitions: Int,
        _ take: nonisolated(nonsending) ([(NewRecord, Place)]) async throws -> Void
    ) async throws {
        let topics = plan.sources.map(\.source.topic)
        var allEnds: [[Int64]] = []
        for topic in topics {
            allEnds.append(try await source.backend.offsets(of: topic, at: .latest))
        }
        for (index, ends) in allEnds.enumerated() where ends != positions[index] {
            // A broker may not know of a new partition yet, and a new leader's end may be a little behind.
            let known = positions[index]
            let ends =
                zip(ends, known).map { max($0, $1) } + ends.dropFirst(known.count)
                + known.dropFirst(ends.count)
            try await source.readBatches(of: topics[index], from: known, until: .end) { records in
                let wanted = records.filter {
                    $0.partition < ends.count && $0.offset < ends[$0.partition]
                }
                try await take(
                    wanted.map {
                        (Self.copy(of: $0), Place(inputs[index], $0.partition % partitions))
                    })
                return true
            }
            positions[index] = ends
        }
    }

    private static func copy(of record: LogRecord) -> NewRecord {
        let place = PackedValues.pack([.integer(Int64(record.partition)), .integer(record.offset)])
        return NewRecord(
            record.value, key: record.key,
            headers: record.headers + [LogHeader(placeHeader, RecordBytes(place))],
            timestamp: max(record.timestamp, 0))
    }

    /// Lets the job and the caller catch up. After ten seconds it goes on, because waiting may not help.
    private func waitForRoom() async throws {
        for _ in 0..<100 {
            let queues = store.topics().filter { !$0.settings.indexesKeys }
            if try Self.bytes(in: queues) <= options.memoryLimit / 4 { return }
            try await scratch.backend.runtime.sleep(milliseconds: 100)
        }
    }

    /// It does not block, because the store is in memory.
    private static func bytes(in topics: [Topic]) throws -> Int {
        try topics.flatMap(\.partitions).reduce(0) { try $0 + $1.sizeInBytes() }
    }

    /// The store's capacity covers only its files. Each partition of a state also has its recent keys in a hash
    /// table, whose size is estimated here.
    private func requireRoomForState() throws {
        let (buckets, entry, mostEntries, smallestRecord) = (32 << 10, 40, 1 << 15, 16)
        var total = 0
        for partition in store.topics().filter(\.settings.indexesKeys).flatMap(\.partitions) {
            guard case let bytes = try partition.sizeInBytes(), bytes > 0 else { continue }
            let entries = min(Int(try partition.endOffset), bytes / smallestRecord, mostEntries)
            total += bytes + buckets + entries * entry
        }
        if total > options.memoryLimit {
            throw EventLogError(.storageFull, "the state is too large")
        }
    }

    private static func original(_ copy: LogRecord) -> SQLRecord {
        var record = SQLRecord(copy, withHeaders: true)
        let place = (try? record.headers.popLast()?.value.map(PackedValues.unpack)) ?? []
        (record.partition, record.offset) = (
            Int(place.first?.integer ?? 0), place.last?.integer ?? 0
        )
        return record
    }

    /// - Parameter check: throws if the query cannot go on.
    private nonisolated(nonsending) func deliver(
        _ receive: SQLSession.Receive, check: () throws -> Void
    ) async throws {
        var (room, seen, commits, reason) = (plan.limit, QueryStatus(job: Self.jobName), 0, "")
        let names = plan.columnNames
        while room > 0 {
            try check()
            let now = job.status
            if now.commits == commits {
                try await scratch.backend.runtime.sleep(milliseconds: 50)
                continue
            }
            commits = now.commits
            try requireRoomForState()
            try await drain(Self.rowsTopic) { records in
                let rows = try records.prefix(room).map { record in
                    var row = SQLRow(
                        columns: names,
                        values: try PackedValues.unpack(record.value?.bytes ?? .empty))
                    row.isDeletion = record.key != nil
                    return row
                }
                room -= rows.count
                if !rows.isEmpty { try await receive(.rows(rows)) }
            }
            if now.deadLetters > seen.deadLetters {
                try await drain(Self.lettersTopic) {
                    reason = $0.last?.header("kafka_dlt-exception-message")?.bytes.text ?? reason
                }
            }
            var status = QueryStatus(
                job: Self.jobName, lateRecords: now.lateRecords, deadLetters: now.deadLetters)
            (status.failedExpressions, status.lastFailure) = failures.summary
            for sentence in status.warnings(
                since: exchange(&seen, with: status), letters: "the last reason is: \(reason)")
            {
                try await receive(.warning("the query \(sentence)"))
            }
        }
    }

    /// Reads a topic, and deletes what it has read.
    private nonisolated(nonsending) func drain(
        _ topic: String, _ take: nonisolated(nonsending) ([LogRecord]) async throws -> Void
    ) async throws {
        var end = try await scratch.backend.offsets(of: topic, at: .latest)[0]
        try await scratch.readBatches(of: topic, from: [], until: .end) { records in
            end = max(end, records.last.map { $0.offset + 1 } ?? 0)
            try await take(records)
            return true
        }
        try await scratch.backend.trim(before: [Place(topic, 0): end])
    }
}

extension LogStoreError {
    fileprivate var isFull: Bool { if case .storageFull = self { true } else { false } }
}
