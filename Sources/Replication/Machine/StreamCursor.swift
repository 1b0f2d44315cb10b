package import ApusPrimitives

/// How far a leader has streamed one partition to a follower.
///
/// States: *new*; *probing*, from the first records until they are confirmed, as with a plain fetch; *flowing*;
/// *halted* for good, after an error or a divergence. A follower that starts the partition over gets a new cursor.
///
/// Invariant: `confirmed <= sent`, and only the follower moves `confirmed`.
package struct StreamCursor {
    private enum Phase { case new, probing, flowing, halted }

    /// A partition with fewer unconfirmed bytes is live, if commits wait for the follower.
    static let liveBytes = 256 << 10

    package private(set) var confirmed: Offset
    package private(set) var sent: Offset
    private var phase = Phase.new
    /// An estimate, for which all records have the same size.
    private var unconfirmedBytes = 0
    private let limit: Int

    /// - Parameter limit: of unconfirmed bytes, so that a follower's slow flushes slow the partition.
    package init(at offset: Offset, limit: Int) {
        (confirmed, sent, self.limit) = (offset, offset, limit)
    }

    package var isNew: Bool { phase == .new }
    package var isHalted: Bool { phase == .halted }
    package var maySend: Bool { phase == .new || phase == .flowing && unconfirmedBytes < limit }
    /// The bytes that may go ahead of other partitions' backlogs.
    package var liveRoom: Int { maySend ? max(Self.liveBytes - unconfirmedBytes, 0) : 0 }

    package mutating func noteSent(bytes: Int, upTo end: Offset) {
        sent = end
        unconfirmedBytes += bytes
        if phase == .new { phase = .probing }
    }

    /// Returns false for an offset outside of what is unconfirmed.
    package mutating func confirm(upTo end: Offset) -> Bool {
        guard confirmed <= end, end <= sent else { return false }
        if end == confirmed { return true }
        let left = Double(sent.rawValue - end.rawValue) / Double(sent.rawValue - confirmed.rawValue)
        (confirmed, unconfirmedBytes) = (end, Int(Double(unconfirmedBytes) * left))
        if phase == .probing, end == sent { phase = .flowing }
        return true
    }

    package mutating func halt() { phase = .halted }
}
