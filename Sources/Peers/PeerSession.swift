internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity
internal import ApusWireProtocol

/// The state of a `PeerLink`, on its loop.
///
/// There is one connection. It is opened when there is something to send, and again when it has ended.
/// Its first request asks which APIs the node has. Then it logs in, where the listener asks for that.
/// It logs in again before a request that comes near the login's end (KIP-368).
///
/// States: *closed*; *connecting*; *asking* for versions; *logging in*; *open*. Requests wait
/// until it is open.
/// Inputs: a request, an answer, a request's time is up, the connection ends. Effects: each request is
/// answered or failed once. A request without an answer in its time ends the connection: answers
/// come in order, so later ones would wait, too.
final class PeerSession: ConnectionHandler {
    private struct Pending {
        let apiKey: APIKey
        let versions: ClosedRange<Int16>
        let timer: TimerToken
        let frame: (_ version: Int16, _ correlationID: Int32) -> [Payload]?
        /// Gets the answer after its header, and the version.
        let complete: (Result<(ByteReader, Int16), PeerFailure>) -> Void
    }
    private enum State {
        case closed
        /// The scope ends if the attempt is given up.
        case connecting(Scope)
        case asking(any Connection)
        case loggingIn(any Connection)
        case open(any Connection)
    }

    /// Requests that may wait for an answer; one more fails at once.
    private static let limit = 10_000
    private static let connectMilliseconds: Int64 = 2000
    /// A step of a login may wait for the answers to earlier requests, which have limits of their own.
    private static let loginMilliseconds: Int64 = 60_000
    /// A probe that comes later than this after the last one starts without knowledge.
    private static let probeMilliseconds: Int64 = 500
    /// Every node that can be a peer knows this version of ApiVersions.
    private static let versionsVersion: Int16 = 3

    private let endpoint: Endpoint
    private let network: PeerNetwork
    private let loop: any EventLoop
    private let clientID: String
    private let resetsAtClose: Bool
    private var state = State.closed
    /// The versions that the node knows.
    private var known: [APIKey: ClosedRange<Int16>] = [:]
    /// From then on a request needs a login before it; nil for never.
    private var loginDue: MonotonicTime?
    /// Not sent yet, the oldest first.
    private var waiting: [UInt64: Pending] = [:]
    /// Sent, by correlation id.
    private var sent: [Int32: (version: Int16, Pending)] = [:]
    private var lastNumber: UInt64 = 0
    private var lastCorrelation: Int32 = 0
    private(set) var isRefused = false
    private var lastProbe: MonotonicTime?

    init(
        to endpoint: Endpoint, network: PeerNetwork, loop: any EventLoop, clientID: String,
        resetsAtClose: Bool
    ) {
        self.resetsAtClose = resetsAtClose
        self.endpoint = endpoint
        self.network = network
        self.clientID = clientID
        self.loop = loop
    }

    var isIdle: Bool { waiting.isEmpty && sent.isEmpty }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func call<Request: RequestMessage>(
        _ request: Request, within milliseconds: Int64, in versions: ClosedRange<Int16>?,
        _ answer: @escaping (Result<Request.Response, PeerFailure>) -> Void
    ) {
        let pending = pending(request, within: milliseconds, in: versions, answer)
        if waiting.count + sent.count >= Self.limit {
            return fail(pending, .disconnected("too many requests wait for \(endpoint)"))
        }
        waiting[lastNumber] = pending
        switch state {
        case .closed: connect()
        case .connecting, .asking, .loggingIn: break
        case .open(let connection): proceed(on: connection)
        }
    }

    /// Gives a request the next number, and starts its timer.
    private func pending<Request: RequestMessage>(
        _ request: Request, within milliseconds: Int64, in versions: ClosedRange<Int16>?,
        _ answer: @escaping (Result<Request.Response, PeerFailure>) -> Void
    ) -> Pending {
        lastNumber += 1
        let (number, session) = (lastNumber, LoopBound(self, alreadyOn: loop))
        let timer = loop.schedule(at: loop.now.adding(milliseconds: milliseconds)) {
            session.value.timeOut(
                number, "\(Request.apiKey) got no response within \(milliseconds) ms")
        }
        return Pending(
            apiKey: Request.apiKey, versions: versions ?? Request.versions, timer: timer,
            frame: { [clientID] version, correlation in
                request.frame(version: version, correlationID: correlation, clientID: clientID)
            },
            complete: { result in answer(result.flatMap(Self.decode)) })
    }

