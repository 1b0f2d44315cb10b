internal import ApusPrimitives
internal import ApusRecordFormat

/// A search backwards through a log, in windows of offsets that double, until its budget is used up.
private struct BackwardSearch {
    /// Where the next window ends.
    var end: Offset
    var span: Int64 = 16
    /// Enough for about 1,000 reads of the disk.
    var budget = 16_384

    static let longestSpan: Int64 = 1 << 24
    static let readCost = 16

    /// Small batches share a read; a large one needs its own.
    mutating func pass(_ header: RecordBatchHeader) {
        budget -= 1 + min(header.sizeInBytes / 256, Self.readCost)
    }
}

/// A snapshot holds only a producer's last batch, but the producer may retry any of its last five. The earlier ones
/// are looked up in the log when a retry asks for them, so that opening a log does not pay for it.
///
/// Of those in deleted segments, the first segment's snapshot has the last one. The others are known by their
/// sequence numbers alone.
extension LogContents {
    /// Adds the batches that a producer's snapshot left out, back to the one that `retry` repeats.
    /// Returns whether it has found that one. After a failed search, there are no more searches for
    /// this producer.
    ///
    /// - Throws: `retryUndecided` if the budget is used up. The next call goes on from there.
    ///   `duplicateSequence` if the batch comes before one that has been deleted.
    mutating func recoverEarlierBatches(backTo retry: RecordBatchHeader) throws(LogError) -> Bool {
        let (id, sequence) = (retry.producerID, retry.baseSequence)
        guard var entry = producers.entries[id], entry.mayLackBatch(at: sequence),
            let oldest = entry.batches.first
        else { return false }
        var search = BackwardSearch(end: min(oldest.firstOffset, entry.searchedFrom))
        while entry.mayLackBatch(at: sequence), let window = try nextWindow(of: id, &search) {
            for header in window.reversed() { entry.noteEarlier(header) }
            entry.searchedFrom = search.end
        }
        if entry.mayLackBatch(at: sequence) { try addLastDeletedBatch(of: id, to: &entry) }
        // A producer that is told of a wrong sequence would write the batch again, under a new epoch.
        let isUndecided = search.budget <= 0 && entry.mayLackBatch(at: sequence)
        let isFound = entry.batches.contains { $0.firstSequence == sequence }
        let isDeleted = entry.hasDeleted(retry, below: min(segments[0].baseOffset, earliestOffset))
        if !isFound, !isUndecided, !isDeleted { entry.isFromSnapshot = false }
        producers.replaceBatches(of: id, with: entry)
        if isDeleted { throw .duplicateSequence(id) }
        if isUndecided { throw .retryUndecided(id) }
        return isFound
    }

    /// Adds the producer's last batch before the first segment, once the search has covered all segments.
    private func addLastDeletedBatch(of id: ProducerID, to entry: inout ProducerEntry)
        throws(LogError)
    {
        let base = segments[0].baseOffset
        guard let oldest = entry.batches.first, oldest.firstOffset >= base,
            min(oldest.firstOffset, entry.searchedFrom) <= base, snapshots.contains(base),
            let earlier = try readSnapshot(base)?.first(where: { $0.0 == id })?.1,
            earlier.epoch == entry.epoch, let batch = earlier.batches.last
        else { return }
        entry.batches.insert(batch, at: 0)
    }

    /// A producer's data batches in the next window. Returns nil at the start of the log, where it is damaged, and
    /// when the budget is used up.
    private mutating func nextWindow(
        of id: ProducerID, _ search: inout BackwardSearch
    ) throws(LogError) -> [RecordBatchHeader]? {
        let end = search.end
        guard search.budget > 0, let index = segmentIndex(for: end.advanced(by: -1)) else {
            return nil
        }
        let base = segments[index].baseOffset
        search.end = max(end.advanced(by: -search.span), base)
        search.span = min(search.span * 2, BackwardSearch.longestSpan)
        search.budget -= BackwardSearch.readCost
        var headers: [RecordBatchHeader] = []
        do throws(LogError) {
            guard let first = try segments[index].locate(search.end, context) else { return [] }
            search.end = max(min(search.end, first.header.baseOffset), base)
            _ = try segments[index].firstBatch(from: first.position, context) { header in
                if header.baseOffset >= end { return true }
                if header.producerID == id, header.baseSequence >= 0 { headers.append(header) }
                search.pass(header)
                return search.budget <= 0
            }
        } catch .corrupt {
            // Readers report damage and have it repaired.
            return nil
        }
        return search.budget > 0 ? headers : nil
    }
}
