internal import ApusPrimitives

/// The records of a join's two sides, 0 and 1, that are stored by key. Each has a timer. Blocks.
///
/// They are those that have spilled from `JoinBlocks`, and those of earlier releases. The records of one key,
/// bucket of time and side are numbered.
struct JoinRecords: Sendable {
    struct Record {
        let time: Int64
        let value: Bytes?
        /// Kept up to date only on a side that has results without a partner.
        var hasMatched = false

        var stored: Bytes {
            var writer = ByteWriter(capacity: 13 + (value?.count ?? 0))
            writer.write(time)
            writer.write(bytes: value, compact: false)
            writer.write(hasMatched)
            return writer.finish()
        }
    }

    /// The numbers that a bucket's records have on each side.
    private struct Bucket {
        var left: Range<Int64> = 0..<0
        var right: Range<Int64> = 0..<0

        subscript(side: Int) -> Range<Int64> {
            get { side == 0 ? left : right }
            set { if side == 0 { left = newValue } else { right = newValue } }
        }

        var stored: Bytes? {
            if left.isEmpty, right.isEmpty { return nil }
            return Bytes(
                numbers: left.lowerBound, left.upperBound, right.lowerBound, right.upperBound)
        }
    }

    let keys: StateKey
    let times: JoinBlocks.Rules

    private func recordKey(_ key: Bytes, bucket: Int64, side: Int, number: Int64) -> Bytes {
        keys(.joinRecord, bucket, Bytes(numbers: 2 * number + Int64(side), rest: key))
    }

    /// Throws unless the state could take the record when it spills.
    @inline(__always) func requireRoom(for record: JoinBlock.Record, in state: PartitionState)
        throws
    {
        let size = 13 + (record.value?.count ?? 0)
        guard keys.prefixLimit + 8 + record.key.count + size > state.limit else { return }
        try state.requireRoom(
            for: size, under: recordKey(record.key, bucket: 0, side: 0, number: 0))
    }

    /// Visits the records of one key, side and bucket that are at most `within` from `time`. They count as
    /// matched from then on.
    ///
    /// - Parameter bucket: nil for the records in the layout of release 0.3.
    func match(
        _ key: Bytes, side: Int, bucket: Int64?, near time: Int64, in state: PartitionState,
        _ visit: (_ time: Int64, _ value: Bytes?) throws -> Void
    ) throws {
        let numbers =
            try bucket.map { try Self.bucket(try state.get(keys(.joinBucket, $0, key)))[side] }
            ?? formerNumbers(of: key, side: side, in: state)
        for number in numbers {
            let stateKey =
                bucket.map { recordKey(key, bucket: $0, side: side, number: number) }
                ?? keys(.formerJoinRecord, 2 * number + Int64(side), key)
            guard var record = try state.get(stateKey).map(Self.record),
                abs(record.time - time) <= times.within
            else { continue }
            if side < times.outerSides, !record.hasMatched {
                record.hasMatched = true
                try state.set(stateKey, to: record.stored)
                try countUnmatched(-1, in: state)
            }
            try visit(record.time, record.value)
        }
    }

    /// Returns the record's key in the state.
    func add(_ record: Record, of key: Bytes, side: Int, to state: PartitionState) throws -> Bytes {
        let number = times.bucket(of: record.time)
        let bucketKey = keys(.joinBucket, number, key)
        var bucket = Bucket()
        try state.update(bucketKey) { old in
            bucket = try Self.bucket(old)
            bucket[side] = bucket[side].lowerBound..<bucket[side].upperBound + 1
            return bucket.stored
        }
        let stateKey = recordKey(
            key, bucket: number, side: side, number: bucket[side].upperBound - 1)
        try state.insert(stateKey, record.stored)
        if side < times.outerSides, !record.hasMatched { try countUnmatched(1, in: state) }
        return stateKey
    }

    /// Returns what it has removed, unless that was in the layout of release 0.3.
    func remove(_ stateKey: Bytes, from state: PartitionState) throws
        -> (key: Bytes, side: Int, record: Record)?
    {
        var stored: Bytes?
        try state.update(stateKey) { old in
            stored = old
            return nil
        }
        let (first, rest) = try keys.parts(of: stateKey)
        guard keys.kind(of: stateKey) == .joinRecord else {
            try trimFormerNumbers(of: rest, side: Int(first & 1), in: state)
            return nil
        }
        var reader = ByteReader(rest)
        let numberAndSide = try reader.readInt64()
        let (number, side) = (numberAndSide >> 1, Int(numberAndSide & 1))
        let key = try reader.readBytes(count: reader.remaining)
        let bucketKey = keys(.joinBucket, first, key)
        var bucket = try Self.bucket(try state.get(bucketKey))
        bucket[side] = try bucket[side].drop {
            try $0 == number
                || state.get(recordKey(key, bucket: first, side: side, number: $0)) == nil
        }
        try state.set(bucketKey, to: bucket.stored)
        guard let record = try stored.map(Self.record) else { return nil }
        if side < times.outerSides, !record.hasMatched { try countUnmatched(-1, in: state) }
        return (key, side, record)
    }

    /// Earlier releases have not counted theirs, so the count stops at zero.
    private func countUnmatched(_ change: Int64, in state: PartitionState) throws {
        try state.update(keys(.joinUnmatched)) { old in
            var reader = ByteReader(old ?? Bytes(numbers: 0))
            let count = try reader.readInt64().asEventTime + change
            return count > 0 ? Bytes(numbers: count) : nil
        }
    }

    private static func record(_ stored: Bytes) throws -> Record {
        var reader = ByteReader(stored)
        return Record(
            time: try reader.readInt64().asEventTime,
            value: try reader.readNullableBytes(compact: false),
            hasMatched: try reader.remaining > 0 && reader.readBool())
    }

    private static func bucket(_ stored: Bytes?) throws -> Bucket {
        guard var reader = stored.map({ ByteReader($0) }) else { return Bucket() }
        return Bucket(left: try numbers(from: &reader), right: try numbers(from: &reader))
    }

    private static func numbers(from reader: inout ByteReader) throws -> Range<Int64> {
        let (first, next) = (try reader.readInt64(), try reader.readInt64())
        guard first >= 0, first <= next, next < 1 << 61, next - first <= Int32.max else {
            throw EventLogError(.decodingFailed, "the state of a join is damaged")
        }
        return first..<next
    }

    // MARK: The layout of release 0.3, which has no buckets

    private func formerNumbers(of key: Bytes, side: Int, in state: PartitionState) throws
        -> Range<Int64>
    {
        guard let stored = try state.get(keys(.formerJoinRange, Int64(side), key)) else {
            return 0..<0
        }
        var reader = ByteReader(stored)
        return try Self.numbers(from: &reader)
    }

    private func trimFormerNumbers(of key: Bytes, side: Int, in state: PartitionState) throws {
        let left = try formerNumbers(of: key, side: side, in: state).drop {
            try state.get(keys(.formerJoinRecord, 2 * $0 + Int64(side), key)) == nil
        }
        try state.set(
            keys(.formerJoinRange, Int64(side), key),
            to: left.isEmpty ? nil : Bytes(numbers: left.lowerBound, left.upperBound))
    }
}
