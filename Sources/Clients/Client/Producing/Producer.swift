internal import ApusNetworking
internal import ApusPrimitives
internal import Synchronization

/// Tells a transaction's coordinator of the partitions that a producer writes to.
protocol PartitionRegistry: Sendable {
    var transactionalID: String { get }
    /// Returns why they could not be added to the open transaction, or nil.
    func add(_ partitions: [TopicPartition]) async -> KafkaError?
}

/// Drives a `ProducerMachine`: gives it the time and the events, and carries out its effects.
///
/// Callers and the event loop step the machine under one lock. One task carries out the effects in
/// order, so callbacks never run under the lock or on the event loop. Its tasks end with the cluster.
/// Nothing refers to it weakly, because that would slow down the counting of its references.
final class Producer: KafkaPart {
    struct State: ~Copyable {
        var machine: ProducerMachine
        var promises: [ProducerMachine.WaitID: Promise<Delivery?>] = [:]
        var stalls = StallReporter("the producer")
        var scratch = ScratchSpace()
        /// Whether the task that carries out effects has been told that there are some.
        var isSignalled = false
        /// Whether that task has ended.
        var isStopped = false

        mutating func promise(for id: ProducerMachine.WaitID) -> Wait {
            let wait = Wait(id: id, promise: Promise())
            promises[id] = wait.promise
            return wait
        }
    }

    struct Wait: Sendable {
        let id: ProducerMachine.WaitID
        let promise: Promise<Delivery?>
    }

    /// `@unchecked Sendable`: `token` is touched on the loop's thread only.
    private final class Timer: @unchecked Sendable { var token: TimerToken? }

    let cluster: Cluster
    let interceptors: [any ProducerInterceptor]
    /// The closure of a custom partitioner.
    let choosePartition: (@Sendable (ProducerRecord, Int) -> Int)?
    /// Whether records go into their batches without either of those.
    let isDirect: Bool
    let clock: any Clock
    private let didComplete: (@Sendable (DeliveryReport) -> Void)?
    private let coordinator: (any PartitionRegistry)?
    private let meters: ProducerMeters
    private let state: Mutex<State>
    private let signal: AsyncStream<Void>.Continuation
    private let timer = Timer()

    /// - Parameter coordinator: makes the producer transactional.
    init(
        _ cluster: Cluster, _ settings: ProducerSettings,
        coordinator: (any PartitionRegistry)? = nil
    ) throws {
        try settings.validate()
        self.cluster = cluster
        self.coordinator = coordinator
        interceptors = settings.interceptors
        choosePartition =
            if case .custom(let choose) = settings.partitioner.rule { choose } else { nil }
        isDirect = interceptors.isEmpty && choosePartition == nil
        (clock, didComplete) = (cluster.clock, settings.didComplete)
        meters = ProducerMeters(cluster.meters)
        let limits = ProducerLimits(
            settings, cluster.configuration, transactionalID: coordinator?.transactionalID,
            seed: cluster.world.random.next())
        state = Mutex(State(machine: ProducerMachine(limits)))
        let (signals, signal) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
        self.signal = signal
        guard cluster.tasks.start({ await self.run(signals) }) != nil else {
            throw KafkaError.producerClosed
        }
        cluster.meters.setGauges(of: ObjectIdentifier(self)) { [self] in
            withState { $0.machine.gauges }
        }
    }

    /// Runs `body` under the lock, and has the effects that it leaves carried out.
    @inline(__always)
    func withState<Value: Sendable>(_ body: (inout State) throws -> Value) rethrows -> Value {
        try state.withLock { state in
            defer {
                if !state.isSignalled, !state.machine.effects.isEmpty {
                    state.isSignalled = true
                    signal.yield()
                }
            }
            return try body(&state)
        }
    }

    func step(_ event: ProducerMachine.Event) {
        let report = withState { state in
            let now = clock.monotonic()
            state.machine.step(event, now: now)
            let stalls = state.machine.stalls(includesIdle: state.stalls.isStalled)
            return state.stalls.event(for: stalls, now: now)
        }
        if let report { cluster.events.post(report) }
    }

