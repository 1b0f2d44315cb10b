internal import ApusPrimitives
internal import ApusReplication

/// The fetches that wait for one share partition, the oldest first. Callable from any thread.
///
/// A record goes to one fetch, so only the first is woken. When that one leaves, it wakes the next, which finds
/// what is left. A fetch that waits for `MinBytes` may decline records, so the one after it is woken too.
final class ShareWaiters: Sendable {
    private struct Entry {
        let waiter: any PartitionWaiter
        let mayDecline: Bool
    }

    private let entries = Guarded<[Entry]>([])

    func add(_ waiter: any PartitionWaiter, mayDecline: Bool) {
        entries.withLock { $0.append(Entry(waiter: waiter, mayDecline: mayDecline)) }
    }

    func remove(_ waiter: any PartitionWaiter) {
        let hadTurn = entries.withLock { entries in
            guard let position = entries.firstIndex(where: { $0.waiter === waiter }) else {
                return false
            }
            return !entries.remove(at: position).mayDecline
                && entries[..<position].allSatisfy(\.mayDecline)
        }
        if hadTurn { wakeNext() }
    }

    func wakeNext() {
        let next = entries.withLock { entries in
            let count = entries.firstIndex { !$0.mayDecline }.map { $0 + 1 } ?? entries.count
            return entries[..<count].map(\.waiter)
        }
        for waiter in next { waiter.wake(at: 0) }
    }

    func wakeAll() {
        for entry in entries.withLock({ $0 }) { entry.waiter.wake(at: 0) }
    }
}
