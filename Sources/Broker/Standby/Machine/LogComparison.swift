internal import ApusPrimitives
internal import ApusRecordFormat

/// Compares a copy's log with the source's.
enum LogComparison {
    /// Whether the source still has the copy's last batch, though either may have compacted it. Leader epochs alone cannot tell, because a
    /// cluster that runs on older disks uses them again.
    ///
    /// - Parameter theirs: the source's first batch that does not end before `ours` does.
    static func matches(_ ours: RecordBatchHeader, _ theirs: RecordBatchHeader) -> Bool {
        if theirs.baseOffset > ours.lastOffset { return true }
        guard theirs.lastOffset == ours.lastOffset else { return false }
        if ours.recordCount == 0 || theirs.recordCount == 0 { return true }
        guard theirs.baseOffset == ours.baseOffset, theirs.producerID == ours.producerID,
            theirs.partitionLeaderEpoch == ours.partitionLeaderEpoch
        else { return false }
        return theirs.crc == ours.crc || isCompacted(ours) || isCompacted(theirs)
    }

    private static func isCompacted(_ batch: RecordBatchHeader) -> Bool {
        batch.attributes.hasDeleteHorizon
            || Int64(batch.recordCount) < batch.nextOffset.rawValue - batch.baseOffset.rawValue
    }

    /// Where to cut a log that is to follow the source.
    ///
    /// - Parameters:
    ///   - shared: up to where the leader epochs of the two logs agree.
    ///   - compacts: compaction may have replaced shared records by those that are cut.
    static func cut(
        _ own: Range<Offset>, shared: Offset, sourceStart: Offset, compacts: Bool
    ) -> Offset {
        if own.isEmpty { return min(own.upperBound, sourceStart) }
        // The source has deleted the records that could tell.
        let isUnknown = shared <= sourceStart && sourceStart > own.lowerBound
        return isUnknown || compacts && shared < own.upperBound
            ? min(own.lowerBound, shared) : shared
    }
}
