internal import ApusPrimitives
public import LogCore

/// How event time is cut into windows.
public struct WindowShape: Sendable, Hashable {
    /// In milliseconds. A session's gap.
    let size: Int64
    /// nil for sessions.
    let advance: Int64?

    /// Windows of one size that follow each other, beginning in 1970.
    public static func tumbling(_ size: Duration) -> WindowShape { hopping(size, every: size) }

    /// Windows of one size that overlap: one begins every `advance`. An event can be in up to 1,000.
    public static func hopping(_ size: Duration, every advance: Duration) -> WindowShape {
        WindowShape(size: size.wholeMilliseconds, advance: advance.wholeMilliseconds)
    }

    /// A window for each run of a key's events that are at most `gap` apart.
    public static func session(gap: Duration) -> WindowShape {
        WindowShape(size: gap.wholeMilliseconds, advance: nil)
    }

    var isValid: Bool {
        guard let advance else { return true }
        return advance > 0 && advance <= size && size <= 1000 * advance
    }
}

/// The final value of one key in one window.
public struct ClosedWindow<Key, Value> {
    /// The key.
    public let key: Key
    /// All values that were added, combined.
    public let value: Value
    /// The window's first millisecond since 1970. For a session, that of its first event.
    public let start: Int64
    /// The millisecond after its last one. For a session, after that of its last event.
    public let end: Int64
}

extension ClosedWindow: Sendable where Key: Sendable, Value: Sendable {}

/// A change to the value of one key in a window that is still open.
public struct WindowUpdate<Key, Value> {
    /// The key.
    public let key: Key
    /// All values so far, combined. nil for a session that has become part of one with other bounds.
    public let value: Value?
    /// The window's first millisecond since 1970. For a session, that of its first event.
    public let start: Int64
    /// The millisecond after its last one. For a session, after that of its last event.
    public let end: Int64
}

extension WindowUpdate: Sendable where Key: Sendable, Value: Sendable {}

/// Values by key and window, from `StreamJob.windows`. `JobContext.add` adds to them.
public struct JobWindows<Key, Value>: Sendable {
    let base: WindowRules<Key, Value>
}

extension StreamJob {
    /// Declares values by key and window of event time. Each is given to `closed` once, and then deleted.
    ///
    /// *Stream time* is the latest timestamp that has been added in a partition. A window closes when
    /// stream time is `grace` past its end, so the last windows of a quiet partition stay open
    /// unless the job has `quietAfter` or `closesWindowsAtEnd`. Stream time does not pass the results that
    /// earlier outer joins, windows and timers have yet to give.
    ///
    /// - Parameters:
    ///   - name: unique in the job. The stored values belong to it, so another shape or grace needs
    ///     another name.
    ///   - late: the topic that gets a copy of each record that comes after one of its windows has
    ///     closed; nil to drop them. It is created if it is missing. With sessions, a record is late if
    ///     it is more than `grace` before stream time. See also `futureTolerance`.
    ///   - combine: makes one value of a window's value and a new one, or of two sessions that meet.
    public mutating func windows<Key, Value>(
        _ name: String, _ shape: WindowShape, grace: Duration, late: String?,
        key: RecordCodec<Key>, value: RecordCodec<Value>,
        combine: @escaping @Sendable (Value, Value) throws -> Value,
        closed: @escaping @Sendable (ClosedWindow<Key, Value>, JobContext) throws -> Void
    ) -> JobWindows<Key, Value> {
        declareWindows(
            name, shape, grace, late, Codecs(topic: name, key: key, value: value), combine: combine,
            closed: closed, updated: nil)
    }

    /// Like the form without `updated`, which gets each window's new value whenever something is added.
    public mutating func windows<Key, Value>(
        _ name: String, _ shape: WindowShape, grace: Duration, late: String?,
        key: RecordCodec<Key>, value: RecordCodec<Value>,
        combine: @escaping @Sendable (Value, Value) throws -> Value,
        closed: @escaping @Sendable (ClosedWindow<Key, Value>, JobContext) throws -> Void,
        updated: @escaping @Sendable (WindowUpdate<Key, Value>, JobContext) throws -> Void
    ) -> JobWindows<Key, Value> {
        declareWindows(
            name, shape, grace, late, Codecs(topic: name, key: key, value: value), combine: combine,
            closed: closed, updated: updated)
    }

    mutating func declareWindows<Key, Value>(
        _ name: String, _ shape: WindowShape, _ grace: Duration, _ late: String?,
        _ codecs: Codecs<Key, Value>, combine: @escaping WindowRules<Key, Value>.Combine,
        closed: @escaping WindowRules<Key, Value>.Closed, updated: WindowRules<Key, Value>.Updated?
    ) -> JobWindows<Key, Value> {
        require(
            shape.isValid,
            "the windows \(name) must advance by at least 1 ms and a thousandth of their size, "
                + "and by at most their size")
        require(grace >= .zero, "the grace of the windows \(name) is negative")
        let grace = grace.wholeMilliseconds
        let cut =
            shape.advance.map { "\(shape.size) ms every \($0) ms" } ?? "a gap of \(shape.size) ms"
        let rules = WindowRules(
            stage: self.name, number: clocked.count,
            keys: declare(name, as: .windows, rules: "\(cut), grace \(grace) ms"),
            codecs: codecs, shape: shape, grace: grace, late: late, combine: combine,
            closed: closed, updated: updated)
        let numbers = Bytes(numbers: shape.size, shape.advance ?? 0, grace)
        let delay: ResultDelay =
            shape.advance == nil ? .beforeStreamTime(shape.size + grace) : .beforeDue(grace + 1)
        add(
            Clocked(name: name, rules: numbers, lateTopic: late, delay: delay) {
                try rules.expire($0, due: $1, $2)
            })
        return JobWindows(base: rules)
    }
}

extension JobContext {
    /// Adds a value to the key's windows that hold the event's `timestamp`.
    public func add<Key, Value>(_ value: Value, for key: Key, to windows: JobWindows<Key, Value>)
        throws
    {
        let rules = windows.base
        try rules.add(for: key, self, first: { value }, next: { try rules.combine($0, value) })
    }
}
