internal import ApusNetworking
package import ApusPrimitives
internal import Synchronization

/// Runs `body` with a client of the Kafka cluster at `servers`.
///
///     try await withKafka("localhost:9092") { kafka in
///         try await kafka.send("paid", key: "order-17", to: orders)
///     }
///
/// - Parameter servers: the bootstrap servers, as `HOST:PORT[,HOST:PORT]…`.
public func withKafka<Result>(
    _ servers: String, isolation: isolated (any Actor)? = #isolation,
    _ body: (Kafka) async throws -> Result
) async throws -> Result {
    try await withKafka(KafkaSettings(servers), body)
}

/// Runs `body` with a client that has these settings.
///
/// The client connects when it is first used. When `body` returns, throws or is cancelled, the
/// client sends the records that are still waiting and closes, within `closeTimeout`. No task,
/// thread or socket of it remains.
///
/// - Throws: the error of `body`, or else a `KafkaError` for invalid settings or for records that
///   could not be delivered while closing.
public func withKafka<Result>(
    _ settings: KafkaSettings, isolation: isolated (any Actor)? = #isolation,
    _ body: (Kafka) async throws -> Result
) async throws -> Result {
    try await Kafka(settings).run(body)
}

/// A client of one Kafka cluster, from `withKafka`. Any number of tasks may share it.
///
/// Its methods throw `KafkaError`, `CancellationError`, and whatever your own closures throw. After
/// its scope has ended they throw a `KafkaError` of the kind `closed`.
public final class Kafka: Sendable {
    /// The settings that the client was started with.
    public let settings: KafkaSettings
    package let cluster: Cluster
    /// Gets what an `EventLog` reports while nobody has a stream of `events`.
    let unheardReports: any LogSink

    private struct State {
        /// In the order of their creation.
        var parts: [any KafkaPart] = []
        var isClosing = false
    }

    private let state = Mutex(State())
    /// One of the parts. It is needed for each record, so it is also kept where it needs no search.
    let cachedProducer = Mutex<Producer?>(nil)

    /// - Parameter waitsForStart: whether producers and consumers wait for a first broker to respond.
    package convenience init(
        _ settings: KafkaSettings, world: World, host: Cluster.Host? = nil,
        waitsForStart: Bool = false, unheardReports: any LogSink = NoLog()
    ) throws {
        do {
            var configuration = try settings.clusterConfiguration(files: world.files)
            configuration.waitsForStart = waitsForStart
            self.init(
                try Cluster(configuration, world: world, host: host), settings: settings,
                unheardReports: unheardReports)
        } catch {
            throw KafkaError(.invalidSettings, "\(error)")
        }
    }

    /// A client over an existing cluster, whose own configuration decides how to connect.
    package init(_ cluster: Cluster, settings: KafkaSettings, unheardReports: any LogSink = NoLog())
    {
        self.cluster = cluster
        self.unheardReports = unheardReports
        self.settings = settings
    }

    /// What the client has to report, from now until it closes. Each access starts a new stream.
    /// A stream that is not read keeps the newest 1,024 events. While there is no stream, the warnings
    /// of this client's `EventLog` and its jobs go to standard error.
    public var events: AsyncStream<KafkaEvent> { cluster.events.subscribe() }

    /// The client's metrics at this moment.
    public var metrics: KafkaMetrics { cluster.meters.snapshot() }

    /// The client's one part of this type. The first call creates it with `make`, which runs under
    /// a lock and must not ask for a part. Throws `closed` instead once closing has begun.
    func part<Part: KafkaPart>(_: Part.Type, make: () throws -> Part) throws -> Part {
        try state.withLock { state in
            for part in state.parts where type(of: part) == Part.self {
                if let part = part as? Part { return part }
            }
            if state.isClosing { throw KafkaError(ClientError.closed) }
            let part = try make()
            state.parts.append(part)
            return part
        }
    }

    /// Runs `body` and closes the client.
    package func run<Result>(
        isolation: isolated (any Actor)? = #isolation,
        _ body: (Kafka) async throws -> Result
    ) async throws -> Result {
        let result: Result
        do { result = try await body(self) } catch {
            try? await close()
            throw error
        }
        try await close()
        return result
    }

    /// Closes the parts, the newest first, and then the cluster. Throws the first error of a part.
    package func close() async throws {
        let parts = state.withLock { state in
            defer { state.isClosing = true }
            return state.isClosing ? [] : state.parts
        }
        let deadline = cluster.clock.monotonic().adding(settings.closeTimeout)
        // New tasks, because a cancelled scope also has to flush and to wait for that.
        let failure = await cluster.task { [cluster] in
            let done = Promise<Void>()
            let closing = cluster.task {
                defer { done.succeed() }
                var failure: (any Error)?
                for part in parts.reversed() {
                    do { try await part.close(by: deadline) } catch { failure = failure ?? error }
                }
                return failure
            }
            _ = try? await cluster.timers.wait(for: done, until: deadline)
            closing.cancel()
            await cluster.close()
            return await closing.value
        }.value
        state.withLock { $0.parts = [] }
        if failure is CancellationError {
            throw KafkaError(
                .timedOut, "closing took longer than \(settings.closeTimeout.milliseconds) ms",
                isOutcomeUnknown: true)
        }
        if let failure { throw KafkaError.wrapping(failure) }
    }
}

/// The client reports through its events.
package struct NoLog: LogSink {
    package let minimum = LogLevel.error
    package init() {}
    package func write(_ level: LogLevel, _ line: String) {}
}
