/// The threads of one process that wait for a disk that hangs.
///
/// States: *clear*; *hanging*, with the threads that wait. Inputs: `begin`, `end`, and `noteCall` from the
/// disk.
///
/// Unless threads are interleaved, a thread cannot stop inside a call, because it may hold a lock that the next thread
/// needs. So it stops before or after the call:
/// - A job on a lane that works on the disk takes its thread and does not begin. Measure a hang from the
///   submission of a job, not from its first line.
/// - Any other thread that calls the disk stalls when its turn ends or it next sleeps. This includes event loops.
///
/// `@unchecked Sendable`: the thread that runs the agenda and those of its processes take turns.
final class DiskHang: @unchecked Sendable {
    private(set) var isActive = false
    private var wasCalled = false
    private var waiting: [Agenda.Job] = []

    func begin() { isActive = true }

    /// Lets the waiting threads go on, in the order in which they stalled.
    func end(on agenda: Agenda) {
        for job in waiting { agenda.after(microseconds: 0, job) }
        abandon()
    }

    /// The process has ended, and its threads with it.
    func abandon() { (isActive, wasCalled, waiting) = (false, false, []) }

    /// The running thread calls the disk.
    func noteCall() { wasCalled = isActive }

    /// Whether the thread that has just run has called the hanging disk. Ask once after each turn.
    func takeStall() -> Bool {
        defer { wasCalled = false }
        return wasCalled
    }

    /// Runs `job` when the hang ends.
    func wait(_ job: @escaping Agenda.Job) { waiting.append(job) }
}
