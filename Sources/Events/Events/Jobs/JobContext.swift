internal import ApusPrimitives
public import LogCore

/// What a job's handler works with: the state of the record's partition, and the output. All that it
/// changes commits with the record's position. It is valid until the handler returns.
public final class JobContext {
    /// The record that is being handled. For a window that closes or a timer, its key and value, at
    /// offset -1. A re-keyed record has the offset of its parcel, which it shares with others.
    public var record: LogRecord {
        if isEarly { hasShownEarlyRecord = true }
        return current
    }

    /// The time of the event, in milliseconds since 1970: the record's timestamp or what `eventTime` has
    /// found, the later one of a join's two, the last millisecond of a window, or the time of a timer.
    /// A window that `closesWindowsAtEnd` closes before it is over has the present time.
    @safe @exclusivity(unchecked) public internal(set) var timestamp: Int64 = 0

    let job: StreamJob
    let effects = RoundEffects()
    let warnings: JobWarnings
    /// nil for a job without state.
    @safe @exclusivity(unchecked) var owned: OwnedPartition?
    /// nil if all keys meet anyway.
    @safe @exclusivity(unchecked) var placement: PlacementCheck?
    /// Ends the round without a commit, whatever a handler catches.
    @safe @exclusivity(unchecked) var refusal: EventLogError?
    /// The most bytes of a record, in the topics for which that is known.
    var recordLimits: [String: Int] = [:] {
        didSet { leastLimit = recordLimits.values.min() ?? .max }
    }
    /// Whether the record is one that the job has just appended, so that it has no offset yet.
    @safe @exclusivity(unchecked) var isEarly = false
    var hasShownEarlyRecord = false

    @safe @exclusivity(unchecked) private(set) var current = LogRecord(
        partition: 0, offset: -1, timestamp: 0, key: nil, value: nil)
    /// The number of the record's input; nil for a timer.
    @safe @exclusivity(unchecked) private(set) var input: Int?
    /// For a timer, the name of what it belongs to.
    private var owner = ""
    /// When the round began, by this machine's clock.
    @safe @exclusivity(unchecked) private(set) var roundStart: Int64 = 0
    /// The latest time that windows and joins take, as of the start of the round.
    @safe @exclusivity(unchecked) package private(set) var horizon = Int64.max
    /// Windows and joins come back from a later stream time, as of the start of the round.
    @safe @exclusivity(unchecked) private(set) var futureLimit = Int64.max
    /// Each topic gets one copy of the record, however many handlers and windows set it aside.
    @safe @exclusivity(unchecked) var copiedTo: [String] = []
    @safe @exclusivity(unchecked) private var leastLimit = Int.max
    /// Whether the job has re-key steps, or is one.
    private let isStaged: Bool
    /// The partitions of a step's topic.
    private let outputPartitions: Int

    init(_ job: StreamJob, isStaged: Bool, outputPartitions: Int, _ warnings: JobWarnings) {
        self.job = job
        self.isStaged = isStaged
        self.outputPartitions = max(outputPartitions, 1)
        self.warnings = warnings
    }

    /// Appends a record to a topic, which must exist.
    ///
    /// - Parameter timestamp: nil for that of the event. If that is beyond `futureTolerance`, nil means the
    ///   timestamp of its record, because a broker may refuse the other. After a re-key step it means the latest
    ///   time before that record.
    public func append<Key, Value>(
        _ value: Value, key: Key? = nil, to topic: EventTopic<Key, Value>,
        headers: [LogHeader] = [], timestamp: Int64? = nil
    ) throws {
        let isFromFuture = self.timestamp > horizon && !topic.codecs.isOfStep
        let record = try effects.output.encode(
            value, key: key, for: topic, headers: headers,
            timestamp: timestamp ?? (isFromFuture ? plausibleTimestamp : self.timestamp))
        guard topic.codecs.isOfStep else { return try append(record, to: topic.name) }
        guard topic.name == job.name else { throw undeclared("the re-key step \(topic.name)") }
        try rekey(record)
    }

    /// The key's value; nil if it has none.
    public func get<Key, Value>(_ key: Key, from state: JobState<Key, Value>) throws -> Value? {
        let own = try partition(of: state.stage).state
        try own.prepareKey(state.keys, state.layout.kind, nil, key, state.codecs)
        let stateKey = own.preparedKey
        var stored = try own.get(stateKey)
        if case .table(let input) = state.layout {
            let key = try state.keys.key(of: stateKey)
            if stored == nil { stored = try formerValue(for: key, in: state) }
            // Another job may have declared the same table, with other inputs.
            if input < job.inputs.count, job.inputs[input].topic == state.codecs.topic {
                checkPlacement(of: key, in: input, for: self.input, wasFound: stored != nil)
            }
        }
        guard let bytes = try state.layout.value(in: stored) else { return nil }
        return try state.codecs.value(stored: bytes)
    }

    /// Sets the key's value. nil deletes the key.
    ///
    /// - Throws: `tooLarge` if the job's state topic would not take the value.
    public func set<Key, Value>(_ value: Value?, for key: Key, in state: JobState<Key, Value>)
        throws
    {
        let owned = try partition(of: state.stage)
        try owned.state.prepareKey(state.keys, state.layout.kind, nil, key, state.codecs)
        let key = owned.state.preparedKey
        var bytes: Bytes?
        if let value { bytes = try state.codecs.stored(value) }
        guard case .expiring(let timeToLive) = state.layout, bytes != nil else {
            return try owned.state.set(key, to: bytes)
        }
        let due = max(timestamp, owned.clock.reachedTime) + timeToLive
        try setDeadline(due, bytes, at: key, of: state.codecs.topic)
    }

