internal import ApusNetworking
internal import ApusPrimitives
internal import Synchronization

/// Runs the jobs of one shard one after another, where it can on the event loop that brings them. To wake
/// another loop, and to be woken by it for the answer, costs more than most steps.
///
/// To the shard it is an event loop, which only borrows its thread.
///
/// States: *free*; *taken*, by a thread that runs jobs or is about to.
///
/// | input | free | taken |
/// |---|---|---|
/// | a job, on one of the broker's loops | that loop takes the queue, and runs the job at once | the job waits |
/// | a job, on another thread | the home loop takes the queue, and runs the job soon | the job waits |
/// | a job has ended | | the next one runs; without one the queue is free |
/// | jobs that waited have had their time | | the home loop goes on with them in a later turn |
/// | it is the turn of a long job | | a background thread runs it, and the home loop goes on with the others |
///
/// Invariants: no job runs inside another; jobs run in the order in which they came; no thread waits for a job.
///
/// Bound: a connection is not read while a job of it waits. So it has the jobs of one request here at most, and a
/// heartbeat waits for no more than that of each other connection.
final class StepQueue: EventLoop {
    typealias Job = @Sendable () -> Void
    /// Whether a job would take too long for an event loop. It is asked on the queue, when it is the job's turn.
    typealias Estimate = @Sendable () -> Bool

    private struct Waiting {
        let job: Job
        var isLong: Estimate?
        /// Muted until the job has run.
        var connection: (any Connection)?

        func run() {
            job()
            if let connection { connection.loop.execute { connection.unmute() } }
        }
    }

    private struct State {
        var isTaken = false
        /// The rest of the job that is running.
        var sequel: Waiting?
        var waiting = Queue<Waiting>()
        var backgroundStart: MonotonicTime?
    }

    private struct Timers {
        var heap = TimerHeap()
        /// When the home loop is to wake the queue. No timer is due earlier.
        var wakeUp: MonotonicTime?
    }

    /// For jobs that waited, before a loop's connections have their turn.
    private static let milliseconds: Int64 = 2

    private let home: any EventLoop
    private let loops: [any EventLoop]
    private let clock: any Clock
    private let background: any BackgroundWork
    private let state = Guarded(State())
    /// The index of the loop that is running jobs, or -1.
    private let runner = Atomic(-1)
    /// Identifies the background thread that is running a job.
    private let backgroundRunner = Atomic<ObjectIdentifier?>(nil)
    private let timers = Guarded(Timers())
    private let alarm: LoopBound<Alarm>

    /// - Parameters:
    ///   - home: keeps the timers, and runs what no other loop does.
    ///   - loops: those that may run jobs, with `home` among them.
    init(home: any EventLoop, among loops: [any EventLoop], world: World) {
        self.home = home
        self.loops = loops
        (clock, background) = (world.clock, world.background)
        alarm = LoopBound(Alarm(in: Scope(on: home)), on: home)
    }

    /// When the home loop's turn began, or the clock's time. It may go back from one job to the next.
    var now: MonotonicTime { home.now }

    /// Whether the caller is a job of this queue.
    var isCurrent: Bool {
        let index = runner.load(ordering: .relaxed)
        if index >= 0 { return loops[index].isCurrent }
        return backgroundRunner.load(ordering: .relaxed).map { $0 == Self.currentThread } ?? false
    }

    private static var currentThread: ObjectIdentifier { ObjectIdentifier(HeldLocks.current) }

    /// Runs `job` before this returns, or later. From any thread, and from a job.
    ///
    /// - Parameter connection: whose request it is, if the caller is on its loop.
    func run(for connection: (any Connection)? = nil, _ job: @escaping Job, isLong: Estimate? = nil)
    {
        let first = Waiting(job: job, isLong: isLong, connection: connection)
        // The job may have run by now, but this loop hears of it only afterwards.
        guard take(orQueue: first) else {
            connection?.mute()
            return
        }
        guard let index = currentLoop else {
            return workAtHome(from: Waiting(job: job, isLong: isLong))
        }
        runner.store(index, ordering: .relaxed)
        if moveToBackground(ifLong: first) {
            connection?.mute()
            return
        }
        job()
        runWaitingJobs()
    }

    /// As `run`, but never inside this call.
    func execute(_ job: @escaping Job) {
        let first = Waiting(job: job)
        if take(orQueue: first) { workAtHome(from: first) }
    }

    /// From a job, once: `job` is a long one, and follows it before any other.
    func continueInBackground(_ job: @escaping Job) {
        state.withLock { $0.sequel = Waiting(job: job, isLong: { true }) }
    }

