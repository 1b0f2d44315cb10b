internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity
internal import ApusWireProtocol

/// The state of a `PeerLink`, on its loop.
///
/// There is one connection. It is opened when there is something to send, and again when it has ended.
/// Its `Handshake` asks which APIs the node has, and logs in if the listener asks for that. It logs in
/// again before a request that comes near the login's end (KIP-368).
///
/// States: *closed*; *connecting*; *asking* for versions; *logging in*; *open*. Requests wait
/// until it is open.
/// Inputs: a request, an answer, a request's time is up, the connection ends. Effects: each request is
/// answered or failed once. A request without an answer in its time ends the connection: answers
/// come in order, so later ones would wait, too. But no time is up while a large response makes progress (`FramePace`).
///
/// A stream lasts as long as its connection. Its responses also arrive during a new login, while its requests wait.
final class PeerSession: ConnectionHandler {
    private struct Pending {
        let apiKey: APIKey
        let versions: ClosedRange<Int16>
        let timer: Deadline
        let frame: (_ version: Int16, _ correlationID: Int32) -> [Payload]?
        /// Gets the answer after its header, and the version.
        let complete: (Result<(ByteReader, Int16), PeerFailure>) -> Void
    }
    /// A class, because its timer is replaced while the request waits in a queue.
    private final class Deadline { var token = TimerToken(rawValue: 0) }
    private struct Stream {
        let version: Int16
        let receive: (Result<FetchResponse, PeerFailure>) -> Void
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
    /// A step of a handshake may wait for the answers to earlier requests, which have limits of their own.
    private static let handshakeMilliseconds: Int64 = 60_000
    /// A probe that comes later than this after the last one starts without knowledge.
    private static let probeMilliseconds: Int64 = 500
    /// Every node that can be a peer knows this version of ApiVersions.
    private static let versionsVersion: Int16 = 3
    /// Other requests never have a negative one.
    private static let streamCorrelation: Int32 = -1

    private let endpoint: Endpoint
    private let network: PeerNetwork
    private let loop: any EventLoop
    private let clientID: String
    private let resetsAtClose: Bool
    private var state = State.closed
    private var handshake: Handshake
    /// Not sent yet, the oldest first.
    private var waiting: [UInt64: Pending] = [:]
    private var sent = InFlightRequests<(version: Int16, Pending)>()
    private var stream: Stream?
    /// Requests of the stream that wait for a new login.
    private var posted: [[Payload]] = []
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
        handshake = Handshake(credentials: network.credentials, random: network.random)
    }

    /// The request for versions does not count, so that a probe leaves the link idle.
    var isIdle: Bool {
        if case .asking = state { waiting.isEmpty } else { waiting.isEmpty && sent.isEmpty }
    }

    var isReceiving: Bool { hasReceivedPart(within: FramePace.pauseMilliseconds) }

    func hasReceivedPart(within milliseconds: Int64) -> Bool {
        switch state {
        case .closed, .connecting, .asking: false
        case .loggingIn(let connection), .open(let connection):
            connection.lastSlowProgress.map { loop.now.milliseconds(since: $0) < milliseconds }
                ?? false
        }
    }

    private var isLoginDue: Bool { handshake.renewalTime.map { loop.now >= $0 } ?? false }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func call<Request: RequestMessage>(
        _ request: Request, within milliseconds: Int64, in versions: ClosedRange<Int16>?,
        _ answer: @escaping (Result<Request.Response, PeerFailure>) -> Void
    ) {
        let pending = pending(request, within: milliseconds, in: versions) { result in
            answer(result.flatMap(Self.decode))
        }
        if waiting.count + sent.count >= Self.limit {
            return fail(pending, .disconnected("too many requests wait for \(endpoint)"))
        }
        if case .open(let connection) = state, !isLoginDue { return send(pending, on: connection) }
        waiting[lastNumber] = pending
        switch state {
        case .closed: connect()
        case .connecting, .asking, .loggingIn: break
        case .open(let connection): renewLogin(on: connection)
        }
    }

