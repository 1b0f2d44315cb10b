internal import ApusNetworking
internal import ApusPrimitives
internal import Synchronization

/// Runs the jobs of one shard one after another, where it can on the event loop that brings them. To wake
/// another loop, and to be woken by it for the answer, costs more than most steps.
///
/// States: *free*; *taken*, by a loop that runs jobs or is about to.
///
/// | input | free | taken |
/// |---|---|---|
/// | a job, on one of the broker's loops | that loop takes the queue, and runs the job at once | the job waits |
/// | a job, on another thread | the home loop takes the queue, and runs the job soon | the job waits |
/// | a job has ended | | the next one runs; without one the queue is free |
/// | jobs that waited have had their time | | the home loop goes on with them in a later turn |
///
/// Invariants: no job runs inside another; jobs run in the order in which they came; no thread waits for a job.
///
/// Bound: a connection is not read while a job of it waits. So it has the jobs of one request here at most, and a
/// heartbeat waits for no more than that of each other connection.
final class StepQueue: Sendable {
    typealias Job = @Sendable () -> Void

    /// A job that is to run later.
    ///
    /// `@unchecked Sendable`: `token` is touched on the home loop only.
    final class Alarm: @unchecked Sendable {
        fileprivate let isCancelled = Atomic(false)
        fileprivate var token: TimerToken?
    }

    private struct Waiting {
        let job: Job
        /// Muted until the job has run.
        let connection: (any Connection)?

        func run() {
            job()
            if let connection { connection.loop.execute { connection.unmute() } }
        }
    }

    private struct State {
        var isTaken = false
        var waiting = Queue<Waiting>()
    }

    /// For jobs that waited, before a loop's connections have their turn.
    private static let milliseconds: Int64 = 2

    private let home: any EventLoop
    private let loops: [any EventLoop]
    private let clock: any Clock
    private let state = Mutex(State())

    /// - Parameters:
    ///   - home: keeps the timers, and runs what no other loop does.
    ///   - loops: those that may run jobs, with `home` among them.
    init(home: any EventLoop, among loops: [any EventLoop], clock: any Clock) {
        self.home = home
        self.loops = loops
        self.clock = clock
    }

    /// When the home loop's turn began, or the clock's time. It may go back from one job to the next.
    var now: MonotonicTime { home.now }

    /// Runs `job` before this returns, or later. From any thread, and from a job.
    ///
    /// - Parameter connection: whose request it is, if the caller is on its loop.
    func run(for connection: (any Connection)? = nil, _ job: @escaping Job) {
        let isFree = state.withLock { state in
            if state.isTaken { state.waiting.append(Waiting(job: job, connection: connection)) }
            return !exchange(&state.isTaken, with: true)
        }
        // The job may have run by now, but this loop hears of it only afterwards.
        guard isFree else {
            connection?.mute()
            return
        }
        let first = Waiting(job: job, connection: nil)
        if loops.contains(where: { $0.isCurrent }) { return work(from: first) }
        home.execute { [self] in work(from: first) }
    }

    /// Runs `job` at the time or a little later.
    @discardableResult
    func schedule(at time: MonotonicTime, _ job: @escaping Job) -> Alarm {
        let alarm = Alarm()
        home.enter { [self] in
            if alarm.isCancelled.load(ordering: .relaxed) { return }
            alarm.token = home.schedule(at: time) { [self] in
                run { if !alarm.isCancelled.load(ordering: .relaxed) { job() } }
            }
        }
        return alarm
    }

    /// From a job. The alarm's job does not run after it.
    func cancel(_ alarm: Alarm) {
        alarm.isCancelled.store(true, ordering: .relaxed)
        home.enter { [home] in if let token = alarm.token { home.cancel(token) } }
    }

    /// - Precondition: the caller has taken the queue.
    private func work(from first: Waiting) {
        first.run()
        var end: MonotonicTime?
        while let waiting = next() {
            let now = clock.monotonic()
            if let end, now >= end { return home.execute { [self] in work(from: waiting) } }
            end = end ?? now.adding(milliseconds: Self.milliseconds)
            waiting.run()
        }
    }

    /// Frees the queue where nothing waits.
    private func next() -> Waiting? {
        state.withLock { state in
            state.isTaken = !state.waiting.isEmpty
            return state.waiting.popFirst()
        }
    }
}
