internal import ApusPrimitives
internal import Dispatch

/// Runs the agenda on a pool of real threads, so that any job can stop in the middle.
///
/// One thread at a time is the *driver* and runs one job after another. A job that stops keeps its thread, and
/// another one becomes the driver. Jobs that do not stop therefore cost no switch of threads. Only one thread
/// runs at any time, so a run can be repeated.
///
/// `@unchecked Sendable`: the variables are touched by the one thread that runs.
final class Relay: @unchecked Sendable {
    /// `@unchecked Sendable`: as the relay.
    private final class Worker: @unchecked Sendable {
        let turn = DispatchSemaphore(value: 0)
        /// Set once its job has stopped in the middle.
        var thread: SimulatedThread?
    }

    private var idle: [Worker] = []
    private var driver: Worker?
    private var next: (() -> Agenda.Job?)?
    private let done = DispatchSemaphore(value: 0)

    /// Runs the jobs that `next` returns, until it returns nil.
    func drive(_ next: () -> Agenda.Job?) {
        precondition(driver == nil, "an interleaved agenda is run from one of its own jobs")
        withoutActuallyEscaping(next) { next in
            self.next = next
            appointDriver()
            done.wait()
            self.next = nil
        }
    }

    /// The driver's job goes on as `thread`. After this call the caller must do nothing but sleep.
    func handOver(becoming thread: SimulatedThread) {
        precondition(driver != nil, "a job runs outside the agenda")
        driver?.thread = thread
        appointDriver()
    }

    /// Ends the idle threads.
    func close() {
        for worker in idle { worker.turn.signal() }
        idle = []
    }

    private func appointDriver() {
        let worker = idle.popLast() ?? startWorker()
        driver = worker
        worker.turn.signal()
    }

    private func startWorker() -> Worker {
        let worker = Worker()
        SimulatedThread.startRealThread { [self] in
            worker.turn.wait()
            // A thread that wakes without being the driver is to end.
            while driver === worker {
                work(as: worker)
                worker.turn.wait()
            }
        }
        return worker
    }

    private func work(as worker: Worker) {
        while driver === worker, let job = nextJob() { job() }
        idle.append(worker)
        if let thread = worker.thread.take() { return thread.reportEnd() }
        driver = nil
        done.signal()
    }

    /// Not inlined: a job that stops must not keep `next` alive beyond `drive`.
    @inline(never)
    private func nextJob() -> Agenda.Job? { next?() }
}
