internal import ApusPrimitives
internal import ApusRecordFormat

/// What cleaning does with one batch.
enum BatchFate: Equatable {
    /// The batch is removed.
    case drop
    /// The batch is copied unchanged.
    case keep
    /// Only the header stays, because its offsets or its producer's sequence number are still needed.
    case empty
    /// These records stay, under the same header. `horizon` is the time from which its tombstones or
    /// its marker may be removed (KIP-534).
    case rewrite([Record], horizon: Timestamp?)
}

/// Decides which records of a log are kept. It does no I/O.
///
/// - A record stays if it is the newest of its key, or at or after the map's end.
/// - A tombstone stays until its batch's delete horizon. A batch without a horizon gets one,
///   `deleteRetention` after `now`.
/// - A record without a key is removed.
/// - A gap stays (`OffsetGap`), so that lags and counts can still leave it out.
/// - The records of aborted transactions are removed.
/// - A marker stays while its transaction has data in the log. Then it gets a horizon like a tombstone.
/// - A marker whose batch must stay is not emptied, because kafka-python and aiokafka cannot read past
///   an empty control batch.
/// - While a replica lags, no horizon is set or applied, so that its readers get the same time.
///   The same holds while the time is unconfirmed.
struct CleaningRules {
    let map: OffsetMap
    let now: ClusterTime
    let deleteRetentionMilliseconds: Int64
    let hasLaggingReplica: Bool
    /// Bytes that one batch may expand to.
    let decompressionLimit: Int
    /// Records that were dropped because they had no key.
    private(set) var keylessCount = 0

    init(
        map: OffsetMap, now: ClusterTime, deleteRetentionMilliseconds: Int64,
        hasLaggingReplica: Bool, decompressionLimit: Int
    ) {
        self.map = map
        self.now = now
        self.deleteRetentionMilliseconds = deleteRetentionMilliseconds
        self.hasLaggingReplica = hasLaggingReplica
        self.decompressionLimit = decompressionLimit
    }

    /// - Parameter mustStay: keep the header even if no record stays.
    mutating func fate(
        ofData batch: RecordBatch, isAborted: Bool, mustStay: Bool
    ) throws(BatchError) -> BatchFate {
        if OffsetGap.isGap(batch.header) { return .keep }
        if isAborted { return nothingLeft(of: batch, mustStay) }
        var records = try batch.records(decompressionLimit: decompressionLimit)
        var kept: [Record] = []
        var hasTombstones = false
        while let record = try records.next() {
            guard keeps(record, batch.header) else { continue }
            kept.append(record)
            if record.value == nil { hasTombstones = true }
        }
        return fate(of: batch, kept, needsHorizon: hasTombstones, mustStay)
    }

    /// - Parameter isSpent: no data of the marker's transaction is left.
    func fate(
        ofControl batch: RecordBatch, isSpent: Bool, mustStay: Bool
    ) throws(BatchError) -> BatchFate {
        if isSpent, isPastHorizon(batch.header) { return mustStay ? .keep : .drop }
        var records = try batch.records(decompressionLimit: decompressionLimit)
        return fate(of: batch, try records.rest(), needsHorizon: isSpent, mustStay)
    }

    private func fate(
        of batch: RecordBatch, _ kept: [Record], needsHorizon: Bool, _ mustStay: Bool
    ) -> BatchFate {
        if kept.isEmpty { return nothingLeft(of: batch, mustStay) }
        let horizon =
            needsHorizon && !hasLaggingReplica && now.isConfirmed
                && batch.header.deleteHorizon == nil
            ? now.stamp.later(by: deleteRetentionMilliseconds) : nil
        if horizon == nil, kept.count == Int(batch.header.recordCount) { return .keep }
        return .rewrite(kept, horizon: horizon)
    }

    private func nothingLeft(of batch: RecordBatch, _ mustStay: Bool) -> BatchFate {
        guard mustStay else { return .drop }
        return batch.header.recordCount == 0 ? .keep : .empty
    }

    private mutating func keeps(_ record: Record, _ header: RecordBatchHeader) -> Bool {
        if record.offset >= map.end { return true }
        guard let key = record.key else {
            keylessCount += 1
            return false
        }
        if let newest = map.newest(key), newest > record.offset { return false }
        return record.value != nil || !isPastHorizon(header)
    }

    private func isPastHorizon(_ header: RecordBatchHeader) -> Bool {
        guard !hasLaggingReplica, let horizon = header.deleteHorizon else { return false }
        return now.hasReached(horizon)
    }
}

extension RecordBatch {
    /// The batch with only `records` in it. Its offsets, sequence numbers, producer, epoch and codec
    /// are unchanged.
    func rewritten(
        keeping records: [Record], horizon: Timestamp?
    ) throws(BatchError) -> Bytes {
        var builder = RecordBatchBuilder(
            rewriting: header,
            // Some clients cannot read an empty batch that is marked as compressed.
            compression: records.isEmpty ? Compression.none : nil, deleteHorizon: horizon)
        for record in records { builder.append(record) }
        do throws(CompressionError) {
            return try builder.build(lastOffset: header.lastOffset)
        } catch {
            throw .compression(error)
        }
    }
}
