package import ApusPrimitives

/// Tells a connection that slowly receives a large frame from one that makes no progress.
///
/// Each byte pays for its time at `leastBytesPerSecond`, but never for the future. So a trickle falls behind as silence does.
package struct FramePace {
    /// A frame whose `lastSlowProgress` is longer ago is no longer arriving. Retransmissions can take seconds.
    package static let pauseMilliseconds: Int64 = 5000
    private static let leastBytesPerSecond: Int64 = 2000
    /// A frame that has been arriving for so long is slow.
    private static let slowMilliseconds: Int64 = 250

    private var began = MonotonicTime(nanoseconds: 0)
    private var paidUntil = MonotonicTime(nanoseconds: 0)
    /// The time up to which a slow frame has kept the least rate.
    package private(set) var lastSlowProgress: MonotonicTime?

    package init() {}

    package mutating func begin(at now: MonotonicTime) {
        began = now
        paidUntil = now
    }

    /// So many more bytes of the frame have arrived. Returns whether it is slow.
    package mutating func advance(by count: Int, at now: MonotonicTime) -> Bool {
        let paid = Int64(count) * (1_000_000_000 / Self.leastBytesPerSecond)
        paidUntil.nanoseconds = min(paidUntil.nanoseconds + paid, now.nanoseconds)
        guard now.milliseconds(since: began) >= Self.slowMilliseconds else { return false }
        lastSlowProgress = paidUntil
        return true
    }
}
