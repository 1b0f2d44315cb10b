import ApusBrokerHarness
import ApusConnections
import ApusNetworking
import ApusPrimitives
import ApusSecurity
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusClient

@Suite("Logins, sessions and throttling") struct SessionTests {
    private let logins = Shared<[String]>([])
    private let refusals = Shared(0)
    private let seen = Shared<[APIKey]>([])

    private static let password = [
        "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.username": "a",
        "sasl.password": "b",
    ]

    /// Notes each login, and gives it a session of ten minutes unless `refusals` are left.
    private func broker(throttle: Int32 = 0) throws -> FakeBroker {
        try FakeBroker { [logins, refusals, seen] request in
            seen.change { $0.append(request.key) }
            switch request.key {
            case .apiVersions: return request.reply(FakeBroker.everything())
            case .saslHandshake: return request.reply(SaslHandshakeResponse())
            case .saslAuthenticate:
                let text = try request.read(SaslAuthenticateRequest.self).authBytes.text ?? ""
                logins.change { $0.append(text) }
                var response = SaslAuthenticateResponse()
                response.sessionLifetimeMs = 600_000
                if refusals.now > 0 {
                    refusals.change { $0 -= 1 }
                    response.errorCode = ErrorCode.saslAuthenticationFailed.rawValue
                }
                return request.reply(response)
            case .heartbeat: return request.reply(HeartbeatResponse())
            default:
                var response = FakeBroker.metadata([])
                response.throttleTimeMs = throttle
                return request.reply(response)
            }
        }
    }

    /// Keeps a connection open while the clock is put forward.
    private func neverIdle(_ settings: [String: String]) -> [String: String] {
        settings.merging(["connections.max.idle.ms": "-1"]) { $1 }
    }

    @Test("a connection logs in again before its session ends, with the token that the file has")
    func renewal() async throws {
        let (broker, clock, world) = (try broker(), FastClock(), World.posix(log: Mute()))
        let path = "/tmp/apus-token-\(UUID128.random(world.random))"
        defer { try? world.files.remove(path) }
        let settings = neverIdle([
            "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "OAUTHBEARER",
            "sasl.oauthbearer.token.endpoint.url": "file://\(path)",
        ])
        try await withCluster(broker.endpoint, settings: settings, clock: clock) { cluster in
            for second: Int64 in [0, 5, 480, 1500] {
                try world.files.open(path, .replace).write(Bytes("token\(second)\n"), at: 0)
                try await clock.skip(to: second * 1000, cluster)
                _ = try await cluster.describe(topics: [])
            }
        }
        #expect(logins.now == [0, 480, 1500].map { "n,,\u{1}auth=Bearer token\($0)\u{1}\u{1}" })
        #expect(seen.now.count { $0 == .apiVersions } == 1)
    }

