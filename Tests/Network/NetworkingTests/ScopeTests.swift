internal import ApusNetworking
internal import ApusPrimitives
internal import Synchronization
internal import Testing

/// A loop that the test turns by hand.
private final class ManualLoop: EventLoop {
    private struct Job {
        let number: UInt64
        let due: MonotonicTime
        let run: @Sendable () -> Void
    }

    private let state = Mutex((now: MonotonicTime(nanoseconds: 0), last: UInt64(0), jobs: [Job]()))

    var now: MonotonicTime { state.withLock { $0.now } }
    var isCurrent: Bool { true }
    var jobCount: Int { state.withLock { $0.jobs.count } }

    func execute(_ job: @escaping @Sendable () -> Void) { _ = schedule(at: now, job) }

    func schedule(at deadline: MonotonicTime, _ job: @escaping @Sendable () -> Void) -> TimerToken {
        state.withLock { state in
            state.last += 1
            state.jobs.append(Job(number: state.last, due: deadline, run: job))
            return TimerToken(rawValue: state.last)
        }
    }

    func cancel(_ token: TimerToken) {
        state.withLock { $0.jobs.removeAll { $0.number == token.rawValue } }
    }

    /// Lets time pass, and runs what is due.
    func run(milliseconds: Int64 = 0) {
        state.withLock { $0.now = $0.now.adding(milliseconds: milliseconds) }
        while let job = nextDue() { job.run() }
    }

    private func nextDue() -> Job? {
        state.withLock { state in
            let now = state.now
            guard let index = state.jobs.firstIndex(where: { $0.due <= now }) else { return nil }
            return state.jobs.remove(at: index)
        }
    }
}

/// Runs each job at once, or refuses it.
private struct InlineWork: BackgroundWork {
    let isFull: Bool

    func submit(to _: BackgroundLane, _ job: @escaping @Sendable () -> Void) -> Bool {
        if !isFull { job() }
        return !isFull
    }
}

@Suite("Scopes, alarms and state that is bound to a loop")
struct ScopeTests {
    private let loop = ManualLoop()

    @Test("a result is queued, and goes to the late handler if the scope ends before its delivery")
    func results() {
        let scope = Scope(on: loop)
        var events: [String] = []
        let callback: @Sendable (Int) -> Void = scope.callback {
            events.append("got \($0)")
        } late: {
            events.append("late \($0)")
        }
        callback(1)
        #expect(events.isEmpty)
        loop.run()
        callback(2)
        scope.execute { Issue.record("a job ran after the end") }
        scope.end()
        loop.run()
        #expect(events == ["got 1", "late 2"])
    }

    @Test("a background job's result is queued, and a refused job calls nothing")
    func jobs() {
        let scope = Scope(on: loop)
        var results: [Int] = []
        let accepted = [false, true].map { isFull in
            scope.submit(
                to: .loading, of: InlineWork(isFull: isFull), { 7 }, then: { results.append($0) })
        }
        #expect(accepted == [true, false] && results.isEmpty)
        loop.run()
        #expect(results == [7])
    }

    @Test("the end cancels the timers of a scope and of its children, and allows no new ones")
    func ending() {
        let scope = Scope(on: loop)
        let child = scope.makeChild()
        var fired: [Int] = []
        scope.schedule(after: 1) { fired.append(1) }
        scope.schedule(after: 5) { fired.append(2) }
        child.schedule(after: 5) { fired.append(3) }
        loop.run(milliseconds: 1)
        scope.end()
        scope.schedule(after: 1) { fired.append(4) }
        #expect(fired == [1] && loop.jobCount == 0)
        #expect(!child.isOpen && !scope.makeChild().isOpen)
    }

    @Test("a child that ends is released, and leaves its parent open")
    func children() {
        let scope = Scope(on: loop)
        var child: Scope? = scope.makeChild()
        weak let released = child
        child?.end()
        child = nil
        #expect(released == nil && scope.isOpen)
    }

    @Test("an alarm holds one job, which can be moved, kept or cancelled")
    func alarms() {
        let alarm = Alarm(in: Scope(on: loop))
        var fired: [String] = []
        alarm.set(after: 1) { fired.append("replaced") }
        alarm.set(after: 10) { fired.append("moved") }
        alarm.set(noLaterThan: loop.now.adding(milliseconds: 5)) {
            fired.append("kept")
            #expect(!alarm.isSet)
            alarm.set(after: 1) { fired.append("cancelled") }
        }
        alarm.set(noLaterThan: loop.now.adding(milliseconds: 7)) { fired.append("later") }
        loop.run(milliseconds: 5)
        #expect(alarm.isSet)
        alarm.cancel()
        loop.run(milliseconds: 100)
        #expect(fired == ["kept"] && !alarm.isSet)
    }

    @Test("bound state is reached from another thread by a job")
    func bound() throws {
        final class Counter { var count = 0 }
        let fixture = try Fixture { _, _ in }
        let counter = LoopBound(Counter(), on: fixture.group.loops[0])
        let counts = Inbox<Int>()
        counter.execute { $0.count += 1 }
        counter.execute { _ in counts.add(counter.value.count) }
        #expect(try counts.next() == 1)
    }
}
