internal import ApusGroupsAndTransactions
internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// The offsets that are due for dead letters, but hold no record for the group.
///
/// Offsets are lent by their batch's header, so they include those that compaction has removed. Markers and aborted
/// records are never lent here, but may be in a state from another leader or from before a change of isolation.
///
/// A rejected offset is never empty: a member has seen its record, whatever has become of it since.
///
/// A record that was delivered and then deleted keeps its letter, which is the only trace of its failure. In a compacted
/// topic nobody can tell whether a deleted offset had a record, so it counts as empty.
struct EmptyOffsets {
    /// What one read shows.
    private enum Content {
        case records, nothing, deleted
        case some(Set<Offset>)
    }

    /// Ascending.
    private(set) var offsets: [Offset] = []
    /// How many of them are below the log's start.
    private(set) var deletedCount = 0

    private let partition: Partition
    private let isCompacted: Bool
    private let readsCommitted: Bool
    private let contentLimit: Int

    /// Blocks on the disk. It reads only headers, except for batches in which some offset is empty.
    ///
    /// - Parameters:
    ///   - letters: ascending.
    ///   - contentLimit: the bytes that a stored batch may expand to.
    /// - Throws: if a compacted log cannot be read now. Any other log is then taken to have the records.
    init(
        among letters: [SharePartition.Undeliverable], in partition: Partition,
        readsCommitted: Bool, contentLimit: Int
    ) throws(Refusal) {
        (self.partition, self.readsCommitted) = (partition, readsCommitted)
        (isCompacted, self.contentLimit) = (partition.configuration.compacts, contentLimit)
        let due = letters.filter { $0.failure != .rejected }.flatMap {
            ($0.first.rawValue...$0.last.rawValue).map { Offset($0) }
        }
        var (content, last) = (Content.records, Offset.none)
        for offset in due {
            if offset > last {
                do throws(Refusal) {
                    (content, last) = try read(from: offset, among: due)
                } catch {
                    if isCompacted { throw error }
                    return
                }
            }
            switch content {
            case .records: continue
            case .some(let held): if held.contains(offset) { continue }
            case .nothing: break
            case .deleted: deletedCount += 1
            }
            offsets.append(offset)
        }
    }

    private func read(from offset: Offset, among due: [Offset]) throws(Refusal) -> (
        Content, last: Offset
    ) {
        // Tiered topics are not compacted, and a letter without a copy must not wait for the bucket.
        if partition.isArchived(offset) { return (.records, offset) }
        let found: PartitionSlice
        do throws(Refusal) { found = try slice(at: offset, .uncommitted) } catch {
            guard error.code == .offsetOutOfRange, isCompacted,
                let start = try partition.listOffset(
                    at: -2, .uncommitted, in: .none, for: BrokerID.none)?.offset
            else { throw error }
            return (offset < start ? .deleted : .records, offset)
        }
        // Between the batches of any other log, records have been lost.
        let hole = isCompacted ? Content.nothing : .records
        var first: RecordBatchHeader?
        do throws(LogError) {
            try found.slice.forEachHeader {
                first = $0
                return false
            }
        } catch {
            throw Refusal(error)
        }
        guard let header = first, let region = found.slice.region else {
            // A new leader's high watermark may still be below records that were delivered.
            if offset < found.highWatermark {
                return (found.slice.region == nil ? hole : .records, offset)
            }
            throw Refusal(.offsetNotAvailable, "offset \(offset) is not committed here yet")
        }
        if offset < header.baseOffset { return (hole, header.baseOffset.advanced(by: -1)) }
        let isHidden = header.attributes.isControl ? true : try isAborted(header, at: offset)
        let isFull = Int64(header.recordCount) > header.lastOffset.distance(from: header.baseOffset)
        if isFull, !isHidden { return (.records, header.lastOffset) }
        let bytes: Bytes
        do throws(FileError) {
            bytes = try region.file.read(count: region.count, at: region.position)
        } catch {
            throw Refusal(.kafkaStorageError, "\(error)")
        }
        do throws(BatchError) {
            return (try content(of: bytes, isHidden, among: due), header.lastOffset)
        } catch {
            if error.isLibraryFailure { throw Refusal(error) }
            // A damaged batch may have had any of its records.
            return (.records, header.lastOffset)
        }
    }

    private func content(of bytes: Bytes, _ isHidden: Bool, among due: [Offset]) throws(BatchError)
        -> Content
    {
        var batches = RecordBatches(bytes)
        guard let batch = try batches.next() else { return .records }
        try batch.validate(from: .log)
        if isHidden { return .nothing }
        let wanted = Set(due)
        var held: Set<Offset> = []
        var cursor = try batch.records(decompressionLimit: contentLimit)
        while let record = try cursor.next() {
            if wanted.contains(record.offset) { held.insert(record.offset) }
        }
        return .some(held)
    }

    private func isAborted(_ header: RecordBatchHeader, at offset: Offset) throws(Refusal) -> Bool {
        guard readsCommitted, header.attributes.isTransactional else { return false }
        return try (slice(at: offset, .committed).aborted ?? []).contains {
            $0.producerID == header.producerID && $0.firstOffset <= header.baseOffset
                && header.baseOffset <= $0.lastOffset
        }
    }

    private func slice(at offset: Offset, _ isolation: Isolation) throws(Refusal) -> PartitionSlice
    {
        try partition.read(from: offset, isolation: isolation, maxBytes: 1, minOneBatch: true)
    }
}
