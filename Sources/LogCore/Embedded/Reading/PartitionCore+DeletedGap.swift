internal import Synchronization

/// Lets a reader go on that has had every deleted record, and rests below the partition's start all the
/// same: at a transaction's marker, at aborted records, or in a gap that compaction has left.
///
/// After the deletion nothing says what those offsets held. So they are noted before it, in memory.
/// Cursors outlive that note, so they are moved to the new start.
extension PartitionCore {
    /// Notes the offsets between the last record below `newStart` and `newStart`, and returns them. Blocks.
    @discardableResult
    func noteGap(before newStart: Int64) throws(LogStoreError) -> Range<Int64> {
        let (start, end) = (try startOffset, min(newStart, try stableEnd))
        guard end > start else { return end..<end }
        var puller = BackwardPuller(self, before: end, expected: 1)
        let last = try puller.pull().last
        return deletedGap.withLock { gap in
            let isContinued = gap.lowerBound <= start && start <= gap.upperBound
            let first = last.map { $0.offset + 1 } ?? (isContinued ? gap.lowerBound : start)
            gap = first..<end
            return gap
        }
    }

    /// The partition's start, if `offset` lies below it and no record was between them. Otherwise `offset`.
    func skippingDeletedGap(from offset: Int64) throws(LogStoreError) -> Int64 {
        let gap = deletedGap.withLock { $0 }
        guard gap.contains(offset) else { return offset }
        let start = try startOffset
        return start <= gap.upperBound ? max(offset, start) : offset
    }

    /// Returns where a read from `offset` can go on after `error`, or throws the error.
    func resumeOffset(after error: LogStoreError, at offset: Int64) throws(LogStoreError) -> Int64 {
        guard case .offsetOutOfRange = error else { throw error }
        let next = try skippingDeletedGap(from: offset)
        guard next > offset else { throw error }
        return next
    }
}
