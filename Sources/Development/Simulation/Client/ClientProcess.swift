internal import ApusClient
internal import ApusEvents
internal import ApusNetworking
internal import ApusPrimitives

/// A program that uses ApusClient, on a machine of its own.
///
/// It is the executor of the program's tasks and of the client's, and runs them as jobs of its event
/// loop. So the whole client runs in virtual time, in an order that the seed decides.
///
/// States: *running*; *stopping*, once its task is cancelled; *ended*.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class ClientProcess: TaskExecutor, @unchecked Sendable {
    typealias Program = @Sendable (ClientProcess, Kafka) async throws -> Void

    /// Also the name of its host.
    let name: String
    let random: SeededRandomSource
    let world: World
    private let lifetime = Lifetime()
    private let network: SimulatedNetwork
    private let logins: StalePasswordNetwork
    private let judge: Judge
    private let trace: (any LogSink)?
    private var task: Task<Void, Never>?
    /// Of the present client.
    private var clientStart = MonotonicTime(nanoseconds: .min)
    private var hasConnected = false
    private(set) var hasEnded = false

    init(
        _ name: String, on fabric: Fabric, judge: Judge, trace: (any LogSink)?, seed: UInt64,
        disk: SimulatedDisk = SimulatedDisk()
    ) {
        (self.name, self.judge, self.trace) = (name, judge, trace)
        random = SeededRandomSource(seed: seed)
        network = SimulatedNetwork(
            fabric: fabric, host: name, lifetime: lifetime, loops: 1, seed: random.next())
        logins = StalePasswordNetwork(network)
        world = SimulatedWorld(disk: disk, clock: fabric.agenda.clock, seed: random.next()).world
    }

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        // Safe: the job runs once, and the closure keeps its executor alive.
        network.loops[0].execute { unsafe job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }

    /// Starts a task, which may throw only once it is cancelled.
    @discardableResult
    func spawn(_ body: @escaping @Sendable () async throws -> Void) -> Task<Void, Never> {
        Task(executorPreference: self) { [self] in
            do { try await body() } catch {
                judge.require(Task.isCancelled, "\(name) has thrown: \(error)")
            }
        }
    }

    /// Starts the task that `stop` cancels.
    func start(_ main: @escaping @Sendable () async throws -> Void) {
        task = spawn { [self] in
            defer {
                note("has ended")
                hasEnded = true
            }
            try await main()
        }
    }

    /// Runs `program` until it returns or is stopped. After an error that `isExpected`, it runs again
    /// with a new client.
    func start(
        _ settings: KafkaSettings, isExpected: @escaping @Sendable (KafkaError) -> Bool,
        program: @escaping Program
    ) {
        start { [self] in
            while !Task.isCancelled {
                do {
                    return try await run(settings, program)
                } catch let error as KafkaError
                    where isExpected(error) || Task.isCancelled || isFirstLoginRefused(error)
                {
                    judge.excuse(.clientError, if: !Task.isCancelled)
                    note("starts again: \(error)")
                    await sleep(100...1000)
                }
            }
        }
    }

    /// Credentials that have never worked are an error at once.
    private func isFirstLoginRefused(_ error: KafkaError) -> Bool {
        error.kind == .authenticationFailed && clientStart < logins.staleUntil && !hasConnected
    }

    func makeClient(_ settings: KafkaSettings) throws -> Kafka {
        try Kafka(settings, world: world, host: (logins, self))
    }

    /// Runs `program` once with a new client, and closes that.
    func run(_ settings: KafkaSettings, _ program: Program) async throws {
        let kafka = try makeClient(settings)
        let events = kafka.events
        (clientStart, hasConnected) = (world.clock.monotonic(), false)
        async let logged: Void = {
            for await event in events {
                note("\(event)")
                if event.kind == .connected { hasConnected = true }
            }
        }()
        try await kafka.run { try await program(self, $0) }
        await logged
    }

    func stop() { task?.cancel() }

    /// Nothing of it runs until then.
    func pause(until time: MonotonicTime) { lifetime.pause(until: time) }

    /// Brokers refuse its logins until then.
    func spoilLogins(until time: MonotonicTime) { logins.staleUntil = time }

    /// Nothing of it runs any more, and it lets go of its connections and timers.
    ///
    /// - Parameter isSilent: whether its peers are left to find that out by themselves.
    func discard(isSilent: Bool = true) { network.die(isSilent: isSilent) }

    /// For the program. Cancellation does not end it.
    func sleep(_ milliseconds: ClosedRange<Int64>) async {
        let loop = network.loops[0]
        judge.require(loop.isCurrent, "a task of \(name) runs outside the simulator")
        let time = milliseconds.lowerBound + Int64(random.below(milliseconds.count))
        await withCheckedContinuation { done in
            _ = loop.schedule(at: loop.now.adding(milliseconds: time)) { done.resume() }
        }
    }

    /// Throws `CancellationError` when the task is cancelled.
    func sleep(milliseconds: Int64) async throws {
        let loop = network.loops[0]
        judge.require(loop.isCurrent, "a task of \(name) runs outside the simulator")
        let (wait, end) = AsyncStream<Never>.makeStream()
        let timer = loop.schedule(at: loop.now.adding(milliseconds: milliseconds)) { end.finish() }
        for await _ in wait {}
        loop.cancel(timer)
        try Task.checkCancellation()
    }

    func note(_ text: @autoclosure () -> String) { trace?(.info, "\(name): \(text())") }
}

extension EventRuntime {
    /// One in which all tasks and all time are those of a simulated process.
    init(_ process: ClientProcess) {
        self.init(world: process.world, executor: process) {
            try await process.sleep(milliseconds: $0)
        }
    }
}
