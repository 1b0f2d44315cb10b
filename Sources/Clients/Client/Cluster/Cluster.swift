package import ApusNetworking
package import ApusPrimitives
internal import ApusWireProtocol

/// A Kafka cluster as a client sees it: opens a connection to a broker when it is first needed and
/// again after it was lost, finds leaders and coordinators, and retries what may succeed.
///
/// A request to a cluster that has never responded fails at once. One that has responded is waited for
/// until the time limit of the operation, because its brokers restart now and then.
///
/// Nothing here blocks a thread: sockets belong to the cluster's own event loop. Every wait ends
/// when its task is cancelled or the cluster is closed.
package actor Cluster {
    nonisolated let configuration: ClusterConfiguration
    package nonisolated let clock: any Clock
    nonisolated let world: World
    nonisolated let timers: Timers
    nonisolated let meters: MeterRegistry
    nonisolated let events = EventHub()
    /// Background work. `close` cancels and awaits it.
    nonisolated let tasks: TaskSet
    /// nil for Swift's global executor.
    nonisolated let executor: (any TaskExecutor)?
    nonisolated let network: any Network
    /// Open, or being opened.
    private var connections: [Line: (number: Int, opened: Promise<BrokerConnection>)] = [:]
    private var connectionCount = 0
    nonisolated let startTime: MonotonicTime
    /// Of the requests for metadata that producers and consumers make.
    nonisolated let metadataTurns = Turns()
    /// Whoever looks for a coordinator again has had no success with the last one.
    nonisolated let coordinatorTurns = Turns(length: 1)
    nonisolated let leaderWaits = LeaderWaits()
    /// The topics that no producer asks the cluster to create.
    nonisolated let neverCreated = Guarded<Set<String>>([])

    /// Responses come in the order of requests, so work that waits for long or sends much has a
    /// connection of its own.
    enum Purpose: Hashable, Sendable {
        /// Short requests: metadata, heartbeats, commits.
        case shared
        /// A broker may throttle these for minutes (KIP-599), or hold them for its controller.
        case administration
        case producing
        /// For one object alone, such as a fetcher or a member that waits for a rebalance.
        case dedicated(ObjectIdentifier)
    }

    private struct Line: Hashable {
        let endpoint: Endpoint
        let purpose: Purpose
    }

    /// How many connections in a row ended with nothing answered but ApiVersions.
    private var unserved = 0
    /// Whether a failed login keeps this client from asking the cluster anything.
    package internal(set) var hasRefusedLogin = false
    private var refusals: LoginRefusals
    var brokers: BrokerDirectory

    /// What a client runs on in the simulator, in place of threads and sockets.
    package typealias Host = (network: any Network, executor: any TaskExecutor)

    /// Starts the event loop, unless there is a host, and connects to nobody yet.
    package init(_ configuration: ClusterConfiguration, world: World, host: Host? = nil) throws {
        self.configuration = configuration
        clock = world.clock
        self.world = world
        network = try host?.network ?? EventLoopGroup(count: 1, name: "client", world: world)
        executor = host?.executor
        tasks = TaskSet(on: host?.executor)
        timers = Timers(loop: network.loops[0], clock: world.clock)
        meters = MeterRegistry(clock: world.clock)
        brokers = BrokerDirectory(configuration)
        refusals = LoginRefusals(configuration)
        startTime = world.clock.monotonic()
    }

    /// Fails whatever still waits, closes all connections, and ends the background tasks and the
    /// event loop. Later requests throw `closed`.
    package func close() async {
        timers.close()
        closeConnections { _ in true }
        await tasks.close()
        defer { events.close() }
        // A host's network is the host's to end.
        if executor != nil { return }
        let network = network
        await withCheckedContinuation { done in
            let submitted = world.background.submit(to: .maintenance) {
                network.shutdown(drainMilliseconds: 0)
                done.resume()
            }
            // Then the process is full of work; the loop ends with it.
            if !submitted { done.resume() }
        }
    }

    /// Starts a task that neither the caller's cancellation nor `close` ends. The caller awaits it.
    nonisolated func task<Value: Sendable>(_ work: @escaping @Sendable () async -> Value) -> Task<
        Value, Never
    > {
        Task(executorPreference: executor) { await work() }
    }

    /// When something that begins now has to be done.
    package nonisolated var deadline: MonotonicTime {
        clock.monotonic().adding(milliseconds: configuration.timeoutMilliseconds)
    }

    /// The longest that a broker may take over one request of something that has to be done by
    /// `deadline`: what requests call their timeout.
    nonisolated func requestTimeout(by deadline: MonotonicTime) -> Int32 {
        let left = deadline.milliseconds(since: clock.monotonic())
        return Int32(clamping: max(min(left, configuration.requestMilliseconds), 1))
    }

    /// Runs `job` after a time, on the event loop, unless the cluster is closed before.
    nonisolated func after(milliseconds: Int64, _ job: @escaping @Sendable () -> Void) {
        let loop = timers.loop
        loop.execute { _ = loop.schedule(at: loop.now.adding(milliseconds: milliseconds), job) }
    }

    /// Waits without blocking a thread. Ends early on cancellation or closing, so a loop that must
    /// notice those uses `timers.sleep`.
    package nonisolated func pause(milliseconds: Int64) async {
        try? await timers.sleep(milliseconds: milliseconds)
    }

    // MARK: Connections

    /// The connection to an address: the open one, the one being opened, or a new one.
    /// A refused login is thrown again until its back-off is over.
    func connection(
        to endpoint: Endpoint, for purpose: Purpose = .shared, by deadline: MonotonicTime
    ) async throws -> BrokerConnection {
        if timers.isClosed { throw ClientError.closed }
        let line = Line(endpoint: endpoint, purpose: purpose)
        switch connections[line]?.opened.outcome {
        case .success(let connection)?:
            if connection.isUsable { return connection }
            unserved = connection.hasServed || connection.wasIdle ? 0 : unserved + 1
            connections[line] = nil
        case .failure?: connections[line] = nil
        case nil: break
        }
        if connections[line] == nil,
            let error = refusals.standing(at: endpoint, now: clock.monotonic())
        {
            throw error
        }
        let connection = try await (connections[line]?.opened ?? open(line, by: deadline)).value
        brokers.noteReached(endpoint)
        return connection
    }

    private func open(_ line: Line, by deadline: MonotonicTime) -> Promise<BrokerConnection> {
        let left = deadline.milliseconds(since: clock.monotonic())
        let limit = max(min(left, configuration.connectMilliseconds), 1)
        // A listener that wants a login answers ApiVersions, and hangs up at the next request.
        let mayNeedLogin = configuration.credentials == nil && unserved >= 2
        if mayNeedLogin { unserved = 0 }
        let opened = Promise<BrokerConnection>()
        connectionCount += 1
        connections[line] = (connectionCount, opened)
        let connector = Connector(
            configuration: configuration, network: network, world: world, timers: timers,
            tasks: tasks, events: events, latency: meters.average("request-latency"))
        tasks.start { [self] in
            do {
                let connection = try await connector.open(to: line.endpoint, timeout: limit)
                if configuration.credentials != nil { await noteLogin(at: line.endpoint) }
                if mayNeedLogin { try await connection.expectNoLogin(by: deadline) }
                meters.rate("connection-creation").record()
                events.post(.connected, .debug, "connected to \(line.endpoint)")
                if !opened.finish(.success(connection)) { connection.close() }
            } catch ClientError.loginFailed(let address, let reason, _) {
                let error = await noteRefusal(at: line.endpoint, by: address, reason: reason)
                events.post(.connectionFailed, .error, "\(error)")
                opened.finish(.failure(error))
            } catch {
                if opened.finish(.failure(error)) {
                    events.post(.connectionFailed, .warning, "\(error)")
                }
            }
        }
        return opened
    }

    private func noteLogin(at endpoint: Endpoint) {
        refusals.noteLogin(at: endpoint)
        hasRefusedLogin = false
    }

    private func noteRefusal(at endpoint: Endpoint, by address: String, reason: String)
        -> ClientError
    {
        refusals.noteRefusal(at: endpoint, by: address, reason: reason, now: clock.monotonic())
    }

    /// A connection to a broker by its id. The caller keeps it while it `isUsable`, and asks again
    /// after a back-off when a request over it has failed.
    ///
    /// Requests keep their order within one connection only. A pipeline therefore lets its requests
    /// complete before it moves to the next connection.
    func connection(
        to broker: BrokerID, for purpose: Purpose = .shared, by deadline: MonotonicTime
    ) async throws -> BrokerConnection {
        if brokers.endpoint(of: broker) == nil {
            _ = try await metadata(of: [], turn: metadataTurns.next(), by: deadline)
        }
        guard let endpoint = brokers.endpoint(of: broker) else {
            throw ClientError.unlisted(broker)
        }
        do {
            return try await connection(to: endpoint, for: purpose, by: deadline)
        } catch {
            if Self.endsAttempts(error) { throw error }
            demote(endpoint.description)
            throw ClientError.unreachable(
                broker, address: endpoint.description, reason: Self.reason(error),
                wasReached: brokers.wasReached(endpoint))
        }
    }

    /// Closes the connections that `owner` has for itself: to one broker, or to all. Requests that
    /// wait on them fail.
    package func hangUp(on broker: BrokerID? = nil, of owner: ObjectIdentifier) {
        let endpoint = broker.flatMap(brokers.endpoint(of:))
        closeConnections { line in
            line.purpose == .dedicated(owner) && (endpoint == nil || line.endpoint == endpoint)
        }
    }

    /// Closes every connection and forgets the brokers, so that the next request resolves the
    /// bootstrap servers again (KIP-899, KIP-1102).
    func rebootstrap(because reason: String) {
        events.post(.rebootstrap, .warning, "starting again from the bootstrap servers: \(reason)")
        brokers.forget()
        closeConnections { _ in true }
    }

    private func closeConnections(where isMeant: (Line) -> Bool) {
        let meant = connections.filter { isMeant($0.key) }
        for (line, (_, opened)) in meant.sorted(by: { $0.value.number < $1.value.number }) {
            connections[line] = nil
            let error: ClientError =
                timers.isClosed
                ? .closed
                : .connectionLost(address: "\(line.endpoint)", reason: "closed by this client")
            opened.finish(.failure(error))
            if case .success(let connection)? = opened.outcome { connection.close() }
        }
    }

    /// Whether a failure to connect is something other than an unreachable broker.
    static func endsAttempts(_ error: any Error) -> Bool {
        switch error as? ClientError {
        case .loginFailed?, .closed?: true
        default: error is CancellationError
        }
    }

    /// Without the address, which the caller adds.
    private static func reason(_ error: any Error) -> String {
        if case .cannotConnect(_, let reason)? = error as? NetworkError { return reason }
        return "\(error)"
    }

    /// Notes a broker's address from a response other than Metadata.
    func learn(_ broker: BrokerID, _ endpoint: Endpoint) { brokers.learn(broker, endpoint) }
}
