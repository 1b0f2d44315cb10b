internal import ApusPrimitives

/// Checks the invariants that `LogContents` and `Segment` list, in release builds too.
///
/// They are about memory alone. Whatever comes from the disk is validated before it gets here, and
/// throws `corrupt`. So a failure is a bug, and the process stops before it stores anything wrong.
extension LogContents {
    /// After an append or a roll. It costs the same however many segments there are.
    @inline(__always)
    func checkEnd() {
        if let broken = brokenInvariantAtEnd { fail(broken) }
    }

    /// After anything else that changes the segments: truncation, deletion, a swap, recovery.
    func checkAll() {
        if let broken = brokenInvariant { fail(broken) }
    }

    @inline(never)
    private func fail(_ invariant: StaticString) -> Never {
        preconditionFailure(
            "log \(partition) (start \(startOffset), end \(endOffset), recovery point "
                + "\(recoveryPoint), \(segments.count) segments): \(invariant)")
    }

    @inline(__always)
    private var brokenInvariantAtEnd: StaticString? {
        let active = activeIndex
        if active < 0 { return "it has no segment" }
        if segments[active].baseOffset > endOffset {
            return "the active segment starts after the end"
        }
        if active > 0, segments[active - 1].baseOffset >= segments[active].baseOffset {
            return "the segments do not ascend"
        }
        if startOffset > endOffset { return "it starts after its end" }
        if recoveryPoint > endOffset { return "the recovery point is after the end" }
        if let latest = epochs.entries.last, latest.start > endOffset {
            return "a leader epoch starts after the end"
        }
        return nil
    }

    /// nil if all invariants hold.
    var brokenInvariant: StaticString? {
        if let broken = brokenInvariantAtEnd { return broken }
        if !segments.ascends(by: \.baseOffset) { return "the segments do not ascend" }
        if startOffset < segments[0].baseOffset { return "it starts before its first segment" }
        if !epochs.entries.ascends(by: \.epoch) || !epochs.entries.ascends(by: \.start) {
            return "the leader epochs do not ascend"
        }
        if !snapshots.ascends(by: \.self) { return "the producer snapshots do not ascend" }
        if !unsyncedSnapshots.allSatisfy(snapshots.contains) {
            return "an unknown producer snapshot waits for its sync"
        }
        return segments.lazy.compactMap(\.brokenInvariant).first
    }
}

extension Array {
    /// Whether each element's key is greater than the one before.
    fileprivate func ascends(by key: (Element) -> some Comparable) -> Bool {
        indices.dropFirst().allSatisfy { key(self[$0 - 1]) < key(self[$0]) }
    }
}
