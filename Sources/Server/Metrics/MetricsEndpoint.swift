internal import ApusNetworking
internal import ApusPrimitives
internal import Synchronization

/// The HTTP listener of `metrics.listener`: GET /metrics for Prometheus, GET /healthz for
/// whoever watches the process.
///
/// States: *starting* (it listens; everything but the truth about that is still to come),
/// *serving*, *stopping*. Callable from any thread.
final class MetricsEndpoint: Sendable {
    enum Phase: Sendable {
        case starting
        case serving(any MetricsSource)
        case stopping
    }

    /// Connections at once; one more takes the place of the oldest, so that slow or silent ones keep nobody
    /// from asking whether the node is well. Each may hold what one scrape has gathered.
    private static let connectionLimit = 8
    private static let idleMilliseconds: Int64 = 60_000

    private let state = Mutex(Phase.starting)
    private let connections = NewestConnections(limit: connectionLimit)
    let world: World
    private let peerLog: RateLimitedLog

    init(world: World) {
        self.world = world
        peerLog = RateLimitedLog(world.log)
    }

    var phase: Phase { state.withLock { $0 } }

    /// Opens the listener; returns where it listens.
    func listen(on listener: Listener, _ network: any Network, tls: TLSContext?)
        throws(NetworkError) -> Endpoint
    {
        var options = ListenerOptions()
        options.backlog = Self.connectionLimit
        options.connection.framing = .none
        options.connection.tls = tls
        options.connection.idleMilliseconds = Self.idleMilliseconds
        // The next request is read when the one before has its answer.
        options.connection.outstandingReplies = 1
        let open = try network.listen(
            on: Endpoint(host: listener.host, port: listener.port), name: listener.name,
            options: options
        ) { [self] connection in
            if let oldest = connections.add(connection) {
                peerLog.write(
                    .warn, at: connection.loop.now,
                    "closing the connection of \(oldest.peer) to metrics: \(Self.connectionLimit) newer "
                        + "ones are open")
                oldest.close("too many connections for metrics")
            }
            return MetricsConnection(connection, endpoint: self)
        }
        world.log(.info, "metrics at \(tls == nil ? "http" : "https")://\(open.endpoint)/metrics")
        return open.endpoint
    }

    /// The node answers requests from here on.
    func serve(_ source: any MetricsSource) { state.withLock { $0 = .serving(source) } }

    func stop() { state.withLock { $0 = .stopping } }

    func release(_ connection: any Connection) { connections.remove(connection) }

    func refuse(_ peer: String, _ refusal: HTTPRefusal, at now: MonotonicTime) {
        peerLog.write(
            .warn, at: now, "closing the connection of \(peer) to metrics: \(refusal.sentence)")
    }
}
