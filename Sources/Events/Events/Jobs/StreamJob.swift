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
/// have left. So use the record's key as the state's key. To group by something else, give the
/// records that key with `rekey`.
///
/// Handlers run one at a time, on a thread of the job, unless it has more `threads`. They may run again for
/// a record after a crash, so their only effects should be those through the context.
public struct StreamJob: Sendable {
    package typealias Handler = @Sendable (LogRecord, JobContext) throws -> Void
    /// nil for a record that keeps its timestamp.
    package typealias TimeReader = @Sendable (LogRecord) throws -> Int64?
    typealias Expiry = @Sendable (_ key: Bytes, _ due: Int64, JobContext) throws -> Void

    struct Input: Sendable {
        let topic: String
        /// Whether a re-key step writes it.
        let isOfStep: Bool
        var isTable = false
        /// Whether it has a handler besides that of a table.
        var isStream = false
        /// Calls all of its handlers; nil until it has one.
        private(set) var handler: Handler?

        /// Each handler begins with the event's own time.
        mutating func add(_ next: @escaping Handler) {
            guard let earlier = handler else {
                handler = next
                return
            }
            handler = { record, context in
                let time = context.timestamp
                try earlier(record, context)
                context.timestamp = time
                try next(record, context)
            }
        }
    }

    /// What has a stream time and timers: windows, a join, timers, or a state with a time to live.
    struct Clocked: Sendable {
        let name: String
        /// Its length, its advance (0 for sessions, negative for others) and its grace.
        let rules: Bytes
        /// The same rules as an earlier layout of its state stored them.
        var formerRules: Bytes?
        var lateTopic: String?
        /// See `Schedule.followsInput`.
        var followsInput = false
        var delay: ResultDelay?
        /// nil unless it is a join.
        var join: JoinRules?
        let expire: Expiry
    }

    /// Its cursor or consumer group. Its state is in the topic `NAME-state`.
    public let name: String

    /// The topic for input records that cannot be decoded, which is created if it is missing. Without
    /// it, such a record ends the run with `decodingFailed`, and is read again at the next one.
    public var deadLetters: String?

    /// Whether a record whose handler throws goes to `deadLetters` too. What its handlers have done is
    /// undone. By default the records before it are committed, and the run ends with the handler's error.
    ///
    /// An error of the job itself, such as a full disk or a stored value that cannot be decoded, always
    /// ends the run.
    public var skipsFailedRecords = false

    /// How long windows, joins and timers wait for a record before their time goes on without one. The
    /// default, nil, leaves them waiting.
    ///
    /// Windows and joins that get no record for this long follow the other records of their partition. A
    /// partition that has caught up, and gets none at all, follows the clock. The time between runs counts.
    ///
    /// A record that comes afterwards may be late, so results then depend on when records arrive.
    public var quietAfter: Duration?

    /// How far a record's time may be ahead of this machine's clock. The default is an hour, and nil is no limit.
    ///
    /// Windows and joins do not take a record that is further ahead, because it would make all later
    /// records late. It goes to their topic for late records, or else to `deadLetters`, and the job warns.
    /// Without either it goes to `NAME-dead-letters`, which the job creates then. Handlers get it as usual,
    /// but it fires no timer and expires no value.
    ///
    /// Without a limit, such a record closes all windows and fires all timers, and the job warns. Timers
    /// recover with the next record. Windows and joins recover once the job has a limit.
    public var futureTolerance: Duration? = .seconds(3600)

    /// Whether a run with `until: .end` closes all windows, and gives the unmatched records of outer joins
    /// their results, once it has read its input. That includes those of its re-key steps. Timers do not fire.
    ///
    /// Use it for input that is complete: a later record for one of those windows is late. On a cluster, such
    /// a run waits for open transactions in its input, and until the instances that share the job have closed
    /// their steps' windows too.
    public var closesWindowsAtEnd = false

    /// How many threads run the handlers, from 1 to 256. Each re-key step has as many.
    ///
    /// Each thread has its own partition numbers, as if it were another instance, and they commit together.
    /// So handlers of different partitions run at the same time, and their output is not in the order of time.
    public var threads = 1

    private(set) var inputs: [Input] = []
    private(set) var preparations: [(topic: String, step: RecordPreparation)] = []
    private(set) var states: [JobShape.Declaration] = []
    private(set) var clocked: [Clocked] = []
    /// Its re-key steps. Each is named after the topic that it writes.
    var steps: [StreamJob] = []
    /// By topic.
    package var timeReaders: [String: TimeReader] = [:]
    /// By topic: this stage skips the records before these offsets, for as long as the topic has this id.
    package var starts: [String: (topicID: String, offsets: [Int64])] = [:]
    /// Whether sessions and joins count the grace from the end of a record's gap or span, as Kafka Streams does. Such a
    /// record meets only what is still stored, and a left join gives even a late one a result.
    package var hasKafkasGrace = false
    /// Whether values with a time to live stay while a step holds their time, as windows do. Not for a job with
    /// `quietAfter`.
    package var holdsExpiry = false
    /// Whether it is a step that holds times for windows or a join downstream.
    var reportsHeldTime = false
    /// If it holds times for others, its joins stay at most this many milliseconds behind the latest record in any
    /// partition of its steps. So a quiet partition holds nothing for long. All its inputs have to be steps.
    package var longestLag: Int64?
    /// A step of such a stage reports each time that its turn passes a multiple of this.
    var turnUnit: Int64?
    /// Whether it has a state for its positions even if it declares none, so that they outlast its group's offsets.
    package var storesPositions = false
    /// Whether its results stand for the present rows of its inputs. It then refuses an input that was created
    /// again, or whose tombstones it may have missed.
    package var mirrorsTables = false
    /// Its caches are so many times smaller than usual.
    package var memoryDivisor = 1
    var board = JobBoard()
    /// The topic for records from the future that have no other. A job and its steps share it.
    var fallbackDeadLetters: String
    /// The first mistake in its description, which `run` throws.
    private(set) var mistake: String?

