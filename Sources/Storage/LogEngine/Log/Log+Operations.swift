package import ApusPrimitives
internal import ApusRecordFormat
internal import Synchronization

extension Log {
    /// Appends a leader's batches at the end of the log, in one write: all of them or none.
    ///
    /// `batches` holds whole, validated batches, and the caller must be their only owner. The append
    /// writes the base offset and the leader epoch into them, and with `LogAppendTime` also the
    /// timestamp and the checksum.
    ///
    /// Readers see the records when this returns. A duplicate of one of its producer's last five
    /// batches is not written again, and gets the result of the original.
    ///
    /// - Parameters:
    ///   - now: the wall clock, for the age of a segment. With `LogAppendTime` it is the records' timestamp.
    ///   - expectedEnd: the offset that the first record must get; nil for any.
    ///   - producer: the append throws `transactionUnderWay` while this producer has an open
    ///     transaction here, or while the end is held (`holdEnd`).
    ///   - keepsLatestEpoch: `leaderEpoch` is used only if the log has no epoch yet.
    ///   - gapEnd: records were lost below it. A producer that has not written since may skip sequence numbers.
    ///   - flushDuty: `.caller` for an event loop, which must not wait for a sync.
    /// - Throws: an error that rejects the batches, such as `outOfOrderSequence`; `io` for a full disk;
    ///   `offline`. Nothing has changed then, unless the error comes from a flush for `flushMessages`.
    @discardableResult
    package func append(
        _ batches: Bytes, leaderEpoch: LeaderEpoch, now: Timestamp, expectedEnd: Offset? = nil,
        yieldingTo producer: ProducerID? = nil, keepsLatestEpoch: Bool = false,
        gapEnd: Offset = .zero,
        flushDuty: FlushDuty = .append
    ) throws(LogError) -> AppendResult {
        var result = try withContents(appending: true) {
            (contents, configuration) throws(LogError) in
            if let producer,
                isEndHeld.load(ordering: .sequentiallyConsistent)
                    || contents.producers.transactionStart(of: producer) != nil
            {
                throw .transactionUnderWay(topicPartition)
            }
            if let expectedEnd, expectedEnd != contents.endOffset {
                throw .unexpectedEndOffset(expected: expectedEnd, actual: contents.endOffset)
            }
            let epoch = keepsLatestEpoch ? contents.epochs.latest ?? leaderEpoch : leaderEpoch
            var result = try contents.append(
                batches, leaderEpoch: epoch, now: now, gapEnd: gapEnd, configuration)
            result.isFlushDue = contents.isFlushDue(after: result, configuration)
            return result
        }
        if result.isFlushDue, flushDuty == .append {
            try commit(upTo: result.lastOffset.advanced(by: 1))
            result.isFlushDue = false
        }
        return result
    }

    /// Appends batches that a leader has given offsets and epochs. Each must start at or after the log
    /// end offset. The caller has validated their headers and checksums.
    ///
    /// All are written or none. The exception is a jump of more than 2^31 offsets, where the batches
    /// before the jump may be written alone.
    ///
    /// A flush is needed if `flushMessages` asks for one. A log with gaps, such as a copy of a
    /// compacted log, also needs one before it rolls, and the remaining batches are appended only
    /// afterwards. With `FlushDuty.caller` this returns true instead of flushing.
    ///
    /// - Throws: `unexpectedAppendOffset` for a batch that starts below the log end offset.
    @discardableResult
    package func appendAsFollower(
        _ batches: Bytes, now: Timestamp? = nil, flushDuty: FlushDuty = .append
    ) throws(LogError) -> Bool {
        let now = now ?? context.world.clock.wall()
        var rest = batches
        var isFlushDue = false
        while !rest.isEmpty {
            let count = try withContents(appending: true) {
                (contents, configuration) throws(LogError) in
                let count = try contents.appendAsFollower(rest, now: now, configuration)
                isFlushDue = contents.unflushedRecords >= configuration.flushMessages
                return count
            }
            if count == 0 {
                if flushDuty == .caller { return true }
                try flush()
            }
            rest = rest.slice(count..<rest.count)
        }
        if isFlushDue, flushDuty == .append {
            try flush()
            return false
        }
        return isFlushDue
    }

    /// Returns a region of one segment file, starting with the batch that holds `offset`. Nothing is
    /// copied.
    ///
    /// - The slice ends before the first batch that reaches `upTo`.
    /// - It has at most `maxBytes`, so it may end inside a batch, but never inside the first.
    /// - If the first batch is larger, `minOneBatch` returns it anyway. Otherwise the slice is empty
    ///   and marked as truncated.
    /// - It is empty at the log end offset, and if `upTo` is not above `offset`.
    ///
    /// - Parameter withTrust: false leaves `LogSlice.trust` empty, for a reader that checks every
    ///   batch.
    /// - Throws: `offsetOutOfRange` for an offset below the log's start or above its end.
    package func read(
        from offset: Offset, upTo bound: Offset? = nil, maxBytes: Int, minOneBatch: Bool = true,
        withTrust: Bool = true
    ) throws(LogError) -> LogSlice {
        try withContents { (contents, _) throws(LogError) in
            try contents.read(
                from: offset, upTo: bound, maxBytes: maxBytes, minOneBatch: minOneBatch,
                withTrust: withTrust)
        }
    }

