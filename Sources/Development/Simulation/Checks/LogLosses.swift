/// The events that may have taken the end of one partition's log, and what each allows.
///
/// | Event | Records | Their offsets |
/// |---|---|---|
/// | A power cut, on a synced topic | stay | |
/// | A power cut, on any other | may be gone | may get other records |
/// | A *known loss*: an unclean election, or lost files | may be gone | lie in a gap |
///
/// An *era* is the time between two events. Each question names the era in which its fact was last true.
struct LogLosses {
    private struct Loss {
        /// The offsets whose records may be gone.
        let offsets: Range<Int>
        let isKnown: Bool
    }

    private var losses: [Loss] = []

    var era: Int { losses.count }

    /// Whether any record may be gone.
    var hasAny: Bool { losses.contains { !$0.offsets.isEmpty } }

    var allowsGap: Bool { losses.contains(where: \.isKnown) }

    /// No offset below it gets a second record.
    var firstUsedAgain: Int {
        losses.filter { !$0.isKnown }.compactMap(\.offsets.first).min() ?? .max
    }

    mutating func notePowerCut(taking offsets: Range<Int>) {
        losses.append(Loss(offsets: offsets, isKnown: false))
    }

    /// - Parameter end: no record below it is gone.
    mutating func noteKnownLoss(keeping end: Int) {
        losses.append(Loss(offsets: end..<Int.max, isKnown: true))
    }

    /// Whatever was true in the era is still so below this offset.
    func keptEnd(since era: Int) -> Int {
        losses[era...].compactMap(\.offsets.first).min() ?? .max
    }

    func mayBeLost(_ offset: Int, since era: Int = 0) -> Bool {
        losses[era...].contains { $0.offsets.contains(offset) }
    }

    func mayBeUsedAgain(_ offset: Int, since era: Int = 0) -> Bool {
        losses[era...].contains { !$0.isKnown && $0.offsets.contains(offset) }
    }

    /// Whether the log may end before a position that a reader has reached.
    func mayEnd(before position: Int, since era: Int = 0) -> Bool {
        mayBeLost(position - 1, since: era)
    }
}
