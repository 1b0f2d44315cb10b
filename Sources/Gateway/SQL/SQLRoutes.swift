internal import ApusClient
internal import ApusConnectSQL
internal import ApusEventsSQL
internal import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSQL
internal import ApusSecurity

/// ksqlDB's REST API. `SQLRoutes+Queries.swift` has the routes that respond with rows.
final class SQLRoutes: Sendable {
    /// Clients choose their features by it.
    private static let ksqlVersion = "0.29.0"

    let instance: SQLInstance
    let admission: Admission
    let random: any RandomSource
    /// By their ids.
    let openQueries = Guarded<[String: (owner: ExactString?, closed: Promise<Void>)]>([:])
    /// Apart from that of the other parts, because a statement can wait for long.
    private let parsing: ParsingMemory
    /// Requests to `/ksql`, each of which may have a thread.
    private let scripts = Allowance(256, exhausted: .busy)
    private let isClusterReachable: @Sendable () -> Bool

    init(
        _ instance: SQLInstance, _ settings: GatewaySettings, _ admission: Admission,
        _ world: World, isClusterReachable: @escaping @Sendable () -> Bool
    ) {
        (self.instance, self.admission, random) = (instance, admission, world.random)
        parsing = ParsingMemory(limit: settings.maximumParsedBytes, clock: world.clock)
        self.isClusterReachable = isClusterReachable
    }

    static func isScript(_ head: HTTPRequest) -> Bool {
        head.method == "POST" && ["/ksql", ConsoleSQL.readOnlyPath].contains(head.path)
    }

    /// - Parameter departure: nil if nobody watches the request's connection.
    func respond(to request: HTTPRequest, for caller: Caller, departure: Departure?) async throws
        -> HTTPResponse
    {
        let memory = try await reserve(for: request)
        defer { withExtendedLifetime((memory, caller)) {} }
        let method = request.method == "HEAD" ? "GET" : request.method
        switch (method, request.path) {
        case ("GET", "/"), ("GET", "/info"): return HTTPResponse(try await info())
        case ("GET", "/healthcheck"): return HTTPResponse(health)
        case ("POST", "/apus/token"):
            return HTTPResponse(try admission.token(for: caller, prefix: ConsoleSQL.tokenPrefix))
        case ("POST", "/ksql"), ("POST", ConsoleSQL.readOnlyPath):
            let place = Allowance.Share(of: scripts)
            defer { withExtendedLifetime(place) {} }
            try place.grow(by: 1)
            return try await withTaskExecutorPreference(StatementThread()) {
                HTTPResponse(.array(try await run(SQLRequest(request), for: caller, departure)))
            }
        case ("POST", ConsoleSQL.connectorsPath):
            return HTTPResponse(try await changeConnector(request, for: caller))
        case ("POST", "/close-query"): return try closeQuery(request, for: caller)
        case (_, "/inserts-stream"):
            throw RegistryError(
                501, "/inserts-stream is not supported. Send INSERT INTO … VALUES to /ksql.")
        case (_, "/info"), (_, "/healthcheck"), (_, "/ksql"), (_, "/query"), (_, "/query-stream"),
            (_, "/close-query"):
            throw RegistryError.wrongMethod
        default:
            if method == "GET", let name = request.segments?.matching("is_valid_property", nil) {
                return try validate(property: name[0])
            }
            guard method == "GET", let id = request.segments?.matching("status", nil, nil, nil),
                let status = try await entities(instance.catalogLog.catalog(), for: caller).status(
                    id[0].lowercased(), id[1], id[2].lowercased())
            else { throw RegistryError.notFound }
            return HTTPResponse(status)
        }
    }

    func reserve(for request: HTTPRequest) async throws -> ParsingMemory.Reservation? {
        if request.body.isEmpty { return nil }
        return try await parsing.reserve(
            ParsingMemory.cost(of: request.body) + min(request.body.count, 1 << 20)
                * SQLRequest.parsedBytes)
    }

    /// The caller's client. Throws unless the gateway takes statements now.
    func client(of caller: Caller) throws -> Kafka {
        if instance.settings.isHeadless {
            throw RegistryError(
                403,
                "With KSQL_KSQL_QUERIES_FILE the gateway takes no statements. To allow them, name the file in sql.queries.file."
            )
        }
        try requireStarted()
        guard let kafka = caller.client?.kafka else { throw RegistryError.stopping }
        return kafka
    }

    private func changeConnector(_ request: HTTPRequest, for caller: Caller) async throws
        -> JSONValue
    {
        _ = try client(of: caller)
        try SQLRights(user: caller.rights).requireForConnectors(changing: true)
        // The type also keeps out the forms of other sites, which cannot send it.
        guard request.mediaType == HTTPResponse.plainJSON else {
            throw RegistryError(415, "Content-Type must be application/json.")
        }
        let given = request.fields["authorization"].map { Secret($0) }
        guard let connectors = connectors(of: caller, authorization: given) else {
            throw RegistryError(400, "Set the gateway's connect.listeners or sql.connect.url.")
        }
        return try await ConsoleConnectors(request.body, on: connectors).perform()
    }

    /// A console's token means nothing to Connect's routes, so they get the login that it stands for.
    private func connectors(of caller: Caller, authorization: Secret?) -> RemoteConnectors? {
        instance.connect?.connectors(
            authorization: caller.client?.credential?.field ?? authorization)
    }

    // MARK: The server

    private func requireStarted() throws {
        if !instance.hasStarted {
            throw RegistryError(
                50302, "SQL has not started yet. If this lasts, the gateway's log says why.")
        }
    }

