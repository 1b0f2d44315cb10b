internal import ApusPrimitives

/// A copy of what was appended to a log since its last flush was planned. It spares the journal a read of the segment.
///
/// States: *off*; *copying* from a place in the log.
/// Inputs: the journal takes a tail; a flush is planned; an append.
/// It copies from a plan on if the journal has taken the tail of the plan before, so other logs pay nothing.
///
/// Bound: `limit` bytes for each log, which housekeeping frees.
struct TailCopy: Sendable {
    /// For a longer tail, the read is a small part of the cost.
    private static let limit = 4 << 10

    private var isWanted = false
    /// nil while it is off.
    private var start: FlushedPlace?
    private var bytes: [UInt8] = []

    mutating func noteJournaled() { isWanted = true }

    /// - Parameter end: where the plan ends, if that is the log's end.
    mutating func notePlan(endingAt end: FlushedPlace?) {
        start = exchange(&isWanted, with: false) ? end : nil
        bytes.removeAll(keepingCapacity: start != nil)
    }

    @inline(__always) mutating func noteAppend(_ batches: Bytes) {
        if start != nil { add(batches) }
    }

    private mutating func add(_ batches: Bytes) {
        if bytes.count + batches.count > Self.limit {
            start = nil
            return
        }
        // The buffer is only copied, and does not outlive the closure.
        unsafe batches.withUnsafeBytes { unsafe bytes.append(contentsOf: $0) }
    }

    /// The `count` bytes from `place` on, if it has exactly those.
    func content(from place: FlushedPlace?, count: Int) -> Bytes? {
        guard let start, start == place, bytes.count == count else { return nil }
        return Bytes(bytes)
    }
}
