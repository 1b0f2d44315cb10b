internal import ApusCodecs
internal import ApusPrimitives
internal import ApusWireProtocol
internal import Synchronization

/// Runs a `ConsumerMachine` against a cluster: a task for each request and each hook, and one for the
/// timer. For any thread. The machine is stepped under a lock, and its effects are carried out after
/// the lock is released.
final class ConsumerDriver: Sendable {
    struct State {
        var machine: ConsumerMachine
        var stalls: StallReporter
        /// Finished when the loop has reason to ask again.
        var news: Promise<Void>?
        /// The machine's `milestones` when the loop last looked.
        var milestones = 0
        /// Records handed out since the meter was last told.
        var handedOut = 0
        var commits: [Int: Promise<ConsumerFailure?>] = [:]
        var nextCommit = 0
        /// Why a commit failed while closing.
        var closingFailure: ConsumerFailure?
        /// Whether a task runs the codecs' asynchronous step.
        var isPreparing = false
        /// Thrown to the loop once: that step has failed for longer than `outageTimeout`.
        var preparationFailure: (any Error)?
        var timer = (time: MonotonicTime(nanoseconds: .max), changed: Promise<Void>())
    }

    let cluster: Cluster
    let settings: ConsumerSettings
    let state: Mutex<State>
    private let preparation: PreparationAttempts?
    private let hooks: ConsumerHooks
    private let tasks: TaskSet
    private let closed = Promise<Void>()
    let requests: ConsumerRequests

    init(
        _ machine: ConsumerMachine, hooks: ConsumerHooks, preparing step: RecordPreparation?,
        _ cluster: Cluster
    ) {
        (self.cluster, self.hooks, settings) = (cluster, hooks, machine.settings)
        var machine = machine
        preparation = step.map { PreparationAttempts($0, machine.settings, cluster) }
        if let preparation { machine.fetcher.isReady = { preparation.isReady($0) } }
        state = Mutex(State(machine: machine, stalls: StallReporter(machine.stallSubject)))
        requests = ConsumerRequests(cluster)
        tasks = TaskSet(on: cluster.executor)
    }

    func start() {
        cluster.meters.setGauges(of: ObjectIdentifier(self)) { [self] in
            state.withLock { state in
                requests.meters.countRecords(&state.handedOut)
                return ConsumerMeters.gauges(of: state.machine)
            }
        }
        tasks.start { await self.runTimer() }
        handle(.timer)
    }

    /// Revokes, commits and leaves, even in a cancelled task. Returns why the last commit failed.
    func close(within timeout: Duration) async -> ConsumerFailure? {
        let deadline = cluster.clock.monotonic().adding(timeout)
        step { state, _ in state.machine.close() }
        await cluster.task { [self] in
            _ = try? await cluster.timers.wait(for: closed, until: deadline)
            step { state, _ in state.machine.abort() }
            await tasks.close()
            await requests.hangUp()
        }.value
        cluster.meters.setGauges(of: ObjectIdentifier(self), nil)
        return state.withLock { $0.closingFailure }
    }

    // MARK: Stepping

    private func handle(_ event: ConsumerEvent) {
        var report: KafkaEvent?
        step { state, now in
            state.machine.handle(event, now: now)
            guard state.machine.isRunning else { return }
            report = state.stalls.event(for: state.machine.stalls, now: now)
        }
        if let report { cluster.events.post(report) }
    }

    /// Changes the machine, lets it advance, and carries out its effects.
    func step(_ change: (inout State, MonotonicTime) -> Void) {
        var wakeUps: [Promise<Void>] = []
        let effects = state.withLock { state in
            let now = cluster.clock.monotonic()
            change(&state, now)
            if let time = state.machine.advance(now: now), time < state.timer.time {
                wakeUps.append(state.timer.changed)
                state.timer = (time, Promise())
            }
            if let news = state.news,
                state.machine.hasNews || state.milestones != state.machine.milestones
            {
                wakeUps.append(news)
                state.news = nil
            }
            if state.machine.isClosed { wakeUps.append(closed) }
            for case .commitFailed(let failure) in state.machine.effects
            where !state.machine.isRunning {
                state.closingFailure = failure
            }
            requests.meters.countRecords(&state.handedOut)
            defer { state.machine.effects = [] }
            return state.machine.effects
        }
        for effect in effects { carryOut(effect) }
        for promise in wakeUps { promise.succeed() }
    }

    private func runTimer() async {
        while true {
            let timer = state.withLock { $0.timer }
            do {
                if try await cluster.timers.wait(for: timer.changed, until: timer.time) != nil {
                    continue
                }
            } catch {
                // The consumer or its client has been closed.
                return step { state, _ in state.machine.abort() }
            }
            step { state, _ in state.timer.time = MonotonicTime(nanoseconds: .max) }
        }
    }

    // MARK: Effects

    /// Starts an attempt to prepare the codecs for the record at which the loop has stopped, unless
    /// one is under way. The record stays buffered, so the member can still commit and rebalance.
    func prepareNextRecord() throws {
        guard let preparation else { return }
        let record = try state.withLock { state -> RawRecord? in
            guard let record = state.machine.fetcher.unready, !state.isPreparing else { return nil }
            if let failure = state.preparationFailure.take() {
                state.machine.isLoopWaiting = false
                throw failure
            }
            state.isPreparing = true
            return record
        }
        guard let record else { return }
        tasks.start { [self] in
            var failure: (any Error)?
            do { try await preparation.attempt(record) } catch {
                failure = KafkaError.wrapping(error)
            }
            step { state, _ in (state.isPreparing, state.preparationFailure) = (false, failure) }
        }
    }

    private func carryOut(_ effect: ConsumerEffect) {
        switch effect {
        case .loadMetadata(let names):
            tasks.start { [self] in handle(.metadata(await cluster.refresh(names))) }
        case .findCoordinator:
            let group = state.withLock { $0.machine.group?.id ?? "" }
            tasks.start { [self] in handle(await requests.findCoordinator(of: group)) }
        case .call(let call):
            if let willJoin = hooks.willJoin, let join = call.request as? JoinGroupRequest,
                !join.memberId.isEmpty
            {
                willJoin(join.memberId)
            }
            tasks.start { [self] in handle(await requests.send(call)) }
        case .runHook(let step, let partitions): runHook(step, partitions)
        case .commitEnded(let number, let failure):
            state.withLock { $0.commits.removeValue(forKey: number) }?.finish(.success(failure))
        case .commitFailed(let failure):
            let error = KafkaError(failure)
            cluster.events.post(.commitFailed, .warning, "a commit failed: \(error)")
            hooks.commitFailed?(error)
        case .dataLost(let loss):
            cluster.events.post(.dataLost, .error, loss.description)
            hooks.dataLost?(loss)
        }
    }

    private func runHook(_ step: RebalanceStep, _ partitions: [TopicPartition]) {
        let hook =
            switch step {
            case .assigned: hooks.assigned
            case .revoked: hooks.revoked
            case .lost: hooks.lost
            }
        if step == .assigned { cluster.meters.rate("rebalance").record() }
        cluster.events.post(
            .rebalance, step == .lost ? .warning : .info,
            "\(step): \(partitions.isEmpty ? "no new partitions" : partitions.firstFew)")
        tasks.start { [self] in
            let consumer = KafkaConsumer(driver: self, isOfHook: true)
            await hook?(
                PartitionChange(partitions: partitions.map(KafkaPartition.init), consumer: consumer)
            )
            handle(.hookReturned)
        }
    }
}
