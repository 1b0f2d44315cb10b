internal import ApusCodecs
internal import ApusEvents
internal import ApusPrimitives
internal import ApusSQL
internal import LogCore

/// Makes the stream job of a plan. The names of its steps and states are stored.
///
/// Each input of a join or of a grouping passes a re-key step, even if it has the right key already. So results do not
/// depend on how producers encode or place their keys, nor on the topics' numbers of partitions.
struct QueryJob: Sendable {
    typealias Emit = @Sendable (StreamResult, JobContext) throws -> Void
    typealias TakeRow =
        @Sendable ([SQLValue], (hasKey: Bool, hasValue: Bool), JobContext) throws -> Void
    typealias Step = EventTopic<Bytes, Bytes>

    static let raw = RecordCodec<Bytes>.wrapping({ $0 }, { $0 })
    /// A store's transaction takes 16 MiB for one partition, and a round ends after 4.
    private static let mostOutputBytes = 15 << 20

    let plan: StreamPlan
    var schemas: (any SQLSchemas)?
    var starts: [PersistentQuery.Start] = []
    /// The topic that has a source's records, by the source's number, and how they are unwrapped.
    var inputs: [String]
    var record: @Sendable (LogRecord) -> SQLRecord = { SQLRecord($0, withHeaders: true) }
    /// Once it is true, the job fails at its next record, instead of finishing its round.
    var isAbandoned: @Sendable () -> Bool = { false }
    let write: Emit

    init(_ plan: StreamPlan, emit: @escaping Emit) {
        (self.plan, write, inputs) = (plan, emit, plan.sources.map(\.source.topic))
    }

    func job(named name: String, deadLetters: String) -> StreamJob {
        var job = StreamJob(name)
        job.storesPositions = true
        job.deadLetters = deadLetters
        job.skipsFailedRecords = true
        if plan.groupsTable {
            aggregateTable(&job)
            return job
        }
        guard plan.isGrouped else {
            addRows(joining: plan.joins.count, to: &job) { row, has, context in
                try plan.results(
                    of: row, hasKey: has.hasKey, hasValue: has.hasValue,
                    setAside: { try context.makeDeadLetter(orThrow: $0) }
                ) {
                    try emit($0, context)
                }
            }
            return job
        }
        let grouped = job.rekey("g", key: Self.raw, value: Self.raw) { step, _ in
            addRows(joining: plan.joins.count, to: &step) { [plan] row, has, context in
                guard has.hasValue, let (key, arguments) = try plan.grouped(row) else { return }
                try Self.forward(arguments, as: key, context)
            }
        }
        if let window = plan.window {
            aggregate(grouped, in: window, &job)
        } else {
            aggregate(grouped, &job)
        }
        return job
    }

    private func emit(_ result: StreamResult?, _ context: JobContext) throws {
        try requireWanted()
        guard let result else { return }
        try write(result, context)
    }

    func requireWanted() throws {
        if isAbandoned() { throw EventLogError(.closed, "the query has ended") }
    }

    /// Appends a result. If it throws, it has appended nothing.
    static func append(
        _ record: NewRecord, to topic: String, partition: Int? = nil, _ context: JobContext
    ) throws {
        try requireRoom(context, adding: record.contentBytes)
        try context.append(record, to: topic, partition: partition)
    }

    static func forward(_ value: Bytes?, as key: Bytes, _ context: JobContext) throws {
        try context.rekey(
            NewRecord(
                value.map { RecordBytes($0) }, key: RecordBytes(key),
                headers: context.inheritedHeaders, timestamp: context.timestamp))
        try requireRoom(context)
    }

    private static func requireRoom(_ context: JobContext, adding bytes: Int = 0) throws {
        if context.outputBytes + bytes > mostOutputBytes {
            throw EventLogError(.tooLarge, "the results of this one record have more than 11 MiB")
        }
    }

    // MARK: Sources and joins

