import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusServer
@testable import ApusSettings
@testable import apus

@Suite("Stores and tokens with the settings that Kafka takes") struct KafkaSecurityFilesTests {
    private static let stores = IssuerFixture.certificates + "/Stores"
    private static let module =
        "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required"
    /// It has the issuer's authority.
    private static let trust =
        "ssl.truststore.location=\"\(stores)/trust.jks\" ssl.truststore.password=\"störe-pass\""

    /// Lists the topics of node 1 with these client settings. Returns the errors if that fails.
    private func failure(_ cluster: ClusterFixture, _ settings: [String]) async throws -> String? {
        let path = cluster.directory + "/client.properties"
        let lines = settings + ["socket.connection.setup.timeout.ms=600000"]
        try PosixFileSystem().open(path, .replace).write(
            Bytes(lines.joined(separator: "\n")), at: 0)
        let port = try #require(cluster.nodes[1]).listeners[0].port
        let outcome = await cluster.run(["topic", "list", "--command-config", path], at: port)
        return outcome.code == .success ? nil : outcome.errors
    }

    private func cluster(of count: Int, speaking name: String, _ settings: [String]) throws
        -> ClusterFixture
    {
        let map = "listener.security.protocol.map=PLAINTEXT:\(name),CONTROLLER:\(name)"
        let cluster = try ClusterFixture(of: count, [map] + settings)
        try cluster.start(Array(1...count))
        return cluster
    }

    @Test("a broker and apus read JKS and inline PEM, whatever type is stated")
    func javaStores() async throws {
        let shared = [
            "ssl.keystore.location=\(Self.stores)/rsa.jks", "ssl.keystore.type=pkcs12",
            "ssl.keystore.password=störe-pass", "ssl.key.password=key-pass",
            "ssl.truststore.location=\(Self.stores)/trust.jks", "ssl.truststore.type=jks",
            "ssl.enabled.protocols=TLSv1.2,TLSv1.1,TLSv1",
        ]
        let cluster = try cluster(of: 1, speaking: "SSL", shared + ["ssl.client.auth=required"])
        let client = shared + ["security.protocol=SSL"]
        #expect(try await failure(cluster, client) == nil)
        // The sample's authority is on continued lines. The broker's follows it in the same way.
        let sample = try IssuerFixture.text("Stores/client-inline-authority.properties")
        let root = try IssuerFixture.text("Stores/root.pem").split(separator: "\n")
        let inline = ([sample.dropLast()] + root).joined(separator: " \\\n")
        #expect(try await failure(cluster, shared.prefix(4) + [inline]) == nil)
    }

    @Test("a TLS listener does not start with an empty path for its key store")
    func emptyLocation() {
        let reason = refusal {
            _ = try BrokerFixture(["listeners=SSL://127.0.0.1:0", "ssl.keystore.location="])
        }
        #expect(reason.contains("set ssl.keystore.location"))
    }

    @Test("nodes and apus fetch tokens from an issuer under a private authority")
    func clientCredentials() async throws {
        let issuer = try IssuerFixture()
        defer { withExtendedLifetime(issuer) {} }
        let endpoint = "sasl.oauthbearer.token.endpoint.url=\(issuer.url)/token"
        let kafka = [
            endpoint, "sasl.jaas.config=\(Self.module) \(Self.trust);",
            "sasl.oauthbearer.client.credentials.client.id=app", "sasl.oauthbearer.scope=kafka",
            "sasl.oauthbearer.client.credentials.client.secret=hush",
        ]
        // Two nodes elect a controller only if one can log in at the other.
        let cluster = try cluster(
            of: 2, speaking: "SASL_PLAINTEXT",
            kafka + [
                "sasl.enabled.mechanisms=OAUTHBEARER", "sasl.oauthbearer.expected.audience=apus",
                "sasl.oauthbearer.jwks.endpoint.url=\(issuer.url)/keys",
                "sasl.mechanism.inter.broker.protocol=OAUTHBEARER",
                "sasl.mechanism.controller.protocol=OAUTHBEARER",
            ])
        let login = ["security.protocol=SASL_PLAINTEXT", "sasl.mechanism=OAUTHBEARER", endpoint]
        // On a busy machine the broker may get the issuer's keys only at a later attempt.
        try await eventually { try await failure(cluster, login + kafka) == nil }

        func module(secret: String, _ trust: String = Self.trust) -> [String] {
            let options = "clientId=app clientSecret=\(secret) scope=kafka \(trust)"
            return login + ["sasl.jaas.config=\(Self.module) \(options);"]
        }
        #expect(try await failure(cluster, module(secret: "hush")) == nil)
        let librdkafka = [
            "sasl.oauthbearer.method=oidc", "sasl.oauthbearer.client.id=app",
            "sasl.oauthbearer.client.secret=hush", "sasl.oauthbearer.scope=kafka",
            "https.ca.location=\(IssuerFixture.certificates)/ca.pem",
        ]
        #expect(try await failure(cluster, login + librdkafka) == nil)

        let mistakes = [
            (module(secret: "hush2"), "401, expected 200; check the client id"),
            (module(secret: "hush", ""), "an option in sasl.jaas.config"),
            (login, "clientId and clientSecret"),
        ]
        for (settings, advice) in mistakes {
            let errors = try #require(try await failure(cluster, settings))
            #expect(errors.contains(advice) && !errors.contains("hush"), "\(errors)")
        }
        #expect(!cluster.log.all.contains { $0.contains("hush") })
    }
}
