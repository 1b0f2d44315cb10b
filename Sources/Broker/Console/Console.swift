package import ApusHTTP
internal import ApusJSONText
package import ApusNetworking
package import ApusPrimitives
internal import ApusSecurity
internal import Synchronization

/// Serves the page and what the page asks for. Callable from any thread.
///
/// A loop only reads and writes HTTP and checks who is asking. All else runs in a lane.
package final class Console: Sendable {
    /// One more connection takes the place of the oldest.
    static let connectionLimit = 64
    /// Requests under way, including those whose connection has been closed.
    static let requestLimit = 32

    let world: World
    let settings: ConsoleSettings
    /// The requests that `SQLRelay` has under way.
    let sqlUnderWay = Mutex<[SQLRelay.Route: Int]>([:])
    private let backend: any ConsoleBackend
    private let logins = Mutex(Logins())
    private let connections = NewestConnections(limit: connectionLimit)
    private let underWay = Atomic(0)

    /// Does no work: the page is put together when it is first asked for.
    package init(_ settings: ConsoleSettings, backend: any ConsoleBackend, world: World) {
        self.settings = settings
        self.backend = backend
        self.world = world
    }

    /// For the listener whose connections go to `makeHandler`.
    package static var listenerOptions: ListenerOptions {
        var options = ListenerOptions()
        options.connection.framing = .none
        options.connection.idleMilliseconds = 60_000
        options.backlog = connectionLimit
        return options
    }

    /// A `HandlerFactory`.
    package func makeHandler(_ connection: any Connection) -> any ConnectionHandler {
        connections.add(connection)?.close("too many connections to the console")
        return HTTPConnection(connection, service: self, clock: world.clock)
    }

    /// Calls `reply` once, on any thread.
    func answer(
        _ request: HTTPRequest, from address: String, reply: @escaping @Sendable (Reply) -> Void
    ) {
        let session: Logins.Session?
        do throws(HTTPRefusal) {
            try settings.checkSource(of: request, from: address)
            session = try admit(request, from: address)
        } catch {
            return reply(Reply(error))
        }
        let call = ConsoleCall(
            backend: backend, world: world, user: session?.user,
            registryToken: session?.tokens[.registry], address: address
        ) { [self] in
            underWay.subtract(1, ordering: .relaxed)
            reply($0)
        }
        if underWay.add(1, ordering: .relaxed).newValue > Self.requestLimit {
            return call.reply(.busy)
        }
        call.inLane { [self] in try route(request, call) }
    }

    /// Returns the session whose rights apply.
    func admit(_ request: HTTPRequest, from address: String) throws(HTTPRefusal) -> Logins
        .Session?
    {
        let isPage = request.path == "/"
        guard isPage ? ["GET", "HEAD"].contains(request.method) : request.method == "POST" else {
            throw .nothingHere
        }
        if isPage || !settings.needsLogin { return nil }
        let now = world.clock.monotonic()
        if request.path == "/login" {
            if logins.withLock({ $0.attempts.begin(from: address, at: now) }) { return nil }
            throw HTTPRefusal(.tooManyRequests, "Too many failed logins. Try again in a minute.")
        }
        guard let session = logins.withLock({ $0.session(request.token, at: now) }),
            session.revision == session.user.map(backend.revision)
        else {
            throw .notLoggedIn
        }
        return session
    }

    private func route(_ request: HTTPRequest, _ call: ConsoleCall) throws {
        switch request.path {
        case "/": call.reply(Page.reply(settings))
        case "/login": try logIn(Arguments(request.body), call)
        case "/logout":
            logins.withLock { $0.close(request.token) }
            call.reply(Reply(json: [:]))
        case "/scan":
            try Scan(Arguments(request.body), registry: settings.registry).run(call)
        case "/filter": call.reply(Reply(json: try Arguments(request.body).filter().explanation()))
        case "/health": HealthCheck(call).run()
        case "/clients": LoadSurvey(call).run()
        case "/produce":
            try settings.requireWritable()
            try call.produce(Arguments(request.body))
        default:
            guard let registry = settings.registry,
                let route = RegistryRelay.Route(rawValue: request.path)
            else { return try call.relay(request, settings) }
            if route == .encode { try settings.requireWritable() }
            try registry.ask(route, request.body, for: call) {
                call.reply(Reply(type: "application/json", body: try $0.get()))
            }
        }
    }

    private func logIn(_ arguments: Arguments, _ call: ConsoleCall) throws {
        let password = Secret(try arguments.text("password", limit: 1024))
        let user = settings.needsUserLogin ? try arguments.text("user", limit: 1024) : nil
        let revision = user.map(backend.revision)
        let isRight =
            user.map { backend.checkLogin(user: $0, password: password) }
            ?? settings.password?.matches(password)
        guard let isRight else { throw HTTPRefusal.nothingHere }
        guard isRight else {
            world.log(.warn, "a login to the console from \(call.address) failed")
            settings.loginFailed(revision?.isEmpty == false ? user : nil, call.address)
            throw HTTPRefusal(
                .forbidden, user == nil ? "Wrong password." : "Wrong user or password.")
        }
        let token = (0..<4).map { _ in String(world.random.next(), radix: 16) }.joined(
            separator: "-")
        logins.withLock {
            $0.open(
                token, for: user, revision: revision, from: call.address,
                at: world.clock.monotonic())
        }
        let reply = Reply(json: ["token": .string(token)])
        let gateways = settings.gateways
        guard let user, !gateways.isEmpty else { return call.reply(reply) }
        let awaited = Atomic(gateways.count)
        for (service, link) in gateways {
            link.token(of: user, password) { [self] given in
                logins.withLock { $0.setGatewayToken(given, from: service, of: token) }
                if awaited.subtract(1, ordering: .acquiringAndReleasing).newValue == 0 {
                    call.reply(reply)
                }
            }
        }
    }
}

extension HTTPRequest {
    /// Not a cookie: a browser would send that to every other port of the host, too.
    fileprivate var token: String { fields["apus-session"] ?? "" }
}

extension Console: HTTPService {
    package static let bodyLimit = 1 << 20

    package func respond(
        to request: HTTPRequest, on connection: any Connection,
        _ completion: @escaping @Sendable (HTTPResponse) -> Void
    ) {
        answer(request, from: connection.peerAddress) { completion($0.response) }
    }

    package func response(to refusal: HTTPRefusal, on _: any Connection) -> HTTPResponse? {
        refusal.status == .requestTimeout ? nil : Reply(refusal).response
    }

    package func closed(_ connection: any Connection) { connections.remove(connection) }
}
