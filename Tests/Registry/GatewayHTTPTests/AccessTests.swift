import ApusBrokerHarness
import ApusClient
import ApusJSONText
import ApusNetworking
import ApusPrimitives
import ApusSchemas
import ApusSecurity
import ApusTestSupport
import Synchronization
import Testing

@testable import ApusGateway

@Suite("Who may use the gateway") struct AccessTests {
    /// The real clock, which a test can put forward.
    private final class MovableClock: ApusPrimitives.Clock {
        let skipped = Atomic<Int64>(0)
        func monotonic() -> MonotonicTime {
            PosixClock().monotonic().adding(milliseconds: skipped.load(ordering: .relaxed))
        }
        func wall() -> Timestamp { PosixClock().wall() }
    }

    static let broker = [
        "listeners=SASL_PLAINTEXT://127.0.0.1:0",
        "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,OAUTHBEARER",
        "sasl.oauthbearer.expected.audience=apus",
        "sasl.oauthbearer.jwks.endpoint.url=file://\(Site.certificate("jwks.json"))",
        "security.inter.broker.protocol=SASL_PLAINTEXT",
        "sasl.mechanism.inter.broker.protocol=PLAIN",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:gateway",
        "listener.name.sasl_plaintext.plain.sasl.jaas.config=a.PlainLoginModule required "
            + #"username="gateway" password="g" user_gateway="g" user_ada="a:1" user_bob="b";"#,
    ]
    static let client = [
        "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN",
        "sasl.username": "gateway",
        "sasl.password": "g",
    ]
    static let (ada, bob) = (Site.basic("ada", "a:1"), Site.basic("bob", "b"))
    private static let schema = #"{"schema":"\"int\""}"#

    /// A token for alice, signed with this algorithm.
    private func bearer(_ algorithm: String) throws -> String {
        let all = try PosixFileSystem().readAll(Site.certificate("tokens.txt"), limit: 1 << 20).text
        let line = all?.split(separator: "\n").first { $0.hasPrefix("\(algorithm) ") }
        return "Authorization: Bearer \(try #require(line?.split(separator: " ").last))"
    }

    func allow(
        _ user: String, _ operations: [ACL.Operation], _ site: Site, topic: String = "t",
        isPrefix: Bool = false
    ) async throws {
        try await site.admin.add(
            operations.map { operation in
                var rule = ACL()
                (rule.resource, rule.name, rule.pattern) = (
                    .topic, topic, isPrefix ? .prefixed : .literal
                )
                (rule.principal, rule.operation, rule.permission) = (
                    "User:\(user)", operation, .allow
                )
                return rule
            })
    }

