internal import Synchronization

/// Bytes of memory that several owners take together, each on its own thread.
public final class MemoryAllowance: Sendable {
    private let limit: Int
    private let taken = Atomic<Int>(0)

    public init(limit: Int) { self.limit = limit }

    /// Somebody takes so many bytes more, or gives some back where it is below 0. That is never refused: who
    /// can do with less asks `isUsedUp` before.
    public func take(_ bytes: Int) { taken.add(bytes, ordering: .relaxed) }

    public var isUsedUp: Bool { taken.load(ordering: .relaxed) > limit }
}
