package import ApusPrimitives
package import ApusWireProtocol

/// Those who wait until their records in a partition are committed, in the order of the offsets.
///
/// A wait ends when the high watermark reaches it, with its leader epoch, or when it is given up: the high
/// watermark may stand still for long. Those given up are removed together, when they are more than half.
package struct CommitWaits: Sendable {
    package struct Wait: Sendable {
        fileprivate let end: Offset
        /// nil: to the end. Asked under the partition's lock.
        fileprivate let isWanted: (@Sendable () -> Bool)?
        package let body: @Sendable (Refusal?) -> Void
    }

    private var waits = Queue<Wait>()
    /// At least as many as are no longer wanted.
    private var givenUp = 0

    package var isEmpty: Bool { waits.isEmpty }

    package mutating func add(
        upTo end: Offset, while isWanted: (@Sendable () -> Bool)?,
        _ body: @escaping @Sendable (Refusal?) -> Void
    ) {
        // That of a repeated batch may lie before others: it waits for these, too.
        let last = waits.isEmpty ? end : waits[waits.count - 1].end
        waits.append(Wait(end: max(end, last), isWanted: isWanted, body: body))
    }

    /// Takes the first one off, if it ends at or below the offset.
    package mutating func next(upTo offset: Offset) -> Wait? {
        guard let first = waits.first, first.end <= offset else { return nil }
        return waits.popFirst()
    }

    /// One of them may no longer be wanted.
    mutating func noteGivenUp() {
        givenUp += 1
        if 2 * givenUp <= waits.count { return }
        var wanted = Queue<Wait>()
        while let wait = waits.popFirst() {
            if wait.isWanted?() != false { wanted.append(wait) }
        }
        (waits, givenUp) = (wanted, 0)
    }
}
