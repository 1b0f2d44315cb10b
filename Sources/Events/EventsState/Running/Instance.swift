internal import ApusEvents
internal import ApusPrimitives
internal import Synchronization

/// What the tasks of one instance share. The *sender* appends the calls, the `Follower` applies the log, the `Snapshotter` works
/// on checkpoints, and the *clock* ends calls that are late.
///
/// States: *loading*; *running*; *stopped*, for good, once `calls` has a failure.
final class Instance<State: ReplicatedState>: Sendable {
    typealias Calls = CallQueue<State.Output, CheckedContinuation<Outcome<State.Output>, Never>>

    struct Progress: Sendable {
        var hasLoaded = false
        /// Rises whenever the state may have changed.
        var changes = 0
        var failure: EventLogError?
    }

    private static var tickMilliseconds: Int64 { 250 }

    let topics: StateTopics
    let options: ReplicatedStateOptions
    let writer: UInt64
    /// Only the follower changes it.
    let machine: Mutex<StateMachine<State>>
    let progress = Watched(Progress())
    private let calls: Watched<Calls>
    private let lastCall = Atomic(0)

    var runtime: EventRuntime { topics.runtime }
    var timeout: Int64 { options.timeout.wholeMilliseconds }

    init(_ state: State, topics: StateTopics, options: ReplicatedStateOptions) {
        self.topics = topics
        self.options = options
        writer = topics.runtime.world.random.next() | 1
        machine = Mutex(StateMachine(state, topic: topics.commands))
        calls = Watched(Calls(name: topics.name, writer: writer, idLimit: options.rememberedIDs))
    }

    /// Returns when the entry has come back in the log. Without one, it is the barrier of a read.
    @discardableResult
    nonisolated(nonsending) func call(
        _ entry: Entry?, command: Bytes = .empty, within milliseconds: Int64? = nil
    ) async throws -> Outcome<State.Output> {
        let bytes = try entry?.encoded(command: command)
        let id = lastCall.add(1, ordering: .relaxed).newValue
        let deadline = runtime.now.adding(milliseconds: milliseconds ?? timeout)
        let outcome = await withTaskCancellationHandler {
            await withCheckedContinuation { waiter in
                let call = Calls.Call(
                    entry: bytes, isRepeatable: entry?.isRepeatable ?? true, deadline: deadline,
                    waiter: waiter)
                changeCalls { calls in
                    Task.isCancelled
                        ? [(waiter, .failed(CancellationError()))] : calls.add(call, id: id)
                }
            }
        } onCancel: {
            changeCalls { $0.cancel(id) }
        }
        if case .failed(let error) = outcome { throw error }
        return outcome
    }

    /// Returns when the instance has all that was committed before. It waits for as long as the replay gets on.
    func catchUp() async throws {
        while true {
            let before = machine.withLock { $0.ledger.position }
            do {
                try await call(nil)
                return
            } catch let error as EventLogError where error.kind == .unavailable {
                if machine.withLock({ $0.ledger.position }) == before { throw error }
            }
        }
    }

    /// Resumes the calls that the change ends.
    func changeCalls(_ change: (inout Calls) -> Calls.Endings) {
        for (waiter, outcome) in calls.update(change) { waiter.resume(returning: outcome) }
    }

    /// Throws if the instance has stopped, because its state may be wrong then.
    func inspect<Value: Sendable>(_ body: (State) throws -> Value) throws -> Value {
        if let failure = progress.value.failure { throw failure }
        return try machine.withLock { try body($0.state) }
    }

    /// The first reason counts.
    func stop(_ error: EventLogError) {
        let isNews = progress.update { progress in
            defer { progress.failure = progress.failure ?? error }
            return progress.failure == nil && progress.hasLoaded
        }
        if isNews, error.kind != .closed {
            topics.backend.reportLoss("this instance of \(topics.name) has stopped: \(error)")
        }
        changeCalls { $0.stop(error) }
    }

    func runSender() async throws {
        while true {
            let taken = try await calls.wait { calls -> CommandBatch?? in
                calls.takePause() ? .some(nil) : calls.takeBatch(now: runtime.now).map { .some($0) }
            }
            guard let batch = taken else {
                try await runtime.sleep(milliseconds: 1)
                continue
            }
            var failure: EventLogError?
            do { try await topics.append([batch.encoded], to: topics.commands) } catch let error
                as EventLogError
            {
                failure = error
            }
            changeCalls { $0.appended(batch, error: failure, now: runtime.now) }
        }
    }

    /// Each tick also lets the sender see that a retry is due.
    func runClock() async throws {
        while true {
            try await runtime.sleep(milliseconds: Self.tickMilliseconds)
            changeCalls { $0.expire(now: runtime.now) }
        }
    }
}