    @Test("requests wait for a new login, and then leave in their order")
    func orderThroughRenewal() async throws {
        let (broker, clock, completed) = (try broker(), FastClock(), Shared<[Int]>([]))
        try await withCluster(broker.endpoint, settings: neverIdle(Self.password), clock: clock) {
            let connection = try await $0.connection(to: broker.endpoint, by: $0.deadline)
            try await clock.skip(to: 480_000, $0)
            for number in 0..<20 {
                try connection.send(HeartbeatRequest(), by: $0.deadline) { result in
                    completed.change { $0.append((try? result.get()) == nil ? -1 : number) }
                }
            }
            try await eventually { completed.now.count == 20 }
        }
        let login = [APIKey.saslHandshake, .saslAuthenticate]
        #expect(
            seen.now == [.apiVersions] + login + login + Array(repeating: .heartbeat, count: 20))
        #expect(completed.now == Array(0..<20))
    }

    @Test("a link between nodes logs in as a client does, and ends at a refusal")
    func peerLink() async throws {
        let (broker, clock, real) = (try broker(), FastClock(), World.posix(log: Mute()))
        let world = World(
            clock: clock, random: real.random, files: real.files, background: real.background,
            log: real.log)
        let group = try EventLoopGroup(count: 1, world: world)
        defer { group.shutdown(drainMilliseconds: 0) }
        let network = PeerNetwork(
            sockets: group, tls: nil,
            credentials: try ClientCredentials(
                mechanism: "PLAIN", user: "a", password: Secret("b")),
            random: real.random, log: RateLimitedLog(Mute()))
        let link = PeerLink(to: broker.endpoint, network: network, clientID: "test")
        func call(at milliseconds: Int64) async throws -> String {
            clock.skipped.change { $0 = milliseconds }
            try await Timers(loop: group.loops[0], clock: clock).sleep(until: clock.monotonic())
            return await withCheckedContinuation { done in
                group.loops[0].execute {
                    link.call(HeartbeatRequest(), within: 600_000) { result in
                        guard case .failure(let failure) = result else {
                            return done.resume(returning: "answered")
                        }
                        done.resume(returning: "\(failure)")
                    }
                }
            }
        }
        for time: Int64 in [0, 1000, 480_000] { #expect(try await call(at: time) == "answered") }
        let login = [APIKey.saslHandshake, .saslAuthenticate]
        #expect(
            seen.now == [.apiVersions] + login + [.heartbeat, .heartbeat] + login + [.heartbeat])
        refusals.change { $0 = 1 }
        #expect(try await call(at: 960_000).contains("rejected the credentials"))
        #expect(try await call(at: 960_000) == "answered")
        #expect(seen.now.count { $0 == .apiVersions } == 2)
    }

    @Test("a broker accepts the new login, so what it keeps for the connection stays")
    func renewalAtBroker() async throws {
        let broker = try TestBroker([
            "listeners=SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms=PLAIN",
            "listener.name.sasl_plaintext.plain.sasl.jaas.config="
                + "org.apache.kafka.common.security.plain.PlainLoginModule required user_a=\"b\";",
            "connections.max.reauth.ms=600000",
        ])
        let endpoint = try #require(BootstrapServers(broker.address)?.endpoints.first)
        let clock = FastClock()
        try await withCluster(endpoint, settings: neverIdle(Self.password), clock: clock) {
            let connection = try await $0.connection(to: endpoint, by: $0.deadline)
            try await clock.skip(to: 480_000, $0)
            #expect(try await $0.describe(topics: []).brokers.count == 1)
            #expect(connection.isUsable)
        }
        broker.stop()
    }

    @Test("a refused password is not sent again before the back-off is over")
    func refusal() async throws {
        let (broker, clock) = (try broker(), FastClock())
        refusals.change { $0 = 1 }
        let pause = ["retry.backoff.ms": "400000", "retry.backoff.max.ms": "400000"]
        let settings = Self.password.merging(pause) { $1 }
        try await withCluster(broker.endpoint, settings: settings, clock: clock) { cluster in
            for _ in 0..<2 {
                let error = await #expect(throws: ClientError.self) {
                    try await cluster.describe(topics: [])
                }
                #expect(error?.isFailedLogin == true)
            }
            #expect(logins.now.count == 1)
            try await clock.skip(to: 400_000, cluster)
            _ = try await cluster.describe(topics: [])
        }
    }

    @Test("a client that has logged in before outlasts refused logins, and reports them")
    func passingRefusal() async throws {
        let (broker, clock) = (try broker(), FastClock())
        let settings = neverIdle(Self.password)
        let events = try await withCluster(broker.endpoint, settings: settings, clock: clock) {
            let events = $0.events.subscribe()
            _ = try await $0.describe(topics: [])
            refusals.change { $0 = 3 }
            try await clock.skip(to: 480_000, $0)
            _ = try await $0.describe(topics: [])
            return events
        }
        #expect(logins.now.count == 5)
        #expect(await events.filter { $0.level == .error }.reduce(0) { sum, _ in sum + 1 } == 3)
    }

    @Test("refusals that last for the time limit of an operation are an error")
    func lastingRefusal() async throws {
        let (broker, clock) = (try broker(), FastClock())
        try await withCluster(broker.endpoint, settings: Self.password, clock: clock) { cluster in
            _ = try await cluster.describe(topics: [])
            refusals.change { $0 = .max }
            var mayPass: [Bool] = []
            for step: Int64 in 0..<3 {
                try await clock.skip(to: step * 300_000, cluster)
                let error = await #expect(throws: ClientError.self) {
                    try await cluster.connection(
                        to: broker.endpoint, for: .producing, by: cluster.deadline)
                }
                #expect(error?.isFailedLogin == true)
                mayPass.append(error?.isRetriable == true)
            }
            #expect(mayPass == [true, true, false])
        }
    }

    @Test("the next request waits for the throttle time")
    func throttling() async throws {
        let broker = try broker(throttle: 200)
        try await withCluster(broker.endpoint) { cluster in
            let start = cluster.clock.monotonic()
            for _ in 0..<2 { _ = try await cluster.describe(topics: []) }
            #expect(cluster.clock.monotonic().milliseconds(since: start) >= 200)
        }
    }
}