    /// Gives a request the next number, and starts its timer.
    private func pending<Request: RequestMessage>(
        _ request: Request, within milliseconds: Int64, in versions: ClosedRange<Int16>?,
        _ complete: @escaping (Result<(ByteReader, Int16), PeerFailure>) -> Void
    ) -> Pending {
        lastNumber += 1
        let timer = Deadline()
        let (number, bound) = (lastNumber, LoopBound((self, timer), alreadyOn: loop))
        timer.token = loop.schedule(at: loop.now.adding(milliseconds: milliseconds)) {
            let (session, timer) = bound.value
            session.timeOut(
                number, timer, "\(Request.apiKey) got no response within \(milliseconds) ms")
        }
        return Pending(
            apiKey: Request.apiKey, versions: versions ?? Request.versions, timer: timer,
            frame: { [clientID] version, correlation in
                request.frame(version: version, correlationID: correlation, clientID: clientID)
            },
            complete: complete)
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
        // A follower has to take any batch that its leader has stored.
        options.maximumFrameBytes = Int(Int32.max)
        options.unacknowledgedSeconds = ConnectionOptions.nodeSilenceSeconds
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
        isRefused = false
        // Until the handshake is over, a huge length more likely belongs to another protocol.
        connection.limitFrames(to: ConnectionOptions().maximumFrameBytes)
        perform(handshake.begin(version: Self.versionsVersion), on: connection)
    }

    private func sendWaiting(on connection: any Connection) {
        state = .open(connection)
        connection.limitFrames(to: nil)
        for frame in exchange(&posted, with: []) { connection.send(frame) }
        let requests = waiting.sorted { $0.key < $1.key }.map(\.value)
        waiting = [:]
        for request in requests { send(request, on: connection) }
    }

    private func send(_ request: Pending, on connection: any Connection) {
        let (api, ours) = (request.apiKey, request.versions)
        guard let version = handshake.versions.highest(of: api, among: ours) else {
            let found = handshake.versions[api].map { "\($0)" } ?? "none"
            let reason =
                "\(api) in one of the versions \(ours) is needed, \(endpoint) has \(found)"
            return fail(request, .unsupported(reason))
        }
        send(request, version: version, on: connection)
    }

    private func send(_ request: Pending, version: Int16, on connection: any Connection) {
        lastCorrelation = (lastCorrelation &+ 1) & .max
        guard let frame = request.frame(version, lastCorrelation) else {
            return fail(request, .unsupported("a request is longer than 2 GiB"))
        }
        sent.append((version, request), correlationID: lastCorrelation)
        connection.send(frame)
    }

