internal import ApusClient
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity
internal import Synchronization

/// Has credentials checked by a broker, and keeps a client for each that was accepted. Callable from any thread.
///
/// `LoginTable` decides. Requests that bring the same credential at the same time share one login.
final class UserLogins: Sendable {
    private enum Step {
        case use(UserClient)
        case join(Promise<UserClient>)
        case wait(Promise<Void>)
        case begin(Promise<UserClient>, isCounted: Bool)
    }

    private struct State {
        var table: LoginTable<UserClient>
        var underWay: [Credential.Key: Promise<UserClient>] = [:]
        /// Succeeds when any login ends.
        var nextEnd = Promise<Void>()

        mutating func step(for key: Credential.Key, from address: String, at now: MonotonicTime)
            throws -> Step
        {
            if let client = table.client(for: key, at: now) { return .use(client) }
            if let login = underWay[key] { return .join(login) }
            if !underWay.isEmpty, table.mustWait(key, from: address, at: now) {
                return .wait(nextEnd)
            }
            let isCounted = try table.begin(key, from: address, at: now)
            let login = Promise<UserClient>()
            underWay[key] = login
            return .begin(login, isCounted: isCounted)
        }
    }

    private let own: Kafka
    private let world: World
    private let peerLog: RateLimitedLog
    private let mechanism: String
    private let subjectClaim: String
    private let salt: Secret
    private let state: Mutex<State>
    private let tasks = TaskSet(on: nil)
    private let failures = Atomic<Int64>(0)

    init(_ settings: GatewaySettings, beside own: Kafka, world: World) {
        self.own = own
        self.world = world
        peerLog = RateLimitedLog(world.log)
        let ownMechanism = own.mechanism.flatMap { $0 == "OAUTHBEARER" ? nil : $0 }
        mechanism = settings.saslMechanism ?? ownMechanism ?? ScramMechanism.sha512.name
        subjectClaim = settings.kafkaProperties["sasl.oauthbearer.sub.claim.name"] ?? "sub"
        salt = Secret(UUID128.random(world.random).description)
        state = Mutex(State(table: LoginTable(limit: settings.maximumClients)))
    }

    var clientCount: Int { state.withLock { $0.table.count } }
    var failureCount: Int64 { failures.load(ordering: .relaxed) }

    func key(of field: String) -> Credential.Key { Credential.Key(field, salt: salt) }

    func credential(in field: String) throws(RegistryError) -> Credential {
        try Credential(field, key: key(of: field), mechanism: mechanism, subjectClaim: subjectClaim)
    }

    func anonymousClient() throws -> UserClient {
        try UserClient(nil, login: nil, beside: own, closings: tasks)
    }

    /// Nil unless the credential was accepted less than a minute ago.
    func knownClient(_ key: Credential.Key) -> UserClient? {
        let now = world.clock.monotonic()
        return state.withLock { $0.table.client(for: key, at: now) }
    }

    /// Logs in, if that is due. The brake counts a login as failed until it has succeeded, so the
    /// logins of one address take turns.
    func client(for credential: Credential, from address: String) async throws -> UserClient {
        let start = world.clock.monotonic()
        while true {
            let now = world.clock.monotonic()
            switch try state.withLock({ try $0.step(for: credential.key, from: address, at: now) })
            {
            case .use(let client): return client
            case .join(let login): return try await login.value
            case .wait(let ended):
                let waited = Duration.milliseconds(now.milliseconds(since: start))
                guard waited < own.settings.requestTimeout / 2 else { throw RegistryError.busy }
                try await ended.value
            case .begin(let login, let isCounted):
                // In a task of its own, because the first caller may leave while others wait.
                let task = tasks.start { [self] in
                    do {
                        let client = try await logIn(
                            credential, from: address, isCounted: isCounted)
                        end(credential.key, with: .success(client))
                    } catch {
                        end(credential.key, with: .failure(error))
                    }
                }
                if task == nil { end(credential.key, with: .failure(RegistryError.stopping)) }
                return try await login.value
            }
        }
    }

    private func end(_ key: Credential.Key, with outcome: Promise<UserClient>.Outcome) {
        let (login, ended) = state.withLock {
            ($0.underWay.removeValue(forKey: key), exchange(&$0.nextEnd, with: Promise()))
        }
        login?.finish(outcome)
        ended.succeed()
    }

    private func logIn(
        _ credential: Credential, from address: String, isCounted: Bool
    ) async throws -> UserClient {
        let (outcome, login) = await check(credential, from: address)
        let client = try UserClient(
            credential, login: login ?? credential.logins.first, beside: own, closings: tasks)
        let lifetime = credential.expiry.map { $0.rawValue - world.clock.wall().rawValue }
        let now = world.clock.monotonic()
        return try state.withLock {
            // The user may have moved from the brokers' file to SCRAM, with the same password.
            if let login {
                $0.table.remove(credential.key) { $0.kafka.mechanism != login.mechanism }
            }
            return try $0.table.finish(
                credential.key, outcome, countedFor: isCounted ? address : nil, lifetime: lifetime,
                client: client, at: now)
        }
    }

    /// Uses a new connection, because a broker keeps the connections of a user who has been deleted.
    private func check(_ credential: Credential, from address: String) async
        -> (LoginTable<UserClient>.Outcome, accepted: ClientCredentials?)
    {
        var (outcome, reasons) = (LoginTable<UserClient>.Outcome.refused, [String]())
        for login in credential.logins where outcome == .refused {
            do {
                let probe = try own.client(
                    as: login, settings: own.settings, timeout: own.settings.requestTimeout / 6)
                _ = try await probe.run { try await $0.cluster.describe(topics: []) }
                return (.accepted, login)
            } catch {
                reasons.append("\(error)")
                if case ClientError.loginFailed = error { continue }
                outcome = .unknown
            }
        }
        peerLog.write(
            .warn, at: world.clock.monotonic(),
            "a login from \(address) failed: \(reasons.joined(separator: "; "))")
        if outcome == .refused { failures.add(1, ordering: .relaxed) }
        return (outcome, nil)
    }

    /// Closes the clients. Call it after the last request has ended.
    func close() async {
        state.withLock { $0.table = LoginTable(limit: 0) }
        await tasks.close()
    }
}
