package import ApusPrimitives
internal import Synchronization

/// Time that stands still until somebody moves it.
///
/// The threads of a simulated process run one after another, and each has its own time while it does
/// (`onOwnTime`): what takes one of them long holds up nobody else.
package final class SimulatedClock: Clock {
    package static let start: Int64 = 1_700_000_000_000
    private static let startNanoseconds: Int64 = 1_000_000_000
    /// Nanoseconds.
    private let elapsed = Atomic<Int64>(0)
    /// Milliseconds that the wall clock has jumped.
    private let jumped = Atomic<Int64>(0)
    private let isSomebodysOwn = Atomic<Bool>(false)
    /// `elapsed` when the running thread began.
    private let ownStart = Atomic<Int64>(0)
    /// `elapsed` when the last slow hand-over arrives.
    private let slowHandOver = Atomic<Int64>(0)
    private let sleeping = Mutex<SimulatedThread?>(nil)

    package init() {}

    package func monotonic() -> MonotonicTime {
        MonotonicTime(nanoseconds: Self.startNanoseconds + elapsed.load(ordering: .relaxed))
    }

    package func wall() -> Timestamp {
        let passed = elapsed.load(ordering: .relaxed) / 1_000_000
        return Timestamp(Self.start + passed + jumped.load(ordering: .relaxed))
    }

    package func advance(milliseconds: Int64) { advance(nanoseconds: milliseconds * 1_000_000) }

    func advance(nanoseconds: Int64) { elapsed.add(nanoseconds, ordering: .relaxed) }

    /// Moves on to `time`, unless that is past.
    package func advance(to time: MonotonicTime) {
        let wanted = time.nanoseconds - Self.startNanoseconds
        if wanted > elapsed.load(ordering: .relaxed) { elapsed.store(wanted, ordering: .relaxed) }
    }

    /// Sets the wall clock, and nothing else, forward or back.
    package func jump(milliseconds: Int64) { jumped.add(milliseconds, ordering: .relaxed) }

    /// Others go on meanwhile, where the caller is a thread that can sleep.
    package func pause(milliseconds: Int64) {
        guard let sleeper else { return advance(milliseconds: milliseconds) }
        sleeper.sleep(until: monotonic().adding(milliseconds: milliseconds))
    }

    /// Lets others get as far as the caller is, where that is a thread that can sleep. To be called before
    /// what it does shows outside.
    func waitForOthers() { sleeper?.sleep(until: monotonic()) }

    /// The thread that runs, where it can sleep.
    var sleeper: SimulatedThread? {
        get { sleeping.withLock { $0 } }
        set { sleeping.withLock { $0 = newValue } }
    }

    // MARK: Threads

    /// A thread runs that has a time of its own.
    var isOwnTime: Bool { isSomebodysOwn.load(ordering: .relaxed) }

    /// By how much the running thread is ahead of the others.
    var leadMilliseconds: Int64 {
        (elapsed.load(ordering: .relaxed) - ownStart.load(ordering: .relaxed)) / 1_000_000
    }

    /// Runs what one thread does. Afterwards it is as late as before. Returns when the thread was
    /// done, by its own time.
    func onOwnTime(_ body: () -> Void) -> MonotonicTime {
        beginOwnTime()
        body()
        return endOwnTime()
    }

    /// The running thread hands a job to another. A thread that runs whole has done all its work when it
    /// began, such as taking a partition's waiters, but its jobs arrive by its own time. A real thread takes
    /// the waiters and wakes them at one moment, so a long gap between the two is no fault of the server.
    func noteHandOver() {
        let now = elapsed.load(ordering: .relaxed)
        if leadMilliseconds < 1000 { return }
        slowHandOver.store(max(now, slowHandOver.load(ordering: .relaxed)), ordering: .relaxed)
    }

    /// By when all jobs arrive that a thread handed over a second or more after it began.
    var arrivalOfSlowHandOvers: MonotonicTime {
        MonotonicTime(nanoseconds: Self.startNanoseconds + slowHandOver.load(ordering: .relaxed))
    }

    /// The two halves of `onOwnTime`, for a thread that may stop in the middle.
    func beginOwnTime() {
        precondition(!isOwnTime, "a simulated thread runs inside another")
        ownStart.store(elapsed.load(ordering: .relaxed), ordering: .relaxed)
        isSomebodysOwn.store(true, ordering: .relaxed)
    }

    func endOwnTime() -> MonotonicTime {
        isSomebodysOwn.store(false, ordering: .relaxed)
        defer { elapsed.store(ownStart.load(ordering: .relaxed), ordering: .relaxed) }
        return monotonic()
    }
}
