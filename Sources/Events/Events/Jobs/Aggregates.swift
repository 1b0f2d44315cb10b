public import LogCore

/// Windows whose values have another type than what is added to them, from `StreamJob.aggregate`.
/// `JobContext.add` adds to them.
public struct JobAggregate<Key, Input, Value>: Sendable {
    let rules: WindowRules<Key, Value>
    let initial: @Sendable () -> Value
    let add: @Sendable (inout Value, Input) throws -> Void
}

extension StreamJob {
    /// Like `windows`, for a value of another type than its input, such as the count and sum of an average.
    ///
    ///     let means: JobAggregate<String, Double, Mean> = job.aggregate(
    ///         "means", .tumbling(.seconds(60)), grace: .seconds(5), late: nil, key: .utf8, value: codec,
    ///         initial: Mean(), add: { mean, degrees in mean.add(degrees) },
    ///         closed: { try $1.append($0.value, key: $0.key, to: output) })
    ///
    /// - Parameters:
    ///   - initial: the value of a window before anything is added.
    ///   - add: changes a window's value.
    ///   - merge: makes one value of those of two sessions that meet, the earlier first. Only sessions need it.
    ///   - updated: gets each window's new value whenever something is added.
    public mutating func aggregate<Key, Input, Value>(
        _ name: String, _ shape: WindowShape, grace: Duration, late: String?,
        key: RecordCodec<Key>, value: RecordCodec<Value>,
        initial: @autoclosure @escaping @Sendable () -> Value,
        add: @escaping @Sendable (inout Value, Input) throws -> Void,
        merge: (@Sendable (Value, Value) throws -> Value)? = nil,
        closed: @escaping @Sendable (ClosedWindow<Key, Value>, JobContext) throws -> Void,
        updated: (@Sendable (WindowUpdate<Key, Value>, JobContext) throws -> Void)? = nil
    ) -> JobAggregate<Key, Input, Value> {
        require(
            shape.advance != nil || merge != nil, "the sessions \(name) need a closure for merge")
        let windows = declareWindows(
            name, shape, grace, late, Codecs(topic: name, key: key, value: value),
            combine: merge ?? { earlier, _ in earlier }, closed: closed, updated: updated)
        return JobAggregate(rules: windows.base, initial: initial, add: add)
    }
}

extension JobContext {
    /// Adds an input to the key's windows that hold the event's `timestamp`.
    public func add<Key, Input, Value>(
        _ input: Input, for key: Key, to aggregate: JobAggregate<Key, Input, Value>
    ) throws {
        func adding(to value: Value) throws -> Value {
            var value = value
            try aggregate.add(&value, input)
            return value
        }
        try aggregate.rules.add(
            for: key, self, first: { try adding(to: aggregate.initial()) }, next: adding)
    }
}
