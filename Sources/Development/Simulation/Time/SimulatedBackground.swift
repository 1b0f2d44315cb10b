package import ApusPrimitives

/// The background threads of one process, in virtual time.
///
/// A job begins at a moment of the seed's choice, once its lane has a free thread, and keeps that
/// thread for as long as its work takes. What it tells others they hear when it has got there. Jobs
/// that clean logs go on bit by bit, as they pause; all others run whole, unless threads are interleaved.
///
/// Without power they run all the same, and every call to the disk fails: somebody may wait for a
/// job's end.
///
/// `@unchecked Sendable`: the thread that runs the agenda and those of its jobs take turns.
package final class SimulatedBackground: CountingBackgroundWork, @unchecked Sendable {
    private struct Lane {
        var running = 0
        var finished = 0
        var waiting = Queue<Agenda.Job>()
    }

    private let agenda: Agenda
    private let lifetime: Lifetime
    private let limit: Int
    /// All jobs share so many threads; nil where each lane has its own.
    private let sharedThreads: Int?
    private var lanes: [Lane]
    private var sleepers: [SimulatedThread] = []
    /// Jobs that are not over.
    private var count = 0
    /// A lane whose jobs take their threads and do not begin, with those jobs.
    private var stalled: (lane: BackgroundLane, jobs: [Agenda.Job])?

    /// Microseconds until a job runs that finds a free thread; now and then a machine is busy.
    private static let latency: ClosedRange<Int64> = 10...3000
    private static let busyLatency: ClosedRange<Int64> = 3000...300_000
    private static let busyPercent = 3
    /// Milliseconds for which a job keeps its thread at most. A job that runs whole is charged for a slow
    /// disk from start to end, so a large write would otherwise outlast the fault by minutes.
    static let longestJob: Int64 = 20_000

    package init(
        agenda: Agenda, lifetime: Lifetime, limit: Int = 1000, sharedThreads: Int? = nil
    ) {
        self.agenda = agenda
        self.lifetime = lifetime
        self.limit = limit
        self.sharedThreads = sharedThreads
        lanes = BackgroundLane.allCases.map { _ in Lane() }
    }

    /// Nothing waits, and nothing runs.
    package var isIdle: Bool { count == 0 }

    package func submit(to lane: BackgroundLane, _ job: @escaping @Sendable () -> Void) -> Bool {
        if count >= limit { return false }
        count += 1
        let isBusy = agenda.chance(percent: Self.busyPercent)
        let delay = agenda.choose(isBusy ? Self.busyLatency : Self.latency)
        agenda.after(microseconds: delay) { [self] in
            let index = sharedThreads == nil ? lane.rawValue : 0
            let begin: Agenda.Job = { [self] in self.begin(job, of: lane, index) }
            if lanes[index].running < sharedThreads ?? lane.threadCount {
                lanes[index].running += 1
                begin()
            } else {
                lanes[index].waiting.append(begin)
            }
        }
        return true
    }

    package func finishedCount(of lane: BackgroundLane) -> Int {
        lanes[sharedThreads == nil ? lane.rawValue : 0].finished
    }

    /// No job of the lane begins until `resume`, as if its threads were blocked.
    func stall(_ lane: BackgroundLane) { stalled = (lane, []) }

    func resume() { for job in stalled.take()?.jobs ?? [] { agenda.after(microseconds: 0, job) } }

    private func begin(_ job: @escaping Agenda.Job, of lane: BackgroundLane, _ index: Int) {
        if stalled?.lane == lane {
            stalled?.jobs.append { [self] in begin(job, of: lane, index) }
            return
        }
        if lifetime.diskHang.isActive,
            ![.producing, .coordinating, .requests, .lookup].contains(lane)
        {
            return lifetime.diskHang.wait { [self] in begin(job, of: lane, index) }
        }
        if lane == .cleaning { beginInParts(job, index) } else { run(job, of: lane, index) }
    }

    private func run(_ job: @escaping Agenda.Job, of lane: BackgroundLane, _ index: Int) {
        if let time = lifetime.resumption(at: agenda.now) {
            agenda.at(time) { [self] in run(job, of: lane, index) }
            return
        }
        let end = lifetime.perform(on: agenda.clock, in: lane) {
            if !lifetime.hasEnded { job() }
        } ifItSleeps: { [self] in
            ended(index)
        }
        guard let end else { return }
        if lifetime.diskHang.takeStall() {
            return lifetime.diskHang.wait { [self] in ended(index) }
        }
        agenda.at(min(end, agenda.now.adding(milliseconds: Self.longestJob))) { [self] in
            ended(index)
        }
    }

    private func beginInParts(_ job: @escaping Agenda.Job, _ lane: Int) {
        if lifetime.hasEnded { return ended(lane) }
        let thread = SimulatedThread(agenda.clock, job)
        sleepers.append(thread)
        thread.run(on: agenda, lifetime) { [self] in
            sleepers.removeAll { $0 === thread }
            ended(lane)
        }
    }

    /// A thread of the lane is free.
    private func ended(_ lane: Int) {
        count -= 1
        lanes[lane].finished += 1
        if let next = lanes[lane].waiting.popFirst() { return next() }
        lanes[lane].running -= 1
    }

    /// The process has ended, and its disk fails: no thread is left in the middle of a job.
    func finish() {
        for thread in sleepers { thread.finish() }
        (sleepers, stalled) = ([], nil)
    }
}