    @Test(
        "each user has the rights of the broker's ACLs, for records, subjects and the console's token"
    )
    func rights() async throws {
        try await Site.with(broker: Self.broker, client: Self.client) { site in
            try await site.create("t")
            try await allow("ada", [.read, .write], site)
            try await allow("alice", [.write], site)
            try await site.startGateway {
                ($0.authentication, $0.superUsers) = (.login, ["User:gateway"])
            }
            let (ada, bob, json) = (Self.ada, Self.bob, Site.json)
            #expect(try await site.post([1], to: "t", [ada]).status == 200)
            #expect(try await site.post([2], to: "t", [bob]).code == 40301)
            #expect(try await site.post([3], to: "t").head.contains("www-authenticate: basic"))
            #expect(try await site.ask("GET /topics/t/records", [ada]).each("value") == [#""1""#])
            #expect(try await site.ask("GET /topics/t/records", [bob]).code == 40301)

            let (level, framed) = (
                #"{"compatibility":"NONE"}"#, #"{"records":[{"value":"AAAAAAEO"}]}"#
            )
            let cases: [(line: String, login: String, body: String, status: Int)] = [
                ("POST /subjects/t-value/versions", ada, Self.schema, 200),
                ("POST /subjects/t-key/versions", bob, Self.schema, 403),
                ("POST /subjects/u-value/versions", ada, Self.schema, 403),
                ("DELETE /subjects/t-value", ada, "", 403),
                ("PUT /config/t-value", ada, level, 403),
                ("PUT /config", ada, level, 403),
                ("PUT /config", Site.basic("gateway", "g"), level, 200),
                ("GET /subjects", "Authorization: Basic !", "", 401),
                ("GET /health", "A: b", "", 200),
                ("GET /subjects", "Authorization: Bearer apus-guess", "", 401),
                ("GET /subjects", "Authorization: Bearer a.b.c", "", 401),
                ("POST /subjects/t-key/versions", try bearer("none"), Self.schema, 401),
                ("POST /subjects/t-key/versions", try bearer("RS256"), Self.schema, 200),
            ]
            for (line, login, body, status) in cases {
                let answer = try await site.ask(line, [login, json], body, at: site.registry)
                #expect(answer.status == status, "\(line): \(answer.body)")
            }
            for (login, expected) in [(ada, #""json":"7""#), (bob, "reason")] {
                let given = try await site.ask("POST /apus/token", [login], at: site.registry)
                let token = ["Authorization: Bearer \(given.json["token"]?.text ?? "")"]
                let decoded = try await site.ask(
                    "POST /apus/decode", token, framed, at: site.registry)
                #expect(decoded.body.contains(expected), "\(decoded.body)")
                #expect(try await site.post([4], to: "t", token).status == 403)
                #expect(try await site.ask("GET /subjects", token, at: site.registry).status == 403)
                for (path, body, onlyAda) in [
                    ("subjects", "{}", "t-value"),
                    ("schema", #"{"subject":"t-value"}"#, #""versions":[{"version":1,"id":1}]"#),
                    ("encode", #"{"subject":"t-value","json":"7"}"#, "AAAAAAEO"),
                    ("encode", #"{"subject":"t-value","json":"[]"}"#, "does not fit t-value"),
                ] {
                    let found = try await site.ask(
                        "POST /apus/\(path)", token, body, at: site.registry)
                    #expect(found.body.contains(onlyAda) == (login == ada), "\(found.body)")
                }
            }

            // The body of a stranger is not even asked for.
            let waiting = ["Expect: 100-continue", "Content-Length: 1000000"]
            #expect(try await site.open("POST /topics/t", waiting).answer().status == 401)
        }
    }

    @Test("a gateway that may not read the ACLs is not healthy", arguments: [false, true])
    func unreadableRules(isSQLOnly: Bool) async throws {
        let broker = Self.broker + ["allow.everyone.if.no.acl.found=true"]
        try await Site.with(broker: broker, client: Self.client) { site in
            var rule = ACL()
            (rule.resource, rule.name, rule.pattern) = (.cluster, "kafka-cluster", .literal)
            (rule.principal, rule.operation, rule.permission) = ("User:ada", .describe, .allow)
            try await site.admin.add([rule])
            var login = Self.client.merging(["sasl.username": "bob", "sasl.password": "b"]) { $1 }
            login["bootstrap.servers"] = site.broker.address
            let kafka = try KafkaSettings(properties: login)
            try await site.startGateway {
                ($0.authentication, $0.kafka, $0.kafkaProperties) = (.login, kafka, login)
                if isSQLOnly { ($0.sql.listeners, $0.registry, $0.records) = ($0.records, [], []) }
            }
            try await eventually { site.log.has("cannot read the ACLs") }
            let url = isSQLOnly ? site.gateways[0].sqlURLs[0] : site.registry
            let health = try await site.ask("GET /health", at: url)
            #expect(health.status == 503 && health.body == "acls\n")
        }
    }

    @Test("a deleted user is refused a minute later, and guessing is braked")
    func logins() async throws {
        try await Site.with(broker: Self.broker, client: Self.client) { site in
            let user = UserCredential(user: "eve", mechanism: .sha256, iterations: 4096)
            try await site.admin.set(user, password: Secret("e"))
            // Records can register schemas, so their address needs a decision about rights.
            await #expect(throws: GatewayServer.Misconfigured.self) {
                try await site.startGateway { $0.records[0].endpoint.host = "0.0.0.0" }
            }
            let clock = MovableClock()
            // Without `authentication.method`, too, nobody gets the gateway's own login.
            try await site.startGateway(clock: clock) {
                ($0.registry, $0.saslMechanism) = ([], "SCRAM-SHA-256,PLAIN")
            }
            #expect(try await site.ask("GET /brokers").status == 401)
            #expect(try await site.ask("GET /brokers", [Site.basic("eve", "e")]).status == 200)
            #expect(try await site.ask("GET /brokers", [Self.bob]).status == 200)
            try await site.admin.delete(user)
            clock.skipped.store(61_000, ordering: .relaxed)
            #expect(try await site.ask("GET /brokers", [Site.basic("eve", "e")]).status == 401)
        }
    }

    @Test("the table of logins brakes guessing, outlasts an outage for a while, and is bounded")
    func table() {
        var table = LoginTable<String>(limit: 2)
        func key(_ name: String) -> Credential.Key { Credential.Key(name, salt: Secret("")) }
        func at(_ seconds: Int64) -> MonotonicTime {
            MonotonicTime(nanoseconds: seconds * 1_000_000_000)
        }
        let steps: [(Int64, String, LoginTable<String>.Outcome, Int)] = [
            (0, "a", .accepted, 200), (0, "new", .unknown, 50301), (1, "b", .accepted, 200),
            (2, "1", .refused, 40101), (2, "1", .accepted, 40101), (2, "2", .refused, 40101),
            (2, "3", .refused, 40101), (2, "4", .refused, 40101), (2, "5", .refused, 40101),
            (2, "c", .accepted, 42901), (61, "a", .accepted, 200), (63, "c", .accepted, 200),
            (200, "b", .unknown, 50301), (200, "a", .unknown, 200), (1000, "a", .unknown, 50301),
        ]
        for (second, name, outcome, expected) in steps {
            var code = 200
            do {
                let isCounted = try table.begin(key(name), from: "x", at: at(second))
                _ = try table.finish(
                    key(name), outcome, countedFor: isCounted ? "x" : nil, lifetime: nil,
                    client: name,
                    at: at(second))
            } catch {
                code = error.code
            }
            #expect(code == expected && table.count <= 2, "\(name) at \(second)")
        }
    }

    @Test("pages of other sites are refused, and an open address needs a decision")
    func sources() async throws {
        try await Site.with { site in
            try await site.startGateway {
                ($0.registry, $0.allowedHosts) = ([], ["kafka.example.com"])
                $0.allowedOrigins = ["https://app.example.com", "*"]
            }
            let cases = [
                ("Host: rebound.example.com:8082", 403), ("Host: Kafka.Example.com:1", 200),
                ("Host: rest-proxy:8082", 403), ("Host: [::1]:1", 200), ("Origin: null", 403),
                ("Host: printer.local", 403), ("Host: app.localhost:8082", 200),
                ("Origin: http://localhost", 403), ("Origin: https://app.example.com", 200),
            ]
            for (field, status) in cases {
                #expect(try await site.ask("GET /brokers", [field]).status == status, "\(field)")
            }
            let asked = try await site.ask("OPTIONS /topics/t", ["Origin: https://app.example.com"])
            #expect(
                asked.status == 204 && asked.head.contains("allow-origin: https://app.example.com"))

            let mistakes: [(inout GatewaySettings) -> Void] = [
                { $0.records[0].endpoint.host = "0.0.0.0" }, { $0.authentication = .login },
                { $0.records[0].isEncrypted = true },
            ]
            for mistake in mistakes {
                await #expect(throws: GatewayServer.Misconfigured.self) {
                    try await site.startGateway(clock: nil, mistake)
                }
            }
        }
    }

    @Test("a client's certificate is a login at the registry, and not for records")
    func certificates() async throws {
        try await Site.with(broker: Self.broker, client: Self.client) { site in
            try await allow("client", [.write], site)
            let trust = ["ssl.truststore.location": Site.certificate("ca.pem")]
            try await site.startGateway { settings in
                (settings.registry[0].isEncrypted, settings.records[0].isEncrypted) = (true, true)
                (settings.authentication, settings.principalMappingRules) = (
                    .login, "RULE:^.*$/client/"
                )
                settings.tls = trust
                settings.tls["ssl.keystore.location"] = Site.certificate("server.pem")
                settings.tls["ssl.client.auth"] = "requested"
            }
            let shown = trust.merging(["ssl.keystore.location": Site.certificate("client.pem")]) {
                $1
            }
            let cases = [
                (shown, "POST /subjects/t-key/versions", site.registry, 200),
                (shown, "POST /subjects/u/versions", site.registry, 403),
                (trust, "POST /subjects/t-key/versions", site.registry, 401),
                (shown, "POST /topics/t", site.records, 401),
            ]
            for (own, line, url, status) in cases {
                let tls = try TLSContext(
                    TLSSettings(isServer: false, files: PosixFileSystem()) { own[$0] })
                let answer = try await site.ask(line, [Site.json], Self.schema, at: url, tls: tls)
                #expect(answer.status == status, "\(line): \(answer.body)")
            }
        }
    }

    @Test("records get their ids from the registry that is named, within the caller's rights")
    func remoteRegistry() async throws {
        try await Site.with(broker: Self.broker, client: Self.client) { site in
            try await site.create("t")
            try await allow("ada", [.write], site)
            try await site.startGateway {
                ($0.authentication, $0.superUsers, $0.topic) = (.login, ["User:gateway"], "other")
            }
            let (url, own) = (site.registry, [Site.basic("gateway", "g"), Site.json])
            _ = try await site.ask("POST /subjects/u/versions", own, Self.schema, at: url)
            _ = try await site.ask("PUT /config/t-key", own, #"{"alias":"u"}"#, at: url)
            try await site.startGateway {
                ($0.authentication, $0.registry, $0.recordsUseSchemas) = (.login, [], true)
                $0.remoteRegistry = [
                    "schema.registry.url": url, "basic.auth.user.info": "gateway:g",
                ]
            }
            let (long, second) = (#""type":"AVRO","schema":"\"long\"""#, #""schema_id":2"#)
            let cases = [
                (long, second), (long, second), (second, second), (#""subject":"t-value""#, second),
                (#""schema_id":1"#, "40301"), (#""subject":"u""#, "40301"),
                (long + #","subject":"v""#, "40301"), (#""schema_id":3"#, "40403"),
                (#""type":"AVRO","schema":"\"int\"""#, ":409,"),
                (#""type":"AVRO","schema":"{""#, "42205"),
                (#""subject":"t-key""#, "40301"), (long + #","subject":"t-key""#, "40301"),
            ]
            for (choice, expected) in cases {
                let answer = try await site.ask(
                    site.v3Line("t"), [Self.ada, Site.json], #"{"value":{\#(choice),"data":7}}"#)
                #expect(answer.body.contains(expected), "\(choice): \(answer.body)")
            }
            #expect(site.gateways.last?.registry == nil)
            var settings = GatewaySettings()
            (settings.isReadOnly, settings.writeMilliseconds) = (true, HangDeadline.milliseconds)
            settings.remoteRegistry = [
                "schema.registry.url": url, "basic.auth.user.info": "gateway:g",
            ]
            let error = await #expect(throws: RegistryError.self) {
                try await RemoteRegistry(settings).register(
                    #""int""#, type: .avro, subject: "w", rights: nil)
            }
            #expect(error?.code == 42205)
        }
    }

    @Test("a producer finds the imports of its schema, and only an ACL lets it change them")
    func imports() async throws {
        try await Site.with(broker: Self.broker, client: Self.client) { site in
            try await allow("ada", [.write], site)
            try await allow("bob", [.write], site)
            try await allow("bob", [.write], site, topic: "a_m.proto")
            try await allow("ada", [.write], site, topic: "b_", isPrefix: true)
            try await allow("ada", [.write], site, topic: "c_d")
            try await site.startGateway { $0.authentication = .login }
            let head = #"{"schemaType":"PROTOBUF","schema":"syntax = 'proto3'; "#
            let (old, new) = (head + #"message M {}"}"#, head + #"message M { int32 a = 1; }"}"#)
            let order =
                head + #"import 'a/m.proto'; message O { M m = 1; }","references":"#
                + #"[{"name":"a/m.proto","subject":"a/m.proto","version":1}]}"#
            let (find, register) = (
                "POST /subjects/a%2Fm.proto", "POST /subjects/a%2Fm.proto/versions"
            )
            let (latest, ada, bob) = (
                "GET /subjects/a%2Fm.proto/versions/latest", Self.ada, Self.bob
            )
            let cases: [(String, String, String, Int)] = [
                (register, bob, old, 200), (find, ada, old, 403), (register, ada, old, 403),
                ("POST /subjects/t-value/versions", bob, order, 200),
                (find, ada, old, 200), (register, ada, old, 200), (latest, ada, "", 200),
                (register, ada, new, 403), (register, bob, new, 200), (find, ada, new, 403),
                (register, ada, new, 403), (latest, ada, "", 403), (find, ada, old, 200),
                ("POST /subjects/b%2Fm.proto/versions", ada, old, 403),
                ("POST /subjects/c%2Fd/versions", ada, old, 403),
            ]
            for (line, login, body, status) in cases {
                let answer = try await site.ask(line, [login, Site.json], body, at: site.registry)
                #expect(answer.status == status, "\(line) \(body): \(answer.body)")
            }
        }
    }

    @Test("right passwords at once are all accepted, and of wrong ones only five are tried")
    func loginsAtOnce() async throws {
        try await Site.with(broker: Self.broker, client: Self.client) { site in
            let logins = UserLogins(
                GatewaySettings(), beside: site.kafka, world: .posix(log: NoLog()))
            for (login, expected) in [("bob:b", [200: 12]), ("bob:x", [401: 5, 429: 7])] {
                // Each spelling of the field is a credential of its own.
                let tasks = (1...12).map { count in
                    let field =
                        "Basic" + String(repeating: " ", count: count)
                        + Base64.encode(Array(login.utf8))
                    return Task {
                        _ = try await logins.client(for: logins.credential(in: field), from: "a")
                    }
                }
                var counts: [Int: Int] = [:]
                for task in tasks {
                    var status = 200
                    do { try await task.value } catch {
                        status = RegistryError(answering: error).status
                    }
                    counts[status, default: 0] += 1
                }
                #expect(counts == expected)
            }
            await logins.close()
        }
    }
}
