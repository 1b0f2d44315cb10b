internal import ApusPrimitives
public import LogCore

/// What a job's handler works with: the state of the record's partition, and the output. All that it
/// changes commits with the record's position. It is valid until the handler returns.
public final class JobContext {
    /// The record that is being handled. For a window that closes, its key and value, at offset -1.
    public private(set) var record = LogRecord(
        partition: 0, offset: -1, timestamp: 0, key: nil, value: nil)

    /// The time of the event, in milliseconds since 1970: the record's timestamp, the later one of a
    /// join's two, or the last millisecond of a window.
    public internal(set) var timestamp: Int64 = 0

    var output = EventOutput()
    /// nil for a job without state.
    var share: JobShare?
    /// The latest time that windows and joins take, as of the start of the round.
    private(set) var horizon = Int64.max
    private var topic = ""
    /// Each topic gets one copy of the record, however many handlers and windows set it aside.
    private var copiedTo: [String] = []
    private let job: StreamJob
    private let warn: @Sendable (String) -> Void
    /// When the round began, and the earliest time for the next warning, by this machine's clock.
    private var roundStart: Int64 = 0
    private var nextWarning: Int64 = 0

    private static let warningIntervalMilliseconds: Int64 = 600_000
    /// Clocks may differ by this much without a warning.
    private static let clockSkewMilliseconds: Int64 = 60_000

    init(_ job: StreamJob, warn: @escaping @Sendable (String) -> Void) {
        (self.job, self.warn) = (job, warn)
    }

    /// Appends a record to a topic, which must exist.
    ///
    /// - Parameter timestamp: nil for that of the event.
    public func append<Key, Value>(
        _ value: Value, key: Key? = nil, to topic: EventTopic<Key, Value>,
        headers: [LogHeader] = [], timestamp: Int64? = nil
    ) throws {
        try output.append(
            value, key: key, to: topic, headers: headers, timestamp: timestamp ?? self.timestamp)
    }

    /// The key's value; nil if it has none.
    public func get<Key, Value>(_ key: Key, from state: JobState<Key, Value>) throws -> Value? {
        let key = state.keys(.value, nil, try state.codecs.required(key: key))
        guard let bytes = try self.state().get(key) else { return nil }
        return try state.codecs.value(stored: bytes)
    }

    /// Sets the key's value. nil deletes the key.
    public func set<Key, Value>(_ value: Value?, for key: Key, in state: JobState<Key, Value>)
        throws
    {
        let key = state.keys(.value, nil, try state.codecs.required(key: key))
        try self.state().set(key, to: try value.flatMap(state.codecs.stored))
    }

    func begin(_ record: LogRecord, of topic: String) {
        (self.record, self.topic, timestamp) = (record, topic, record.timestamp.asEventTime)
        if !copiedTo.isEmpty { copiedTo = [] }
    }

    func state() throws -> PartitionState {
        guard let share else { throw undeclared("a state") }
        return share.state
    }

    func timers(of name: String) throws -> Timers {
        guard let share, let index = job.clocked.firstIndex(where: { $0.name == name }) else {
            throw undeclared(name)
        }
        return share.timers[index]
    }

    func beginRound(at now: Int64) {
        roundStart = now
        horizon = job.futureTolerance.map { now + $0.wholeMilliseconds } ?? .max
    }

    /// Copies a late record to the topic for those. Without that topic the record is dropped, unless
    /// it is late because stream time is past `horizon`.
    func setAside(in late: String?, by timers: Timers) throws {
        warnIfInFuture(timers.now)
        if let late { return copy(to: late, at: timestamp) }
        guard timers.now > horizon else { return }
        try reject(
            "is late because an earlier one has moved stream time to \(timers.now), in the future; "
                + "give the windows or the join a new name")
    }

