internal import ApusPrimitives
internal import LogCore

/// Matches a record with those of the other side, and keeps it until no record on time could match it.
///
/// New records go into `JoinBlocks`, and older ones may be in `JoinRecords`. Wherever they are, partners
/// come by bucket of time and then in the order of their arrival.
final class JoinRules: Sendable {
    /// Gives the result of a record that has had no partner.
    typealias Unmatched = @Sendable (LogRecord, _ side: Int, JobContext) throws -> Void

    private let name: String
    /// Its place in the stage's `clocked`.
    private let number: Int
    private let records: JoinRecords
    private let grace: Int64
    private let late: String?
    private let unmatched: Unmatched

    init(
        _ name: String, number: Int, _ records: JoinRecords, grace: Int64, late: String?,
        unmatched: @escaping Unmatched
    ) {
        self.name = name
        self.number = number
        self.records = records
        self.grace = grace
        self.late = late
        self.unmatched = unmatched
    }

    var times: JoinBlocks.Rules { records.times }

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
        var own = JoinBlock.Record(
            side: side, time: context.timestamp, key: encode(key) ?? rawKey,
            value: codecs.storableValue(of: record), isUnmatched: side < times.outerSides)
        let isChecked = context.takesPlacementSample(of: inputs[side])
        if isChecked { context.samplePlacement(of: rawKey, encodedAs: own.key, in: inputs[side]) }
        if try context.setAsideIfFromFuture(in: late) { return }
        try join(&own, checking: isChecked ? inputs[1 - side] : nil, context) {
            try matched(key, value, $0)
        }
    }

    /// - Parameter input: that of the other side, if the key's placement there is to be checked.
    private func join(
        _ own: inout JoinBlock.Record, checking input: Int?, _ context: JobContext,
        matched: (Bytes?) throws -> Void
    ) throws {
        guard let owned = context.owned else { return }
        let schedule = try context.schedule(of: name, number: number, in: owned)
        guard let blocks = schedule.blocks else { return }
        let time = own.time
        owned.clock.give(time, to: schedule)
        let isLenient = context.job.hasKafkasGrace
        if time < schedule.now - grace - (isLenient ? times.within : 0) {
            try context.setAside(in: late, by: schedule)
            guard isLenient else { return }
        }
        let hash = own.key.tableHash
        var hasMatched = false
        try forEachPartner(of: own, hash: hash, schedule, blocks, owned.state) { otherTime, value in
            hasMatched = true
            context.timestamp = max(time, otherTime)
            if schedule.delay != nil { owned.clock.feeder = number }
            defer { owned.clock.feeder = -1 }
            try matched(value)
        }
        if let input {
            context.checkPlacement(of: own.key, in: input, for: nil, wasFound: hasMatched)
        }
        try records.requireRoom(for: own, in: owned.state)
        if hasMatched { own.isUnmatched = false }
        blocks.append(own, hash: hash)
        owned.clock.didAdd(to: schedule)
    }

    @inline(never) private func forEachPartner(
        of own: JoinBlock.Record, hash: UInt64, _ schedule: Schedule, _ blocks: JoinBlocks,
        _ state: PartitionState, _ visit: (_ time: Int64, _ value: Bytes?) throws -> Void
    ) throws {
        let side = 1 - own.side
        let first = max(own.time - times.within, 0)
        let last = own.time + times.within
        let hasRecordsByKey = schedule.timers.earliestTime < .max
        if hasRecordsByKey, let upgrade = schedule.timers.upgradeTime, first <= upgrade {
            try records.match(own.key, side: side, bucket: nil, near: own.time, in: state, visit)
        }
        // A block keeps records that have expired.
        let alive = (max(first, schedule.now - times.lifetime + 1), last)
        for bucket in times.bucket(of: first)...times.bucket(of: last) {
            if hasRecordsByKey {
                try records.match(
                    own.key, side: side, bucket: bucket, near: own.time, in: state, visit)
            }
            try blocks.match(own.key, hash: hash, side: side, bucket: bucket, times: alive, visit)
        }
    }

    // MARK: What is due

    /// Removes a record that is stored by key.
    func expire(_ stateKey: Bytes, _ context: JobContext) throws {
        guard let (key, side, gone) = try records.remove(stateKey, from: try context.state()),
            side < times.outerSides, !gone.hasMatched
        else { return }
        try reportUnmatched(
            .init(side: side, time: gone.time, key: key, value: gone.value, isUnmatched: true),
            context)
    }

    func reportUnmatched(_ record: JoinBlock.Record, _ context: JobContext) throws {
        try context.handleDue(record.key, record.value, at: record.time, of: name) {
            try unmatched($0, record.side, context)
        }
    }

    /// Deletes the oldest block. Its records that have not expired are stored by key.
    func removeOldestBlock(of schedule: Schedule, in state: PartitionState) throws {
        try schedule.blocks?.removeOldest(at: schedule.now) { record in
            let stateKey = try records.add(
                .init(time: record.time, value: record.value, hasMatched: !record.isUnmatched),
                of: record.key, side: record.side, to: state)
            try schedule.timers.add(stateKey, at: record.time + times.lifetime)
        }
    }
}
