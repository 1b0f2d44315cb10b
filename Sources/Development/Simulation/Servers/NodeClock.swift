internal import ApusPrimitives
internal import Synchronization

/// A machine's clock. Time passes as for all, but what it says the time to be may jump.
final class NodeClock: Clock {
    private let inner: SimulatedClock
    /// Milliseconds that it goes before or after the others.
    private let skew = Atomic<Int64>(0)

    init(_ inner: SimulatedClock) { self.inner = inner }

    func monotonic() -> MonotonicTime { inner.monotonic() }
    func wall() -> Timestamp {
        Timestamp(inner.wall().rawValue + skew.load(ordering: .relaxed))
    }
    func pause(milliseconds: Int64) { inner.pause(milliseconds: milliseconds) }

    func set(skewMilliseconds: Int64) { skew.store(skewMilliseconds, ordering: .relaxed) }
}