    func received(frame: Bytes, on connection: any Connection) {
        if let stream, frame.count >= 4, frame.load(at: 0, as: Int32.self) == Self.streamCorrelation
        {
            return deliver(frame, to: stream)
        }
        guard let (version, request) = sent.remove(answeredBy: frame) else {
            return end(.disconnected("it sent an unexpected response"))
        }
        loop.cancel(request.timer.token)
        do throws(DecodeError) {
            let body = try ByteReader(bodyOf: frame, respondingTo: request.apiKey, version: version)
            request.complete(.success((body, version)))
        } catch {
            request.complete(.failure(.disconnected("a response header is malformed: \(error)")))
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

    private func timeOut(_ number: UInt64, _ timer: Deadline, _ reason: String) {
        if isReceiving {
            let bound = LoopBound((self, timer), alreadyOn: loop)
            timer.token = loop.schedule(at: loop.now.adding(milliseconds: 1000)) {
                bound.value.0.timeOut(number, bound.value.1, reason)
            }
            return
        }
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
        var unanswered: [Pending] = []
        while let (_, request) = sent.removeOldest() { unanswered.append(request) }
        unanswered += waiting.sorted { $0.key < $1.key }.map(\.value)
        (waiting, posted) = ([:], [])
        stream.take()?.receive(.failure(failure))
        for request in unanswered {
            loop.cancel(request.timer.token)
            request.complete(.failure(failure))
        }
    }

    /// Queues the failure, so that it does not arrive inside the call that made the request.
    private func fail(_ request: Pending, _ failure: PeerFailure) {
        loop.cancel(request.timer.token)
        LoopBound(request, alreadyOn: loop).execute { $0.complete(.failure(failure)) }
    }
}

// MARK: The stream

extension PeerSession {
    func startStream(_ receive: @escaping (Result<FetchResponse, PeerFailure>) -> Void) {
        stream = handshake.versions.highest(of: .fetch, among: FetchRequest.versions).map {
            Stream(version: $0, receive: receive)
        }
    }

    func post(_ request: FetchRequest) {
        guard let version = stream?.version else { return }
        let frame = request.frame(
            version: version, correlationID: Self.streamCorrelation, clientID: clientID)
        guard let frame, posted.count < Self.limit else {
            return end(.disconnected("too much waits to be sent to \(endpoint)"))
        }
        if case .open(let connection) = state, !isLoginDue { return connection.send(frame) }
        posted.append(frame)
        if case .open(let connection) = state { renewLogin(on: connection) }
    }

    private func deliver(_ frame: Bytes, to stream: Stream) {
        do throws(DecodeError) {
            var body = try ByteReader(bodyOf: frame, respondingTo: .fetch, version: stream.version)
            stream.receive(.success(try FetchResponse(from: &body, version: stream.version)))
        } catch {
            end(.disconnected("a response of the stream is malformed: \(error)"))
        }
    }
}

// MARK: The handshake

extension PeerSession {
    private func renewLogin(on connection: any Connection) {
        continueHandshake(on: connection) { () throws(Handshake.Failure) in try handshake.renew() }
    }

    /// Sends a request of the handshake, and gives it the response. If that fails, the connection ends.
    private func perform(_ request: Handshake.Request, on connection: any Connection) {
        let isLogin = !(request.message is ApiVersionsRequest)
        state = isLogin ? .loggingIn(connection) : .asking(connection)
        let step = pending(request.message, within: Self.handshakeMilliseconds, in: nil) {
            [self] result in
            switch result {
            // The connection has ended, and this is one of its requests.
            case .failure where connection.isClosed: break
            case .failure(let failure): end(failure)
            case .success(let (body, _)):
                continueHandshake(on: connection) { () throws(Handshake.Failure) in
                    try handshake.receive(body, now: loop.now)
                }
            }
        }
        send(step, version: request.version, on: connection)
    }

    private func continueHandshake(
        on connection: any Connection, _ step: () throws(Handshake.Failure) -> Handshake.Request?
    ) {
        do {
            guard let next = try step() else { return sendWaiting(on: connection) }
            perform(next, on: connection)
        } catch {
            end(.disconnected(report(error)))
        }
    }

    /// Logs a failed login. Returns why the connection ends.
    private func report(_ failure: Handshake.Failure) -> String {
        let problem: String
        switch failure {
        case .versionsRefused(let code): return "it refuses ApiVersions with \(code)"
        case .malformed(.apiVersions, let error):
            return "its ApiVersions response is malformed: \(error)"
        case .malformed(let api, let error): problem = "a response to \(api) is malformed: \(error)"
        case .noLogin: problem = "its listener does not use SASL"
        case .mechanismRefused(let offered):
            problem = "it does not support \(network.credentials?.mechanism ?? ""), only \(offered)"
        case .credentialsRefused:
            problem = "it rejected the credentials in sasl.jaas.config; its log says why"
        case .abandoned(let error): problem = error.description
        }
        let reason = "cannot log in at \(endpoint): \(problem)"
        network.log.write(.error, at: loop.now, reason)
        return reason
    }
}
