/// Decides when a thread runs. Only the simulator has one; see `HeldLocks.scheduler`.
public protocol ThreadScheduler: AnyObject {
    /// Returns when the lock is free and the calling thread may take it.
    func willLock(_ use: LockUse, holding held: [LockUse])
    /// Called instead of stopping the process.
    func lockOrderBroken(_ message: String)
    /// Lets other threads run until `isOver` returns true. It is not called again after that.
    func wait(until isOver: @escaping () -> Bool)
    #if APUS_SABOTAGE
    /// Whether this run has the sabotage of that name.
    func hasSabotage(_ name: StaticString) -> Bool
    #endif
}

#if APUS_SABOTAGE
/// Whether the simulator has put a known race back, to prove that its seeds find it.
///
/// Only the simulator's build sets `APUS_SABOTAGE`, so no daemon or embedder compiles a caller.
///
/// - Parameter name: a case of the simulator's `Sabotage`.
package func isSabotaged(_ name: StaticString) -> Bool {
    HeldLocks.scheduler?.hasSabotage(name) ?? false
}
#endif

extension Sequence {
    /// The elements of a hash table, for a caller that takes a lock for each. Their order differs from run to
    /// run, so they are sorted in the simulator, and only there.
    @inlinable public func inRepeatableOrder(by key: (Element) -> some Comparable) -> [Element] {
        HeldLocks.hasScheduler ? sorted { key($0) < key($1) } : Array(self)
    }
}
