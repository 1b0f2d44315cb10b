import ApusPrimitives
import Synchronization
import Testing

/// The machine's background threads, where the test itself runs the jobs of one lane.
final class SteppedLane: BackgroundWork {
    private let inner = BackgroundThreads()
    private let lane: BackgroundLane
    private let jobs = Mutex<[@Sendable () -> Void]>([])

    init(_ lane: BackgroundLane) { self.lane = lane }

    func submit(to lane: BackgroundLane, _ job: @escaping @Sendable () -> Void) -> Bool {
        guard lane == self.lane else { return inner.submit(to: lane, job) }
        jobs.withLock { $0.append(job) }
        return true
    }

    /// Waits for the next job, and returns it.
    func next() throws -> @Sendable () -> Void {
        try eventually { jobs.withLock { !$0.isEmpty } }
        return jobs.withLock { $0.removeFirst() }
    }
}
