package import ApusPrimitives

/// What a log once had, and lacks now. Only a directory with a `LogInventory` knows.
package struct LogLoss: Sendable, Equatable {
    /// Offsets before the first segment.
    var start: Range<Offset>?
    /// Offsets between two segments, ascending.
    var middle: [Range<Offset>] = []
    /// Offsets that were on disk after the last record.
    package internal(set) var end: Range<Offset>?
    /// The log cannot be opened.
    var isUnreadable = false
    /// The log was opened with an end below what had been flushed or committed.
    var isShorter = false
    /// No other replica has the records. They are still reported, but nothing waits for them.
    var isAccepted = false
    /// The log refuses all calls until it is reopened, and may have lost its newest records.
    package internal(set) var isInterrupted = false

    /// The offsets before and between the segments, ascending.
    var holes: [Range<Offset>] { (start.map { [$0] } ?? []) + middle }

    /// The holes that another replica may be able to fill.
    package var gaps: [Range<Offset>] { isAccepted ? [] : holes }

    /// Records that were on disk are gone. A power cut does not do that.
    package var isCertain: Bool { isUnreadable || end != nil || !holes.isEmpty }

    /// Whether following a leader from the log's end cannot make it whole.
    package var needsRefill: Bool { isUnreadable || isInterrupted || !gaps.isEmpty }

    /// Adds a hole to a log whose first segment now begins at `first`. Holes that touch become one.
    mutating func add(_ hole: Range<Offset>, firstSegment first: Offset) {
        var merged: [Range<Offset>] = []
        for next in (holes + [hole]).sorted(by: { $0.lowerBound < $1.lowerBound })
        where !next.isEmpty {
            if let last = merged.last, next.lowerBound <= last.upperBound {
                merged[merged.count - 1] = last.lowerBound..<max(last.upperBound, next.upperBound)
            } else {
                merged.append(next)
            }
        }
        start = merged.last { $0.upperBound <= first }
        middle = merged.filter { $0.upperBound > first }
        if !hole.isEmpty { isAccepted = false }
    }

    /// Shortens the hole that ends where `found` does.
    mutating func remove(_ found: Range<Offset>) {
        func rest(of hole: Range<Offset>) -> Range<Offset>? {
            guard hole.upperBound == found.upperBound else { return hole }
            return hole.lowerBound < found.lowerBound ? hole.lowerBound..<found.lowerBound : nil
        }
        start = start.flatMap(rest)
        middle = middle.compactMap(rest)
        if !isCertain { isAccepted = false }
    }

    /// Forgets the holes outside `offsets`.
    mutating func keepGaps(in offsets: Range<Offset>) {
        func kept(_ gap: Range<Offset>) -> Range<Offset>? {
            gap.overlaps(offsets) ? gap.clamped(to: offsets) : nil
        }
        start = start.flatMap(kept)
        middle = middle.compactMap(kept)
    }

    /// Forgets what the log would have deleted by now, and an end that it has fetched again.
    ///
    /// - Parameter archived: the archive has the records below this offset.
    mutating func forgetPassed(by log: Range<Offset>, archived: Offset) {
        if let hole = start,
            hole.upperBound < log.lowerBound || isAccepted && hole.upperBound <= archived
        {
            start = nil
        }
        middle.removeAll { $0.upperBound <= log.lowerBound }
        // On a sole replica, other records take the lost offsets.
        if let lost = end, lost.upperBound <= (isAccepted ? log.lowerBound : log.upperBound) {
            (end, isShorter) = (nil, false)
        }
        if !isCertain { isAccepted = false }
    }
}
