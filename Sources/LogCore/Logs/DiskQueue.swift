internal import ApusPrimitives
internal import Dispatch

/// Where the async forms do their disk work: on threads of the store's own.
///
/// Jobs begin in the order of their submission, at most `width` at a time. Each job that waits is a
/// suspended call, so the queue is never longer than there are tasks.
///
/// A thread here is a serial queue of Dispatch, which gets a thread of its own while it has work.
/// The jobs of a concurrent queue would share a few threads with Swift's tasks, and a disk that is
/// slow would stop those, too.
package final class DiskQueue: Sendable {
    /// Does the work, and returns what resumes the call that waits for it. So the job, and the store
    /// that it holds, is gone when that call goes on, which may want to open the directory again.
    private typealias Job = @Sendable () -> (@Sendable () -> Void)

    private struct State: Sendable {
        /// Threads without a job.
        var idle: [DispatchQueue] = []
        /// All threads that were made.
        var threadCount = 0
        /// The jobs from `head` on; those before it have begun.
        var waiting: [Job?] = []
        var head = 0
        /// Calls that wait for something slower than the disk.
        var blocked = 0
        var isInline = false
        var turns = Turns<ObjectIdentifier, Job>()

        /// How many more jobs may run now.
        func room(width: Int) -> Int { width + min(blocked, 64) - (threadCount - idle.count) }

        /// A thread to wake for a new job; nil where all are at work and get to it.
        mutating func idleThread(width: Int) -> DispatchQueue? {
            guard room(width: width) > 0 else { return nil }
            if let thread = idle.popLast() { return thread }
            threadCount += 1
            return DispatchQueue(label: "apus.store.\(threadCount)")
        }

        mutating func next() -> Job? {
            guard head < waiting.count else {
                waiting = []
                head = 0
                return nil
            }
            if head >= 256, head * 2 >= waiting.count {
                waiting.removeFirst(head)
                head = 0
            }
            let job = waiting[head]
            waiting[head] = nil
            head += 1
            return job
        }
    }

    private let state = Guarded(State())
    private let width: Int

    /// - Parameter width: how many jobs run at once; 1 at least.
    package init(width: Int) { self.width = min(max(width, 1), 1 << 20) }

    /// From now on each job runs on the thread that submits it, as a simulation needs.
    func runInline() { state.withLock { $0.isInline = true } }

    /// Runs `body` on one of the threads. It is not cut short when the task is cancelled.
    package func run<Success: Sendable>(
        _ body: @escaping @Sendable () throws -> Success
    ) async throws -> Success {
        try await withCheckedThrowingContinuation { continuation in
            submit {
                let result = Result { try body() }
                return { continuation.resume(with: result) }
            }
        }
    }

    /// Runs `prepare` like any job, and then `body` after the bodies of all earlier calls in one of the lanes.
    ///
    /// - Parameter finish: runs after `body` on the same thread, but only if the queue has nothing else to do, and
    ///   has threads for what comes meanwhile.
    nonisolated(nonsending) func run<Prepared: Sendable, Success: Sendable>(
        inOrderOf lanes: [ObjectIdentifier],
        preparing prepare: @escaping @Sendable () throws -> Prepared,
        _ body: @escaping @Sendable (Prepared) throws -> Success,
        whenAlone finish: @escaping @Sendable (Success) throws -> Success = { $0 }
    ) async throws -> Success {
        let turn = state.withLock { $0.turns.take(in: lanes) }
        return try await withCheckedThrowingContinuation { continuation in
            submit { [self] in
                let prepared = Result { try prepare() }
                let job: Job = { [self] in
                    let result = Result { try body(prepared.get()) }
                    let isAlone = advance { $0.end(turn) }
                    let last = isAlone ? Result { try finish(result.get()) } : result
                    return { continuation.resume(with: last) }
                }
                advance { $0.begin(turn, with: job).map { [$0] } ?? [] }
                return {}
            }
        }
    }

    /// Queues the jobs whose turn has come. The caller is a job, so its thread will get to them.
    ///
    /// - Returns: whether the caller is alone, as `whenAlone` means it.
    @discardableResult
    private func advance(_ step: (inout Turns<ObjectIdentifier, Job>) -> [Job]) -> Bool {
        let (inline, isAlone) = state.withLock { state -> ([Job], Bool) in
            let jobs = step(&state.turns)
            if state.isInline { return (jobs, false) }
            for job in jobs { state.waiting.append(job) }
            let isIdle = state.turns.isEmpty && state.head == state.waiting.count
            return ([], isIdle && width > 1 && state.threadCount - state.idle.count == 1)
        }
        for job in inline { job()() }
        return isAlone
    }

    /// Lets one more job run until `narrow`, so that a call which waits for the archive holds up no other.
    func widen() {
        let thread = state.withLock { state in
            state.blocked += 1
            return state.head < state.waiting.count ? state.idleThread(width: width) : nil
        }
        if let thread { thread.async { self.work(on: thread) } }
    }

    func narrow() { state.withLock { $0.blocked -= 1 } }

    private func submit(_ job: @escaping Job) {
        let (isInline, thread) = state.withLock { state -> (Bool, DispatchQueue?) in
            if state.isInline { return (true, nil) }
            state.waiting.append(job)
            return (false, state.idleThread(width: width))
        }
        if isInline { return job()() }
        if let thread { thread.async { self.work(on: thread) } }
    }

    private func work(on thread: DispatchQueue) {
        while let resume = runNext(on: thread) { resume() }
    }

    private func runNext(on thread: DispatchQueue) -> (@Sendable () -> Void)? {
        let job = state.withLock { state in
            let job = state.room(width: width) < 0 ? nil : state.next()
            if job == nil { state.idle.append(thread) }
            return job
        }
        return job?()
    }
}
