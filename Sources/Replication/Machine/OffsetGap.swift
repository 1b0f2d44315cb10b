package import ApusPrimitives
internal import ApusRecordFormat

/// How much of its log a leader may show to readers, by what it has on disk.
///
/// Inputs: the log's end, and the disk's. Invariant: `end` never goes back, and lies between two batches.
package struct ReadLimit: Sendable {
    /// The offsets that may be shown beyond the disk's end.
    private var reach: Int64
    private var flushedEnd: Offset
    private(set) var end = Offset.zero

    package static let unlimited = ReadLimit(flushedEnd: .zero, reach: .max)

    private init(flushedEnd: Offset, reach: Int64) {
        (self.flushedEnd, self.reach) = (flushedEnd, reach)
    }

    package init(flushedEnd: Offset, isSynced: Bool) {
        self.init(flushedEnd: flushedEnd, reach: isSynced ? 0 : OffsetGap.size)
        #if APUS_SABOTAGE
        if isSabotaged("shownBeforeSync") { reach = OffsetGap.size }
        #endif
    }

    /// Takes over a later state of the disk and the settings.
    mutating func use(_ later: ReadLimit, logEnd: Offset) {
        (flushedEnd, reach) = (later.flushedEnd, later.reach)
        advance(logEnd: logEnd)
    }

    @inline(__always) mutating func advance(logEnd: Offset) {
        end = logEnd.rawValue &- flushedEnd.rawValue <= reach ? logEnd : max(end, flushedEnd)
    }

    /// Whether a sync should start now, so that readers do not have to wait, or wait no longer.
    @inline(__always) func needsSync(logEnd: Offset) -> Bool {
        logEnd.rawValue &- flushedEnd.rawValue > reach / 2
    }
}
