public import Synchronization

/// State behind a lock that has a place in the lock order.
///
/// A thread may take a lock only if its rank is higher than that of every lock that the thread holds.
/// Debug builds and the simulator check this, and the simulator may switch threads before any lock.
/// Elsewhere the lock is a `Mutex` and a flag that is never set.
public struct Guarded<State: ~Copyable>: ~Copyable, Sendable {
    /// Fixed at creation and stored beside the mutex, which makes it cheaper to read than a global.
    @usableFromInline let isChecked: Bool
    @usableFromInline let rank: LockRank
    @usableFromInline let mutex: Mutex<State>

    @inlinable public init(_ state: consuming sending State, rank: LockRank = .leaf) {
        isChecked = HeldLocks.isChecked
        self.rank = rank
        mutex = Mutex(state)
    }

    /// Runs `body` with the lock held. The lock is not recursive.
    @inlinable @inline(__always)
    public borrowing func withLock<Result: ~Copyable, Failure: Error>(
        file: StaticString = #fileID, line: UInt = #line,
        _ body: (inout sending State) throws(Failure) -> sending Result
    ) throws(Failure) -> sending Result {
        let isChecked = isChecked
        if _slowPath(isChecked) {
            // The address only identifies the lock, which cannot move while it is borrowed.
            let address = unsafe withUnsafePointer(to: mutex) { Int(bitPattern: $0) }
            HeldLocks.willLock(address, rank, file, line)
        }
        defer { if _slowPath(isChecked) { HeldLocks.didUnlock() } }
        return try mutex.withLock(body)
    }

    /// Runs `body` with the lock held, unless another thread holds it.
    public borrowing func withLockIfAvailable(
        file: StaticString = #fileID, line: UInt = #line, _ body: (inout State) -> Void
    ) {
        // As in `withLock`.
        let address = unsafe withUnsafePointer(to: mutex) { Int(bitPattern: $0) }
        mutex.withLockIfAvailable { state in
            if isChecked { HeldLocks.willLock(address, rank, file, line) }
            defer { if isChecked { HeldLocks.didUnlock() } }
            body(&state)
        }
    }

    /// Whether no thread holds the lock at this moment. The caller must not hold it. For tests.
    public var isFree: Bool { mutex.withLockIfAvailable { _ in } != nil }
}
