internal import ApusMetadata
package import ApusNetworking
package import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// Answers the requests of one API key.
///
/// The list of handlers is the list of what ApiVersions announces.
protocol RequestHandler: Sendable {
    associatedtype Request: GuardedRequest
    /// The versions it serves.
    static var versions: ClosedRange<Int16> { get }
    /// The versions it announces; more than it serves only where clients need to be told so.
    static var announcedVersions: ClosedRange<Int16> { get }
    /// Elements of arrays in a request that is carried out on the connection's loop: about a millisecond's work.
    static var elementsOnLoop: Int { get }
    /// Whether a request that waits is given up when its connection closes. Others are `AbandonedRequests`.
    static var endsWithConnection: Bool { get }
    /// Whether a short request has so long an answer that it belongs in the background, too.
    func isLarge(_ request: Request, version: Int16) -> Bool
    /// Takes out what the client may not do. By default the request knows.
    func restrict(_ request: inout Request, to access: Access) -> Verdict<Request.Response>
    /// Whether quotas count the request. They leave out what brokers ask each other.
    static func isMetered(_ request: Request, version: Int16) -> Bool
    /// The coordinator's topic that the request writes to, if any. A broker that has fenced itself turns it away.
    static func writtenTopic(_ request: Request) -> String?
    /// Runs on the connection's loop and must not block; or, where the request names very many things, on a
    /// background thread, and the connection's next request waits until it returns. Ends `call` now or later.
    func handle(_ request: Request, _ call: Call<Request.Response>)
}

extension RequestHandler {
    static var announcedVersions: ClosedRange<Int16> { versions }
    static var elementsOnLoop: Int { 1000 }
    static var endsWithConnection: Bool { false }
    func isLarge(_: Request, version _: Int16) -> Bool { false }
    func restrict(_ request: inout Request, to access: Access) -> Verdict<Request.Response> {
        request.restrict(to: access)
    }
    static func isMetered(_: Request, version _: Int16) -> Bool { true }
    static func writtenTopic(_: Request) -> String? { nil }
}

/// A handler with its types hidden, for the router's table.
final class Route: Sendable {
    let apiKey: APIKey
    let versions: ClosedRange<Int16>
    let announcedVersions: ClosedRange<Int16>
    let elementsOnLoop: Int
    let decodeAndHandle: Serve

    /// On the connection's loop there is no slot yet. On a background thread there is one.
    typealias Serve =
        @Sendable (
            inout ByteReader, RequestHead, any Connection, ReplySlot?, RequestMeter?, AnswerRules,
            inout ConnectionMemo
        ) throws(DecodeError) -> Void

    /// For a handler that reads its requests itself, and applies ACLs and quotas itself.
    init(
        _ apiKey: APIKey, versions: ClosedRange<Int16>, announcedVersions: ClosedRange<Int16>,
        elementsOnLoop: Int, _ serve: @escaping Serve
    ) {
        self.apiKey = apiKey
        self.versions = versions
        self.announcedVersions = announcedVersions
        self.elementsOnLoop = elementsOnLoop
        decodeAndHandle = serve
    }

    /// Compiled once for all handlers: there are seventy, and each copy costs build time.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    convenience init(_ handler: some RequestHandler) { self.init(hot: handler) }

    /// Compiled for this handler.
    init<Handler: RequestHandler>(hot handler: Handler) {
        apiKey = Handler.Request.apiKey
        versions = Handler.versions
        announcedVersions = Handler.announcedVersions
        elementsOnLoop = Handler.elementsOnLoop
        decodeAndHandle = {
            (reader, head, connection, slot, meter, rules, memo) throws(DecodeError) in
            var usage = rules.throttles?.begin(head, &memo)
            defer { usage?.handled() }
            let elementsLeft = reader.elementsLeft
            // What follows the body is passed over, as Kafka does: librdkafka sends a few bytes
            // too many when it asks for all topics.
            var request = try Handler.Request(from: &reader, version: head.version)
            if slot == nil, rules.hasBackground, handler.isLarge(request, version: head.version) {
                throw DecodeError(.tooManyElements, at: 0)
            }
            if usage != nil, !Handler.isMetered(request, version: head.version) { usage = nil }

            var call = Call<Handler.Request.Response>(
                head: head, connection: connection, slot: slot ?? connection.reserveReply(),
                meter: meter, rules: rules, usage: usage,
                requestBytes: reader.bytes.count + 128 * (elementsLeft - reader.elementsLeft))
            if let topic = Handler.writtenTopic(request), rules.turnsAwayWriters(of: topic) {
                return call.close(Liveness.selfFencedReason)
            }
            if !Handler.endsWithConnection, let abandoned = rules.abandoned {
                call.claim = abandoned.admit(
                    head.apiKey, contentBytes: call.requestBytes, on: connection)
                if call.claim == nil {
                    return call.close(
                        "too many \(head.apiKey) requests from closed connections of that address are still waiting"
                    )
                }
            }
            if let access = rules.access {
                let asked = Handler.Request.isAdministrative ? request : nil
                let verdict = access.judge(
                    head, from: connection.peerAddress, at: connection.loop.now,
                    attempts: { asked?.findDenied },
                    restrict: { handler.restrict(&request, to: $0) })
                switch verdict {
                case .allowed: break
                case .partly(let complete): call.completion = complete
                case .refused(let response): return call.answer(response)
                case .closed(let reason): return call.answerNothing(andClose: reason)
                }
            }
            if Handler.Request.isAdministrative { rules.audit?.watch(request, &call) }
            handler.handle(request, call)
            call.claim?.watch(call.slot)
        }
    }
}

