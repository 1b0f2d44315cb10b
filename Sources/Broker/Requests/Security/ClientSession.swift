internal import ApusAudit
internal import ApusMetadata
package import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSecurity
package import ApusWireProtocol

/// Finds out who the client of one connection is, and then hands its requests on in that name.
///
/// States: *unknown* (a mechanism is awaited; what is served may be asked before), *logging in*, *known*, and
/// *refused*, which ends the connection. Inputs: frames, and time. A client that is known logs in again before its
/// login runs out (KIP-368), as the same user and by the same mechanism; else its next request ends the connection.
/// So does a request of a user of SCRAM who was deleted.
///
/// Who has not said who he is within half a minute is gone. Until then his requests are short.
///
/// Where a listener asks for no login, the client is known from the start: by its certificate, if it has shown one.
final class ClientSession: ConnectionHandler {
    private enum State {
        /// Its certificate is looked at when the first request comes.
        case certified(PrincipalMapping)
        case unknown
        /// - Parameter isBare: without SaslAuthenticate around its messages, as clients before KIP-152 log in.
        case loggingIn(Login, mechanism: String, isBare: Bool)
        case known
        case refused
    }

    private struct Identity {
        let principal: Principal
        let mechanism: String
        /// nil: for good.
        let end: MonotonicTime?
    }

    private let router: RequestRouter
    private let security: ListenerSecurity
    private let users: CurrentView?
    private let strangers: NewestConnections
    private var memo = ConnectionMemo(isKept: true)
    private var state: State
    /// Set until the first login.
    private let loginTimeout: Alarm
    /// Of the last login.
    private var identity: Identity?
    /// Questions what is served, before the login. A client that asks in a version of the future asks again.
    private var questions = 0
    private var hasSpoken = false
    private var hasClientIDOfNode = false
    private let namedUser = Login.NamedUser()
    private var lastLogin: MonotonicTime?
    /// The offset of the metadata in which the user was last found.
    private var userChecked = Offset.none

    private static let patienceMilliseconds: Int64 = 30_000

    init(
        _ router: RequestRouter, _ security: ListenerSecurity, users: CurrentView?,
        among strangers: NewestConnections, on connection: any Connection
    ) {
        self.router = router
        self.security = security
        self.users = users
        self.strangers = strangers
        loginTimeout = Alarm(in: Scope(on: connection.loop))
        if let oldest = strangers.add(connection) {
            oldest.loop.execute {
                router.reject(oldest, "too many connections have not authenticated")
            }
        }
        state =
            if case .certificate(let mapping) = security { .certified(mapping) } else { .unknown }
        connection.limitFrames(
            to: security.login.map { $0.mostBytes + 1024 }
                ?? router.frameLimit(for: .anonymous, on: connection))
        loginTimeout.set(after: Self.patienceMilliseconds) { [self] in
            // Controllers and load balancers connect only to see that this process lives.
            if !hasSpoken { return connection.close("it has sent no request") }
            router.reject(connection, "it has not authenticated")
        }
    }

    func receivingPaused(on _: any Connection) { memo.finishDeferred() }

    func received(frame: Bytes, on connection: any Connection) {
        if !hasSpoken { greet(connection, frame) }
        // Not every frame reaches the router.
        defer { if memo.deferred != nil, !connection.hasMoreInput { memo.finishDeferred() } }
        switch state {
        case .refused: return
        case .certified(let mapping):
            do {
                let name = try connection.peerCertificateName.map {
                    try mapping.user(forSubject: $0)
                }
                let principal = name.map { Principal(user: $0) } ?? .anonymous
                admit(Identity(principal: principal, mechanism: "", end: nil), on: connection)
                if !connection.isClosed {
                    router.serve(frame, on: connection, as: principal, &memo)
                }
            } catch { refuse(connection, "\(error)") }
        case .loggingIn(var login, let mechanism, isBare: true):
            step(&login, mechanism, frame, on: connection) { answer in
                guard let answer = answer.success else { return connection.finish("refused") }
                var writer = ByteWriter()
                writer.write(Int32(answer.count))
                writer.write(raw: answer)
                connection.complete(connection.reserveReply(), with: writer.finishPayloads())
            }
        case .unknown, .loggingIn, .known:
            do throws(DecodeError) {
                try take(frame, on: connection)
            } catch {
                router.reject(connection, "a malformed request: \(error)")
            }
        }
    }

