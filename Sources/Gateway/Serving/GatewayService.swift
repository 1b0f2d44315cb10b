internal import ApusAudit
internal import ApusClient
internal import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives

/// What the listeners of all parts share.
struct Serving: Sendable {
    let admission: Admission
    let status: StatusRoutes
    let registry: Registry?
    let registryRoutes: RegistryRoutes?
    let recordRoutes: RecordRoutes
    let meters: ServingMeters
    let audit: AuditTrail
    let clock: any Clock
    let bodyLimit: Int
    /// The memory of bodies that are too long to be collected before the login.
    let bodies: Allowance
    /// Apart from that of the records, whose requests may be waiting for this registry.
    let registryParsing: ParsingMemory
    /// Requests under way, including those whose connection has closed.
    let requests: Allowance
    let streams: Allowance
    /// Requests that end by themselves, and those that may go on for ever.
    let requestTasks = TaskSet(on: nil)
    let streamTasks = TaskSet(on: nil)
}

/// Serves one part: checks where a request comes from and who sends it, and passes it to its routes.
///
/// A short request of a known caller reaches the registry's routes on its event loop. All else runs in a task. A long
/// body is read only after the login.
struct GatewayService: HTTPService {
    static let bodyLimit = 64 << 10
    /// A token may have 64 KiB.
    static let headLimit = 80 << 10

    private typealias Completion = @Sendable (HTTPResponse) -> Void

    let part: Arrival.Part
    let sources: SourceRules
    let serving: Serving
    /// Nil on the listeners of the other parts.
    let sql: SQLRoutes?
    let connect: ConnectRoutes?

    func respond(
        to request: HTTPRequest, on connection: any Connection,
        _ completion: @escaping @Sendable (HTTPResponse) -> Void
    ) {
        if let response = serving.status.response(to: request, on: part) {
            return completion(response)
        }
        let (origin, early) = screen(request)
        let place = Allowance.Share(of: serving.requests)
        let complete: Completion = { response in
            withExtendedLifetime(place) { completion(finish(response, for: origin)) }
        }
        if let early { return complete(early) }
        do {
            try place.grow(by: 1)
            guard request.body.count <= serving.bodyLimit else {
                throw HTTPRefusal.bodyTooLong(limit: serving.bodyLimit)
            }
        } catch {
            return complete(response(for: error))
        }
        let arrival = arrival(of: request, on: connection)
        if part == .registry, let routes = serving.registryRoutes, !Self.isForConsole(request),
            let caller = serving.admission.knownCaller(of: request, arrival)
        {
            return routes.respond(
                to: request, rights: caller.rights, audited(request, caller, complete))
        }
        start(in: serving.requestTasks, complete) {
            try await route(request, admit(request, arrival), complete)
        }
    }

    func takeOver(_ head: HTTPRequest) -> ((HTTPExchange) -> Void)? {
        let stream = part == .records ? serving.recordRoutes.stream(for: head) : nil
        let queries = SQLRoutes.isQuery(head) ? sql : nil
        let watchesClient =
            stream != nil || queries != nil || sql != nil && SQLRoutes.isScript(head)
        guard watchesClient || head.bodyLength ?? .max > Self.bodyLimit else { return nil }
        return { exchange in
            let (origin, early) = screen(head)
            let open = OpenRequest(exchange: exchange) { finish($0, for: origin) }
            if let early { return open.respond(early) }
            let arrival = arrival(of: head, on: exchange.connection)
            if let queries { return serve(queries, open, arrival) }
            if let stream { serve(stream, open, arrival) } else { collect(open, arrival) }
        }
    }

    func response(to refusal: HTTPRefusal, on _: any Connection) -> HTTPResponse? {
        finish(response(for: refusal), for: nil)
    }

    func closed(_: any Connection) {}

    // MARK: Before the routes

    /// The origin that may read the response, and the response if no route is needed.
    private func screen(_ request: HTTPRequest) -> (origin: String?, HTTPResponse?) {
        do {
            let origin = try sources.check(request)
            return (
                origin, origin != nil && request.method == "OPTIONS" ? SourceRules.preflight : nil
            )
        } catch {
            return (nil, response(for: error))
        }
    }

    private func arrival(of request: HTTPRequest, on connection: any Connection) -> Arrival {
        let takesCertificate =
            serving.admission.needsLogin(for: part) && request.fields["authorization"] == nil
        return Arrival(
            part: part, address: connection.peerAddress,
            certificate: takesCertificate ? connection.peerCertificateName : nil)
    }

    /// The brokers see a failed login too, but not the caller's address.
    private func admit(_ request: HTTPRequest, _ arrival: Arrival) async throws -> Caller {
        do {
            return try await serving.admission.admit(request, arrival)
        } catch {
            if request.fields["authorization"] != nil, RegistryError(answering: error).status == 401
            {
                serving.audit.gather(
                    .failedLogin(of: nil, from: arrival.address, at: part.rawValue))
            }
            throw error
        }
    }

