internal import ApusArchive
internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// Fills an empty log with the batches that a restore downloads.
///
/// Offsets that were given up come as one empty batch. If they held the marker of the store's transaction, that
/// is written again, or the next transaction's marker would decide it.
struct PartitionCopy {
    private let log: Log
    private let start: Offset
    private let segmentBytes: Int
    /// Where the next download begins.
    private(set) var next: Offset
    private(set) var copiedBytes = 0

    init(_ entry: ArchiveLedger.Entry, to log: Log) throws(LogError) {
        self.log = log
        (start, segmentBytes) = (entry.head.start, log.configuration.segmentBytes)
        next = max(start, entry.evictedBelow)
        if next >= entry.head.end, next > .zero { try log.truncateFully(startingAt: next) }
    }

    var nextRead: ArchiveRead { ArchiveRead(from: next, maxBytes: min(segmentBytes, 4 << 20)) }

    /// Where the transaction begins whose marker was among the offsets of `first`, if those were given up.
    func transaction(cutOffBy first: RecordBatchHeader) throws(LogError) -> Offset? {
        guard first.recordCount == 0, !first.hasProducerID else { return nil }
        return try log.transactionStart(of: .embeddedStore)
    }

    mutating func append(_ slice: ArchiveSlice, first: RecordBatchHeader) throws(LogError) {
        // A batch may be older than a setting that has made the segments smaller.
        log.configuration.segmentBytes = max(segmentBytes, slice.records.count)
        let base = min(first.baseOffset, start)
        if copiedBytes == 0, base > .zero { try log.truncateFully(startingAt: base) }
        try log.appendAsFollower(slice.records)
        (next, copiedBytes) = (slice.end, copiedBytes + slice.records.count)
    }

    /// Writes a marker, and an empty batch for the other offsets of `gap`.
    mutating func end(as outcome: ControlRecord.TransactionResult, in gap: RecordBatchHeader)
        throws(LogError)
    {
        let epoch = gap.partitionLeaderEpoch
        var marker = RecordBatchBuilder(
            baseOffset: gap.baseOffset, leaderEpoch: epoch, producer: .embeddedStore,
            isTransactional: true, isControl: true)
        marker.append(
            .endTransaction(outcome, coordinatorEpoch: 0),
            timestamp: log.context.world.clock.wall())
        var batches: [Bytes] = []
        do throws(CompressionError) {
            batches.append(try marker.build())
            if gap.lastOffset > gap.baseOffset {
                let rest = RecordBatchBuilder(
                    baseOffset: gap.baseOffset.advanced(by: 1), leaderEpoch: epoch)
                batches.append(try rest.build(lastOffset: gap.lastOffset))
            }
        } catch {
            throw .invalidBatch(.compression(error))
        }
        for batch in batches { try log.appendAsFollower(batch) }
        next = gap.nextOffset
    }

    func finish() throws(LogError) { try log.advanceLogStart(to: start) }
}
