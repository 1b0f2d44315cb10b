internal import ApusClient
internal import ApusConnectData
internal import ApusConnectors
internal import ApusEvents
internal import ApusHTTP
internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemas

/// Kafka Connect's REST API. It checks the caller's rights, and passes the request on.
///
/// Connectors act with the gateway's login. So GET needs Describe on the cluster, and every other method needs Alter.
final class ConnectRoutes: Sendable {
    /// Clients choose their features by it.
    private static let kafkaVersion = "4.3.1"
    private static let bodyLimit = 1 << 20

    private let worker: ConnectWorker
    private let parsing: ParsingMemory
    /// Each request may have a thread.
    private let requests = Allowance(256, exhausted: .busy)
    private let isClusterReachable: @Sendable () -> Bool

    init(
        _ worker: ConnectWorker, _ settings: GatewaySettings, _ world: World,
        isClusterReachable: @escaping @Sendable () -> Bool
    ) {
        self.worker = worker
        self.isClusterReachable = isClusterReachable
        parsing = ParsingMemory(limit: settings.maximumParsedBytes / 4, clock: world.clock)
    }

    func respond(to request: HTTPRequest, for caller: Caller) async throws -> HTTPResponse {
        guard
            (request.isReading ? caller.rights?.seesCluster : caller.rights?.allowsCluster) ?? true
        else {
            let operation = request.isReading ? "Describe" : "Alter"
            throw RegistryError(403, "User is denied operation \(operation) on the cluster")
        }
        guard let path = request.segments else {
            throw RegistryError(400, "The path has a malformed escape.")
        }
        guard request.body.count <= Self.bodyLimit else {
            throw HTTPRefusal.bodyTooLong(limit: Self.bodyLimit)
        }
        guard worker.hasStarted else {
            throw RegistryError(
                503, "Connectors have not started yet. If this lasts, the gateway's log says why.")
        }
        // Otherwise the caller would wait for a minute.
        guard isClusterReachable() else {
            throw RegistryError(503, "The gateway reaches no broker. Its log says why.")
        }
        let place = Allowance.Share(of: requests)
        try place.grow(by: 1)
        let memory = try await parsing.reserve(ParsingMemory.cost(of: request.body))
        defer { withExtendedLifetime((place, memory)) {} }
        // Reading a configuration resolves paths and reads the files of its secrets.
        return try await withTaskExecutorPreference(StatementThread()) {
            try await route(request, path)
        }
    }

    private func route(_ request: HTTPRequest, _ path: [String]) async throws -> HTTPResponse {
        if path.first == "connectors" {
            return try await ConnectorRoutes(worker: worker, request: request).respond(
                Array(path.dropFirst()))
        }
        let plugins = PluginRoutes(cluster: worker.cluster)
        if let found = path.matching("connector-plugins", nil, "config", "validate") {
            guard request.method == "PUT" else { throw RegistryError.wrongMethod }
            // The command line of kafka-connect-py sends the object inside a string.
            let body = try request.connectBody
            let inner = try body.text.map {
                try JSONValue(Bytes($0), limits: .guarded.withUniqueNames)
            }
            let settings = try ConnectSettings(json: inner ?? body)
            return HTTPResponse(try await plugins.validate(settings, as: found[0]))
        }
        let json: JSONValue
        if path.isEmpty {
            json = [
                "version": .string(Self.kafkaVersion), "commit": .string("apus-" + Release.version),
                "kafka_cluster_id": .string(try await worker.kafka.cluster.identifier()),
            ]
        } else if path == ["connector-plugins"] {
            json = plugins.list(
                connectorsOnly: request.query["connectorsOnly"]?.lowercased() != "false")
        } else if let found = path.matching("connector-plugins", nil, "config") {
            json = try plugins.definitions(of: found[0])
        } else {
            throw RegistryError.notFound
        }
        guard request.isReading else { throw RegistryError.wrongMethod }
        return HTTPResponse(json)
    }

    /// Kafka Connect's `error_code` is the status. Only a name that is taken gives 409, because tools retry that.
    static func response(for error: any Error) -> HTTPResponse {
        let refusal: RegistryError =
            switch error {
            case let error as ConnectRefusal: Self.refusal(error)
            case let error as ConnectError where error.kind == .settings:
                RegistryError(400, "Connector configuration is invalid:\n\(error)")
            case let error as EventLogError:
                RegistryError(error.kind == .unavailable ? 503 : 500, error.description)
            default: RegistryError(answering: error)
            }
        let status = refusal.httpStatus
        return HTTPResponse(RegistryError(status.rawValue, refusal.message).json, status: status)
    }

    private static func refusal(_ refusal: ConnectRefusal) -> RegistryError {
        switch refusal {
        case .unknown(let name): RegistryError(404, "Connector \(name.abridged) not found")
        case .taken(let name): RegistryError(409, "Connector \(name) already exists")
        case .full(let limit):
            RegistryError(
                400,
                "The limit of connectors is \(limit). Delete one, or raise connect.max.connectors.")
        case .notStopped(let name):
            RegistryError(
                400,
                "Offsets change only in the state STOPPED. Send PUT /connectors/\(HTTPAddress.escaped(name))/stop first."
            )
        case .stillRunning(let instances):
            RegistryError(
                503,
                "The connector may still run on \(instances.joined(separator: ", ")), so its offsets are unchanged. Try again."
            )
        case .wrongOffsets(let reason): RegistryError(400, "The offsets are unchanged: \(reason)")
        }
    }
}

extension HTTPRequest {
    var isReading: Bool { method == "GET" || method == "HEAD" }

    /// The type also keeps out the forms of other sites, which cannot send it.
    var connectBody: JSONValue {
        get throws {
            guard mediaType.isEmpty || mediaType == HTTPResponse.plainJSON else {
                throw RegistryError(415, "Content-Type must be application/json.")
            }
            return try JSONValue(body, limits: .guarded.withUniqueNames)
        }
    }
}