    /// Cancellation goes through the machine, which alone knows whether it has taken the record.
    func value(of wait: Wait) async throws -> Delivery? {
        try await withTaskCancellationHandler {
            try await withCheckedThrowingContinuation { waiting in
                wait.promise.observe { waiting.resume(with: $0) }
            }
        } onCancel: {
            step(.cancelled(wait.id))
        }
    }

    func flush() async throws {
        let wait = try withState { state in
            if state.isStopped { throw KafkaError.producerClosed }
            return state.promise(for: state.machine.flush(now: clock.monotonic()))
        }
        _ = try await value(of: wait)
    }

    func close(by deadline: MonotonicTime) async throws {
        step(.closing)
        defer { step(.closed) }
        try await flush()
    }

    // MARK: Effects

    private func lookUp(_ topics: [String], creating: Bool) {
        if topics.isEmpty { return }
        cluster.tasks.start { [self] in
            step(.metadata(topics: topics, await cluster.refresh(topics, creating: creating)))
        }
    }

    private func run(_ signals: AsyncStream<Void>) async {
        var senders: [BrokerID: BrokerSender] = [:]
        for await _ in signals { carryOutEffects(&senders) }
        withState { state in
            state.isStopped = true
            state.machine.step(.closed, now: clock.monotonic())
        }
        carryOutEffects(&senders)
        cluster.meters.setGauges(of: ObjectIdentifier(self), nil)
    }

    private func carryOutEffects(_ senders: inout [BrokerID: BrokerSender]) {
        let (effects, statistics) = withState { state in
            state.isSignalled = false
            return (
                exchange(&state.machine.effects, with: []),
                exchange(&state.machine.statistics, with: ProducerStatistics())
            )
        }
        meters.record(statistics)
        for effect in effects {
            switch effect {
            case .send(let call):
                let sender =
                    senders[call.broker]
                    ?? BrokerSender(call.broker, cluster, meters) { [self] in
                        step(.produced(call: $0, $1))
                    }
                senders[call.broker] = sender
                sender.send(call)
            case .complete(let batch, let result):
                if case .failure(let error) = result {
                    meters.errors.record(batch.count)
                    cluster.events.post(
                        .deliveryFailed, .error,
                        "a batch of \(batch.count) for \(batch.outcome.partition) failed: \(error)")
                }
                for interceptor in interceptors {
                    interceptor.didComplete(batch.report(of: result))
                }
                didComplete?(batch.report(of: result))
                batch.complete(with: result)
            case .resume(let id, let result):
                withState { $0.promises.removeValue(forKey: id) }?.finish(result)
            case .wake(let time):
                let loop = cluster.timers.loop
                loop.execute { [self] in
                    timer.token.map(loop.cancel)
                    timer.token = loop.schedule(at: time) { self.step(.timer) }
                }
            case .lookUp(let topics, let mayCreate):
                let barred = mayCreate ? cluster.neverCreated.withLock { $0 } : []
                lookUp(topics.filter { !barred.contains($0) }, creating: mayCreate)
                lookUp(topics.filter(barred.contains), creating: false)
            case .requestIdentity:
                cluster.tasks.start {
                    await self.step(.identity(self.cluster.newProducerIdentity()))
                }
            case .addPartitions(let partitions, let number):
                cluster.tasks.start { [self] in
                    let error = await coordinator?.add(partitions)
                    step(.partitionsAdded(partitions, transaction: number, error))
                }
            }
        }
    }
}

extension KafkaEvent.Kind {
    /// A batch of records has failed for good.
    public static let deliveryFailed = Self("deliveryFailed")
}

extension ClientError {
    /// The tasks of a client are cancelled only when it closes.
    init(wrapping error: any Error) {
        self =
            error as? ClientError ?? (error is CancellationError ? .closed : .invalid("\(error)"))
    }
}