/// Takes frames off connections and gives each to the handler of its API key.
///
/// A frame that cannot be understood ends its connection and no other: after a wrong length or an
/// unknown layout there is no telling where the next request starts. The one exception is Kafka's:
/// ApiVersions with a version from the future is answered, so that the client can step down
/// (KIP-35, KIP-511).
///
/// A router serves the connections of one loop or of several. It holds no state beside its table.
package final class RequestRouter: ConnectionHandler, Sendable {
    /// Indexed by API key.
    private let routes: [Route?]
    private let announced: [ApiVersionsResponse.ApiVersion]
    private let log: any LogSink
    package let rules: AnswerRules
    private let meters: LoopMeters?
    private let connectionClosed: (@Sendable (any Connection) -> Void)?

    /// - Parameters:
    ///   - log: hears of every connection's end, at level debug.
    ///   - meters: of the loop whose connections are given to this router.
    ///   - connectionClosed: is called on the connection's loop.
    /// - Precondition: no two routes have one API key.
    init(
        _ routes: [Route], announced: [ApiVersionsResponse.ApiVersion], log: any LogSink,
        rules: AnswerRules, meters: LoopMeters? = nil,
        connectionClosed: (@Sendable (any Connection) -> Void)? = nil
    ) {
        var table = [Route?](repeating: nil, count: 128)
        for route in routes {
            let index = Int(route.apiKey.rawValue)
            precondition(table[index] == nil, "two handlers for \(route.apiKey)")
            table[index] = route
        }
        self.routes = table
        self.announced = announced
        self.log = log
        self.rules = rules
        self.meters = meters
        self.connectionClosed = connectionClosed
    }

    /// A router with the same handlers to which ACLs and quotas do not apply, and that leaves no audit events.
    package func unrestricted() -> RequestRouter {
        let rules = AnswerRules(
            maximumMemory: rules.maximumMemory, maximumElements: rules.maximumElements,
            background: rules.background, peerLog: rules.peerLog)
        return RequestRouter(
            routes.compactMap { $0 }, announced: announced, log: log, rules: rules, meters: meters,
            connectionClosed: connectionClosed)
    }

    /// A new connection is given to this router.
    package func opened(_ connection: any Connection) { meters?.opened(connection) }

    /// - Parameter principal: nil unless the user exists.
    func loginFailed(of principal: Principal?, on connection: any Connection) {
        meters?.loginFailed(connection)
        countFailedLogin(of: principal)
    }

    package func received(frame: Bytes, on connection: any Connection) {
        serve(frame, on: connection, as: .anonymous)
    }

    /// For a request after which nothing has to be remembered.
    func serve(_ frame: Bytes, on connection: any Connection, as principal: Principal) {
        var memo = ConnectionMemo()
        serve(frame, on: connection, as: principal, &memo)
        memo.finishDeferred()
    }

    /// Whoever keeps the memo calls its `finishDeferred` when the connection's receiving pauses.
    func serve(
        _ frame: Bytes, on connection: any Connection, as principal: Principal,
        _ memo: inout ConnectionMemo
    ) {
        defer { if memo.deferred != nil, !connection.hasMoreInput { memo.finishDeferred() } }
        do throws(DecodeError) {
            var reader = ByteReader(frame, elements: rules.maximumElements)
            let key = APIKey(rawValue: try reader.readInt16())
            if key != .produce, let earlier = memo.finishEarlier() {
                return earlier.holdBack(bytes: frame.count) { [self] in
                    serve(frame, on: connection, as: principal)
                }
            }
            let version = try reader.readInt16()
            guard key.rawValue >= 0, key.rawValue < routes.count,
                let route = routes[Int(key.rawValue)]
            else { return reject(connection, Self.unserved(key)) }

            guard route.versions.contains(version) else {
                if key == .apiVersions { return try answerFutureApiVersions(frame, connection) }
                let served = "\(route.versions.lowerBound) to \(route.versions.upperBound)"
                return reject(
                    connection,
                    "a request of \(key) version \(version), but the supported versions are \(served)"
                )
            }
            let head = try memo.readHead(key, version, from: &reader, of: principal) {
                countOfNewClient($0, of: principal, bytes: frame.count, on: connection, &$1)
            }
            if rules.hasBackground { reader.elementsLeft = route.elementsOnLoop }
            let (body, meter) = (reader, meter(key, version, connection))
            func handle() throws(DecodeError) {
                try serve(body, head, by: route, connection, meter, &memo)
            }
            if let meters { try meters.timing(key, handle) } else { try handle() }
        } catch {
            reject(connection, "a malformed request: \(error)")
        }
    }

    private func serve(
        _ body: ByteReader, _ head: RequestHead, by route: Route, _ connection: any Connection,
        _ meter: RequestMeter?, _ memo: inout ConnectionMemo
    ) throws(DecodeError) {
        do throws(DecodeError) {
            var reader = body
            try route.decodeAndHandle(&reader, head, connection, nil, meter, rules, &memo)
        } catch {
            guard case .tooManyElements = error.reason, let background = rules.background else {
                throw error
            }
            let serve = { [self] in serveLarge(route, body, head, connection, meter, in: background)
            }
            guard let earlier = memo.finishEarlier() else { return serve() }
            earlier.holdBack(bytes: body.bytes.count, serve)
        }
    }

    /// The longest request of a client; nil for what its listener allows. A controller does everything on the quorum's loop,
    /// so only nodes may ask it much.
    func frameLimit(for principal: Principal, on connection: any Connection) -> Int? {
        guard !rules.hasBackground, let access = rules.access else { return nil }
        return access.isNode(principal, at: connection.peerAddress) ? nil : 32 << 10
    }

    /// Counts a request that is served.
    private func meter(
        _ key: APIKey, _ version: Int16, _ connection: any Connection
    ) -> RequestMeter? {
        guard let meters else { return nil }
        meters.received(key, version: version)
        return RequestMeter(meters: meters, received: connection.loop.now)
    }

    func reject(_ connection: any Connection, _ what: String) {
        connection.close(because: what, rules.peerLog)
    }

    private static func unserved(_ key: APIKey) -> String {
        "a request of an unsupported API: \(key)"
    }

    package func closed(_ connection: any Connection, reason: String) {
        meters?.closed(connection)
        rules.clients?.value.closed(connection.id)
        connectionClosed?(connection)
        log(.debug, "connection \(connection.id) from \(connection.peer) closed: \(reason)")
    }

    /// UNSUPPORTED_VERSION in the layout of version 0, which every client reads.
    private func answerFutureApiVersions(
        _ frame: Bytes, _ connection: any Connection
    ) throws(DecodeError) {
        var reader = ByteReader(frame)
        try reader.skip(4)
        let head = RequestHead(
            apiKey: .apiVersions, version: 0, correlationID: try reader.readInt32(), clientID: nil)
        var response = ApiVersionsResponse()
        response.errorCode = ErrorCode.unsupportedVersion.rawValue
        response.apiKeys = announced
        Call<ApiVersionsResponse>(
            head: head, connection: connection, slot: connection.reserveReply(), meter: nil,
            rules: rules
        ).answer(response)
    }

    /// What ApiVersions lists, in the order of the keys. It is itself in the list, and is told the
    /// list.
    static func announced<Handler: RequestHandler>(
        _ routes: [Route], and other: Handler.Type
    ) -> [ApiVersionsResponse.ApiVersion] {
        let all =
            routes.map { ($0.apiKey, $0.announcedVersions) }
            + [(Handler.Request.apiKey, Handler.announcedVersions)]
        return all.sorted { $0.0.rawValue < $1.0.rawValue }.map { key, versions in
            var version = ApiVersionsResponse.ApiVersion()
            version.apiKey = key.rawValue
            version.minVersion = versions.lowerBound
            version.maxVersion = versions.upperBound
            return version
        }
    }
}

/// Gives the frames of a connection without logins to the router.
final class AnonymousSession: ConnectionHandler {
    private let router: RequestRouter
    private var memo = ConnectionMemo(isKept: true)
    private let principal = Principal.anonymous
    private var isIdentified = false

    init(_ router: RequestRouter) { self.router = router }

    func received(frame: Bytes, on connection: any Connection) {
        guard isIdentified || identify(connection, by: frame) else { return }
        router.serve(frame, on: connection, as: principal, &memo)
    }

    /// Returns false if that has closed the connection.
    @inline(never) private func identify(_ connection: any Connection, by frame: Bytes) -> Bool {
        isIdentified = true
        router.identify(
            connection, as: principal, hasClientIDOfNode: RequestRouter.hasClientIDOfNode(frame))
        return !connection.isClosed
    }

    func receivingPaused(on _: any Connection) { memo.finishDeferred() }

    func closed(_ connection: any Connection, reason: String) {
        router.closed(connection, reason: reason)
    }
}