    /// - Parameter work: either sees to the response or throws.
    @discardableResult private func start(
        in tasks: TaskSet, _ complete: @escaping Completion,
        _ work: @escaping @Sendable () async throws -> Void
    ) -> Task<Void, Never>? {
        let task = tasks.start {
            do { try await work() } catch { complete(response(for: error)) }
        }
        if task == nil { complete(response(for: RegistryError.stopping)) }
        return task
    }

    private func collect(_ open: OpenRequest, _ arrival: Arrival) {
        let departure = Departure(clock: serving.clock)
        open.exchange.whenPeerLeaves(departure.note)
        start(in: serving.requestTasks, open.respond) {
            let place = Allowance.Share(of: serving.requests)
            try place.grow(by: 1)
            let caller = try await admit(open.head, arrival)
            let memory = Allowance.Share(of: serving.bodies)
            let request = try await open.collect(
                limit: serving.bodyLimit, memory: memory, clock: serving.clock)
            await route(request, caller, departure: departure) { response in
                withExtendedLifetime((place, memory)) { open.respond(response) }
            }
        }
    }

    private func serve(_ stream: RecordRoutes.Stream, _ open: OpenRequest, _ arrival: Arrival) {
        let task = start(in: serving.streamTasks, open.respond) {
            let caller = try await admit(open.head, arrival)
            let place = Allowance.Share(of: serving.streams)
            defer { withExtendedLifetime(place) {} }
            try place.grow(by: 1)
            try await serving.recordRoutes.serve(stream, open, for: caller)
        }
        if stream.endsWithPeer { open.exchange.whenPeerLeaves { task?.cancel() } }
    }

    private func serve(_ routes: SQLRoutes, _ open: OpenRequest, _ arrival: Arrival) {
        let task = start(in: serving.streamTasks, open.respond) {
            try await routes.query(open, for: admit(open.head, arrival)) {
                let memory = Allowance.Share(of: serving.bodies)
                return (
                    try await open.collect(
                        limit: serving.bodyLimit, memory: memory, clock: serving.clock), memory
                )
            }
        }
        open.exchange.whenPeerLeaves { task?.cancel() }
    }

    // MARK: The routes

    private static func isForConsole(_ request: HTTPRequest) -> Bool {
        request.path.utf8.starts(with: "/apus/".utf8)
    }

    /// Writes the request's audit event, if it has one, before the response leaves.
    private func audited(_ request: HTTPRequest, _ caller: Caller, _ complete: @escaping Completion)
        -> Completion
    {
        guard let call = AuditedCall(request, to: part, of: caller) else { return complete }
        return { [audit = serving.audit] response in
            call.record(response, in: audit)
            complete(response)
        }
    }

    private func route(
        _ request: HTTPRequest, _ caller: Caller, departure: Departure? = nil,
        _ complete: @escaping Completion
    ) async {
        let complete = audited(request, caller, complete)
        do { try await dispatch(request, caller, departure, complete) } catch {
            complete(response(for: error))
        }
    }

    private func dispatch(
        _ request: HTTPRequest, _ caller: Caller, _ departure: Departure?,
        _ complete: @escaping Completion
    ) async throws {
        if let sql {
            return complete(try await sql.respond(to: request, for: caller, departure: departure))
        }
        if let connect { return complete(try await connect.respond(to: request, for: caller)) }
        guard part == .registry, let registry = serving.registry,
            let routes = serving.registryRoutes
        else { return complete(try await serving.recordRoutes.respond(to: request, for: caller)) }
        let memory = try await serving.registryParsing.reserve(ParsingMemory.cost(of: request.body))
        defer { withExtendedLifetime(memory) {} }
        guard Self.isForConsole(request) else {
            return routes.respond(to: request, rights: caller.rights) { response in
                withExtendedLifetime(memory) { complete(response) }
            }
        }
        guard request.method == "POST" else { throw RegistryError.wrongMethod }
        switch request.path {
        case "/apus/token": complete(HTTPResponse(try serving.admission.token(for: caller)))
        default:
            let console = ConsoleRoutes(registry: registry, rights: caller.rights)
            complete(HTTPResponse(try await console.answer(request.path, body: request.body)))
        }
    }

    // MARK: After the routes

    private func response(for error: any Error) -> HTTPResponse {
        if part == .sql { return SQLRefusal(error).response }
        if part == .connect { return ConnectRoutes.response(for: error) }
        let error = RegistryError(answering: error)
        return part == .registry
            ? error.response : HTTPResponse(error.json, status: error.httpStatus)
    }

    private func finish(_ response: HTTPResponse, for origin: String?) -> HTTPResponse {
        serving.meters.countResponse(response.status, of: part)
        var response = response
        response.fields.append("X-Content-Type-Options: nosniff")
        if response.status == .unauthorized {
            response.fields.append(#"WWW-Authenticate: Basic realm="Apus", charset="UTF-8""#)
        }
        if let origin {
            response.fields += [
                "Access-Control-Allow-Origin: \(origin)", "Access-Control-Allow-Credentials: true",
                "Vary: Origin",
            ]
        }
        return response
    }
}
