import ApusNetworking
import ApusPrimitives
import ApusTestSupport
import Dispatch
import Synchronization
import Testing

/// The machine's clock, whose monotonic time a test can move ahead.
final class MovableClock: Clock {
    private let machine = PosixClock()
    private let frozen: MonotonicTime?
    private let lead = Atomic<Int64>(0)

    /// - Parameter isFrozen: monotonic time passes only when it is moved.
    init(isFrozen: Bool = false) { frozen = isFrozen ? machine.monotonic() : nil }

    func advance(milliseconds: Int64) { lead.add(milliseconds, ordering: .relaxed) }

    func monotonic() -> MonotonicTime {
        (frozen ?? machine.monotonic()).adding(milliseconds: lead.load(ordering: .relaxed))
    }
    func wall() -> Timestamp { machine.wall() }
}

extension EventLoop {
    /// Returns when the loop has run its waiting jobs and due timers, and the jobs that these have added.
    func settle() {
        for _ in 0..<4 {
            let done = DispatchSemaphore(value: 0)
            execute { done.signal() }
            #expect(done.wait(timeout: .now() + .seconds(HangDeadline.seconds)) == .success)
        }
    }
}
