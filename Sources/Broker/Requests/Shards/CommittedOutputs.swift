internal import ApusPrimitives

/// What waits until the records that it rests on are committed, in the order in which it came.
///
/// Inputs: what was appended, what is committed, what is on disk. Invariant: nothing leaves before what
/// came before it. So a record that never gets to the disk holds up all that comes after it: whoever
/// learns of that gives it up, and begins with a new value.
struct CommittedOutputs<Output: Sendable> {
    /// Each with the offset below which everything has to be on disk, too.
    private var waiting = OffsetWaits<(output: Output, flushed: Offset)>()
    /// The offset after the last record appended, and after the last that has to be on disk.
    private var end = Offset.zero
    private var flushEnd = Offset.zero
    private var committed = Offset.zero
    private var onDisk = Offset.zero

    var isEmpty: Bool { waiting.isEmpty }

    mutating func appended(upTo end: Offset, mustFlush: Bool) {
        self.end = end
        if mustFlush { flushEnd = end }
    }

    mutating func add(_ output: Output) {
        waiting.append((output, flushEnd), until: end)
    }

    mutating func note(committed: Offset) { self.committed = max(self.committed, committed) }
    mutating func note(onDisk: Offset) { self.onDisk = max(self.onDisk, onDisk) }

    /// Takes out the oldest, if it may go now.
    mutating func next() -> Output? {
        // Looking at the first one copies it, which only a topic that flushes needs.
        if flushEnd > onDisk, let first = waiting.first, first.flushed > onDisk { return nil }
        return waiting.popFirst(upTo: committed)?.output
    }

    /// Takes out the oldest, if it is late.
    mutating func giveUpNext(if isLate: (Output) -> Bool) -> Output? {
        guard let first = waiting.first, isLate(first.output) else { return nil }
        return waiting.popFirst()?.output
    }
}
