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

    /// Another rate. What is not paid for at the old one is forgiven.
    package func use(bytesPerSecond: Int64) {
        state.withLock { $0 = State(bytesPerSecond: max(bytesPerSecond, 1)) }
    }

    func spend(_ bytes: Int, at now: MonotonicTime) {
        state.withLock { state in
            let milliseconds = Double(bytes) * 1000 / Double(state.bytesPerSecond)
            // At most a day is owed, whatever the rate.
            state.paidAt = max(state.paidAt, now).adding(
                milliseconds: Int64(min(milliseconds, 86_400_000)))
        }
    }

    /// Until when nothing more may be copied; nil where something may.
    func debtEnd(at now: MonotonicTime) -> MonotonicTime? {
        state.withLock { $0.paidAt > now ? $0.paidAt : nil }
    }
}
