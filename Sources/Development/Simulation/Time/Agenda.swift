package import ApusNetworking
package import ApusPrimitives
internal import Synchronization

/// What is to happen, by virtual time.
///
/// One thread at a time runs it: it takes out what comes first, moves the clock to its time, and runs it.
/// What has one time happens in the order of its scheduling; who wants it otherwise adds a delay of
/// the seed's choice. Time that nothing happens in costs nothing. What a thread does takes time, but
/// only its own (`SimulatedClock.onOwnTime`): others go on meanwhile.
///
/// Everything that is simulated hangs on one agenda, so its seed and what was asked of it decide
/// every run; `fingerprint` tells two runs apart.
package final class Agenda: Sendable {
    package typealias Job = @Sendable () -> Void

    fileprivate struct State {
        var jobs = TimerHeap()
        var random: SeededRandom
        var fingerprint: UInt64 = 0xcbf2_9ce4_8422_2325
        var steps = 0
        var largestAllocation: UInt64 = 0
    }
    private let state: Mutex<State>
    package let clock: SimulatedClock
    /// Runs the jobs if threads are interleaved.
    let relay: Relay?

    package init(
        seed: UInt64, clock: SimulatedClock = SimulatedClock(), isInterleaved: Bool = false
    ) {
        HeldLocks.startChecking()
        self.clock = clock
        relay = isInterleaved ? Relay() : nil
        state = Mutex(State(random: SeededRandom(seed: seed)))
    }

    package var now: MonotonicTime { clock.monotonic() }

    /// How much has happened.
    package var stepCount: Int { state.withLock { $0.steps } }

    /// Of all that happened, when and how much of it was noted.
    package var fingerprint: UInt64 { state.withLock { $0.fingerprint } }

    /// Puts something that happened into the fingerprint.
    package func note(_ word: UInt64) { state.withLock { $0.mix(word) } }

    /// The most bytes that one turn of a loop has asked for in `LargeAllocations`. It varies a little from run to
    /// run, so nothing that happens may depend on it.
    var largestAllocation: UInt64 { state.withLock { $0.largestAllocation } }

    func turnAllocated(_ bytes: UInt64) {
        if bytes > 0 { state.withLock { $0.largestAllocation = max($0.largestAllocation, bytes) } }
    }

    /// The seed's next number from 0 to `bound - 1`.
    package func choose(below bound: Int) -> Int { state.withLock { $0.random.below(bound) } }

    /// A delay of the seed's choice.
    package func choose(_ range: ClosedRange<Int64>) -> Int64 {
        range.lowerBound + Int64(choose(below: Int(range.upperBound - range.lowerBound) + 1))
    }

    /// True `percent` times of a hundred.
    package func chance(percent: Int) -> Bool { choose(below: 100) < percent }

    // MARK: Scheduling

    /// Runs `job` at `time`, or at once when that is past.
    @discardableResult
    package func at(_ time: MonotonicTime, _ job: @escaping Job) -> TimerToken {
        let time = max(time, now)
        return state.withLock { $0.jobs.schedule(at: time, job) }
    }

    @discardableResult
    package func after(microseconds: Int64, _ job: @escaping Job) -> TimerToken {
        at(now.adding(microseconds: microseconds), job)
    }

    @discardableResult
    package func after(milliseconds: Int64, _ job: @escaping Job) -> TimerToken {
        at(now.adding(milliseconds: milliseconds), job)
    }

    package func cancel(_ token: TimerToken) { _ = state.withLock { $0.jobs.cancel(token) } }

    /// Forgets everything that was to happen, and with it whoever waited for it: nothing runs on the
    /// agenda any more.
    package func abandon() {
        // Let go of after the lock, for who goes may cancel what it scheduled.
        let forgotten = state.withLock { state in
            defer { state.jobs = TimerHeap() }
            return state.jobs
        }
        withExtendedLifetime(forgotten) {}
        relay?.close()
    }

    // MARK: Running

    /// Takes out the next job and moves the clock to its time, unless that is after `limit`.
    package func next(before limit: MonotonicTime) -> Job? {
        let due = state.withLock { state -> (MonotonicTime, Job)? in
            guard let time = state.jobs.nextDeadline(), time <= limit,
                let job = state.jobs.popDue(at: time)
            else { return nil }
            state.steps += 1
            state.mix(UInt64(bitPattern: time.nanoseconds))
            return (time, job)
        }
        guard let (time, job) = due else { return nil }
        clock.advance(to: time)
        return job
    }

    /// Lets happen what does until `isDone`, or until `limit`, where the clock then stands. Returns
    /// whether it is done.
    ///
    /// May be called by something that happens: what it waits for then happens inside of it. That is not
    /// possible if threads are interleaved.
    @discardableResult
    package func run(until limit: MonotonicTime, or isDone: () -> Bool = { false }) -> Bool {
        var result = true
        func nextJob() -> Job? {
            if isDone() { return nil }
            if let job = next(before: limit) { return job }
            clock.advance(to: limit)
            result = isDone()
            return nil
        }
        if let relay { relay.drive(nextJob) } else { while let job = nextJob() { job() } }
        return result
    }
}

extension Agenda.State {
    fileprivate mutating func mix(_ word: UInt64) {
        fingerprint = (fingerprint ^ word) &* 0x0000_0100_0000_01b3
        fingerprint ^= fingerprint >> 29
    }
}
