package import ApusPrimitives
internal import Synchronization

/// A period of an owner's life, such as one leadership or one connection. The timers, requests and background jobs
/// of that period start in its scope, and none of them calls back after it has ended.
///
/// States: *open*; *ended*, for good. A new period gets a new scope. Releasing a scope does not end it.
///
/// Every result is delivered on `loop`, so the closures that receive it need not be `Sendable`.
/// Members are for the loop only, unless their comment says otherwise.
package final class Scope: Sendable {
    private final class Members {
        var lastTimer = 0
        var timers: [Int: TimerToken] = [:]
        var children: [ObjectIdentifier: Scope] = [:]
        weak var parent: Scope?
    }

    package let loop: any EventLoop
    private let hasEnded = Atomic(false)
    private let members: LoopBound<Members>

    /// From any thread.
    package init(on loop: any EventLoop) {
        self.loop = loop
        members = LoopBound(Members(), on: loop)
    }

    /// From any thread, but off the loop the scope may end right after the check.
    package var isOpen: Bool { !hasEnded.load(ordering: .relaxed) }

    /// A scope that ends with this one at the latest. This one keeps it until then, so end it when it is replaced.
    package func makeChild() -> Scope {
        let child = Scope(on: loop)
        if isOpen {
            child.members.value.parent = self
            members.value.children[ObjectIdentifier(child)] = child
        } else {
            child.end()
        }
        return child
    }

    /// Cancels the timers, ends the children, and drops every result that is still to come. Idempotent.
    package func end() {
        let members = members.value
        if hasEnded.exchange(true, ordering: .relaxed) { return }
        members.parent?.members.value.children[ObjectIdentifier(self)] = nil
        for token in exchange(&members.timers, with: [:]).values { loop.cancel(token) }
        for child in exchange(&members.children, with: [:]).values { child.end() }
    }

    // MARK: Timers

    /// Runs `job` at `deadline`, unless the scope ends first. To cancel or move a single timer, use an `Alarm`.
    package func schedule(at deadline: MonotonicTime, _ job: @escaping () -> Void) {
        _ = startTimer(at: deadline, job)
    }

    package func schedule(after milliseconds: Int64, _ job: @escaping () -> Void) {
        schedule(at: loop.now.adding(milliseconds: milliseconds), job)
    }

    /// Returns the number for `cancelTimer`, or nil if the scope has ended.
    func startTimer(at deadline: MonotonicTime, _ job: @escaping () -> Void) -> Int? {
        let members = members.value
        guard isOpen else { return nil }
        members.lastTimer += 1
        let (number, job) = (members.lastTimer, LoopBound(job, alreadyOn: loop))
        members.timers[number] = loop.schedule(at: deadline) { [self] in
            self.members.value.timers[number] = nil
            job.value()
        }
        return number
    }

    func cancelTimer(_ number: Int) {
        if let token = members.value.timers.removeValue(forKey: number) { loop.cancel(token) }
    }

    // MARK: Results

    /// Queues `job` for the loop, where it runs if the scope is still open. From any thread.
    package func execute(_ job: @escaping @Sendable () -> Void) {
        loop.execute { [self] in if isOpen { job() } }
    }

    /// A completion handler that any thread may call. It queues the result for the loop, so `deliver` never runs
    /// inside the call that caused it.
    ///
    /// - Parameter late: gets the result instead, on the loop, if the scope has ended by then.
    package func callback<Value: Sendable>(
        _ deliver: @escaping (Value) -> Void, late: ((Value) -> Void)? = nil
    ) -> @Sendable (Value) -> Void {
        let handler = LoopBound(whileOpen(deliver, late: late), alreadyOn: loop)
        return { value in handler.execute { $0(value) } }
    }

    /// As `callback`, for a signal without a value.
    package func signal(_ deliver: @escaping () -> Void) -> @Sendable () -> Void {
        let handler = callback { (_: Void) in deliver() }
        return { handler(()) }
    }

    /// As `callback`, for a source that queues its results on this loop itself, such as a `PeerLink`.
    package func whileOpen<Value>(
        _ deliver: @escaping (Value) -> Void, late: ((Value) -> Void)? = nil
    ) -> (Value) -> Void {
        { [self] value in if isOpen { deliver(value) } else { late?(value) } }
    }

    /// Runs `job` on a background thread, and delivers its result as `callback` does. A job that has been accepted
    /// runs even if the scope ends.
    ///
    /// Returns false, and calls nothing, if the lane is full.
    package func submit<Value: Sendable>(
        to lane: BackgroundLane, of background: any BackgroundWork,
        _ job: @escaping @Sendable () -> Value, then deliver: @escaping (Value) -> Void,
        late: ((Value) -> Void)? = nil
    ) -> Bool {
        let done = callback(deliver, late: late)
        return background.submit(to: lane) { done(job()) }
    }
}