    /// A client that is beyond the limits is disconnected before it logs in.
    @inline(never) private func greet(_ connection: any Connection, _ frame: Bytes) {
        (hasSpoken, hasClientIDOfNode) = (true, RequestRouter.hasClientIDOfNode(frame))
        if !hasClientIDOfNode { connection.identify(asNode: false) }
        if connection.isClosed { state = .refused }
    }

    private func take(_ frame: Bytes, on connection: any Connection) throws(DecodeError) {
        var reader = ByteReader(frame)
        let key = APIKey(rawValue: try reader.readInt16())
        switch key {
        case .saslHandshake where security.login != nil:
            try chooseMechanism(frame, on: connection)
        case .saslAuthenticate where security.login != nil:
            try authenticate(frame, on: connection)
        default:
            if let identity, case .known = state {
                if let end = identity.end, connection.loop.now >= end {
                    return router.reject(
                        connection, "the session of \(identity.principal) has expired")
                }
                if isDeleted(identity) {
                    return router.reject(connection, "\(identity.principal) was deleted")
                }
                return router.serve(frame, on: connection, as: identity.principal, &memo)
            }
            questions += 1
            // A longer one could ask for a long echo, and never read it.
            guard key == .apiVersions, questions <= 2, frame.count <= 64 << 10 else {
                return router.reject(connection, "a request of \(key) before it has logged in")
            }
            var stranger = ConnectionMemo()
            stranger.knowsPrincipal = false
            router.serve(frame, on: connection, as: .anonymous, &stranger)
        }
    }

    private func isDeleted(_ identity: Identity) -> Bool {
        guard let view = users?.now, view.image.provenance.offset != userChecked else {
            return false
        }
        userChecked = view.image.provenance.offset
        guard let scram = ScramMechanism(name: identity.mechanism) else { return false }
        return view.image.scramCredential(of: identity.principal.name, mechanism: scram.rawValue)
            == nil
    }

    // MARK: Logging in

    private func chooseMechanism(_ frame: Bytes, on connection: any Connection) throws(DecodeError)
    {
        let (request, head) = try read(frame, SaslHandshakeRequest.self)
        guard let rules = security.login else { return }
        var response = SaslHandshakeResponse()
        response.mechanisms = rules.mechanisms
        let call = router.call(SaslHandshakeResponse.self, head, on: connection)
        if case .loggingIn = state {
            response.errorCode = ErrorCode.illegalSaslState.rawValue
            call.answer(response)
            return refuse(connection, "it chose a mechanism in the middle of a login")
        }
        guard let login = Login(request.mechanism, rules, users: users, named: namedUser) else {
            response.errorCode = ErrorCode.unsupportedSaslMechanism.rawValue
            call.answer(response)
            return refuse(
                connection,
                "it wants to log in by '\(request.mechanism.utf8.count > 64 ? "…" : request.mechanism)', enabled are "
                    + rules.mechanisms.joined(separator: ", "))
        }
        state = .loggingIn(login, mechanism: request.mechanism, isBare: head.version == 0)
        call.answer(response)
    }

    private func authenticate(_ frame: Bytes, on connection: any Connection) throws(DecodeError) {
        let (request, head) = try read(frame, SaslAuthenticateRequest.self)
        let call = router.call(SaslAuthenticateResponse.self, head, on: connection)
        guard case .loggingIn(var login, let mechanism, isBare: false) = state else {
            call.answer(.error(.illegalSaslState))
            return refuse(connection, "it did not choose a mechanism first")
        }
        step(&login, mechanism, request.authBytes, on: connection) { answer in
            var response = SaslAuthenticateResponse()
            if let bytes = answer.success {
                response.authBytes = bytes
                response.sessionLifetimeMs = answer.lifetime
            } else {
                response.errorCode = ErrorCode.saslAuthenticationFailed.rawValue
                response.errorMessage = "Authentication failed: invalid credentials."
            }
            call.answer(response)
        }
    }

    private struct Answer: Sendable {
        /// nil for a refusal.
        let success: Bytes?
        var lifetime: Int64 = 0
    }

