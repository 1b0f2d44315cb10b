internal import ApusPrimitives

/// The pauses between attempts. Each is twice the one before, up to a limit, and is varied by up to
/// a fifth so that clients do not retry in step (KIP-580).
struct RetryPauses: Sendable {
    private let range: ClosedRange<Int64>
    private let random: any RandomSource
    private var base: Int64

    /// - Parameter range: the first pause and the longest, in milliseconds.
    init(_ range: ClosedRange<Int64>, random: any RandomSource) {
        self.range = range
        self.random = random
        base = range.lowerBound
    }

    /// The next pause in milliseconds, at least 1.
    mutating func next() -> Int64 {
        defer { base = min(base * 2, range.upperBound) }
        let spread = base / 5
        return max(base - spread + Int64(random.next() % UInt64(2 * spread + 1)), 1)
    }

    mutating func reset() { base = range.lowerBound }
}
