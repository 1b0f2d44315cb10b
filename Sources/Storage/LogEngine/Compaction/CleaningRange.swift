package import ApusPrimitives
internal import ApusRecordFormat

/// The part of a log that can be cleaned now, and how urgent that is.
///
/// A log has a clean part, a dirty part and an uncleanable part. A segment is uncleanable if:
/// - it is the active segment;
/// - it reaches the last stable offset or the high watermark; or
/// - it has a record younger than `min.compaction.lag.ms`.
package struct CleaningRange: Sendable, Equatable {
    package let firstDirty: Offset
    /// The base offset of the first uncleanable segment.
    package let end: Offset
    /// Bytes of segments that begin below `firstDirty`.
    package let cleanBytes: Int
    /// Bytes of segments with something to clean.
    package let dirtyBytes: Int
    /// By how many milliseconds the oldest dirty record exceeds `max.compaction.lag.ms`; otherwise 0.
    package let overdue: Int64
    /// The cleaner offset is outside the log, so the whole log counts as dirty.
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
