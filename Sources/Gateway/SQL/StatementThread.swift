internal import Dispatch

/// Runs one request's statements off the threads that all tasks share, which a long computation would take from the
/// registry. A serial queue has a thread only while it has work.
final class StatementThread: TaskExecutor {
    private let queue = DispatchQueue(label: "sql")

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        // The job runs once, and the closure keeps its executor alive.
        queue.async { unsafe job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }
}