    private func warnIfInFuture(_ streamTime: Int64) {
        guard streamTime > roundStart + Self.clockSkewMilliseconds, roundStart >= nextWarning else {
            return
        }
        nextWarning = roundStart + Self.warningIntervalMilliseconds
        warn(
            "the job \(job.name) treats records as late from offset \(record.offset) of "
                + "\(topic)-\(record.partition) on, because an earlier one has moved stream time to "
                + "\(streamTime), in the future; set the job's futureTolerance, and give the windows "
                + "or the join a new name")
    }

    /// Sets the record aside if its time is past `horizon`, and returns whether it was.
    func setAsideIfFromFuture(in late: String?) throws -> Bool {
        guard timestamp > horizon else { return false }
        if let late {
            // A broker may refuse the timestamp, so a header has it.
            copy(
                to: late, at: nil,
                adding: [LogHeader("apus.timestamp", RecordBytes("\(timestamp)"))])
        } else {
            try reject(
                "has the timestamp \(timestamp), which is further ahead of this machine's clock than "
                    + "the job's futureTolerance; raise that, or give the job a topic for late "
                    + "records or for dead letters")
        }
        return true
    }

    private func copy(to topic: String, at time: Int64?, adding headers: [LogHeader] = []) {
        guard isFirstCopy(for: topic) else { return }
        output.append(
            NewRecord(
                record.value, key: record.key, headers: record.headers + headers, timestamp: time),
            to: topic)
    }

    /// Makes the record a dead letter, or throws if the job has no topic for those.
    private func reject(_ reason: String) throws {
        let place = "offset \(record.offset) of \(topic)-\(record.partition)"
        let _: Void? = try orDeadLetter {
            throw EventLogError(.invalidArgument, "the record at \(place) \(reason)")
        }
    }

    /// nil if the record has gone to the dead letters.
    func decode<Key, Value>(_ record: LogRecord, with codecs: Codecs<Key, Value>) throws -> (
        Key, Value
    )? {
        try orDeadLetter { (try codecs.key(of: record), try codecs.value(of: record)) }
    }

    /// nil if `decode` has thrown, and the record has gone to the dead letters.
    func orDeadLetter<Success>(_ decode: () throws -> Success) throws -> Success? {
        do { return try decode() } catch {
            guard let deadLetters = job.deadLetters, (error as? EventLogError)?.codecRemedy == nil
            else { throw error }
            guard isFirstCopy(for: deadLetters) else { return nil }
            output.append(
                NewRecord(deadLetter: record, of: topic, group: job.name, error: error),
                to: deadLetters)
            return nil
        }
    }

    private func isFirstCopy(for topic: String) -> Bool {
        if copiedTo.contains(topic) { return false }
        copiedTo.append(topic)
        return true
    }

    private func undeclared(_ what: String) -> EventLogError {
        EventLogError(.invalidArgument, "the job \(job.name) uses \(what) that it has not declared")
    }
}

/// What a job keeps for one partition number. Blocks.
final class JobShare {
    let number: Int
    let log: LogPartition
    let state: PartitionState
    /// In the order of `StreamJob.clocked`.
    let timers: [Timers]

    init(_ job: StreamJob, number: Int, log: LogPartition) throws {
        let state = PartitionState(log)
        (self.number, self.log, self.state) = (number, log, state)
        timers = try job.clocked.map { try Timers($0.name, rules: $0.rules, in: state) }
    }

    var mayBeDue: Bool { timers.contains { $0.mayBeDue } }

    /// The offset up to which the state has an input's records. It outlasts the group's offsets, which
    /// expire, so that no record is counted twice.
    func position(in topic: String, id: String) throws -> Int64 {
        guard !id.isEmpty, let stored = try state.get(StateKey.job(.position, nil, Bytes(topic)))
        else { return 0 }
        var reader = ByteReader(stored)
        let offset = try reader.readInt64()
        return try reader.readBytes(count: reader.remaining) == Bytes(id) ? offset : 0
    }

    func setPosition(in topic: String, id: String, to offset: Int64) throws {
        try state.set(
            StateKey.job(.position, nil, Bytes(topic)), to: Bytes(numbers: offset, rest: Bytes(id)))
    }
}
