internal import Synchronization

/// Bytes of memory that several owners take together, each on its own thread.
public final class MemoryAllowance: Sendable {
    package let limit: Int
    private let taken = Atomic<Int>(0)

    public init(limit: Int) { self.limit = limit }

    /// Somebody takes so many bytes more, or gives some back where it is below 0. That is never refused: who
    /// can do with less asks `isUsedUp` before.
    public func take(_ bytes: Int) { taken.add(bytes, ordering: .relaxed) }

    package var used: Int { taken.load(ordering: .relaxed) }
    public var isUsedUp: Bool { used > limit }
}
