package import ApusNetworking
package import ApusPrimitives
internal import Synchronization

/// An event loop in virtual time.
///
/// States: *idle*; *awaited*, with a turn on the agenda; *running* a turn. A turn runs the jobs that
/// are there when it begins, the timers that are due then, and the jobs that these have added. It
/// takes time by what is done in it (`WorkCosts`), and all that comes meanwhile waits for the next
/// one. After a turn that called a hanging disk the loop is *stalled* until the hang ends.
/// A turn may sleep in the middle (`Interleaving`). A process that has ended runs nothing more.
///
/// The moments at which turns begin, and how late timers fire, are the seed's choice. Equal deadlines
/// are equally late, so their jobs keep their order.
///
/// `@unchecked Sendable`: the thread that runs the agenda and those of background jobs take turns.
package final class SimulatedLoop: EventLoop, @unchecked Sendable {
    private let agenda: Agenda
    private let lifetime: Lifetime
    private let seed: UInt64
    private let costs: WorkCosts
    private let defects: LoopDefects
    private var executed = 0
    private var scheduled = 0

    private var jobs: [Agenda.Job] = []
    private var timers = TimerHeap()
    /// The next turn, where one is on the agenda.
    private var next: (time: MonotonicTime, token: TimerToken)?
    /// When the turn that runs began.
    private var turnBegan: MonotonicTime?
    /// Identifies the real thread that runs the turn, if threads are interleaved.
    private var runner: ObjectIdentifier?
    /// When the last turn was over.
    private var free = MonotonicTime(nanoseconds: 0)
    private var isStalled = false
    package internal(set) var slowFrameCount = 0

    /// From asking to the begin of a turn, in microseconds.
    private static let latency: ClosedRange<Int64> = 1...100
    /// Timers fire on a grid of a millisecond, and up to so many of them late.
    private static let latestMilliseconds: UInt64 = 3

    package init(
        agenda: Agenda, lifetime: Lifetime = Lifetime(), seed: UInt64 = 1,
        costs: WorkCosts = .none, defects: LoopDefects = LoopDefects()
    ) {
        self.agenda = agenda
        self.lifetime = lifetime
        self.seed = seed
        self.costs = costs
        self.defects = defects
    }

    package var now: MonotonicTime { turnBegan ?? agenda.now }

    package var isCurrent: Bool {
        turnBegan != nil
            && (lifetime.interleaving == nil || runner == ObjectIdentifier(HeldLocks.current))
    }

    package var isEnded: Bool { lifetime.isOver }

    // MARK: Jobs and timers

    package func execute(_ job: @escaping @Sendable () -> Void) {
        if let interval = defects.lostJobInterval, !isCurrent {
            executed += 1
            if executed.isMultiple(of: interval) { return }
        }
        post(job)
    }

    /// As `execute`, for what the machine does: a defect of the program does not touch it.
    func post(_ job: @escaping Agenda.Job) {
        if lifetime.isOver { return }
        if isCurrent {
            jobs.append(job)
        } else if agenda.clock.isOwnTime {
            // The thread that posts it gets there later than others are now.
            agenda.clock.noteHandOver()
            agenda.at(agenda.now) { [self] in take(job) }
        } else {
            take(job)
        }
    }

    private func take(_ job: @escaping Agenda.Job) {
        if lifetime.isOver { return }
        jobs.append(job)
        if jobs.count > 1 { return }
        let latency = agenda.choose(Self.latency) * 1000
        awaitTurn(at: MonotonicTime(nanoseconds: agenda.now.nanoseconds + latency))
    }

    package func schedule(
        at deadline: MonotonicTime, _ job: @escaping @Sendable () -> Void
    ) -> TimerToken {
        scheduled += 1
        if let interval = defects.lostTimerInterval, scheduled.isMultiple(of: interval) {
            return timers.schedule(at: MonotonicTime(nanoseconds: .max), {})
        }
        // A shard's timers follow the clock, and are at least a nanosecond away.
        let isDue = deadline.nanoseconds <= agenda.now.nanoseconds + 1
        let time = isDue && defects.runsAllThatIsDue ? now : late(max(deadline, now))
        let token = timers.schedule(at: time, job)
        if !isCurrent { awaitTurn(at: time) }
        return token
    }

    package func cancel(_ token: TimerToken) { timers.cancel(token) }

    private func late(_ deadline: MonotonicTime) -> MonotonicTime {
        let (grid, limit) = (Int64(1_000_000), Int64.max / 2)
        guard deadline.nanoseconds < limit else { return deadline }
        var random = SeededRandom(seed: seed ^ UInt64(bitPattern: deadline.nanoseconds / grid))
        let late = Int64(random.next() % Self.latestMilliseconds)
        return MonotonicTime(nanoseconds: (deadline.nanoseconds / grid + 1 + late) * grid)
    }

    /// Lets go of what waits for a turn that will not come.
    func abandon() {
        let forgotten = (jobs, timers)
        (jobs, timers) = ([], TimerHeap())
        withExtendedLifetime(forgotten) {}
    }

    // MARK: Turns

    /// Takes no further turn until `resume`, as if its thread were blocked.
    func stall() { isStalled = true }

    func resume() {
        if exchange(&isStalled, with: false) { awaitTurn(at: agenda.now) }
    }

    private func awaitTurn(at time: MonotonicTime) {
        let time = max(time, free)
        if let next {
            if next.time <= time { return }
            agenda.cancel(next.token)
        }
        next = (time, agenda.at(time) { [self] in turn() })
    }

    private func turn() {
        next = nil
        if lifetime.isOver || isStalled || turnBegan != nil { return }
        if let time = lifetime.resumption(at: agenda.now) { return awaitTurn(at: time) }
        let began = agenda.now
        turnBegan = began
        let end = lifetime.perform(on: agenda.clock) {
            if lifetime.interleaving != nil { runner = ObjectIdentifier(HeldLocks.current) }
            let allocated = LargeAllocations.byteCount
            runJobs()
            while !lifetime.isOver, let timer = timers.popDue(at: began) {
                spend(costs.timer)
                timer()
            }
            runJobs()
            agenda.turnAllocated(LargeAllocations.byteCount - allocated)
            runner = nil
        } ifItSleeps: { [self] in
            endTurn(at: agenda.now)
        }
        if let end { endTurn(at: end) }
    }

    private func endTurn(at end: MonotonicTime) {
        free = end
        turnBegan = nil
        if lifetime.diskHang.takeStall() {
            stall()
            lifetime.diskHang.wait { [self] in resume() }
        } else if !jobs.isEmpty {
            awaitTurn(at: free)
        } else if let deadline = timers.nextDeadline() {
            awaitTurn(at: deadline)
        }
    }

    private func runJobs() {
        let due = jobs
        jobs = []
        for job in due where !lifetime.isOver { job() }
    }

    /// Bytes have come in, or go out.
    func carried(_ count: Int) { spend(Int64(count) * costs.carriedByte) }

    private func spend(_ nanoseconds: Int64) { agenda.clock.advance(nanoseconds: nanoseconds) }
}

/// What is wrong with a loop: each is a lie that a checker has to find out.
package struct LoopDefects: Sendable {
    /// One job in so many that come from elsewhere is forgotten.
    package var lostJobInterval: Int?
    /// One timer in so many never fires.
    package var lostTimerInterval: Int?
    /// A timer that is due at once fires in the turn that sets it.
    package var runsAllThatIsDue = false

    package init() {}
}
