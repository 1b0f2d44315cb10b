import ApusPrimitives
import ApusTestSupport
import Synchronization
import Testing

/// The machine's background threads, where the test itself runs the jobs of some lanes.
final class SteppedLane: BackgroundWork {
    private let inner = BackgroundThreads()
    private let lanes: [BackgroundLane]
    private let jobs = Mutex<[@Sendable () -> Void]>([])
    private let isClosed = Atomic(false)

    init(_ lanes: BackgroundLane...) { self.lanes = lanes }

    func submit(to lane: BackgroundLane, _ job: @escaping @Sendable () -> Void) -> Bool {
        guard lanes.contains(lane) else { return inner.submit(to: lane, job) }
        jobs.withLock { if !isClosed.load(ordering: .relaxed) { $0.append(job) } }
        return true
    }

    /// Waits for the next job, and returns it.
    func next() throws -> @Sendable () -> Void {
        try eventually { jobs.withLock { !$0.isEmpty } }
        return jobs.withLock { $0.removeFirst() }
    }

    /// Drops the waiting jobs and all later ones, which would keep the broker and this lane alive.
    func close() {
        isClosed.store(true, ordering: .relaxed)
        _ = jobs.withLock { exchange(&$0, with: []) }
    }

    /// Runs the jobs that wait now.
    func runWaiting() {
        for job in jobs.withLock({ exchange(&$0, with: []) }) { job() }
    }
}
