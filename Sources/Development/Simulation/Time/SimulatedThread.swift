internal import ApusPrimitives
internal import Dispatch

/// A job that can sleep in the middle of what it does, while others go on.
///
/// It has a real thread. That thread and the one that runs the agenda take turns: one of them always
/// waits for the other, so a run can be repeated.
///
/// States: *new*, *running*, *asleep* until a time, *blocked* until a condition holds, *over*. Inputs: `goOn`, by the
/// agenda; `sleep` and `wait`, by the job; `finish`, when its process has ended: from then on it sleeps no more,
/// but may still be blocked.
///
/// `@unchecked Sendable`: the variables are touched by whichever of the two threads has the turn.
final class SimulatedThread: @unchecked Sendable {
    /// nil once it has begun.
    private var body: (@Sendable () -> Void)?
    /// When it asks to go on.
    private var wakeTime = MonotonicTime(nanoseconds: 0)
    private(set) var isOver = false
    private var mustFinish = false
    private let job = DispatchSemaphore(value: 0)
    private let agenda = DispatchSemaphore(value: 0)
    private let clock: SimulatedClock
    private var interleaving: Interleaving?
    /// When it goes on, or ends. What it did last may have taken until then.
    private(set) var busyUntil: MonotonicTime?
    /// Set during `poll`.
    private var nextLook: (() -> MonotonicTime?)?
    /// Set while it is blocked.
    private var condition: (holds: () -> Bool, since: MonotonicTime)?
    /// Of an adopted thread, until it first sleeps: lets another thread run the agenda.
    private var handOver: ((SimulatedThread) -> Void)?
    /// Milliseconds that it takes at most between two sleeps.
    private var longestStep = Int64.max

    init(_ clock: SimulatedClock, _ body: @escaping @Sendable () -> Void) {
        self.clock = clock
        self.body = body
        Self.startRealThread { [self] in
            job.wait()
            HeldLocks.current.scheduler = interleaving
            runBody()
            HeldLocks.current.scheduler = nil
            reportEnd()
        }
    }

    /// The turn or job that the agenda's driver is running. It must sleep or wait next.
    ///
    /// - Parameter ended: called when it is over.
    init(adoptingDriverOf agenda: Agenda, _ lifetime: Lifetime, then ended: @escaping Agenda.Job) {
        clock = agenda.clock
        interleaving = lifetime.interleaving
        longestStep = SimulatedBackground.longestJob
        handOver = { thread in
            thread.schedule(on: agenda, lifetime, busyUntil: agenda.clock.endOwnTime(), then: ended)
            agenda.relay?.handOver(becoming: thread)
        }
    }

    static func startRealThread(_ body: @escaping @Sendable () -> Void) {
        do throws(PosixThread.Refused) {
            try PosixThread(name: "simulated", body).detach()
        } catch {
            preconditionFailure("a simulated thread needs a real one: \(error.reason)")
        }
    }

    /// What the job holds goes with the end of this, while the agenda's thread still waits.
    private func runBody() { body.take()?() }

    /// Called by the real thread, as the last thing that it does for the job.
    func reportEnd() {
        isOver = true
        agenda.signal()
    }

    // MARK: For the agenda

    /// Lets the job do what it does, by and by. `ended` is called when it is over.
    func run(on agenda: Agenda, _ lifetime: Lifetime, then ended: @escaping Agenda.Job) {
        // It was brought to its end with its process.
        if isOver { return ended() }
        interleaving = lifetime.interleaving
        if let time = lifetime.resumption(at: agenda.now) {
            agenda.at(time) { [self] in run(on: agenda, lifetime, then: ended) }
            return
        }
        let end = clock.onOwnTime { _ = goOn() }
        schedule(on: agenda, lifetime, busyUntil: end, then: ended)
    }

    private func schedule(
        on agenda: Agenda, _ lifetime: Lifetime, busyUntil end: MonotonicTime,
        then ended: @escaping Agenda.Job
    ) {
        let again: Agenda.Job = { [self] in run(on: agenda, lifetime, then: ended) }
        if lifetime.diskHang.takeStall() { return lifetime.diskHang.wait(again) }
        let time = min(isOver ? end : wakeTime, agenda.now.adding(milliseconds: longestStep))
        busyUntil = time
        agenda.at(time, isOver ? ended : again)
    }

    /// Lets the job go on until it sleeps or ends. Returns false if it has to sleep on instead.
    private func goOn() -> Bool {
        if !mustFinish, let time = nextLook?() {
            wakeTime = time
            return false
        }
        if let condition, !condition.holds() {
            // It looks less often the longer it takes.
            let now = clock.monotonic()
            let waited = max(now.nanoseconds - condition.since.nanoseconds, 0) / 1000
            wakeTime = now.adding(microseconds: 100 + min(waited / 4, 20_000))
            return false
        }
        clock.sleeper = self
        defer { clock.sleeper = nil }
        job.signal()
        agenda.wait()
        return true
    }

    /// Lets the job run without another pause, to its end or until it is blocked. Returns whether it has run.
    @discardableResult
    func finish() -> Bool {
        if isOver { return false }
        mustFinish = true
        var hasRun = false
        _ = clock.onOwnTime { hasRun = goOn() }
        return hasRun
    }

    // MARK: For the job

    func sleep(until time: MonotonicTime) {
        if !mustFinish { suspend(until: time) }
    }

    /// Sleeps for as long as `next` names a time. The agenda's thread asks it, which saves waking this one.
    func poll(_ next: () -> MonotonicTime?) {
        guard let first = next() else { return }
        withoutActuallyEscaping(next) { next in
            nextLook = next
            sleep(until: first)
            nextLook = nil
        }
    }

    /// Blocks until `holds` returns true. The agenda's thread asks it, and nothing runs between that and the return.
    func wait(until holds: @escaping () -> Bool) {
        let now = clock.monotonic()
        condition = (holds, now)
        suspend(until: now)
        condition = nil
    }

    private func suspend(until time: MonotonicTime) {
        wakeTime = time
        guard let interleaving else { return switchToAgenda() }
        interleaving.whileAsleep(self, switchToAgenda)
    }

    private func switchToAgenda() {
        if let handOver = handOver.take() { handOver(self) } else { agenda.signal() }
        job.wait()
    }
}
