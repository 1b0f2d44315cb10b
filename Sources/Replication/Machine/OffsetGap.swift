package import ApusPrimitives
package import ApusRecordFormat

/// Keeps a partition from giving the offset of a lost record to a new one, which groups would skip.
///
/// 1. A leader shows readers at most `size` offsets beyond what is on its disk, and on a synced topic none (`ReadLimit`).
/// 2. A leader that may lack committed records first appends an empty batch of `size` offsets: a *gap*.
///
/// After a power cut the best log leads, and it ends no earlier than the last leader's disk did. So new records come after all
/// that anybody has seen. The disk's end serves as a reservation, which costs no file and almost no syncs. A replica that was
/// out of sync may also lack earlier gaps, so the metadata keeps where the last one ends (`RecoveryDetails`).
package enum OffsetGap {
    /// Large enough that a segment usually fills, and is flushed, before half as many records wait for the disk.
    package static let size: Int64 = 100_000_000

    package static func isGap(_ header: RecordBatchHeader) -> Bool {
        header.recordCount == 0 && !header.hasProducerID
            && Int64(header.lastOffsetDelta) == size - 1
    }

    static func batch() throws(CompressionError) -> Bytes {
        try RecordBatchBuilder().build(lastOffset: Offset(size - 1))
    }
}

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
