internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// Goes through the committed records of a partition that another process may be writing.
///
/// A batch of a transaction counts if the next marker of its producer commits it. For a store's own
/// transaction without a marker, `StoreDecisions` is asked, so that a writer that dies between two markers
/// leaves no reader with half a transaction. The walk stops before any other open transaction.
struct CommittedWalk: Sendable {
    /// How a producer's transaction ended.
    private struct Outcome {
        let isCommitted: Bool
        /// It holds for the producer's batches below this offset.
        let end: Offset
    }

    private var walk: BatchWalk
    /// nil for `__cursors` itself, whose marker comes first.
    private let decisions: StoreDecisions?
    /// Of transactions that the walk is inside of.
    private var outcomes: [ProducerID: Outcome] = [:]
    /// Looks for the marker of the batch that the walk has stopped before, and goes on at the next read.
    private var scout: (offset: Offset, walk: BatchWalk)?
    /// The batch of an open transaction that the last read stopped before.
    private(set) var openOffset: Offset?

    init(_ partition: PartitionOnDisk, from offset: Offset, decisions: StoreDecisions?) {
        walk = BatchWalk(partition, from: offset)
        self.decisions = decisions
    }

    var partition: PartitionOnDisk { walk.partition }

    /// The next records, about one chunk of them; none if there are none for now. After a throw the
    /// walk has not moved. No descriptor stays open.
    ///
    /// - Parameter bound: no batch that begins at or after this offset is read.
    mutating func read(below bound: Offset? = nil) throws -> [LogRecord] {
        var moved = self
        let records = try partition.reading { try moved.readChunk(below: bound ?? Offset(.max)) }
        moved.walk.suspend()
        moved.scout?.walk.suspend()
        self = moved
        return records
    }

    private mutating func readChunk(below bound: Offset) throws -> [LogRecord] {
        var records: [LogRecord] = []
        var room = StoreLog.chunkBytes
        openOffset = nil
        while room > 0, walk.next < bound {
            let before = walk
            do {
                guard let batch = try walk.nextBatch() else { break }
                let header = batch.header
                guard header.baseOffset < bound, let counts = try counts(header) else {
                    if header.baseOffset < bound { openOffset = header.baseOffset }
                    walk = before
                    break
                }
                if counts { room -= try decode(batch, from: before.next, into: &records) }
            } catch  where !records.isEmpty {
                // The records before the error are returned first.
                walk = before
                break
            }
        }
        return records
    }

    /// Returns the size of the records after decompression.
    private func decode(
        _ batch: RecordBatch, from offset: Offset, into records: inout [LogRecord]
    ) throws(LogStoreError) -> Int {
        do throws(BatchError) {
            var places = try batch.records(
                decompressionLimit: LogConfiguration.defaultDecompressionLimit)
            let (content, size) = (places.content, places.bytesLeft)
            var found: [LogRecord] = []
            while let place = try places.nextPlace() {
                if place.offset < offset { continue }
                found.append(LogRecord(place, in: content, partition: partition.index))
            }
            records += found
            return size
        } catch {
            if error.isLibraryFailure {
                throw .io(path: partition.directory, reason: error.description)
            }
            throw .damaged(
                file: partition.directory, position: 0,
                reason: "the batch at offset \(batch.header.baseOffset): \(error)")
        }
    }

    /// Whether readers get the records of the batch that was just passed; nil if that is undecided.
    private mutating func counts(_ header: RecordBatchHeader) throws -> Bool? {
        let producer = header.producerID
        if header.attributes.isControl {
            outcomes[producer] = nil
            return false
        }
        if header.recordCount == 0 { return false }
        guard header.attributes.isTransactional else { return true }
        if let known = outcomes[producer], header.baseOffset < known.end {
            return known.isCommitted
        }
        let (outcome, isAdjacent) = try findOutcome(of: header)
        guard let outcome else { return nil }
        // Compaction removes a marker only after the records of its transaction. If the batch is gone by
        // now, the marker that was found may be that of a later transaction.
        if !isAdjacent, let now = try partition.batch(reaching: header.baseOffset)?.header,
            now.baseOffset != header.baseOffset || now.recordCount == 0
        {
            return false
        }
        outcomes[producer] = outcome
        return outcome.isCommitted
    }

    /// `isAdjacent` says that no offset is missing between the batch and its marker.
    private mutating func findOutcome(
        of header: RecordBatchHeader
    ) throws -> (outcome: Outcome?, isAdjacent: Bool) {
        var ahead = walk
        var isAdjacent = true
        if let earlier = scout.take(), earlier.offset == header.baseOffset {
            (ahead, isAdjacent) = (earlier.walk, false)
        }
        func findMarker() throws -> Outcome? {
            var expected = ahead.next
            while let batch = try ahead.nextBatch() {
                let found = batch.header
                if found.baseOffset != expected || found.recordCount == 0 { isAdjacent = false }
                expected = found.nextOffset
                guard found.attributes.isControl, found.producerID == header.producerID,
                    let marker = try? TransactionMarker(in: batch)
                else { continue }
                return Outcome(isCommitted: marker.result == .commit, end: found.baseOffset)
            }
            return nil
        }
        var outcome = try findMarker()
        if outcome == nil, header.producerID == .embeddedStore,
            let end = try decisions?.ends(of: [partition]).first, end > header.baseOffset
        {
            // The decision may be that of a later transaction. Then this one has its marker by now.
            outcome = try findMarker() ?? Outcome(isCommitted: true, end: end)
        }
        if outcome == nil { scout = (header.baseOffset, ahead) }
        return (outcome, isAdjacent)
    }
}
