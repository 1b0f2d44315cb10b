internal import ApusPrimitives

/// Lets a reader go on that has had every deleted record, and rests below the partition's start all the
/// same: at a transaction's marker, at aborted records, or in a gap that compaction has left.
///
/// After the deletion nothing says what those offsets held. So they are noted before it, in memory.
/// Cursors outlive that note, so they are moved to the new start.
extension PartitionCore {
    /// Notes the offsets between the last record below `newStart` and `newStart`, and returns them. Blocks.
    @discardableResult
    func noteGap(before newStart: Int64) throws(LogStoreError) -> Range<Int64> {
        let (found, isFromStart) = try gap(before: newStart)
        if found.isEmpty, isFromStart { return found }
        return deletedGap.withLock { gap in
            let start = found.lowerBound
            let isContinued = isFromStart && gap.lowerBound <= start && start <= gap.upperBound
            gap = (isContinued ? gap.lowerBound : start)..<found.upperBound
            return gap
        }
    }

    /// The offsets between the last record below `offset` and `offset`. Blocks.
    ///
    /// - Returns: also whether the partition has no such record, so that they begin at its start.
    func gap(before offset: Int64) throws(LogStoreError) -> (Range<Int64>, isFromStart: Bool) {
        while true {
            let (start, end) = (try startOffset, min(offset, try stableEnd))
            guard end > start else { return (end..<end, true) }
            var puller = BackwardPuller(self, before: end, expected: 1)
            if let last = try puller.pull().last { return (last.offset + 1..<end, false) }
            // Another deletion may have hidden the records from this read.
            if try startOffset == start { return (start..<end, true) }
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