    /// Runs `job` before the loops end, unless the jobs ahead of it take longer than `milliseconds`.
    ///
    /// - Parameter done: called once, when the loops may be shut down.
    func finish(with job: @escaping Job, within milliseconds: Int64, _ done: @escaping Job) {
        let once = Once(done)
        let last = Waiting(job: {
            job()
            once.run()
        })
        if take(orQueue: last) {
            // A loop runs the jobs that it gets before its shutdown.
            workAtHome(from: last)
            return once.run()
        }
        let deadline = clock.monotonic().adding(milliseconds: milliseconds)
        home.execute { [home] in _ = home.schedule(at: deadline) { once.run() } }
    }

    /// For how long the current job has been in the background lane, waiting or running; 0 if it is not there.
    var backgroundMilliseconds: Int64 {
        state.withLock { $0.backgroundStart }.map { clock.monotonic().milliseconds(since: $0) } ?? 0
    }

    private var currentLoop: Int? { loops.firstIndex { $0.isCurrent } }

    /// Returns whether the queue was free, in which case the caller has to run the job.
    private func take(orQueue job: Waiting) -> Bool {
        state.withLock { state in
            if state.isTaken { state.waiting.append(job) }
            return !exchange(&state.isTaken, with: true)
        }
    }

    private func workAtHome(from first: Waiting) {
        runner.store(-1, ordering: .relaxed)
        home.execute { [self] in
            runner.store(currentLoop ?? -1, ordering: .relaxed)
            if moveToBackground(ifLong: first) { return }
            first.run()
            runWaitingJobs()
        }
    }

    /// Returns whether the queue has gone to a background thread with the job. If the lane is full, the caller keeps both.
    private func moveToBackground(ifLong waiting: Waiting) -> Bool {
        guard waiting.isLong?() == true else { return false }
        let index = runner.exchange(-1, ordering: .relaxed)
        let start = clock.monotonic()
        state.withLock { $0.backgroundStart = start }
        let isAccepted = background.submit(to: .coordinating) { [self] in
            backgroundRunner.store(Self.currentThread, ordering: .relaxed)
            waiting.run()
            backgroundRunner.store(nil, ordering: .relaxed)
            state.withLock { $0.backgroundStart = nil }
            if let next = next() { workAtHome(from: next) }
        }
        if !isAccepted {
            state.withLock { $0.backgroundStart = nil }
            runner.store(index, ordering: .relaxed)
        }
        return isAccepted
    }

    /// - Precondition: the caller has taken the queue.
    private func runWaitingJobs() {
        var end: MonotonicTime?
        while let waiting = next() {
            let now = clock.monotonic()
            if let end, now >= end { return workAtHome(from: waiting) }
            end = end ?? now.adding(milliseconds: Self.milliseconds)
            if moveToBackground(ifLong: waiting) { return }
            waiting.run()
        }
    }

    /// Frees the queue if nothing waits.
    private func next() -> Waiting? {
        state.withLock { state in
            if let sequel = state.sequel.take() { return sequel }
            state.isTaken = !state.waiting.isEmpty
            if !state.isTaken { runner.store(-1, ordering: .relaxed) }
            return state.waiting.popFirst()
        }
    }

    // MARK: Timers

    /// From a job. Only a timer that is earlier than all others disturbs the home loop.
    func schedule(at deadline: MonotonicTime, _ job: @escaping Job) -> TimerToken {
        let deadline = max(deadline, MonotonicTime(nanoseconds: now.nanoseconds + 1))
        let (token, isFirst) = timers.withLock { timers in
            let isFirst = timers.wakeUp.map { deadline < $0 } ?? true
            if isFirst { timers.wakeUp = deadline }
            return (timers.heap.schedule(at: deadline, job), isFirst)
        }
        if isFirst { setAlarm() }
        return token
    }

    /// From a job. The timer's job does not run afterwards.
    func cancel(_ token: TimerToken) { _ = timers.withLock { $0.heap.cancel(token) } }

    private func setAlarm() {
        home.enter { [self] in
            guard let time = timers.withLock({ $0.wakeUp }) else { return }
            alarm.value.set(at: time) { [weak self] in
                guard let self else { return }
                run { [self, now] in runTimer(dueAt: max(time, now)) }
            }
        }
    }

    /// Runs the timers that are due, each in a job of its own, and then sets the alarm for the next.
    private func runTimer(dueAt time: MonotonicTime) {
        let job = timers.withLock { timers in
            let job = timers.heap.popDue(at: time)
            if job == nil { timers.wakeUp = timers.heap.nextDeadline() }
            return job
        }
        guard let job else { return setAlarm() }
        job()
        run { [self] in runTimer(dueAt: time) }
    }
}
