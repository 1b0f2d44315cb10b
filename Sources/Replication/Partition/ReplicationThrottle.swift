internal import ApusPrimitives

/// Holds the copying of some replicas to so many bytes a second (KIP-73): those that
/// `leader.replication.throttled.replicas`, or `follower.…`, of their topic lists.
///
/// Bytes are copied at once and paid for with time afterwards. Replicas in sync are never held up, but what
/// they copy counts. Callable from any thread.
package final class ReplicationThrottle: Sendable {
    private struct State {
        var bytesPerSecond = Int64.max
        /// When all that was copied is paid for.
        var paidAt = MonotonicTime(nanoseconds: .min)
    }
    private let state = Guarded(State())

    /// So much may be owed without a delay. A follower that waited after every fetch would always be a little
    /// behind the high watermark of a busy partition, and never join the in-sync set.
    private static let creditMilliseconds: Int64 = 100

    var hasLimit: Bool { state.withLock { $0.bytesPerSecond != .max } }

    /// If the rate is another one, what is not paid for at the old one is forgiven.
    package func use(bytesPerSecond: Int64) {
        let rate = max(bytesPerSecond, 1)
        state.withLock { if $0.bytesPerSecond != rate { $0 = State(bytesPerSecond: rate) } }
    }

    func spend(_ bytes: Int, at now: MonotonicTime) {
        state.withLock { state in
            // At most a day is owed, whatever the rate.
            let seconds = min(Double(bytes) / Double(state.bytesPerSecond), 86_400)
            let (end, overflow) = max(state.paidAt, now).nanoseconds.addingReportingOverflow(
                Int64(seconds * 1e9))
            state.paidAt = MonotonicTime(nanoseconds: overflow ? .max : end)
        }
    }

    /// Until when nothing more may be copied; nil where something may.
    func debtEnd(at now: MonotonicTime) -> MonotonicTime? {
        let paidAt = state.withLock { $0.paidAt }
        guard paidAt > now.adding(milliseconds: Self.creditMilliseconds) else { return nil }
        return paidAt.adding(milliseconds: -Self.creditMilliseconds)
    }
}