    // MARK: For the runner and the job's parts

    /// The size of what the round has appended so far.
    package var outputBytes: Int { effects.bytes }

    /// The input or the timer's owner that the record comes from.
    var source: String { input.map { job.inputs[$0].topic } ?? owner }

    /// Names the record in a message.
    var subject: String {
        let key = current.key.map { " with the key \($0.bytes.quoted)" } ?? ""
        guard let input else {
            return "what is due at \(current.timestamp)\(key) in \(owner.printable), partition "
                + "\(current.partition)"
        }
        return "the record\(job.inputs[input].isOfStep ? key : "") at offset \(current.offset) of "
            + "\(source)-\(current.partition)"
    }

    func beginRound(at now: Int64) {
        roundStart = now
        placement?.beginRound()
        horizon = job.futureTolerance.map { now + $0.wholeMilliseconds } ?? .max
        futureLimit = horizon == .max ? .max : horizon + Self.clockSkewMilliseconds
    }

    @inline(__always) func begin(_ record: LogRecord, of input: Int?, at time: Int64) {
        current = record
        self.input = input
        timestamp = time
        if !copiedTo.isEmpty { copiedTo = [] }
    }

    /// Runs the program's closure for something of `name` that is due, as if that were a record.
    func handleDue(
        _ key: Bytes, _ value: Bytes?, at time: Int64, of name: String,
        _ body: (LogRecord) throws -> Void
    ) throws {
        let record = LogRecord(
            partition: owned?.number ?? 0, offset: -1, timestamp: time, key: RecordBytes(key),
            value: value.map { RecordBytes($0) })
        begin(record, of: nil, at: time)
        owner = name
        try skippingFailure { try body(record) }
    }

    /// A step gives a record its event time as its timestamp, so that one is no better.
    private var plausibleTimestamp: Int64 {
        guard let input, job.inputs[input].isOfStep else { return current.timestamp }
        let turn = owned?.turn ?? 0
        return turn > 0 ? turn : roundStart
    }

    /// Passes the record on to this step's topic with another key, and with its own bytes and headers.
    func forward(as key: RecordBytes?) throws {
        let headers = current.hasHeaders ? current.headers : []
        try rekey(key: key, value: current.value, headers: headers, at: timestamp)
    }

    /// - Parameter partition: nil for that of its key. The topic must not be an input if it is given.
    package func append(_ record: NewRecord, to topic: String, partition: Int? = nil) throws {
        try requireRoom(for: record.approximateSize, in: topic)
        effects.append(record, to: topic, partition: partition)
    }

    /// Appends to this step's topic.
    package func rekey(_ record: NewRecord) throws {
        try rekey(
            key: record.key, value: record.value, headers: record.headers,
            at: record.timestamp ?? 0)
    }

    private func rekey(key: RecordBytes?, value: RecordBytes?, headers: [LogHeader], at time: Int64)
        throws
    {
        guard let number = owned?.number, let turn = owned?.turn else {
            throw undeclared("a re-key step")
        }
        let size = NewRecord.approximateSize(key: key, value: value, headers: headers)
        if size > leastLimit { try requireRoom(for: size, in: job.name) }
        let partition = key?.bytes.partition(among: outputPartitions) ?? number % outputPartitions
        effects.rekeyed.append(
            .init(upstream: number, partition: partition, turn: turn, size: size), key: key,
            value: value, headers: headers, timestamp: time)
    }

    func hasRoom(for size: Int, in topic: String) -> Bool {
        size <= leastLimit || size <= recordLimits[topic] ?? .max
    }

    private func requireRoom(for size: Int, in topic: String) throws {
        if hasRoom(for: size, in: topic) { return }
        throw EventLogError(
            .tooLarge,
            "\(subject) gives a record of \(size) bytes, and \(topic) takes "
                + "\(recordLimits[topic] ?? 0); raise that topic's max.message.bytes")
    }

    func state() throws -> PartitionState {
        guard let owned else { throw undeclared("a state") }
        return owned.state
    }

    /// - Parameter stage: the job or the step that has declared what is to be used.
    @inline(__always) func partition(of stage: String) throws -> OwnedPartition {
        if isStaged, stage != job.name { throw undeclared("a state of \(stage)") }
        guard let owned else { throw undeclared("a state") }
        return owned
    }

    func schedule(of name: String) throws -> Schedule {
        guard let schedule = owned?.clock.schedules.first(where: { $0.name == name }) else {
            throw undeclared(name)
        }
        return schedule
    }

    /// - Parameter number: where the job that has declared it has it. That spares a search.
    @inline(__always) func schedule(of name: String, number: Int, in owned: OwnedPartition) throws
        -> Schedule
    {
        if number < owned.clock.schedules.count, case let own = owned.clock.schedules[number],
            own.name == name
        {
            return own
        }
        return try schedule(of: name)
    }

    private func undeclared(_ what: String) -> EventLogError {
        let error = EventLogError(
            .invalidArgument, "the job \(job.name) uses \(what) that it has not declared")
        refusal = error
        return error
    }
}
