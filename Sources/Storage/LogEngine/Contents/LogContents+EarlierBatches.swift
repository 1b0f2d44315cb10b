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
extension LogContents {
    /// Adds the batches that a producer's snapshot left out, back to the one that starts at `sequence`.
    /// Returns whether it has found that one. After a failed search, there are no more searches for
    /// this producer.
    ///
    /// - Throws: `retryUndecided` if the budget is used up. The next call goes on from there.
    mutating func recoverEarlierBatches(
        of id: ProducerID, backTo sequence: Int32
    ) throws(LogError) -> Bool {
        guard var entry = producers.entries[id], entry.mayLackBatch(at: sequence),
            let oldest = entry.batches.first
        else { return false }
        var search = BackwardSearch(end: min(oldest.firstOffset, entry.searchedFrom))
        while entry.mayLackBatch(at: sequence), let window = try nextWindow(of: id, &search) {
            for header in window.reversed() { entry.noteEarlier(header) }
            entry.searchedFrom = search.end
        }
        // A producer that is told of a wrong sequence would write the batch again, under a new epoch.
        let isUndecided = search.budget <= 0 && entry.mayLackBatch(at: sequence)
        let isFound = entry.batches.contains { $0.firstSequence == sequence }
        if !isFound, !isUndecided { entry.isFromSnapshot = false }
        producers.replaceBatches(of: id, with: entry)
        if isUndecided { throw .retryUndecided(id) }
        return isFound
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
