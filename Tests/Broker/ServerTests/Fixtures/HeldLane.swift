import ApusPrimitives
import ApusTestSupport
import Dispatch
import Testing

/// The machine's background threads, where the jobs of one lane wait until they are let through.
final class HeldLane: BackgroundWork {
    private let inner = BackgroundThreads()
    private let lane: BackgroundLane
    private let reached = DispatchSemaphore(value: 0)
    private let door = DispatchSemaphore(value: 0)

    init(_ lane: BackgroundLane) { self.lane = lane }

    func submit(to lane: BackgroundLane, _ job: @escaping @Sendable () -> Void) -> Bool {
        guard lane == self.lane else { return inner.submit(to: lane, job) }
        return inner.submit(to: lane) { [self] in
            reached.signal()
            door.wait()
            // The next one goes through, too.
            door.signal()
            job()
        }
    }

    /// Returns when a job waits.
    func waitUntilReached() {
        if reached.wait(timeout: .now() + .seconds(HangDeadline.seconds)) == .timedOut {
            Issue.record("no job waits in the lane after \(HangDeadline.seconds) s")
        }
    }

    /// Lets what waits and all that comes later through.
    func release() { door.signal() }
}
