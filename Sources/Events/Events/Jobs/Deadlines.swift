internal import ApusPrimitives
public import LogCore

/// A timer for each key, from `StreamJob.timers`. `JobContext.setTimer` sets them.
public struct JobTimers<Key>: Sendable {
    let keys: StateKey
    let codecs: Codecs<Key, RecordBytes?>
    let stage: String
}

extension StreamJob {
    /// Declares a timer for each key, in event time.
    ///
    /// A timer fires just before its partition handles the first record of that time or a later one.
    /// So the last timers of a quiet partition wait, unless the job has `quietAfter`.
    ///
    /// - Parameters:
    ///   - name: unique in the job. The stored timers belong to it.
    ///   - fired: gets the key. The context's `timestamp` is the time that was set.
    public mutating func timers<Key>(
        _ name: String, key: RecordCodec<Key>,
        fired: @escaping @Sendable (Key, JobContext) throws -> Void
    ) -> JobTimers<Key> {
        let codecs = Codecs<Key, RecordBytes?>(topic: name, key: key, value: .recordBytes)
        let keys = declareDeadlines(name, as: .timers) { key, due, context in
            try context.handleDue(key, nil, at: due, of: name) {
                try fired(try codecs.key(of: $0), context)
            }
        }
        return JobTimers(keys: keys, codecs: codecs, stage: self.name)
    }

    /// Like the form whose closure gets no timers, for a timer that sets timers, such as its own next one.
    public mutating func timers<Key>(
        _ name: String, key: RecordCodec<Key>,
        fired: @escaping @Sendable (Key, JobTimers<Key>, JobContext) throws -> Void
    ) -> JobTimers<Key> {
        let own = JobTimers(
            keys: StateKey(name: name),
            codecs: Codecs<Key, RecordBytes?>(topic: name, key: key, value: .recordBytes),
            stage: self.name)
        return timers(name, key: key) { try fired($0, own, $1) }
    }

    /// Declares values by key that are deleted when they have not been set for `timeToLive`, in event
    /// time. A record of that time or a later one does not see them. If a late record sets a value, its life
    /// begins at the latest time of the partition.
    ///
    /// - Parameter name: unique in the job. A state without a time to live needs another name.
    public mutating func state<Key, Value>(
        _ name: String, key: RecordCodec<Key>, value: RecordCodec<Value>, timeToLive: Duration
    ) -> JobState<Key, Value> {
        let milliseconds = timeToLive.wholeMilliseconds
        require(milliseconds > 0, "the time to live of \(name) is less than a millisecond")
        return JobState(
            keys: declareDeadlines(name, as: .expiringState) { _, _, _ in },
            codecs: Codecs(topic: name, key: key, value: value), stage: self.name,
            layout: .expiring(timeToLive: milliseconds))
    }

    /// - Parameter reached: gets the program's key, after its deadline has been deleted.
    private mutating func declareDeadlines(
        _ name: String, as kind: JobShape.Kind, reached: @escaping Expiry
    ) -> StateKey {
        let keys = declare(name, as: kind)
        let rules = Bytes(numbers: 0, kind == .timers ? -4 : -5, 0)
        let delay: ResultDelay? = kind == .timers ? .beforeDue(0) : nil
        add(
            Clocked(name: name, rules: rules, followsInput: true, delay: delay) {
                stateKey, time, context in
                guard let deadline = try context.state().get(stateKey).map(Deadline.init),
                    deadline.timerTime == time
                else { return }
                if deadline.due > time {
                    let moved = Deadline(timerTime: .max, due: deadline.due, value: deadline.value)
                    return try context.store(moved, at: stateKey, of: name)
                }
                try context.state().set(stateKey, to: nil)
                try reached(try keys.key(of: stateKey), time, context)
            })
        return keys
    }
}

extension JobContext {
    /// Sets the key's timer, in place of any that it has.
    ///
    /// - Parameter time: milliseconds since 1970; nil cancels the timer. One whose time has passed
    ///   fires after this record.
    public func setTimer<Key>(at time: Int64?, for key: Key, in timers: JobTimers<Key>) throws {
        let state = try partition(of: timers.stage).state
        let stateKey = timers.keys(.deadline, nil, try timers.codecs.required(key: key))
        guard let time else { return try state.set(stateKey, to: nil) }
        try setDeadline(time, nil, at: stateKey, of: timers.codecs.topic)
    }

    func setDeadline(_ due: Int64, _ value: Bytes?, at stateKey: Bytes, of name: String) throws {
        let timerTime = try state().get(stateKey).map(Deadline.init)?.timerTime ?? .max
        try store(
            Deadline(timerTime: timerTime, due: due.asEventTime, value: value), at: stateKey,
            of: name)
    }

    fileprivate func store(_ deadline: Deadline, at stateKey: Bytes, of name: String) throws {
        var deadline = deadline
        let needsTimer = deadline.due < deadline.timerTime
        if needsTimer { deadline.timerTime = deadline.due }
        let schedule = try schedule(of: name)
        try state().set(stateKey, to: deadline.stored)
        if schedule.delay != nil { owned?.clock.noteFeeder(of: schedule) }
        if needsTimer { effects.schedule(stateKey.detached, at: deadline.due, in: schedule) }
    }
}

/// When a key is due. A deadline that moves later keeps its timer, which then sets another. So a key
/// that is set often has one timer at a time.
struct Deadline {
    /// The time of the key's timer. Its other timers are outdated.
    var timerTime: Int64
    let due: Int64
    let value: Bytes?

    var stored: Bytes {
        var writer = ByteWriter(capacity: 20 + (value?.count ?? 0))
        writer.write(timerTime)
        writer.write(due)
        writer.write(bytes: value, compact: false)
        return writer.finish()
    }
}

extension Deadline {
    init(_ stored: Bytes) throws {
        var reader = ByteReader(stored)
        (timerTime, due) = (try reader.readInt64(), try reader.readInt64().asEventTime)
        value = try reader.readNullableBytes(compact: false)
    }
}