    private func read(_ stored: LogRecord, of source: Int, into row: inout [SQLValue]) throws -> (
        hasKey: Bool, hasValue: Bool
    ) {
        try requireWanted()
        do { return try plan.sources[source].read(record(stored), schemas, into: &row) } catch let
            needed as SQLSchemaNeeded
        {
            var error = EventLogError(.unavailable, "a record's schema has to be fetched")
            error.remedy = needed.load
            throw error
        } catch let mismatch as SQLSchemaMismatch {
            let declared = plan.sources[source].source
            if plan.sink == nil || declared.skipsSchemaErrors { throw mismatch }
            // With the wrong registry, every record would become a dead letter.
            throw EventLogError(
                .failed,
                "the registry cannot decode offset \(stored.offset) of \(declared.topic)-\(stored.partition) (\(mismatch)); "
                    + "if it is the right registry, CREATE OR REPLACE \(declared.title) with SKIP_SCHEMA_ERRORS = TRUE to make dead letters of such records"
            )
        }
    }

    func addSource(_ number: Int, to job: inout StreamJob, _ take: @escaping TakeRow) {
        let (coder, topic) = (plan.sources[number], inputs[number])
        let isTable = coder.source.isTable
        if !isTable, let start = starts.first(where: { $0.topic == topic }) {
            job.starts[topic] = (start.topicID, start.offsets)
        }
        if coder.source.timeColumn != nil {
            job.timeReaders[topic] = { record in
                var row: [SQLValue] = []
                return try read(record, of: number, into: &row).hasValue
                    ? coder.time(in: row[...]) : nil
            }
        }
        job.read(Step(topic, key: Self.raw, value: Self.raw)) { record, context in
            var row: [SQLValue] = []
            let has = try read(record, of: number, into: &row)
            if isTable, !has.hasKey {
                throw EventLogError(.invalidArgument, "a row of a table needs a key")
            }
            try context.requirePresent(context.timestamp)
            try take(row, has, context)
        }
    }

    /// Gives `take` the rows of the first source after so many joins.
    func addRows(joining count: Int, to job: inout StreamJob, _ take: @escaping TakeRow) {
        if count == 0 { return addSource(0, to: &job, take) }
        if plan.beginsWithTable { return addVersions(joining: count, to: &job, take) }
        let (plan, index, join) = (plan, count - 1, plan.joins[count - 1])
        let left = job.rekey("l", key: Self.raw, value: Self.raw) { step, _ in
            addRows(joining: index, to: &step) { row, has, context in
                guard has.hasValue, let key = try plan.probe(of: row, in: index) else { return }
                try Self.forward(PackedValues.pack(row), as: key, context)
            }
        }
        let right = addRightSide(of: index, to: &job)
        let joined: @Sendable (Bytes, Bytes, Bytes?, JobContext) throws -> Void = {
            _, row, partner, context in
            try requireWanted()
            if partner != nil || join.isLeft {
                try take(plan.row(joining: row, partner, in: index), (true, true), context)
            }
        }
        guard let within = join.within.map(Duration.milliseconds) else {
            let table = job.table(right)
            return job.on(left) { key, row, context in
                try joined(key, row, context.get(key, from: table), context)
            }
        }
        let grace = Duration.milliseconds(join.grace)
        job.hasKafkasGrace = true
        if join.isLeft {
            // A row that is further behind than this would be late for the window.
            job.longestLag = plan.window.map {
                (within + .milliseconds($0.grace)).wholeMilliseconds
            }
            job.leftJoin(
                "pairs", left, right, within: within, grace: grace, late: nil, joined: joined)
        } else {
            // No result waits for the end, so each record is kept for all partners that are on time.
            job.join(
                "pairs", left, right, within: within, grace: grace + within, late: nil,
                matched: joined)
        }
    }

    /// The rows of a join's own source by their keys. A table's deletions have no value.
    func addRightSide(of join: Int, to job: inout StreamJob) -> Step {
        let isTable = plan.joins[join].within == nil
        return job.rekey("r", key: Self.raw, value: Self.raw) { step, _ in
            addSource(join + 1, to: &step) { [plan] row, has, context in
                guard has.hasValue || isTable, let key = try plan.key(of: row, in: join) else {
                    return
                }
                try Self.forward(has.hasValue ? PackedValues.pack(row) : nil, as: key, context)
            }
        }
    }

    // MARK: Groups

