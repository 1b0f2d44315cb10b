internal import ApusPrimitives

/// Limits all cleaning rounds that share it to a number of bytes per second.
///
/// A round uses bytes first, and sleeps afterwards. It does not sleep for less than 20 ms, to avoid
/// many short sleeps.
package final class CleaningThrottle: Sendable {
    private static let patienceNanoseconds: Int64 = 20_000_000

    /// One call adds at most a day of sleep, whatever the rate.
    private static let longestDebtSeconds = 86_400.0

    private let bytesPerSecond: Double
    /// When the bytes used so far will have been paid for.
    private let paidAt = Guarded(MonotonicTime(nanoseconds: .min))

    /// - Parameter bytesPerSecond: of reads and writes together. Infinity means no limit.
    package init(bytesPerSecond: Double = .infinity) {
        self.bytesPerSecond = max(bytesPerSecond, 1)
    }

    /// Counts bytes that were read or written, and sleeps if they exceed the rate.
    func spend(_ bytes: Int, _ clock: any Clock) {
        if bytesPerSecond == .infinity { return }
        let now = clock.monotonic()
        let seconds = min(Double(bytes) / bytesPerSecond, Self.longestDebtSeconds)
        let debt = paidAt.withLock { paidAt in
            let start = max(paidAt.nanoseconds, now.nanoseconds)
            paidAt = MonotonicTime(nanoseconds: start + Int64(seconds * 1_000_000_000))
            return paidAt.nanoseconds - now.nanoseconds
        }
        if debt > Self.patienceNanoseconds { clock.pause(milliseconds: debt / 1_000_000) }
    }
}