    /// Like `read`, for consumers of committed data. The slice ends at the last stable offset, and
    /// comes with the aborted transactions.
    package func readCommitted(
        from offset: Offset, upTo bound: Offset? = nil, maxBytes: Int, minOneBatch: Bool = true,
        withTrust: Bool = true
    ) throws(LogError) -> CommittedSlice {
        try withContents { (contents, _) throws(LogError) in
            try contents.readCommitted(
                from: offset, upTo: bound, maxBytes: maxBytes, minOneBatch: minOneBatch,
                withTrust: withTrust)
        }
    }

    /// The aborted transactions that overlap `first..<end`, in the order of their markers. The list is
    /// complete if `end` is not above the last stable offset.
    package func abortedTransactions(
        from first: Offset, upTo end: Offset
    ) throws(LogError) -> [AbortedTransaction] {
        try withContents { (contents, _) throws(LogError) in
            try contents.abortedTransactions(from: first, upTo: end)
        }
    }

    /// While the end is held, appends that yield to a producer fail. Hold it before reading the end.
    package func holdEnd(_ isHeld: Bool) {
        isEndHeld.store(isHeld, ordering: .sequentiallyConsistent)
    }

    /// Starts a new segment, unless the active one is empty.
    package func roll(now: Timestamp) throws(LogError) {
        try withContents(appending: true) { (contents, configuration) throws(LogError) in
            try contents.roll(at: contents.endOffset, now: now, configuration)
        }
    }

    // MARK: By time

    /// The record with the lowest offset whose timestamp is at least `timestamp`.
    ///
    /// It decodes one batch, or two if the log starts inside the first. If headers have wrong
    /// timestamps (`RecordTimes`), it decodes a few more and then trusts the headers.
    package func offset(forTimestamp timestamp: Timestamp) throws(LogError) -> TimestampedOffset? {
        var from = Offset.zero
        var opened = 0
        while true {
            defer { opened += 1 }
            let (batch, start, limit) = try withContents {
                (contents, configuration) throws(LogError) in
                (
                    try contents.locate(
                        timestamp: timestamp, from: from, believingHeaders: opened > 16),
                    contents.startOffset, configuration.decompressionLimit
                )
            }
            guard let batch else { return nil }
            let found = try Self.first(in: batch, limit: limit) {
                $0.timestamp >= timestamp && $0.offset >= start
            }
            if let found { return found }
            // The matching record is below the log start offset, or the header was wrong.
            from = batch.header.nextOffset
        }
    }

    /// The first of the records with the greatest timestamp (KIP-734). It decodes one batch.
    package func maxTimestamp() throws(LogError) -> TimestampedOffset? {
        let (batch, limit) = try withContents { (contents, configuration) throws(LogError) in
            (try contents.locateMaxTimestamp(), configuration.decompressionLimit)
        }
        guard let batch else { return nil }
        return try Self.first(in: batch, limit: limit) {
            $0.timestamp == batch.header.maxTimestamp
        }
    }

    /// Outside the lock: decompressing may take long.
    private static func first(
        in batch: RecordBatch, limit: Int, where isWanted: (RecordPlace) -> Bool
    ) throws(LogError) -> TimestampedOffset? {
        do throws(BatchError) {
            var records = try batch.records(decompressionLimit: limit)
            while let record = try records.nextPlace() {
                if isWanted(record) {
                    return TimestampedOffset(
                        offset: record.offset, timestamp: record.timestamp,
                        leaderEpoch: batch.header.partitionLeaderEpoch)
                }
            }
            return nil
        } catch {
            throw .invalidBatch(error)
        }
    }

    // MARK: Epochs

    /// Starts a leader epoch at the log end offset, before its leader has written anything. From then
    /// on, `endOffset(forEpoch:)` knows the end of the earlier epochs (KIP-101).
    package func beginEpoch(_ epoch: LeaderEpoch) throws(LogError) {
        try withContents { (contents, _) throws(LogError) in
            contents.epochs.assign(epoch, from: contents.endOffset)
        }
    }

    /// Where `epoch`, or the last leader epoch before it, ended (OffsetForLeaderEpoch). nil if `epoch`
    /// is newer than every epoch of the log.
    package func endOffset(forEpoch epoch: LeaderEpoch) throws(LogError) -> EpochEnd? {
        try withContents { (contents, _) throws(LogError) in
            contents.epochs.end(of: epoch, logEnd: contents.endOffset)
        }
    }

    /// The epoch of the record at `offset`, `.none` when not known.
    package func leaderEpoch(of offset: Offset) throws(LogError) -> LeaderEpoch {
        try withContents { (contents, _) throws(LogError) in contents.epochs.epoch(of: offset) }
    }
}
