internal import ApusAccessControl
internal import ApusClient
internal import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity
internal import Synchronization

/// Where a request came in, and from whom.
struct Arrival: Sendable {
    enum Part: String, Sendable, CaseIterable { case registry, records, sql, connect }

    let part: Part
    let address: String
    /// The subject of the client's certificate, if that may stand for a login.
    let certificate: String?
}

/// Who has been let in.
struct Caller: Sendable {
    let address: String
    /// Nil for a caller of the registry who has shown neither a password nor a token.
    let client: UserClient?
    /// Nil if every subject and topic is open to everybody.
    let rights: UserRights?
}

/// Decides who a caller is. Callable from any thread.
///
/// Invariant: no caller gets the gateway's own principal. If the gateway logs in at the brokers, callers of the
/// records' routes, of SQL and of connectors have to log in too, whatever `authentication.method` says.
final class Admission: Sendable {
    let logins: UserLogins
    /// Nil unless everybody has to log in.
    let rights: ClusterRights?
    private let world: World
    private let mapping: PrincipalMapping
    private let recordsNeedLogin: Bool
    /// Nil if it would show the gateway's certificate, and once closed.
    private let anonymous: Mutex<UserClient?>
    private let tokens = Mutex(ConsoleTokens())

    init(_ settings: GatewaySettings, beside own: Kafka, world: World) throws {
        self.world = world
        logins = UserLogins(settings, beside: own, world: world)
        mapping = try PrincipalMapping(settings.principalMappingRules)
        var policy = AccessPolicy()
        policy.superUsers = Set(settings.superUsers.compactMap { Principal($0) })
        policy.allowsWithoutRules = settings.allowsWithoutRules
        let needsLogin = settings.authentication == .login
        rights = needsLogin ? ClusterRights(own.cluster, policy: policy, log: world.log) : nil
        recordsNeedLogin = needsLogin || own.mechanism != nil
        anonymous = Mutex(
            recordsNeedLogin || settings.hasClientCertificate ? nil : try logins.anonymousClient())
    }

    func needsLogin(for part: Arrival.Part) -> Bool {
        part == .registry ? rights != nil : recordsNeedLogin
    }

    /// The caller, if neither a wait nor an error stands in the way. Otherwise ask `admit`.
    func knownCaller(of request: HTTPRequest, _ arrival: Arrival) -> Caller? {
        guard needsLogin(for: arrival.part), let field = request.fields["authorization"] else {
            return try? callerWithoutCredential(arrival)
        }
        return logins.knownClient(logins.key(of: field)).flatMap {
            try? caller(with: $0, from: arrival.address)
        }
    }

    func admit(_ request: HTTPRequest, _ arrival: Arrival) async throws -> Caller {
        if !needsLogin(for: arrival.part) { try ConsoleSQL.refuseToken(in: request) }
        if let caller = knownCaller(of: request, arrival) { return caller }
        guard needsLogin(for: arrival.part), let field = request.fields["authorization"] else {
            if arrival.certificate != nil { await rights?.waitForFirstAttempt() }
            return try callerWithoutCredential(arrival)
        }
        return try await admit(credential(in: field, for: request), from: arrival.address)
    }

    /// The same caller with the rights of this moment, for a request that goes on for long. Throws if the login no
    /// longer holds.
    func confirm(_ caller: Caller) async throws -> Caller {
        guard let credential = caller.client?.credential else { return caller }
        return try await admit(credential, from: caller.address)
    }

    private func admit(_ credential: Credential, from address: String) async throws -> Caller {
        let client = try await logins.client(for: credential, from: address)
        await rights?.waitForFirstAttempt()
        return try caller(with: client, from: address)
    }

    private func caller(with client: UserClient, from address: String) throws -> Caller {
        let principal = client.credential.map { Principal(user: $0.user) } ?? .anonymous
        return Caller(
            address: address, client: client,
            rights: try rights?.rights(of: principal, from: address))
    }

    private func callerWithoutCredential(_ arrival: Arrival) throws -> Caller {
        guard needsLogin(for: arrival.part) else {
            let client = arrival.part == .registry ? nil : anonymous.withLock { $0 }
            return Caller(address: arrival.address, client: client, rights: nil)
        }
        guard arrival.part == .registry, let subject = arrival.certificate else {
            throw RegistryError.notLoggedIn("Log in as a user of the cluster, by Basic or Bearer.")
        }
        guard let user = try? mapping.user(forSubject: subject) else {
            throw RegistryError.notLoggedIn("No ssl.principal.mapping.rules match the certificate.")
        }
        let found = try rights?.rights(of: Principal(user: user), from: arrival.address)
        return Caller(address: arrival.address, client: nil, rights: found)
    }

    // MARK: The console's tokens

    private func credential(in field: String, for request: HTTPRequest) throws -> Credential {
        guard field.utf8.starts(with: "Bearer \(ConsoleTokens.prefix)".utf8) else {
            return try logins.credential(in: field)
        }
        let (key, now) = (logins.key(of: field), world.clock.monotonic())
        guard let credential = tokens.withLock({ $0.credential(for: key, at: now) }) else {
            throw RegistryError.notLoggedIn("The token has expired. Log in again.")
        }
        guard ConsoleSQL.tokenFits(request) else {
            throw RegistryError(40301, "This token is good for the console's routes only.")
        }
        return credential
    }

    /// The answer to `POST /apus/token`.
    func token(for caller: Caller, prefix: String = ConsoleTokens.prefix) throws -> JSONValue {
        guard rights != nil else { throw RegistryError(404, "This gateway has no logins.") }
        guard let credential = caller.client?.credential else {
            throw RegistryError.notLoggedIn("A token is given for a Basic or Bearer login only.")
        }
        let random = (0..<2).map { _ in UUID128.random(world.random).description }
        let token = prefix + random.joined()
        let (key, now) = (logins.key(of: "Bearer \(token)"), world.clock.monotonic())
        tokens.withLock { $0.add(key, for: credential, at: now) }
        return ["token": .string(token), "expires_in": .integer(ConsoleTokens.lifetimeSeconds)]
    }

    func close() async {
        anonymous.withLock { $0 = nil }
        await logins.close()
    }
}
