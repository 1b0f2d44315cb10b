internal import ApusPrimitives
internal import Synchronization

/// Runs a `ShareMachine` against a cluster, with a task for each request. For any thread. The machine
/// is stepped under a lock, and its effects are carried out after the lock is released.
final class ShareConsumer: Sendable {
    private struct State {
        var machine: ShareMachine
        /// Finished when `start` has reason to ask again.
        var news: Promise<Void>?
        /// The earliest timer that is set.
        var timer = MonotonicTime.never
        /// The codecs' asynchronous step has failed for longer than `outageTimeout`.
        var preparationFailure: (any Error)?
    }

    let settings: ConsumerSettings
    private let cluster: Cluster
    private let group: String
    private let state: Mutex<State>
    private let requests: ConsumerRequests
    private let tasks: TaskSet
    private let closed = Promise<Void>()
    private let report: @Sendable (KafkaEvent) -> Void

    /// Begins to join. The caller must `close` it.
    init(
        _ machine: ShareMachine, _ cluster: Cluster,
        report: @escaping @Sendable (KafkaEvent) -> Void
    ) {
        (self.cluster, self.report, group) = (cluster, report, machine.group.id)
        settings = machine.settings
        state = Mutex(State(machine: machine))
        requests = ConsumerRequests(cluster)
        tasks = TaskSet(on: cluster.executor)
        handle(.timer)
    }

    /// Waits until handlers are free and there are records for them. Each must be given to `finish`.
    ///
    /// - Returns: no records if `deadline` comes first. For one task at a time.
    func start(by deadline: MonotonicTime? = nil) async throws -> [Loan] {
        while true {
            try Task.checkCancellation()
            let news = Promise<Void>()
            let (loans, failure) = step { state, now in
                let loans = state.machine.start(now: now)
                state.news = loans.isEmpty ? news : nil
                let failure: (any Error)? = state.machine.failure.map { KafkaError(.other($0)) }
                return (loans, failure ?? state.preparationFailure)
            }
            var count = loans.count
            requests.meters.countRecords(&count)
            if !loans.isEmpty { return loans }
            if let failure { throw failure }
            do {
                let end = deadline ?? .never
                if try await cluster.timers.wait(for: news, until: end) == nil { return [] }
            } catch {
                throw KafkaError.wrapping(error)
            }
        }
    }

    /// Waits until the codecs can decode a record. Returns false if the member stops first.
    func prepare(_ loan: Loan, with preparation: PreparationAttempts?) async -> Bool {
        while let preparation, !preparation.isReady(loan.record) {
            do { try await preparation.attempt(loan.record) } catch {
                let news = step { state, _ in
                    state.preparationFailure = KafkaError.wrapping(error)
                    state.machine.stop()
                    return state.news.take()
                }
                news?.succeed()
            }
            let isRunning = step { state, now in
                state.machine.held.extendLocks(whilePreparing: [loan], now: now)
                return state.machine.phase == .running
            }
            if !isRunning { return false }
        }
        return true
    }

    /// Keeps the locks of records that the program cannot work on yet.
    func extendLocks(whilePreparing loans: [Loan]) {
        step { state, now in state.machine.held.extendLocks(whilePreparing: loans, now: now) }
    }

    func finish(_ loans: [Loan], as type: AcknowledgeType) {
        step { state, now in state.machine.finish(loans, as: type, now: now) }
    }

    /// Fetches no more, and releases the records that were not started.
    func stop() { step { state, _ in state.machine.stop() } }

    /// Sends the last acknowledgements and leaves the group, even in a cancelled task.
    func close(within timeout: Duration) async {
        let deadline = cluster.clock.monotonic().adding(timeout)
        step { state, _ in state.machine.close() }
        await cluster.task { [self] in
            _ = try? await cluster.timers.wait(for: closed, until: deadline)
            step { state, _ in state.machine.abort() }
            await tasks.close()
            await requests.hangUp()
        }.value
    }

    // MARK: Stepping

    private func handle(_ event: ConsumerEvent) {
        step { state, now in state.machine.handle(event, now: now) }
    }

    /// Changes the machine, lets it advance, and carries out its effects.
    private func step<Result>(_ change: (inout State, MonotonicTime) -> Result) -> Result {
        var (effects, events): ([ConsumerEffect], [KafkaEvent]) = ([], [])
        var wakeUps: [Promise<Void>] = []
        var timer: (time: MonotonicTime, milliseconds: Int64)?
        let result = state.withLock { state in
            let now = cluster.clock.monotonic()
            let result = change(&state, now)
            if let time = state.machine.advance(now: now), time < state.timer {
                (state.timer, timer) = (time, (time, time.milliseconds(since: now) + 1))
            }
            if state.machine.held.canStart || state.machine.failure != nil,
                let news = state.news.take()
            {
                wakeUps.append(news)
            }
            if state.machine.isClosed { wakeUps.append(closed) }
            swap(&effects, &state.machine.effects)
            swap(&events, &state.machine.events)
            return result
        }
        if let (time, milliseconds) = timer {
            cluster.after(milliseconds: milliseconds) { [weak self] in
                self?.step { state, _ in if state.timer == time { state.timer = .never } }
            }
        }
        for effect in effects { carryOut(effect) }
        for event in events { report(event) }
        for promise in wakeUps { promise.succeed() }
        return result
    }

    private func carryOut(_ effect: ConsumerEffect) {
        tasks.start { [self] in
            switch effect {
            case .loadMetadata(let names): handle(.metadata(await cluster.refresh(names)))
            case .findCoordinator: handle(await requests.findCoordinator(of: group))
            case .call(let call): handle(await requests.send(call))
            case .runHook, .commitEnded, .commitFailed, .dataLost: break
            }
        }
    }
}

extension MonotonicTime {
    fileprivate static var never: MonotonicTime { MonotonicTime(nanoseconds: .max) }
}
