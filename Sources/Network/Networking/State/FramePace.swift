package import ApusPrimitives

/// Tells a connection that slowly receives a large frame from one that receives nothing.
package struct FramePace {
    /// A frame that has been arriving for so long is slow.
    private static let slowMilliseconds: Int64 = 250

    private var began = MonotonicTime(nanoseconds: 0)
    /// When bytes of a slow frame last arrived.
    package private(set) var lastSlowProgress: MonotonicTime?

    package init() {}

    package mutating func begin(at now: MonotonicTime) { began = now }

    /// More of the frame has arrived. Returns whether it is slow.
    package mutating func advance(at now: MonotonicTime) -> Bool {
        guard now.milliseconds(since: began) >= Self.slowMilliseconds else { return false }
        lastSlowProgress = now
        return true
    }
}
