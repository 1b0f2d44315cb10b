/// Waiters for an offset that only grows, such as a high watermark.
///
/// It calls nobody. Its owner takes waiters out, releases its lock if it holds one, and then completes them.
///
/// Invariant: the waiters are sorted by offset, and those of one offset by arrival.
public struct OffsetWaits<Waiter> {
    @usableFromInline var waits = Queue<(offset: Offset, waiter: Waiter)>()
    /// At least the number of waiters that have given up.
    @usableFromInline var abandonedCount = 0

    @inlinable public init() {}

    @inlinable public var count: Int { waits.count }
    @inlinable public var isEmpty: Bool { waits.isEmpty }
    /// The waiter that leaves next.
    @inlinable public var first: Waiter? { waits.first?.waiter }

    /// Adds a waiter that leaves after all earlier ones, even if its own offset is lower. Takes constant time.
    @inlinable public mutating func append(_ waiter: Waiter, until offset: Offset) {
        let last = waits.isEmpty ? offset : waits[waits.count - 1].offset
        waits.append((max(offset, last), waiter))
    }

    /// Adds a waiter that overtakes those with higher offsets. Takes a step for each of them.
    @inlinable public mutating func insert(_ waiter: Waiter, until offset: Offset) {
        var position = waits.count
        waits.append((offset, waiter))
        while position > 0, waits[position - 1].offset > offset {
            waits[position] = waits[position - 1]
            position -= 1
        }
        waits[position] = (offset, waiter)
    }

    /// Takes out the first waiter, if its offset is `reached` or lower.
    @inlinable public mutating func popFirst(upTo reached: Offset) -> Waiter? {
        guard let offset = waits.first?.offset, offset <= reached else { return nil }
        return popFirst()
    }

    /// Takes out the first waiter, whatever its offset.
    @inlinable public mutating func popFirst() -> Waiter? { waits.popFirst()?.waiter }

    /// Takes out all waiters whose offset is `reached` or lower, in order. By default that is all of them.
    @inlinable public mutating func popAll(upTo reached: Offset = Offset(.max)) -> [Waiter] {
        var due: [Waiter] = []
        while let waiter = popFirst(upTo: reached) { due.append(waiter) }
        return due
    }

    /// Notes that one waiter may have given up. Once that holds for more than half of them, keeps only those that
    /// are still wanted. This bounds the queue while the offset stands still.
    @inlinable public mutating func noteAbandoned(keeping isWanted: (Waiter) -> Bool) {
        abandonedCount += 1
        if 2 * abandonedCount <= waits.count { return }
        var wanted = Queue<(offset: Offset, waiter: Waiter)>()
        while let wait = waits.popFirst() {
            if isWanted(wait.waiter) { wanted.append(wait) }
        }
        (waits, abandonedCount) = (wanted, 0)
    }
}

extension OffsetWaits: Sendable where Waiter: Sendable {}
