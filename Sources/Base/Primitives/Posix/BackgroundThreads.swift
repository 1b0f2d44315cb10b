internal import Dispatch
internal import Synchronization

/// Background work on threads of this machine. Each lane has its own, which are started when first
/// needed and kept: a lane that nobody uses has none.
///
/// When the last reference goes, what waits is still run, and then the threads end.
public final class BackgroundThreads: BackgroundWork {
    /// By the raw values of `BackgroundLane`.
    private let lanes: [Lane]

    /// - Parameter limit: jobs that may wait or run at once in each lane; one more is refused.
    public init(limit: Int = 4096) {
        lanes = BackgroundLane.allCases.map { Lane($0, limit: limit) }
    }

    deinit { for lane in lanes { lane.end() } }

    public func submit(to lane: BackgroundLane, _ job: @escaping @Sendable () -> Void) -> Bool {
        lanes[lane.rawValue].submit(job)
    }

    public func width(of lane: BackgroundLane) -> Int { lanes[lane.rawValue].width }

    public func widen(_ lane: BackgroundLane, to threadCount: Int) {
        lanes[lane.rawValue].widen(to: threadCount)
    }

    /// As many at a time as there are processors; the jobs of `submit` do not count.
    public func concurrently(_ count: Int, _ body: @Sendable (Int) -> Void) {
        if count == 1 { return body(0) }
        // Dispatch does not know the control group's CPU quota.
        let next = Atomic(0)
        DispatchQueue.concurrentPerform(iterations: min(count, PosixProcess.processorCount)) { _ in
            while case let number = next.add(1, ordering: .relaxed).oldValue, number < count {
                body(number)
            }
        }
    }
}

extension BackgroundThreads: CountingBackgroundWork {
    package func finishedCount(of lane: BackgroundLane) -> Int {
        lanes[lane.rawValue].finishedCount
    }
}

/// The threads of one lane, and what waits for them.
///
/// `work` is signalled once for each job, and in the end once for each thread. A thread sleeps until
/// there is a signal, and takes the oldest job; where there is none, it ends.
private final class Lane: Sendable {
    private struct State {
        var jobs = Queue<@Sendable () -> Void>()
        var threads = 0
        var width: Int
        /// Jobs that run.
        var running = 0
        var finished = 0
    }
    private let state: Mutex<State>
    private let work = DispatchSemaphore(value: 0)
    private let lane: BackgroundLane
    private let limit: Int

    init(_ lane: BackgroundLane, limit: Int) {
        self.lane = lane
        self.limit = limit
        state = Mutex(State(width: lane.threadCount))
    }

    var width: Int { state.withLock { $0.width } }

    func widen(to threadCount: Int) { state.withLock { $0.width = max($0.width, threadCount) } }

    var finishedCount: Int { state.withLock { $0.finished } }

    func submit(_ job: @escaping @Sendable () -> Void) -> Bool {
        let isTaken = state.withLock { state in
            guard state.jobs.count + state.running < limit else { return false }
            let idle = state.threads - state.running
            if state.jobs.count >= idle, state.threads < state.width {
                // Under the lock, which is held so long a few times in the life of a lane.
                if startThread() {
                    state.threads += 1
                } else if state.threads == 0 {
                    return false
                }
            }
            state.jobs.append(job)
            return true
        }
        if isTaken { work.signal() }
        return isTaken
    }

    func end() {
        for _ in 0..<state.withLock({ $0.threads }) { work.signal() }
    }

    private func startThread() -> Bool {
        do throws(PosixThread.Refused) {
            try PosixThread(name: lane.name) {
                PosixThread.yieldToOthers(by: self.lane.niceness)
                self.run()
            }.detach()
            return true
        } catch {
            return false
        }
    }

    private func run() {
        while runNext() {}
    }

    /// Returns false when there is nothing to run, and never will be.
    private func runNext() -> Bool {
        work.wait()
        let next = state.withLock { state in
            let job = state.jobs.popFirst()
            if job != nil { state.running += 1 }
            return job
        }
        guard let next else { return false }
        next()
        state.withLock { state in
            state.running -= 1
            state.finished += 1
        }
        return true
    }
}

extension BackgroundLane {
    /// What its threads are called.
    fileprivate var name: String {
        switch self {
        case .quorum: "quorum"
        case .publication: "publication"
        case .durability: "durability"
        case .producing: "producing"
        case .requests: "requests"
        case .loading: "loading"
        case .maintenance: "maintenance"
        case .cleaning: "cleaning"
        case .lookup: "lookup"
        case .probing: "probing"
        case .syncing: "syncing"
        case .archiving: "archiving"
        case .objects: "objects"
        case .coordinating: "coordinating"
        case .writeBack: "write-back"
        }
    }
}
