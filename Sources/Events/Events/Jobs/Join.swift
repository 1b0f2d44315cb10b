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
        declareJoin(name, left, right, (within, grace, late), matched: matched, unmatched: nil)
    }

    /// Like `join`. A left record that has met no partner is given to `joined` with nil, once stream time
    /// is more than `within` plus `grace` past it. A late record has no result.
    public mutating func leftJoin<Key, Left, Right>(
        _ name: String, _ left: EventTopic<Key, Left>, _ right: EventTopic<Key, Right>,
        within: Duration, grace: Duration, late: String?,
        joined: @escaping @Sendable (Key, Left, Right?, JobContext) throws -> Void
    ) {
        declareJoin(
            name, left, right, (within, grace, late),
            matched: { try joined($0, $1, .some($2), $3) },
            unmatched: { try joined($0, $1, .none, $2) })
    }

    private mutating func declareJoin<Key, Left, Right>(
        _ name: String, _ left: EventTopic<Key, Left>, _ right: EventTopic<Key, Right>,
        _ times: (within: Duration, grace: Duration, late: String?),
        matched: @escaping @Sendable (Key, Left, Right, JobContext) throws -> Void,
        unmatched: (@Sendable (Key, Left, JobContext) throws -> Void)?
    ) {
        require(min(times.within, times.grace) >= .zero, "a length of the join \(name) is negative")
        let (within, grace) = (times.within.wholeMilliseconds, times.grace.wholeMilliseconds)
        let isLeft = unmatched != nil
        let keys = declare(
            name, as: isLeft ? .leftJoin : .join,
            rules: "\(left.name) with \(right.name) within \(within) ms, grace \(grace) ms")
        let rules = JoinRules(
            name: name, records: JoinRecords(keys: keys, within: within), grace: grace,
            late: times.late, isLeft: isLeft)
        add(
            Clocked(
                name: name, rules: Bytes(numbers: within, isLeft ? -3 : -2, grace),
                formerRules: isLeft ? nil : Bytes(numbers: within, -1, grace), lateTopic: times.late
            ) { stateKey, _, context in
                guard let gone = try rules.records.remove(stateKey, from: try context.state()),
                    let unmatched, gone.side == 0, !gone.record.hasMatched
                else { return }
                try context.handleDue(gone.key, gone.record.value, at: gone.record.time, of: name) {
                    try unmatched(
                        try left.codecs.key(of: $0),
                        try left.codecs.value(stored: gone.record.value),
                        context)
                }
            })
        // A step encodes its keys as this program does, so the other side's must be encoded alike.
        let keyCodecs = left.codecs.isOfStep || right.codecs.isOfStep ? left.codecs : nil
        let encode: @Sendable (Key) -> Bytes? = { keyCodecs?.canonical($0) }
        let inputs = [addInput(left), addInput(right)]
        read(left) { record, context in
            try rules.handle(record, side: 0, of: inputs, left.codecs, encode, context) {
                try matched($0, $1, try right.codecs.value(stored: $2), context)
            }
        }
        read(right) { record, context in
            try rules.handle(record, side: 1, of: inputs, right.codecs, encode, context) {
                try matched($0, try left.codecs.value(stored: $2), $1, context)
            }
        }
    }
}

/// Matches a record with those of the other side, and keeps it until no record on time could match it.
private struct JoinRules: Sendable {
    let name: String
    let records: JoinRecords
    let grace: Int64
    let late: String?
    let isLeft: Bool

    /// - Parameters:
    ///   - inputs: the numbers of the two sides' inputs.
    ///   - encode: gives the key under which the record is stored, or nil for the record's own bytes.
    func handle<Key, Value>(
        _ record: LogRecord, side: Int, of inputs: [Int], _ codecs: Codecs<Key, Value>,
        _ encode: (Key) -> Bytes?, _ context: JobContext,
        matched: (Key, Value, _ other: Bytes?) throws -> Void
    ) throws {
        let key: Key
        let rawKey: Bytes
        let value: Value
        do {
            key = try codecs.key(of: record)
            rawKey = try codecs.rawKey(of: record)
            value = try codecs.value(of: record)
        } catch {
            return try context.makeDeadLetter(orThrow: error)
        }
        let (state, timers) = (try context.state(), try context.timers(of: name))
        let (time, ownKey) = (context.timestamp, encode(key) ?? rawKey)
        context.samplePlacement(of: rawKey, encodedAs: ownKey, in: inputs[side])
        if try context.setAsideIfFromFuture(in: late) { return }
        let isLenient = context.job.hasKafkasGrace
        if time < timers.now - grace - (isLenient ? records.within : 0) {
            try context.setAside(in: late, by: timers)
            guard isLenient else { return }
        }
        context.effects.advance(timers, to: time)
        var own = JoinRecords.Record(time: time, value: codecs.storableValue(of: record))
        let hasFormer = timers.upgradeTime.map { time <= $0 + records.within } ?? false
        try records.forEach(of: ownKey, side: 1 - side, near: time, hasFormer: hasFormer, in: state)
        {
            stateKey, other in
            if isLeft, side == 1, !other.hasMatched {
                var marked = other
                marked.hasMatched = true
                try state.set(stateKey, to: marked.stored)
            }
            own.hasMatched = true
            context.timestamp = max(time, other.time)
            try matched(key, value, other.value)
        }
        context.checkPlacement(of: ownKey, in: inputs[1 - side], for: nil, wasFound: own.hasMatched)
        let stateKey = try records.add(own, of: ownKey, side: side, to: state)
        context.effects.schedule(stateKey, at: time + records.within + grace + 1, in: timers)
    }
}
