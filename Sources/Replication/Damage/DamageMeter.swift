internal import Synchronization

/// Damage that was found in logs since the start. Callable from any thread.
package final class DamageMeter: Sendable {
    private let damaged = Atomic<UInt64>(0)
    private let repaired = Atomic<UInt64>(0)

    package init() {}

    /// Places where something else lay than what was written.
    package var damagedCount: UInt64 { damaged.load(ordering: .relaxed) }
    /// Those that were rewritten from another replica.
    package var repairedCount: UInt64 { repaired.load(ordering: .relaxed) }

    func noteDamage() { damaged.wrappingAdd(1, ordering: .relaxed) }
    func noteRepair() { repaired.wrappingAdd(1, ordering: .relaxed) }
}
