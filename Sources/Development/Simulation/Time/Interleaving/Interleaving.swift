internal import ApusPrimitives

/// Switches between the threads of one simulated process.
///
/// Inputs: a thread is about to take a `Guarded` lock, to call the disk, or to wait for another thread. Effects: it
/// sleeps if `PausePlan` says so, and for as long as a sleeping thread holds its lock. A turn or job that sleeps
/// becomes a `SimulatedThread`.
///
/// Invariant: no thread pauses while it holds a leaf lock, so the checkers can take those at any time.
///
/// `@unchecked Sendable`: the variables are touched by the one thread that runs.
final class Interleaving: ThreadScheduler, @unchecked Sendable {
    private struct Sleeper {
        let thread: SimulatedThread
        let locks: [LockUse]
    }

    private let name: String
    private let plan: PausePlan
    private let agenda: Agenda
    weak var lifetime: Lifetime?
    private var sleepers: [Sleeper] = []
    /// What follows the turn or job that runs, as long as it has not slept.
    private var continuation: Agenda.Job?
    /// Where the running thread last could have paused.
    private var lastPlace = 0
    /// The lock that the running thread took last.
    private var lastLock: LockUse?
    /// The thread that pauses for a time. Others may wait until it is over.
    private var paused: SimulatedThread?
    /// Whether the job that runs may stall. One that has slept does not.
    private var mayStall = false
    /// Until then the process has used up its share of pauses.
    private var nextPause = MonotonicTime(nanoseconds: 0)

    /// After a pause, the process runs without a new one for this multiple of its length.
    private static let restFactor: Int64 = 2

    init(_ name: String, plan: PausePlan, agenda: Agenda) {
        (self.name, self.plan, self.agenda) = (name, plan, agenda)
    }

    /// See `Lifetime.perform`.
    func perform(
        in lane: BackgroundLane?, _ body: () -> Void, then continuation: @escaping Agenda.Job
    ) -> MonotonicTime? {
        let held = HeldLocks.current
        (held.scheduler, self.continuation, lastPlace, lastLock) = (self, continuation, 0, nil)
        mayStall = lane.map(plan.mayStall) ?? false
        agenda.clock.beginOwnTime()
        body()
        (held.scheduler, mayStall) = (nil, false)
        if agenda.clock.sleeper != nil { return nil }
        self.continuation = nil
        return agenda.clock.endOwnTime()
    }

    /// The process has ended: runs every sleeping thread to its end.
    func finish() {
        while sleepers.contains(where: { $0.thread.finish() }) {}
        paused = nil
        let locks = sleepers.flatMap(\.locks)
        plan.judge.require(sleepers.isEmpty, "\(name) has a deadlock; its threads hold \(locks)")
    }

    /// Runs `sleep`, during which the calling thread keeps its locks.
    func whileAsleep(_ thread: SimulatedThread, _ sleep: () -> Void) {
        let (place, lock) = (lastPlace, lastLock)
        mayStall = false
        sleepers.append(Sleeper(thread: thread, locks: HeldLocks.current.locks))
        sleep()
        sleepers.removeAll { $0.thread === thread }
        (lastPlace, lastLock) = (place, lock)
    }

    // MARK: Inputs

    func willLock(_ use: LockUse, holding held: [LockUse]) {
        // No thread pauses while it holds these, so there is nothing to wait for.
        if use.rank > .leaf { return }
        if held.last?.rank ?? .control < .leaf {
            waitAtBreakpoint(before: use)
            mayPause(at: use.file.utf8CodeUnitCount &* 1009 &+ Int(use.line), before: "\(use)")
        }
        lastLock = use
        guard isHeld(use.address) else { return }
        plan.trace?(.debug, "\(name): a thread waits for \(use)")
        runningThread().wait { [self] in !isHeld(use.address) }
    }

    func willCallDisk() {
        let held = HeldLocks.current
        guard held.scheduler === self, held.locks.last?.rank ?? .control < .leaf else { return }
        mayPause(at: lastPlace &+ 1, before: "a disk call")
    }

    /// The calling thread is about to sync the file of `hang`.
    func wait(for hang: SyncHang) {
        guard HeldLocks.current.scheduler === self, let lifetime else { return }
        hang.hasCaught.set()
        wait { hang.end.isSet || lifetime.isOver }
    }

    func wait(until isOver: @escaping () -> Bool) {
        if !isOver() { runningThread().wait(until: isOver) }
    }

    func lockOrderBroken(_ message: String) { plan.judge.accuse("\(name): \(message)") }

    #if APUS_SABOTAGE
    func hasSabotage(_ name: StaticString) -> Bool {
        plan.sabotage != .none && plan.sabotage.rawValue == name.description
    }
    #endif

    // MARK: Sleeping

    private func isHeld(_ address: Int) -> Bool {
        sleepers.contains { $0.locks.contains { $0.address == address } }
    }

    private func waitAtBreakpoint(before use: LockUse) {
        guard let breakpoint = plan.breakpoint, let lifetime, !lifetime.isOver,
            breakpoint.catches(name, before: use, after: lastLock)
        else { return }
        plan.trace?(.debug, "\(name): a thread is held before \(use)")
        runningThread().wait { !breakpoint.isHolding || lifetime.isOver }
    }

    private func mayPause(at place: Int, before what: @autoclosure () -> String) {
        // Many paths take one lock through one function, so the place before tells them apart.
        let edge = lastPlace &* 31 &+ place
        lastPlace = place
        guard let lifetime, !lifetime.isOver else { return }
        if agenda.clock.leadMilliseconds > plan.longestLead {
            runningThread().sleep(until: agenda.now)
        }
        if plan.isScripted { return }
        // Locks that are taken in another order then show, even if no thread pauses at them.
        agenda.note(UInt64(truncatingIfNeeded: place))
        let now = agenda.now
        if mayStall, HeldLocks.current.locks.isEmpty,
            let length = plan.stall(at: edge, of: name, now: now)
        {
            plan.trace?(.debug, "\(name): a job stalls for \(length) µs before \(what())")
            runningThread().sleep(until: now.adding(microseconds: length))
        } else if let other = paused {
            guard let limit = plan.overlap(at: edge) else { return }
            plan.trace?(.debug, "\(name): a thread lets the paused one end before \(what())")
            let end = now.adding(microseconds: limit)
            runningThread().wait { [agenda, lifetime] in
                other.isOver || agenda.now >= end || lifetime.isOver
            }
        } else if now >= nextPause, let length = plan.pause(at: edge) {
            plan.trace?(.debug, "\(name): a thread pauses for \(length) µs before \(what())")
            let thread = runningThread()
            nextPause = now.adding(microseconds: (1 + Self.restFactor) * length)
            paused = thread
            thread.sleep(until: now.adding(microseconds: length))
            paused = nil
        }
    }

    /// The caller as a thread that can sleep.
    private func runningThread() -> SimulatedThread {
        if let thread = agenda.clock.sleeper { return thread }
        guard let lifetime, let continuation = continuation.take() else {
            preconditionFailure("\(name) sleeps outside its turns and jobs")
        }
        return SimulatedThread(adoptingDriverOf: agenda, lifetime, then: continuation)
    }
}

extension MonotonicTime {
    func adding(microseconds: Int64) -> MonotonicTime {
        MonotonicTime(nanoseconds: nanoseconds + microseconds * 1000)
    }
}
