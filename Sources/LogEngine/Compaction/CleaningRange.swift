package import ApusPrimitives
internal import ApusRecordFormat

/// What of a log can be cleaned now, and how urgent that is.
///
/// A log has three parts: clean (a round has been there), dirty, and what must stay as it is: the
/// active segment, everything from the last stable offset or the high watermark on, and records
/// younger than `min.compaction.lag.ms`. A segment that only in part must stay, stays whole.
package struct CleaningRange: Sendable, Equatable {
    package let firstDirty: Offset
    /// Where the segments begin that stay as they are.
    package let end: Offset
    /// Bytes of segments that begin below `firstDirty`.
    package let cleanBytes: Int
    /// Bytes of segments with something to clean.
    package let dirtyBytes: Int
    /// By how many milliseconds the oldest dirty record is past `max.compaction.lag.ms`; 0: it is
    /// not.
    package let overdue: Int64
    /// What the checkpoint said lies outside the log, which counts as dirty from its start on.
    let isReset: Bool

    package var dirtyRatio: Double {
        let all = cleanBytes + dirtyBytes
        return all == 0 ? 0 : Double(dirtyBytes) / Double(all)
    }

    /// Whether a round is due now.
    func isDue(_ configuration: LogConfiguration) -> Bool {
        dirtyBytes > 0 && (overdue > 0 || dirtyRatio > configuration.minCleanableDirtyRatio)
    }
}
