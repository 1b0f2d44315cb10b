internal import ApusHTTP
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSettings

/// The HTTP listener of `metrics.listener`: GET /metrics for Prometheus, and three checks for
/// whoever watches the process:
/// - /livez fails only if a restart may help, so not while the node starts or stops;
/// - /healthz succeeds while it serves;
/// - /readyz succeeds once it has also caught up (`Readiness`).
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

    private let state = Guarded(Phase.starting)
    private let connections = NewestConnections(limit: connectionLimit)
    private let world: World
    private let peerLog: RateLimitedLog

    init(world: World) {
        self.world = world
        peerLog = RateLimitedLog(world.log)
    }

    /// Opens the listener; returns where it listens.
    func listen(on listener: ListenerAddress, _ network: any Network, tls: TLSContext?)
        throws(NetworkError) -> Endpoint
    {
        var options = ListenerOptions()
        options.backlog = Self.connectionLimit
        options.connection.framing = .none
        options.connection.tls = tls
        options.connection.idleMilliseconds = Self.idleMilliseconds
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
            return HTTPConnection(connection, service: self, clock: world.clock)
        }
        world.log(.info, "metrics at \(tls == nil ? "http" : "https")://\(open.endpoint)/metrics")
        return open.endpoint
    }

    /// The node answers requests from here on.
    func serve(_ source: any MetricsSource) { state.withLock { $0 = .serving(source) } }

    func stop() { state.withLock { $0 = .stopping } }
}

extension MetricsEndpoint: HTTPService {
    static let bodyLimit = 0

    func respond(
        to request: HTTPRequest, on _: any Connection,
        _ completion: @escaping @Sendable (HTTPResponse) -> Void
    ) {
        guard ["/metrics", "/healthz", "/livez", "/readyz"].contains(request.path) else {
            return completion(
                .line(
                    .notFound, "There is nothing here: try /metrics, /healthz, /livez or /readyz."))
        }
        guard ["GET", "HEAD"].contains(request.method) else {
            var response = HTTPResponse.line(.methodNotAllowed, "Only GET and HEAD are supported.")
            response.fields = ["Allow: GET, HEAD"]
            return completion(response)
        }
        switch state.withLock({ $0 }) {
        case .starting where request.path == "/livez", .stopping where request.path == "/livez":
            completion(.line(.ok, "ok"))
        case .starting: completion(.line(.unavailable, "The node is starting."))
        case .stopping: completion(.line(.unavailable, "The node is stopping."))
        case .serving where request.path == "/metrics" && request.method == "HEAD":
            completion(.scrape(nil))
        case .serving(let source) where request.path == "/metrics":
            source.gather { exposition in
                completion(
                    exposition.map { .scrape($0) }
                        ?? .line(.unavailable, "The background queue is full."))
            }
        case .serving(let source) where source.isHealthy && request.path == "/readyz":
            source.readinessObstacle {
                completion(.line($0 == nil ? .ok : .unavailable, $0 ?? "ok"))
            }
        case .serving(let source) where source.isHealthy: completion(.line(.ok, "ok"))
        case .serving: completion(.line(.unavailable, "No log directory can be used."))
        }
    }

    func response(to refusal: HTTPRefusal, on connection: any Connection) -> HTTPResponse? {
        peerLog.write(
            .warn, at: connection.loop.now,
            "closing the connection of \(connection.peer) to metrics: \(refusal.sentence)")
        return .line(refusal.status, refusal.sentence)
    }

    func closed(_ connection: any Connection) { connections.remove(connection) }
}

extension Exposition: HTTPBodyStream {}

extension HTTPResponse {
    fileprivate static func line(_ status: HTTPStatus, _ sentence: String) -> HTTPResponse {
        HTTPResponse(status, contentType: "text/plain; charset=utf-8", body: Bytes(sentence + "\n"))
    }

    /// - Parameter exposition: nil in response to HEAD.
    fileprivate static func scrape(_ exposition: Exposition?) -> HTTPResponse {
        var response = HTTPResponse(.ok, contentType: ExpositionWriter.contentType)
        (response.stream, response.omitsLength) = (exposition, exposition == nil)
        return response
    }
}