    private func aggregate(_ grouped: Step, _ job: inout StreamJob) {
        let groups = job.state("groups", key: Self.raw, value: Self.raw)
        let distinct =
            plan.storesDistinctValues ? job.state("distinct", key: Self.raw, value: Self.raw) : nil
        job.on(grouped) { key, arguments, context in
            var state = try plan.state(context.get(key, from: groups))
            try plan.add(arguments, at: context.timestamp, to: &state) {
                try Self.isFirst($0, of: key, start: 0, in: distinct, context)
            }
            try emit(plan.result(of: &state, key: key, window: nil), context)
            try context.set(state.stored, for: key, in: groups)
        }
    }

    private func aggregate(_ grouped: Step, in window: StreamPlan.Window, _ job: inout StreamJob) {
        let (size, grace) = (
            Duration.milliseconds(window.size), Duration.milliseconds(window.grace)
        )
        let shape =
            window.advance.map { WindowShape.hopping(size, every: .milliseconds($0)) }
            ?? .session(gap: size)
        job.hasKafkasGrace = true
        /// A session ends with its last record.
        @Sendable func bounds(_ start: Int64, _ end: Int64) -> ClosedRange<Int64> {
            start...max(start, window.advance == nil ? end - 1 : end)
        }
        let windows = job.windows(
            "groups", shape, grace: grace, late: nil, key: Self.raw, value: Self.raw
        ) { _, new in
            new
        } closed: { closed, context in
            guard window.emitsFinal else { return }
            var state = try plan.state(closed.value)
            try emit(
                plan.result(of: &state, key: closed.key, window: bounds(closed.start, closed.end)),
                context)
        }
        job.holdsExpiry = true
        let distinct =
            plan.storesDistinctValues
            ? job.state("distinct", key: Self.raw, value: Self.raw, timeToLive: size + grace) : nil
        job.on(grouped) { key, arguments, context in
            try context.change(key, in: windows) { span, replaced in
                var states = try replaced.map { try plan.state($0.value) }
                for (index, old) in replaced.map(\.span).enumerated() where old != span {
                    let gone = bounds(old.lowerBound, old.upperBound)
                    try emit(
                        plan.result(of: &states[index], key: key, window: gone, isGone: true),
                        context)
                }
                var state = try states.first ?? plan.state(nil)
                for later in states.dropFirst() { plan.merge(later, into: &state) }
                try plan.add(arguments, at: context.timestamp, to: &state) {
                    try Self.isFirst($0, of: key, start: span.lowerBound, in: distinct, context)
                }
                if !window.emitsFinal {
                    try emit(
                        plan.result(
                            of: &state, key: key, window: bounds(span.lowerBound, span.upperBound)),
                        context)
                }
                return state.stored
            }
        }
    }

    private static func isFirst(
        _ value: Bytes, of group: Bytes, start: Int64, in distinct: JobState<Bytes, Bytes>?,
        _ context: JobContext
    )
        throws -> Bool
    {
        var writer = ByteWriter(capacity: group.count + value.count + 10)
        writer.write(raw: group)
        writer.writeVarlong(start)
        writer.write(raw: value)
        let key = writer.finish()
        guard let distinct, try context.get(key, from: distinct) == nil else { return false }
        try context.set(Bytes([1]), for: key, in: distinct)
        return true
    }
}

extension JobContext {
    /// The record's headers, without those that name the schemas of its own bytes.
    var inheritedHeaders: [LogHeader] {
        record.hasHeaders
            ? record.headers.filter { !SQLRecord.schemaHeaders.contains($0.name) } : []
    }

    /// A broker's default refuses later timestamps, so the job could never commit their results.
    func requirePresent(_ time: Int64) throws {
        guard time > horizon else { return }
        throw EventLogError(
            .invalidArgument,
            "the time \(time) is more than an hour ahead of the clock; a time is in milliseconds since 1970"
        )
    }
}

extension NewRecord {
    /// About what it takes in a batch.
    var contentBytes: Int {
        headers.reduce(32 + (key?.count ?? 0) + (value?.count ?? 0)) {
            $0 + $1.name.utf8.count + ($1.value?.count ?? 0)
        }
    }
}
