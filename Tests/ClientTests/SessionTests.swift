import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusClient

@Suite("Logins, sessions and throttling") struct SessionTests {
    /// The real clock, which a test can put forward.
    private struct FastClock: ApusPrimitives.Clock {
        let skipped = Shared<Int64>(0)
        func monotonic() -> MonotonicTime {
            PosixClock().monotonic().adding(milliseconds: skipped.now)
        }
        func wall() -> Timestamp { PosixClock().wall() }
    }

    private let logins = Shared<[String]>([])

    /// Notes each login, and gives it a session of ten minutes.
    private func broker(answering code: ErrorCode = .noError, throttle: Int32 = 0) throws
        -> FakeBroker
    {
        try FakeBroker { [logins] request in
            switch request.key {
            case .apiVersions: return .message(FakeBroker.everything(), version: request.version)
            case .saslHandshake: return .message(SaslHandshakeResponse(), version: request.version)
            case .saslAuthenticate:
                let text = try request.read(SaslAuthenticateRequest.self).authBytes.text ?? ""
                logins.change { $0.append(text) }
                var response = SaslAuthenticateResponse()
                (response.errorCode, response.sessionLifetimeMs) = (code.rawValue, 600_000)
                return .message(response, version: request.version)
            default:
                var response = FakeBroker.metadata([])
                response.throttleTimeMs = throttle
                return .message(response, version: request.version)
            }
        }
    }

    @Test("before its session ends a connection is replaced, with the token that the file has then")
    func renewal() async throws {
        let (broker, clock, world) = (try broker(), FastClock(), World.posix(log: Mute()))
        let path = "/tmp/apus-token-\(UUID128.random(world.random))"
        defer { try? world.files.remove(path) }
        let settings = [
            "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "OAUTHBEARER",
            "sasl.oauthbearer.token.endpoint.url": "file://\(path)",
        ]
        try await withCluster(broker.endpoint, settings: settings, clock: clock) { cluster in
            // The first skip is too short to time out a request whose loop has not seen it yet.
            for second: Int64 in [0, 5, 480] {
                try world.files.open(path, .replace).write(Bytes("token\(second)\n"), at: 0)
                clock.skipped.change { $0 = second * 1000 }
                _ = try await cluster.describe(topics: [])
            }
        }
        #expect(logins.now == [0, 480].map { "n,,\u{1}auth=Bearer token\($0)\u{1}\u{1}" })
    }

    @Test("a refused password is sent once, however often the cluster is asked")
    func refusal() async throws {
        let broker = try broker(answering: .saslAuthenticationFailed)
        let settings = [
            "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.username": "a",
            "sasl.password": "b",
        ]
        try await withCluster(broker.endpoint, settings: settings) { cluster in
            for _ in 0..<2 {
                let error = await #expect(throws: ClientError.self) {
                    try await cluster.describe(topics: [])
                }
                #expect(error?.isFailedLogin == true)
            }
        }
        #expect(logins.now.count == 1)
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
