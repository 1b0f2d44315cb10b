internal import ApusPrimitives

/// The failures of one thing in a row, and the pauses between its attempts. A new value stands for
/// a success.
///
/// Each pause is twice the one before, up to a limit. It is shortened by up to a fifth, so that
/// clients that failed together do not retry together (KIP-580).
struct RetryPauses: Sendable {
    private(set) var failures = 0
    /// When the last pause that `failed` began is over.
    private(set) var retryAt: MonotonicTime?
    /// Not nil once the failures are worth a report.
    private(set) var stall: Stall?
    private var backoff: Backoff?
    private var since: MonotonicTime?

    /// Counts a failure, and returns the pause after it in milliseconds, at least 1.
    ///
    /// - Parameters:
    ///   - delays: the first pause and the longest.
    ///   - chance: any number. It decides by how much the pause is shortened.
    mutating func next(_ delays: ClosedRange<Int64>, chance: UInt64) -> Int64 {
        var backoff = backoff ?? Backoff(delays)
        let delay = backoff.next()
        (self.backoff, failures) = (backoff, failures + 1)
        return delay - delay / 5 + Int64(chance % UInt64(delay / 5 + 1))
    }

    /// Like `next`, for a state machine. The clock's low digits serve as chance, so that a run can be
    /// repeated from its times.
    @discardableResult
    mutating func failed(
        at now: MonotonicTime, _ delays: ClosedRange<Int64>, because cause: ClientError? = nil
    ) -> Int64 {
        let pause = next(delays, chance: now.nanoseconds.magnitude / 1000)
        (retryAt, since) = (now.adding(milliseconds: pause), since ?? now)
        if let cause, cause.isTimeout || hasLasted(Stall.thresholdMilliseconds, at: now) {
            stall = Stall(
                cause: cause, time: now, milliseconds: now.milliseconds(since: since ?? now))
        }
        return pause
    }

    func isDue(at now: MonotonicTime) -> Bool { retryAt.map { $0 <= now } ?? true }

    /// Whether the first failure was at least so many milliseconds ago.
    func hasLasted(_ limit: Int64, at now: MonotonicTime) -> Bool {
        since.map { now >= $0.adding(milliseconds: limit) } ?? false
    }
}