    private func info() async throws -> JSONValue {
        try requireStarted()
        let info: JSONValue = [
            "version": .string(Self.ksqlVersion),
            "kafkaClusterId": .string(try await instance.kafka.cluster.identifier()),
            "ksqlServiceId": .string(instance.settings.catalog),
            "serverStatus": instance.isWorking ? "RUNNING" : "ERROR",
        ]
        return ["KsqlServerInfo": info]
    }

    private func validate(property name: String) throws -> HTTPResponse {
        do throws(SQLError) { try SessionSettings.require(name) } catch {
            throw RegistryError(400, error.message)
        }
        return HTTPResponse(JSONValue.bool(true))
    }

    private var health: JSONValue {
        let checks = [
            ("metastore", instance.isWorking), ("kafka", isClusterReachable()),
            ("commandRunner", instance.hasStarted),
        ]
        return [
            "isHealthy": .bool(checks.allSatisfy(\.1)),
            "details": .object(JSONMembers(checks.map { ($0, ["isHealthy": .bool($1)]) })),
            "serverState": instance.hasStarted ? "READY" : "INITIALIZING",
        ]
    }

    // MARK: Statements

    private func entities(_ catalog: SQLCatalog, for caller: Caller) throws -> SQLEntities {
        SQLEntities(
            catalog: catalog, catalogLog: instance.catalogLog,
            cluster: try client(of: caller).cluster, rights: SQLRights(user: caller.rights))
    }

    private func run(_ request: SQLRequest, for first: Caller, _ departure: Departure?) async throws
        -> [JSONValue]
    {
        if let query = request.statements.first(where: \.givesRows) {
            throw SQLRefusal(
                RegistryError(40002, "Send SELECT and PRINT to /query or /query-stream."),
                in: query.terminatedText)
        }
        var connection = instance.connection(
            on: try client(of: first), SQLRights(user: first.rights))
        var (results, bytes, warnings) = (
            [JSONValue](), 0, try request.configure(&connection.session)
        )
        let lastWrite = request.statements.lastIndex(where: \.writes) ?? -1
        for (index, statement) in request.statements.enumerated() {
            do {
                // A broken connection must not leave half of a script's changes undone.
                if index > lastWrite { try departure?.requireClient() }
                guard bytes <= instance.settings.queryMemoryBytes else {
                    throw statement.error(
                        "the response is too long; send fewer statements, or raise sql.query.memory.bytes"
                    )
                }
                // A script can take minutes, so each statement has the rights of its own moment.
                let caller = try await admission.confirm(first)
                let settings = connection.session.settings
                defer { withExtendedLifetime(caller) {} }
                connection = instance.connection(
                    on: try client(of: caller), SQLRights(user: caller.rights))
                connection.session.settings = settings
                connection.connectors = connectors(of: caller, authorization: request.authorization)
                guard let entity = try await run(statement, &connection, &warnings, for: caller)
                else { continue }
                var result: JSONMembers = [
                    "@type": .string(entity.type),
                    "statementText": .string(statement.terminatedText),
                ]
                for member in entity.members { result[member.name] = member.value }
                result["warnings"] = .array(
                    exchange(&warnings, with: []).map { ["message": .string($0)] })
                results.append(.object(result))
                bytes += ParsingMemory.cost(of: JSONValue.object(result).bytes())
            } catch {
                throw SQLRefusal(error, in: statement.terminatedText, after: results)
            }
        }
        return results
    }

    private func run(
        _ statement: SQLStatement, _ connection: inout SQLConnection, _ warnings: inout [String],
        for caller: Caller
    ) async throws -> SQLEntities.Entity? {
        if statement.connectorCommand != nil {
            try SQLRights(user: caller.rights).requireForConnectors(changing: statement.writes)
        }
        if let (outcome, more) = try await connection.runOnConnectors(statement) {
            warnings += more
            return try await entities(connection.session.catalog, for: caller).entity(of: outcome)
        }
        if statement.writes {
            var decidedOn = connection.session.catalog
            connection.approve = { [approve = connection.approve] decision, catalog in
                try approve(decision, catalog)
                decidedOn = catalog
            }
            let (decision, more) = try await connection.write(statement)
            warnings += more
            return try entities(decidedOn, for: caller).entity(of: decision, statement)
        }
        try await connection.catchUp(for: statement)
        let entities = try entities(connection.session.catalog, for: caller)
        if let entity = try await entities.answer(statement) { return entity }
        if statement.listing == .properties {
            let unchanged = instance.connection(on: try client(of: caller), entities.rights)
            return SQLEntities.properties(of: connection.session, unchanged: unchanged.session)
        }
        if statement.mayNameTopics {
            guard connection.session.settings.dialect == .postgres else {
                throw Self.undeclared(statement)
            }
            return try await SQLEntities.topic(describedBy: statement, in: connection.session)
        }
        // SET and SHOW TOPICS are left.
        var topics: Set<String> = []
        try await connection.run(statement) { output in
            if case .warning(let text) = output { warnings.append(text) }
            if case .rows(let rows) = output {
                topics.formUnion(rows.compactMap { $0["topic"].string })
            }
        }
        if statement.verb == "SET" { return nil }
        return try await entities.topics(topics, isExtended: statement.isExtended)
    }

    static func undeclared(_ statement: SQLStatement) -> SQLError {
        statement.error(
            "this names no stream or table; SHOW STREAMS and SHOW TABLES list them. For ksqlDB's clients, an undeclared topic "
                + "is supported only by PRINT; declare it with CREATE STREAM, or use apus sql or the console",
            .unknownTopic)
    }
}