    /// - Parameter reply: called once, at once or after the delay of a refusal.
    private func step(
        _ login: inout Login, _ mechanism: String, _ message: Bytes, on connection: any Connection,
        _ reply: @escaping @Sendable (Answer) -> Void
    ) {
        guard let rules = security.login else { return }
        do throws(LoginRefused) {
            if message.count > rules.mostBytes {
                throw LoginRefused("a message of \(message.count) bytes is too long for a login")
            }
            switch try login.take(message, at: rules.world.clock.wall()) {
            case .goesOn(let answer):
                if case .loggingIn(_, _, let isBare) = state {
                    state = .loggingIn(login, mechanism: mechanism, isBare: isBare)
                }
                reply(Answer(success: answer))
            case .success(let user, let answer, let validity):
                let lifetime = [validity, rules.lifetimes[mechanism]].compactMap { $0 }.min()
                try enter(Principal(user: user), mechanism, for: lifetime, on: connection)
                reply(Answer(success: answer, lifetime: lifetime ?? 0))
            }
        } catch {
            refuse(connection, "\(mechanism): \(error)", after: rules.refusalDelay) {
                reply(Answer(success: nil))
            }
        }
    }

    private func enter(
        _ principal: Principal, _ mechanism: String, for lifetime: Int64?,
        on connection: any Connection
    ) throws(LoginRefused) {
        if let identity, identity.principal != principal || identity.mechanism != mechanism {
            throw LoginRefused(
                "it authenticated as \(identity.principal), and tried to re-authenticate as \(principal) with \(mechanism)"
            )
        }
        // Logins cost more than requests, and no quota counts them.
        let now = connection.loop.now
        if let lastLogin, now.milliseconds(since: lastLogin) < 100 {
            connection.mute(forMilliseconds: 100)
        }
        lastLogin = now
        let end = lifetime.map { now.adding(milliseconds: $0) }
        admit(Identity(principal: principal, mechanism: mechanism, end: end), on: connection)
    }

    private func admit(_ new: Identity, on connection: any Connection) {
        if identity == nil {
            strangers.remove(connection)
            router.identify(connection, as: new.principal, hasClientIDOfNode: hasClientIDOfNode)
        }
        loginTimeout.cancel()
        (identity, state) = (new, .known)
        connection.limitFrames(to: router.frameLimit(for: new.principal, on: connection))
    }

    /// Says no more than `reply` does to the client, and why to the operator.
    private func refuse(
        _ connection: any Connection, _ reason: String, after delay: Int64 = 0,
        _ reply: @escaping @Sendable () -> Void = {}
    ) {
        state = .refused
        let loop = connection.loop
        router.rules.peerLog.write(
            .warn, at: loop.now, "login of \(connection.peer) refused: \(reason)")
        let principal =
            namedUser.name.withLock { $0 }.map { Principal(user: $0) } ?? identity?.principal
        router.loginFailed(of: principal, on: connection)
        router.rules.audit?.trail.gather(
            .failedLogin(
                of: principal?.description, from: connection.peerAddress,
                at: connection.listenerName))
        if delay <= 0 {
            reply()
            return connection.finish("its login was refused")
        }
        _ = loop.schedule(at: loop.now.adding(milliseconds: delay)) {
            reply()
            connection.finish("its login was refused")
        }
    }

    private func read<Request: RequestMessage>(
        _ frame: Bytes, _: Request.Type
    ) throws(DecodeError) -> (Request, RequestHead) {
        var reader = ByteReader(frame, elements: 10_000)
        let header = try RequestHeader(from: &reader)
        guard Request.versions.contains(header.apiVersion) else {
            throw DecodeError(.unsupportedVersion(Int(header.apiVersion)), at: 2)
        }
        return (try Request(from: &reader, version: header.apiVersion), RequestHead(header))
    }

    func closed(_ connection: any Connection, reason: String) {
        if identity == nil { strangers.remove(connection) }
        loginTimeout.cancel()
        router.closed(connection, reason: reason)
    }
}

extension RequestRouter {
    /// A place for the answer to a request that the router does not get.
    package func call<Response: ResponseMessage>(
        _: Response.Type, _ head: RequestHead, on connection: any Connection
    ) -> Call<Response> {
        Call(
            head: head, connection: connection, slot: connection.reserveReply(), meter: nil,
            rules: rules)
    }
}