    private static func decode<Response: ResponseMessage>(
        _ answer: ByteReader, version: Int16
    ) -> Result<Response, PeerFailure> {
        do throws(DecodeError) {
            var reader = answer
            return .success(try Response(from: &reader, version: version))
        } catch {
            return .failure(
                .disconnected("a response to \(Response.apiKey) is malformed: \(error)"))
        }
    }

    func probe() {
        let sinceLast = lastProbe.map { loop.now.milliseconds(since: $0) } ?? .max
        if sinceLast > Self.probeMilliseconds { isRefused = false }
        lastProbe = loop.now
        if case .closed = state { connect() }
    }

    // MARK: The connection

    private func connect() {
        let attempt = Scope(on: loop)
        state = .connecting(attempt)
        var options = ConnectionOptions()
        // That bounds what a server owes; what this node wants to say has a bound of its own.
        options.unsentBytes = .max
        options.tls = network.tls
        options.resetsAtClose = resetsAtClose
        let session = LoopBound(self, alreadyOn: loop)
        let opened = attempt.callback(askForVersions) { $0.close("not needed any more") }
        network.sockets.connect(
            to: endpoint, on: loop, options: options,
            timeoutMilliseconds: Self.connectMilliseconds,
            makeHandler: { connection in
                opened(connection)
                return session.value
            },
            failed: attempt.callback { [self] error in
                if case .refused = error { end(.refused) } else { end(.disconnected("\(error)")) }
            })
    }

    private func askForVersions(_ connection: any Connection) {
        // It may have closed before it was known here.
        if connection.isClosed { return end(.disconnected("it closed the connection at once")) }
        state = .asking(connection)
        isRefused = false
        lastCorrelation &+= 1
        let frame = ApiVersionsRequest.ofThisNode.frame(
            version: Self.versionsVersion, correlationID: lastCorrelation, clientID: clientID)
        connection.send(frame ?? [])
    }

    /// Sends what waits, after a login if one is due.
    private func proceed(on connection: any Connection) {
        if let credentials = network.credentials, let loginDue, loop.now >= loginDue {
            return logIn(with: credentials, on: connection)
        }
        state = .open(connection)
        let requests = waiting.sorted { $0.key < $1.key }.map(\.value)
        waiting = [:]
        for request in requests { send(request, on: connection) }
    }

    private func send(_ request: Pending, on connection: any Connection) {
        let (ours, theirs) = (request.versions, known[request.apiKey])
        guard let theirs, ours.overlaps(theirs) else {
            let found = theirs.map { "\($0)" } ?? "none"
            let reason =
                "\(request.apiKey) in one of the versions \(ours) is needed, \(endpoint) has \(found)"
            return fail(request, .unsupported(reason))
        }
        let version = min(ours.upperBound, theirs.upperBound)
        lastCorrelation &+= 1
        guard let frame = request.frame(version, lastCorrelation) else {
            return fail(request, .unsupported("a request is longer than 2 GiB"))
        }
        sent[lastCorrelation] = (version, request)
        connection.send(frame)
    }

    func received(frame: Bytes, on connection: any Connection) {
        guard frame.count >= 4 else { return end(.disconnected("it sent an empty response")) }
        if case .asking = state { return learnVersions(frame, connection) }
        guard let (version, request) = sent.removeValue(forKey: frame.load(at: 0, as: Int32.self))
        else { return end(.disconnected("it sent an unexpected response")) }
        loop.cancel(request.timer)
        var reader = ByteReader(frame)
        do throws(DecodeError) {
            _ = try ResponseHeader(from: &reader, apiKey: request.apiKey, apiVersion: version)
            request.complete(.success((reader, version)))
        } catch {
            request.complete(.failure(.disconnected("a response header is malformed: \(error)")))
        }
    }

