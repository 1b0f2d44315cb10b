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
        declareJoin(name, left, right, (within, grace, late), as: .join, matched: matched) {
            _, _, _, _ in
        }
    }

    /// Like `join`. A left record that has met no partner is given to `joined` with nil, once stream time
    /// is more than `within` plus `grace` past it. A late record has no result.
    public mutating func leftJoin<Key, Left, Right>(
        _ name: String, _ left: EventTopic<Key, Left>, _ right: EventTopic<Key, Right>,
        within: Duration, grace: Duration, late: String?,
        joined: @escaping @Sendable (Key, Left, Right?, JobContext) throws -> Void
    ) {
        declareJoin(name, left, right, (within, grace, late), as: .leftJoin) {
            try joined($0, $1, .some($2), $3)
        } unmatched: { key, left, _, context in
            if let left { try joined(key, left, .none, context) }
        }
    }

    /// Like `leftJoin`, for both sides: a record of either topic that has met no partner is given to
    /// `joined` with nil for the other one.
    public mutating func outerJoin<Key, Left, Right>(
        _ name: String, _ left: EventTopic<Key, Left>, _ right: EventTopic<Key, Right>,
        within: Duration, grace: Duration, late: String?,
        joined: @escaping @Sendable (Key, Left?, Right?, JobContext) throws -> Void
    ) {
        declareJoin(
            name, left, right, (within, grace, late), as: .outerJoin,
            matched: { try joined($0, .some($1), .some($2), $3) }, unmatched: joined)
    }

    private mutating func declareJoin<Key, Left, Right>(
        _ name: String, _ left: EventTopic<Key, Left>, _ right: EventTopic<Key, Right>,
        _ times: (within: Duration, grace: Duration, late: String?), as kind: JobShape.Kind,
        matched: @escaping @Sendable (Key, Left, Right, JobContext) throws -> Void,
        unmatched: @escaping @Sendable (Key, Left?, Right?, JobContext) throws -> Void
    ) {
        require(min(times.within, times.grace) >= .zero, "a length of the join \(name) is negative")
        let within = times.within.wholeMilliseconds
        let grace = times.grace.wholeMilliseconds
        let outerSides = kind == .join ? 0 : kind == .leftJoin ? 1 : 2
        let keys = declare(
            name, as: kind,
            rules: "\(left.name) with \(right.name) within \(within) ms, grace \(grace) ms")
        let records = JoinRecords(
            keys: keys,
            times: .init(within: within, lifetime: within + grace + 1, outerSides: outerSides))
        let rules = JoinRules(name, number: clocked.count, records, grace: grace, late: times.late)
        {
            record, side, context in
            if side == 0 {
                let value = try left.codecs.value(stored: record.value)
                try unmatched(try left.codecs.key(of: record), .some(value), .none, context)
            } else {
                let value = try right.codecs.value(stored: record.value)
                try unmatched(try right.codecs.key(of: record), .none, .some(value), context)
            }
        }
        add(
            Clocked(
                name: name, rules: Bytes(numbers: within, [-2, -3, -6][outerSides], grace),
                formerRules: kind == .join ? Bytes(numbers: within, -1, grace) : nil,
                lateTopic: times.late,
                delay: kind == .join ? nil : .beforeStreamTime(within + grace), join: rules
            ) { stateKey, _, context in try rules.expire(stateKey, context) })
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
