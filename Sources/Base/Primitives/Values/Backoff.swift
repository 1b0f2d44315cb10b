/// Delays between retries, in milliseconds. Each is twice the one before, up to a limit.
public struct Backoff: Sendable, Equatable {
    private let range: ClosedRange<Int64>
    /// What `next()` returns next.
    public private(set) var delay: Int64

    /// - Parameter range: the first delay, which is positive, and the longest.
    public init(_ range: ClosedRange<Int64>) {
        precondition(range.lowerBound > 0, "a backoff of zero would never grow")
        self.range = range
        delay = range.lowerBound
    }

    /// Whether the delay has stopped growing.
    public var isAtLimit: Bool { delay == range.upperBound }

    /// Returns the delay after this failure, and doubles the next one.
    public mutating func next() -> Int64 {
        defer { delay = delay > range.upperBound / 2 ? range.upperBound : 2 * delay }
        return delay
    }

    /// Starts again at the first delay, after a success.
    public mutating func reset() { delay = range.lowerBound }
}
