internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Compares a leader's response to one request with the partition's `ArchivedLog`.
///
/// A leader meets its head, so what it says below the end that it knew when it was asked is final, even if it
/// has been deposed. What it says beyond is checked when that is archived, unless records may be lost.
struct LeaderCheck {
    private let partition: Int
    private let ledger: ArchiveLedger
    /// By the head that the leader had when the request was sent.
    private let (knownStart, knownEnd): (Int64, Int64)

    init(_ partition: Int, of ledger: ArchiveLedger, at leader: SimulatedNode) {
        let head = ledger.head(of: partition, in: leader.image)
        (self.partition, self.ledger) = (partition, ledger)
        (knownStart, knownEnd) = (head?.start.rawValue ?? 0, head?.end.rawValue ?? 0)
    }

    private var log: ArchivedLog { ledger.partitions[partition].log }
    /// By the newest head.
    private var start: Int64 { ledger.partitions[partition].start }

    private func require(_ holds: Bool, _ otherwise: @autoclosure () -> String) {
        if !holds { ledger.accuse(partition, otherwise()) }
    }

    private func check(isFinal: Bool, _ problem: @escaping (ArchivedLog) -> String?) {
        if isFinal { return ledger.accuse(partition, problem(log)) }
        ledger.partitions[partition].deferred.append(problem)
    }

    // MARK: Fetches

    /// Returns the whole batches of the response.
    func fetched(_ data: FetchResponse.PartitionData, from offset: Int64, isCommitted: Bool)
        -> [ArchivedLog.Batch]
    {
        if data.errorCode == ErrorCode.offsetOutOfRange.rawValue {
            require(
                offset < start || offset > max(knownStart, knownEnd),
                "archived offset \(offset) is out of range")
        }
        guard data.errorCode == 0 else { return [] }
        require(offset >= knownStart, "offset \(offset) is served below the start, \(knownStart)")
        checkStart(data.logStartOffset)
        guard case .bytes(let bytes)? = data.records else { return [] }
        let batches = ArchivedLog.Batch.all(in: bytes)
        require(
            batches.count == StoredLog.Batch.all(in: bytes).count,
            "a fetch from \(offset) gets a damaged batch")
        var next = min(batches.first?.start ?? offset, offset)
        for batch in batches {
            require(
                batch.start == next && batch.end > offset,
                "a fetch from \(offset) gets \(batch.stored.text)")
            require(
                batch.end <= data.highWatermark, "\(batch.stored.text) are above the high watermark"
            )
            next = batch.end
            check(isFinal: batch.start < knownEnd && batch.end > knownStart) { log in
                let isSame = log.batch(at: batch.start).map { $0.stored == batch.stored } ?? true
                return isSame
                    ? nil : "a fetch gets \(batch.stored.text), which are not the archive's"
            }
        }
        if isCommitted { checkTransactions(batches, data) }
        return batches
    }

    /// Drops aborted batches as a consumer does, and requires that the markers agree.
    private func checkTransactions(
        _ batches: [ArchivedLog.Batch], _ data: FetchResponse.PartitionData
    ) {
        var coming = data.abortedTransactions ?? []
        var aborted: Set<Int64> = []
        for batch in batches where batch.isTransactional {
            aborted.formUnion(coming.filter { $0.firstOffset < batch.end }.map(\.producerId))
            coming.removeAll { $0.firstOffset < batch.end }
            if batch.commits != nil {
                aborted.remove(batch.producer.id.rawValue)
                continue
            }
            let (isDropped, watermark) = (
                aborted.contains(batch.producer.id.rawValue), data.highWatermark
            )
            check(isFinal: log.marker(of: batch)?.start ?? .max < knownEnd) { log in
                guard let marker = log.marker(of: batch) else { return nil }
                if marker.start >= watermark {
                    return "\(batch.stored.text) are read while their transaction is open"
                }
                if marker.commits == !isDropped { return nil }
                return
                    "\(batch.stored.text) are read as \(isDropped ? "aborted" : "committed"), against their marker"
            }
        }
    }

    private func checkStart(_ told: Int64) {
        require(
            told >= knownStart && told <= start,
            "its start is given as \(told), not \(knownStart) to \(start)")
    }

    // MARK: Lookups

    func found(_ offset: Int64, timestamp: Int64, for time: Int64) {
        let archived = log.records(from: start, upTo: knownEnd)
        switch time {
        case -1: require(offset >= knownEnd, "its end is given as \(offset), below the archive's")
        case -2: checkStart(offset)
        // As on a local log, there is none while the newest record is above the high watermark.
        case -3 where offset < 0: break
        case -3:
            let newest = archived.map(\.time).max() ?? -1
            require(
                timestamp >= newest, "its largest timestamp is given as \(timestamp), not \(newest)"
            )
        case -5:
            let end = ledger.partitions[partition].head?.end.rawValue ?? 0
            require(
                offset < end && (offset >= knownEnd - 1 || start >= knownEnd),
                "its last archived offset is given as \(offset)")
        default:
            if let first = archived.first(where: { $0.time >= time }) {
                require(
                    offset >= 0 && offset <= first.offset,
                    "a lookup by time finds offset \(offset), not \(first.offset)")
            }
            if offset < 0 { return }
            require(
                offset >= knownStart && timestamp >= time,
                "a lookup by time finds offset \(offset), which is deleted or too old")
            check(isFinal: offset < knownEnd) { log in
                let own = log.records(from: offset, upTo: offset + 1).first?.time
                return own ?? timestamp == timestamp
                    ? nil : "a lookup by time gives offset \(offset) another timestamp"
            }
        }
    }

    func found(end: Int64, ofEpoch epoch: Int32) {
        let batches = log.batches(from: start, upTo: knownEnd)
        guard batches.contains(where: { $0.stored.epoch == epoch }),
            let next = batches.first(where: { $0.stored.epoch > epoch })
        else { return }
        require(
            end == next.start,
            "the leader ends epoch \(epoch) at \(end), and the archive at \(next.start)")
    }
}