    /// A job without inputs yet.
    public init(_ name: String) {
        self.name = name
        fallbackDeadLetters = name + "-dead-letters"
    }

    /// Calls `handler` with the key and value of each record of a topic. To map or filter, append what
    /// should come out.
    public mutating func on<Key, Value>(
        _ topic: EventTopic<Key, Value>,
        _ handler: @escaping @Sendable (Key, Value, JobContext) throws -> Void
    ) {
        let codecs = topic.codecs
        read(topic) { record, context in
            try context.decode(record, with: codecs) { try handler($0, $1, context) }
        }
    }

    /// Declares values by key, which handlers get and set through their context.
    ///
    /// - Parameter name: unique in the job. The stored values belong to it.
    public mutating func state<Key, Value>(
        _ name: String, key: RecordCodec<Key>, value: RecordCodec<Value>
    ) -> JobState<Key, Value> {
        JobState(
            keys: declare(name, as: .state), codecs: Codecs(topic: name, key: key, value: value),
            stage: self.name, layout: .plain)
    }

    /// Takes the time of a topic's events from their contents instead of their timestamps, also in the
    /// job's re-key steps. A record without a value keeps its timestamp.
    ///
    ///     job.eventTime(of: orders) { _, order in order.placedAt }
    ///
    /// - Parameter time: returns milliseconds since 1970. It may be called more than once for a record.
    public mutating func eventTime<Key, Value>(
        of topic: EventTopic<Key, Value>, _ time: @escaping @Sendable (Key, Value) throws -> Int64
    ) {
        let codecs = topic.codecs
        timeReaders[topic.name] = { record in
            if record.value == nil { return nil }
            return try time(try codecs.key(of: record), try codecs.value(of: record))
        }
    }

    package mutating func read<Key, Value>(
        _ source: EventTopic<Key, Value>, isTable: Bool = false, _ handler: @escaping Handler
    ) {
        let number = addInput(source)
        if !source.codecs.isOfStep, let step = source.codecs.preparation {
            preparations.append((source.name, step))
        }
        inputs[number].add(handler)
        if isTable { inputs[number].isTable = true } else { inputs[number].isStream = true }
    }

    /// Makes the topic an input unless it is one, and returns its number.
    mutating func addInput<Key, Value>(_ source: EventTopic<Key, Value>) -> Int {
        let (topic, isOfStep) = (source.name, source.codecs.isOfStep)
        require(
            isOfStep == steps.contains { $0.name == topic },
            "\(topic) belongs to a re-key step, and only the job that declares it can read it, "
                + "through what rekey returns; for a second change of key, declare the first inside "
                + "the closure of rekey(_:key:value:_:)")
        if let number = inputs.firstIndex(where: { $0.topic == topic }) { return number }
        inputs.append(Input(topic: topic, isOfStep: isOfStep))
        return inputs.count - 1
    }

    /// - Parameter rules: what must not change while the state has this name.
    mutating func declare(_ name: String, as kind: JobShape.Kind, rules: String = "") -> StateKey {
        require(
            !name.isEmpty && !name.utf8.contains(0) && !states.contains { $0.name == name },
            "the name \"\(name)\" of a state is empty, holds a zero or is used twice")
        states.append(JobShape.Declaration(stage: self.name, kind: kind, name: name, rules: rules))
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
    /// The name of the job or the step that has declared it.
    let stage: String
    let layout: StateLayout
}

/// How a state stores its values.
enum StateLayout: Sendable {
    case plain
    /// Like `plain`. The input with this number writes them.
    case table(input: Int)
    /// In `Deadline`s, this many milliseconds after they were set.
    case expiring(timeToLive: Int64)

    var kind: StateKey.Kind { if case .expiring = self { .deadline } else { .value } }

    /// The program's value in what the state holds under a key.
    func value(in stored: Bytes?) throws -> Bytes? {
        guard case .expiring = self else { return stored }
        return try stored.flatMap { try Deadline($0).value }
    }
}

extension Codecs {
    /// For a record that is stored by its key.
    func requiredKey(of record: LogRecord) throws -> (decoded: Key, raw: Bytes) {
        (try key(of: record), try rawKey(of: record))
    }

    /// Throws if the record has no key.
    func rawKey(of record: LogRecord) throws -> Bytes {
        guard let key = record.key else {
            throw EventLogError(
                .decodingFailed,
                "the record at offset \(record.offset) of \(topic)-\(record.partition) has no key")
        }
        return key.bytes
    }

    /// The key as this program encodes it, which another program may have done differently. nil if the
    /// codec only decodes.
    func canonical(_ key: Key) -> Bytes? { (try? encode(key: key))?.bytes }

    func required(key: Key) throws -> Bytes {
        guard let bytes = try encode(key: key) else { throw nullKey }
        return bytes.bytes
    }

    func stored(_ value: Value) throws -> Bytes? { try encode(value: value)?.bytes }

    func value(stored bytes: Bytes?) throws -> Value {
        try value(stored: bytes.map { RecordBytes($0) })
    }
}