    private func learnVersions(_ frame: Bytes, _ connection: any Connection) {
        var reader = ByteReader(frame)
        do throws(DecodeError) {
            _ = try ResponseHeader(
                from: &reader, apiKey: .apiVersions, apiVersion: Self.versionsVersion)
            let response = try ApiVersionsResponse(from: &reader, version: Self.versionsVersion)
            guard response.errorCode == 0 else {
                return end(.disconnected("it refuses ApiVersions with \(response.errorCode)"))
            }
            known = [:]
            for api in response.apiKeys where api.minVersion <= api.maxVersion {
                known[APIKey(rawValue: api.apiKey)] = api.minVersion...api.maxVersion
            }
            loginDue = loop.now
            proceed(on: connection)
        } catch {
            end(.disconnected("its ApiVersions response is malformed: \(error)"))
        }
    }

    func closed(_ connection: any Connection, reason: String) {
        switch state {
        case .asking(let own), .loggingIn(let own), .open(let own):
            // An earlier connection may end late.
            if own === connection { end(.disconnected(reason)) }
        case .closed, .connecting: break
        }
    }

    private func timeOut(_ number: UInt64, _ reason: String) {
        // A connection on which not even the versions are told may be dead, and nobody else would notice.
        if case .asking = state { return end(.disconnected(reason)) }
        // So may one on which nothing but the login is awaited.
        if case .loggingIn = state, sent.count == 1 { return end(.disconnected(reason)) }
        if let request = waiting.removeValue(forKey: number) {
            return request.complete(.failure(.disconnected(reason)))
        }
        end(.disconnected(reason))
    }

    /// Fails what waits, in its order.
    func end(_ failure: PeerFailure) {
        switch state {
        case .asking(let connection), .loggingIn(let connection), .open(let connection):
            connection.close("\(failure)")
        case .connecting(let attempt): attempt.end()
        case .closed: break
        }
        state = .closed
        if case .refused = failure { isRefused = true } else { isRefused = false }
        let unanswered =
            sent.sorted { $0.key < $1.key }.map(\.value.1)
            + waiting.sorted { $0.key < $1.key }.map(\.value)
        (sent, waiting) = ([:], [:])
        for request in unanswered {
            loop.cancel(request.timer)
            request.complete(.failure(failure))
        }
    }

    /// Queues the failure, so that it does not arrive inside the call that made the request.
    private func fail(_ request: Pending, _ failure: PeerFailure) {
        loop.cancel(request.timer)
        LoopBound(request, alreadyOn: loop).execute { $0.complete(.failure(failure)) }
    }
}

// MARK: Logging in

extension PeerSession {
    private func logIn(with credentials: ClientCredentials, on connection: any Connection) {
        state = .loggingIn(connection)
        var request = SaslHandshakeRequest()
        request.mechanism = credentials.mechanism
        exchange(request, on: connection) { [self] (response) throws(LoginRefused) in
            guard response.errorCode == 0 else {
                throw LoginRefused(
                    "it does not support \(credentials.mechanism), only \(response.mechanisms)")
            }
            let login = try ClientLogin(credentials, random: network.random)
            authenticate(login, login.first, on: connection)
        }
    }

    private func authenticate(_ login: ClientLogin, _ message: Bytes, on connection: any Connection)
    {
        var request = SaslAuthenticateRequest()
        request.authBytes = message
        exchange(request, on: connection) { [self] (response) throws(LoginRefused) in
            guard response.errorCode == 0 else {
                throw LoginRefused(
                    "it rejected the credentials in sasl.jaas.config; its log says why")
            }
            var login = login
            switch try login.take(response.authBytes) {
            case .send(let next): authenticate(login, next, on: connection)
            case .done:
                let lifetime = response.sessionLifetimeMs
                loginDue =
                    lifetime > 0 ? loop.now.adding(milliseconds: lifetime - lifetime / 4) : nil
                proceed(on: connection)
            }
        }
    }

    /// One step of a login. If it fails, the connection ends.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    private func exchange<Request: RequestMessage>(
        _ request: Request, on connection: any Connection,
        _ next: @escaping (Request.Response) throws(LoginRefused) -> Void
    ) {
        let step = pending(
            request, within: Self.loginMilliseconds, in: 1...Request.versions.upperBound
        ) { [self] result in
            guard case .loggingIn(let own) = state, own === connection else { return }
            do { try next(try result.get()) } catch {
                let reason = "cannot log in at \(endpoint): \(error)"
                network.log.write(.error, at: loop.now, reason)
                end(.disconnected(reason))
            }
        }
        send(step, on: connection)
    }
}
