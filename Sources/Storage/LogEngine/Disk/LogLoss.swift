package import ApusPrimitives

/// What a log once had, and lacked when it was opened. Only a directory with a `LogInventory` knows.
package struct LogLoss: Sendable, Equatable {
    /// Offsets before the first segment.
    var start: Range<Offset>?
    /// Offsets between two segments, ascending.
    var middle: [Range<Offset>] = []
    /// The log cannot be opened.
    var isUnreadable = false
    /// Records that were on disk are gone. A power cut does not do that.
    package internal(set) var isCertain = false
    /// The log ends below what had been flushed or committed.
    var isShorter = false

    package var gaps: [Range<Offset>] { (start.map { [$0] } ?? []) + middle }

    /// Whether following a leader from the log's end cannot make it whole.
    package var needsRefill: Bool { isUnreadable || start != nil || !middle.isEmpty }
}
