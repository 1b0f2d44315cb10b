internal import Synchronization

/// One call of `Guarded.withLock`.
public struct LockUse: Sendable, CustomStringConvertible {
    /// Identifies the lock while it exists. It differs from run to run.
    public let address: Int
    public let rank: LockRank
    public let file: StaticString
    public let line: UInt

    public var description: String { "the \(rank) lock at \(file):\(line)" }
}

/// The `Guarded` locks that one thread holds. Only that thread changes it.
public final class HeldLocks {
    /// Outermost first.
    public private(set) var locks: [LockUse] = []
    public var scheduler: (any ThreadScheduler)?

    #if DEBUG
    private static let checksNewLocks = Atomic(true)
    #else
    private static let checksNewLocks = Atomic(false)
    #endif

    @usableFromInline static var isChecked: Bool { checksNewLocks.load(ordering: .relaxed) }

    /// The calling thread's scheduler. Outside debug builds and the simulator this reads one flag.
    static var scheduler: (any ThreadScheduler)? { isChecked ? current.scheduler : nil }
    @usableFromInline static var hasScheduler: Bool { scheduler != nil }

    /// Checks every lock that is created from now on, and `LoopBound.hotValue`, also in a release build.
    public static func startChecking() { checksNewLocks.store(true, ordering: .relaxed) }

    private static let ofThread = ThreadLocal<HeldLocks>()

    /// Those of the calling thread.
    public static var current: HeldLocks { ofThread.value { HeldLocks() } }

    /// The caller's locks do not count in `body`: for a program's callback, or a test that plays a second thread.
    public static func asAnotherThread<Result, Failure: Error>(
        _ body: () throws(Failure) -> Result
    ) throws(Failure) -> Result {
        let held = current
        let locks = exchange(&held.locks, with: [])
        defer { held.locks = locks }
        return try body()
    }

    @usableFromInline static func willLock(
        _ address: Int, _ rank: LockRank, _ file: StaticString, _ line: UInt
    ) {
        let (held, use) = (current, LockUse(address: address, rank: rank, file: file, line: line))
        if let innermost = held.locks.last, innermost.rank >= rank {
            let message = "lock order: \(use) is taken under \(innermost)"
            guard let scheduler = held.scheduler else { preconditionFailure(message) }
            scheduler.lockOrderBroken(message)
        }
        held.scheduler?.willLock(use, holding: held.locks)
        held.locks.append(use)
    }

    @usableFromInline static func didUnlock() { current.locks.removeLast() }
}
