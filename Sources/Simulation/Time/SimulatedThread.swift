internal import ApusPrimitives
internal import Synchronization

/// A job that can sleep in the middle of what it does, while others go on.
///
/// It has a real thread. That thread and the one that runs the agenda take turns: one of them always
/// waits for the other, so a run can be repeated.
///
/// States: *new*, *running*, *asleep*, *over*. Inputs: `goOn`, by the agenda; `sleep`, by the job;
/// `finish`, when its process has ended: from then on it sleeps no more.
///
/// `@unchecked Sendable`: the variables are touched by whichever of the two threads has the turn.
final class SimulatedThread: @unchecked Sendable {
    enum Pause: Sendable {
        case asleep(until: MonotonicTime)
        case over
    }

    /// nil once it has begun.
    private let body: Mutex<(@Sendable () -> Void)?>
    private let pause = Mutex(Pause?.none)
    private let mustFinish = Atomic<Bool>(false)
    private let job = WakeUp()
    private let agenda = WakeUp()
    private let clock: SimulatedClock
    /// When it goes on, or ends. What it did last may have taken until then.
    private(set) var busyUntil: MonotonicTime?
    /// Set during `poll`.
    private var nextLook: (() -> MonotonicTime?)?

    init(_ clock: SimulatedClock, _ body: @escaping @Sendable () -> Void) {
        self.clock = clock
        self.body = Mutex(body)
        do throws(PosixThread.Refused) {
            try PosixThread(name: "simulated") { [self] in
                job.sleep()
                runBody()
                pause.withLock { $0 = .over }
                agenda.wake()
            }.detach()
        } catch {
            preconditionFailure("a simulated thread needs a real one: \(error.reason)")
        }
    }

    /// What the job holds goes with the end of this, while the agenda's thread still waits.
    private func runBody() {
        let body = body.withLock { body in
            defer { body = nil }
            return body
        }
        body?()
    }

    var isOver: Bool {
        if case .over? = pause.withLock({ $0 }) { return true }
        return false
    }

    /// Lets the job do what it does, by and by. `ended` is called when it is over.
    func run(
        on agenda: Agenda, _ lifetime: Lifetime, then ended: @escaping @Sendable () -> Void
    ) {
        // It was brought to its end with its process.
        if isOver { return ended() }
        if let time = lifetime.resumption(at: agenda.now) {
            agenda.at(time) { [self] in run(on: agenda, lifetime, then: ended) }
            return
        }
        var pause = Pause.over
        let end = clock.onOwnTime { pause = goOn() }
        if lifetime.diskHang.takeStall() {
            return lifetime.diskHang.wait { [self] in run(on: agenda, lifetime, then: ended) }
        }
        switch pause {
        case .asleep(let time):
            busyUntil = time
            agenda.at(time) { [self] in run(on: agenda, lifetime, then: ended) }
        case .over:
            busyUntil = end
            agenda.at(end, ended)
        }
    }

    /// Lets the job go on until it sleeps or ends.
    private func goOn() -> Pause {
        if !mustFinish.load(ordering: .relaxed), let time = nextLook?() {
            pause.withLock { $0 = .asleep(until: time) }
            return .asleep(until: time)
        }
        clock.sleeper = self
        defer { clock.sleeper = nil }
        job.wake()
        agenda.sleep()
        guard let pause = pause.withLock({ $0 }) else {
            preconditionFailure("a simulated thread stopped without a reason")
        }
        return pause
    }

    /// Called by the job.
    func sleep(until time: MonotonicTime) {
        if mustFinish.load(ordering: .relaxed) { return }
        pause.withLock { $0 = .asleep(until: time) }
        agenda.wake()
        job.sleep()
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

    /// Lets the job come to its end without another pause.
    func finish() {
        if isOver { return }
        mustFinish.store(true, ordering: .relaxed)
        _ = clock.onOwnTime { _ = goOn() }
    }
}
