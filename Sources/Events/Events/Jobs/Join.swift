internal import ApusPrimitives
internal import LogCore

extension StreamJob {
    /// Calls `matched` once for each pair of records, one from each topic, that have the same key and
    /// timestamps at most `within` apart. Both topics must encode their keys alike.
    ///
    /// Records are kept in the state until no record that is on time could match them.
    ///
    /// - Parameters:
    ///   - name: unique in the job. The stored records belong to it, so another `within` or grace
    ///     needs another name.
    ///   - grace: a record is late if it is more than this before the latest timestamp in its partition
    ///     number of the two topics. A late record matches nothing.
    ///   - late: the topic that gets a copy of each late record; nil to drop them. It is created if it
    ///     is missing. See also `futureTolerance`.
    public mutating func join<Key, Left, Right>(
        _ name: String, _ left: EventTopic<Key, Left>, _ right: EventTopic<Key, Right>,
        within: Duration, grace: Duration, late: String?,
        matched: @escaping @Sendable (Key, Left, Right, JobContext) throws -> Void
    ) {
        require(min(within, grace) >= .zero, "a length of the join \(name) is negative")
        let rules = JoinRules(
            name: name, keys: declare(name), within: within.wholeMilliseconds,
            grace: grace.wholeMilliseconds, late: late)
        add(
            Clocked(
                name: name, rules: Bytes(numbers: rules.within, -1, rules.grace), lateTopic: late
            ) { key, _, context in try rules.expire(key, context)
            })
        read(left) { record, context in
            try rules.handle(record, side: 0, left.codecs, context) { key, value, other in
                try matched(key, value, try right.codecs.value(stored: other), context)
            }
        }
        read(right) { record, context in
            try rules.handle(record, side: 1, right.codecs, context) { key, value, other in
                try matched(key, try left.codecs.value(stored: other), value, context)
            }
        }
    }
}

/// Stores the records of a join's two sides. Those of one key and side are numbered, and each has a timer.
private struct JoinRules: Sendable {
    let name: String
    let keys: StateKey
    let within: Int64
    let grace: Int64
    let late: String?

    func handle<Key, Value>(
        _ record: LogRecord, side: Int64, _ codecs: Codecs<Key, Value>, _ context: JobContext,
        matched: (Key, Value, _ other: Bytes?) throws -> Void
    ) throws {
        let decoded = try context.orDeadLetter {
            (
                try codecs.requiredKey(of: record), try codecs.key(of: record),
                try codecs.value(of: record)
            )
        }
        guard let (rawKey, key, value) = decoded else { return }
        let (state, timers, time) = (
            try context.state(), try context.timers(of: name), context.timestamp
        )
        if try context.setAsideIfFromFuture(in: late) { return }
        if time < timers.now - grace { return try context.setAside(in: late, by: timers) }
        timers.advance(to: time)
        for number in try numbers(of: rawKey, side: 1 - side, in: state) {
            guard let stored = try state.get(keys(.joinRecord, 2 * number + 1 - side, rawKey))
            else {
                continue
            }
            var reader = ByteReader(stored)
            let otherTime = try reader.readInt64().asEventTime
            if abs(otherTime - time) > within { continue }
            context.timestamp = max(time, otherTime)
            try matched(key, value, try reader.readNullableBytes(compact: false))
        }
        let own = try numbers(of: rawKey, side: side, in: state)
        let stateKey = keys(.joinRecord, 2 * own.upperBound + side, rawKey)
        var writer = ByteWriter(capacity: 12 + (record.value?.count ?? 0))
        writer.write(time)
        writer.write(bytes: codecs.storableValue(of: record), compact: false)
        try state.set(stateKey, to: writer.finish())
        try setNumbers(own.lowerBound..<own.upperBound + 1, of: rawKey, side: side, in: state)
        try timers.add(stateKey, at: time + within + grace + 1)
    }

    func expire(_ stateKey: Bytes, _ context: JobContext) throws {
        let state = try context.state()
        let (number, key) = try keys.parts(of: stateKey)
        let side = number & 1
        try state.set(stateKey, to: nil)
        let left = try numbers(of: key, side: side, in: state).drop {
            try state.get(keys(.joinRecord, 2 * $0 + side, key)) == nil
        }
        try setNumbers(left, of: key, side: side, in: state)
    }

    private func numbers(of key: Bytes, side: Int64, in state: PartitionState) throws -> Range<
        Int64
    > {
        guard let stored = try state.get(keys(.joinRange, side, key)) else { return 0..<0 }
        var reader = ByteReader(stored)
        let (first, next) = (try reader.readInt64(), try reader.readInt64())
        guard first >= 0, first <= next, next < 1 << 61, next - first <= Int32.max else {
            throw EventLogError(.decodingFailed, "the state of the join \(name) is damaged")
        }
        return first..<next
    }

    private func setNumbers(
        _ numbers: Range<Int64>, of key: Bytes, side: Int64, in state: PartitionState
    ) throws {
        try state.set(
            keys(.joinRange, side, key),
            to: numbers.isEmpty ? nil : Bytes(numbers: numbers.lowerBound, numbers.upperBound))
    }
}
