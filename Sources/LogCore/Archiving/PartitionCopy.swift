internal import ApusArchive
internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// Fills an empty log with the batches that a restore downloads.
///
/// Offsets that were given up come as one empty batch. If they may have held a transaction's marker, that
/// is written again, or the producer's next marker would decide the transaction.
struct PartitionCopy {
    /// With its abort, if the archive has one.
    typealias OpenTransaction = (producer: ProducerDescription, abort: AbortedTransaction?)

    private let log: Log
    private let start: Offset
    /// Every transaction that begins below it has ended in the archive.
    private let stableEnd: Offset
    private let segmentBytes: Int
    /// Where the next download begins.
    private(set) var next: Offset
    private(set) var copiedBytes = 0

    init(_ entry: ArchiveLedger.Entry, to log: Log) throws(LogError) {
        (self.log, stableEnd) = (log, entry.stableEnd)
        (start, segmentBytes) = (entry.head.start, log.configuration.segmentBytes)
        next = max(start, entry.evictedBelow)
        if next >= entry.head.end, next > .zero { try log.truncateFully(startingAt: next) }
    }

    var nextRead: ArchiveRead { ArchiveRead(from: next, maxBytes: min(segmentBytes, 4 << 20)) }

    /// The producers with an open transaction, if the offsets of `first` were given up.
    func producers(cutOffBy first: RecordBatchHeader) throws(LogError) -> [ProducerDescription] {
        guard first.recordCount == 0, !first.hasProducerID else { return [] }
        return try log.producerStates.filter { $0.transactionStart != .none }
    }

    mutating func append(_ slice: ArchiveSlice, first: RecordBatchHeader) throws(LogError) {
        let base = min(first.baseOffset, start)
        if copiedBytes == 0, base > .zero { try log.truncateFully(startingAt: base) }
        try log.appendAsFollower(slice.records)
        (next, copiedBytes) = (slice.end, copiedBytes + slice.records.count)
    }

    /// Writes a marker for each transaction that may have ended in `gap`, and an empty batch for its other offsets.
    /// A transaction that ends later gets one too, with the same outcome, because the archive lists no commits.
    mutating func end(_ open: [OpenTransaction], in gap: RecordBatchHeader) throws(LogError) {
        if open.count > Int(gap.lastOffsetDelta) + 1 { warnOfCrowding(by: open.count, in: gap) }
        let own = open.filter { $0.producer.id == .embeddedStore }
        let clients = open.filter { $0.producer.id != .embeddedStore }
        let aborted = clients.filter { $0.abort?.lastOffset ?? gap.nextOffset < gap.nextOffset }
        let committed = clients.filter {
            $0.abort == nil && $0.producer.transactionStart < stableEnd
        }
        // An inferred abort may lie beyond the gap only for lack of room.
        let later = clients.filter { $0.abort?.lastOffset ?? .none >= gap.nextOffset }
        let epoch = gap.partitionLeaderEpoch
        var (batches, offset) = ([Bytes](), gap.baseOffset)
        do throws(CompressionError) {
            for (producer, abort) in own + aborted + committed + later where offset < gap.nextOffset
            {
                var marker = RecordBatchBuilder(
                    baseOffset: offset, leaderEpoch: epoch,
                    producer: .init(id: producer.id, epoch: producer.epoch, baseSequence: -1),
                    isTransactional: true, isControl: true)
                // With the present time, a search for any later record's time would stop here.
                marker.append(
                    .endTransaction(abort == nil ? .commit : .abort, coordinatorEpoch: 0),
                    timestamp: producer.lastTimestamp)
                batches.append(try marker.build())
                offset = offset.advanced(by: 1)
            }
            if offset < gap.nextOffset {
                let rest = RecordBatchBuilder(baseOffset: offset, leaderEpoch: epoch)
                batches.append(try rest.build(lastOffset: gap.lastOffset))
            }
        } catch {
            throw .invalidBatch(.compression(error))
        }
        for batch in batches { try log.appendAsFollower(batch) }
        next = gap.nextOffset
    }

    private func warnOfCrowding(by count: Int, in gap: RecordBatchHeader) {
        log.context.world.log(
            .warn,
            "\(log.topicPartition): \(count) transactions were open at offsets \(gap.baseOffset) to "
                + "\(gap.lastOffset), which cannot hold a marker for each. If a lost marker is not "
                + "replaced, its transaction stays open until that producer's next marker decides it"
        )
    }

    func finish() throws(LogError) { try log.advanceLogStart(to: start) }
}
