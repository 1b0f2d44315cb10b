internal import ApusPrimitives
internal import Synchronization

/// The wish that a command which goes on for long come to its end in order: a signal, or a call.
/// From any thread.
final class StopRequest: Sendable {
    private let made = Mutex(false)

    var isMade: Bool { made.withLock { $0 } }

    func make() { made.withLock { $0 = true } }

    /// Made by SIGINT or SIGTERM. Called while the process has one thread. Another signal ends the
    /// process at once, as the first one would without this; but not within half a second, for `timeout` and
    /// some shells send the same one twice.
    static func bySignal() -> StopRequest {
        let signals = StopSignals()
        let request = StopRequest()
        let waiter = BackgroundThreads()
        _ = waiter.submit(to: .maintenance) {
            signals.wait()
            request.make()
            let first = PosixClock().monotonic()
            repeat {
                signals.wait()
            } while PosixClock().monotonic().milliseconds(since: first) < 500
            PosixProcess.exit(130)
        }
        return request
    }
}
