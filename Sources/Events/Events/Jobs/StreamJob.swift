internal import ApusPrimitives
public import LogCore

/// A stream job: its inputs, its state and what it does with each record. `EventLog.run` runs it,
/// exactly once.
///
///     var job = StreamJob("totals")
///     let totals = job.state("by-customer", key: .utf8, value: RecordCodec<Int64>.integer)
///     job.on(payments) { customer, cents, context in
///         let total = try (context.get(customer, from: totals) ?? 0) + cents
///         try context.set(total, for: customer, in: totals)
///         try context.append(total, key: customer, to: balances)
///     }
///     try await log.run(job)
///
/// State belongs to a partition number: a record sees what records of the same number, in any input,
/// have left. So use the record's key as the state's key. To group by something else, append the
/// records to another topic with that key, and read that topic too.
///
/// Handlers run one at a time, on a thread of the job. They may run again for a record after a crash, so
/// their only effects should be those through the context.
public struct StreamJob: Sendable {
    typealias Handler = @Sendable (LogRecord, JobContext) throws -> Void
    typealias Expiry = @Sendable (_ key: Bytes, _ due: Int64, JobContext) throws -> Void

    struct Input: Sendable {
        let topic: String
        var isTable = false
        var handlers: [Handler] = []
    }

    /// A window or a join: what has a stream time and timers.
    struct Clocked: Sendable {
        let name: String
        /// Its length, its advance (0 for sessions, -1 for a join) and its grace.
        let rules: Bytes
        let lateTopic: String?
        let expire: Expiry
    }

    /// Its cursor or consumer group. Its state is in the topic `NAME-state`.
    public let name: String

    /// The topic for input records that cannot be decoded, which is created if it is missing. Without
    /// it, such a record ends the run with `decodingFailed`, and is read again at the next one.
    public var deadLetters: String?

    /// How far a record's timestamp may be ahead of this machine's clock. The default, nil, is no limit.
    ///
    /// Windows and joins do not take a record that is further ahead, because it would make all later
    /// records late. It goes to their topic for late records, or else to `deadLetters`. Without either,
    /// it ends the run with `invalidArgument`, and is read again at the next one.
    ///
    /// Without a limit, the job warns when records are late because stream time is in the future.
    public var futureTolerance: Duration?

    private(set) var inputs: [Input] = []
    private(set) var preparations: [(topic: String, step: RecordPreparation)] = []
    private(set) var stateNames: [String] = []
    private(set) var clocked: [Clocked] = []
    /// The first mistake in its description, which `run` throws.
    private(set) var mistake: String?

    /// A job without inputs yet.
    public init(_ name: String) { self.name = name }

    /// Calls `handler` with the key and value of each record of a topic. To map or filter, append what
    /// should come out.
    public mutating func on<Key, Value>(
        _ topic: EventTopic<Key, Value>,
        _ handler: @escaping @Sendable (Key, Value, JobContext) throws -> Void
    ) {
        let codecs = topic.codecs
        read(topic) { record, context in
            guard let (key, value) = try context.decode(record, with: codecs) else { return }
            try handler(key, value, context)
        }
    }

    /// Declares values by key, which handlers get and set through their context.
    ///
    /// - Parameter name: unique in the job. The stored values belong to it.
    public mutating func state<Key, Value>(
        _ name: String, key: RecordCodec<Key>, value: RecordCodec<Value>
    ) -> JobState<Key, Value> {
        JobState(keys: declare(name), codecs: Codecs(topic: name, key: key, value: value))
    }

    /// Declares a state that holds the newest value of each key of a topic, to join other inputs with.
    ///
    /// Inputs are handled in the order of their timestamps, and tables first among equal ones. So a
    /// record sees the values of its own time, also when the job catches up.
    public mutating func table<Key, Value>(_ topic: EventTopic<Key, Value>) -> JobState<Key, Value>
    {
        let (keys, codecs) = (declare(topic.name), topic.codecs)
        read(topic, isTable: true) { record, context in
            let key = try context.orDeadLetter {
                if record.value != nil { _ = try codecs.value(of: record) }
                return try codecs.requiredKey(of: record)
            }
            guard let key else { return }
            let value = codecs.storableValue(of: record)
            try context.state().set(keys(.value, nil, key), to: value?.detached)
        }
        return JobState(keys: keys, codecs: codecs)
    }

    mutating func read<Key, Value>(
        _ source: EventTopic<Key, Value>, isTable: Bool = false, _ handler: @escaping Handler
    ) {
        let topic = source.name
        if let step = source.codecs.preparation { preparations.append((topic, step)) }
        let index = inputs.firstIndex { $0.topic == topic } ?? inputs.count
        if index == inputs.count { inputs.append(Input(topic: topic)) }
        inputs[index].handlers.append(handler)
        if isTable { inputs[index].isTable = true }
    }

    mutating func declare(_ name: String) -> StateKey {
        require(
            !name.isEmpty && !name.utf8.contains(0) && !stateNames.contains(name),
            "the name \"\(name)\" of a state is empty, holds a zero or is used twice")
        stateNames.append(name)
        return StateKey(name: name)
    }

    mutating func add(_ part: Clocked) { clocked.append(part) }

    mutating func require(_ isRight: Bool, _ otherwise: String) {
        if !isRight, mistake == nil { mistake = otherwise }
    }
}

/// Values by key in a job's state, from `StreamJob.state` or `StreamJob.table`. It is only a name: a
/// `JobContext` has the values.
public struct JobState<Key, Value>: Sendable {
    let keys: StateKey
    let codecs: Codecs<Key, Value>
}

extension Codecs {
    /// For a record that is stored by its key.
    func requiredKey(of record: LogRecord) throws -> Bytes {
        _ = try key(of: record)
        guard let key = record.key else {
            throw EventLogError(
                .decodingFailed,
                "the record at offset \(record.offset) of \(topic)-\(record.partition) has no key")
        }
        return key.bytes
    }

    func required(key: Key) throws -> Bytes {
        guard let bytes = try encode(key: key) else {
            throw EventLogError(.encodingFailed, "a key of the state \(topic) must not be null")
        }
        return bytes.bytes
    }

    func stored(_ value: Value) throws -> Bytes? { try encode(value: value)?.bytes }

    func value(stored bytes: Bytes?) throws -> Value {
        try value(stored: bytes.map { RecordBytes($0) })
    }
}
