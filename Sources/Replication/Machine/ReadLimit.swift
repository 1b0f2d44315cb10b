package import ApusPrimitives

/// Whether a replica has noted the current leader epoch (`EpochNotes`).
package enum EpochNote: Sendable {
    case unneeded, missing, taken
}

/// How much of its log a leader may show to readers, by what it has on disk.
///
/// Inputs: the log's end, and the disk's. Invariant: `end` never goes back, and lies between two batches.
package struct ReadLimit: Sendable {
    /// nil unless the topic is synced.
    private(set) var flushedEnd: Offset?
    private(set) var note: EpochNote
    private(set) var end = Offset.zero

    package static let unlimited = ReadLimit(flushedEnd: .zero, isSynced: false)

    package init(flushedEnd: Offset, isSynced: Bool, note: EpochNote = .unneeded) {
        self.flushedEnd = isSynced ? flushedEnd : nil
        self.note = note
        #if APUS_SABOTAGE
        if isSabotaged("shownBeforeSync") { self.flushedEnd = nil }
        #endif
    }

    /// Takes over a later state of the disk and the settings.
    mutating func use(_ later: ReadLimit, logEnd: Offset) {
        flushedEnd = later.flushedEnd
        note = later.note
        advance(logEnd: logEnd)
    }

    @inline(__always) mutating func advance(logEnd: Offset) {
        end = max(end, min(logEnd, flushedEnd ?? logEnd))
    }

    /// Whether readers wait for the disk.
    @inline(__always) func needsSync(logEnd: Offset) -> Bool {
        logEnd > flushedEnd ?? logEnd || note == .missing
    }
}
