import ApusPrimitives
import ApusServer
import Testing

@testable import apus

@Suite("Stores and tokens with the settings that Kafka takes") struct KafkaSecurityFilesTests {
    private static let stores =
        "/" + #filePath.split(separator: "/").dropLast(2).joined(separator: "/")
        + "/Certificates/Stores"

    private func text(_ name: String) throws -> String {
        try PosixFileSystem().readText("\(Self.stores)/\(name)", limit: 1 << 20).string
    }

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
        let sample = try text("client-inline-authority.properties")
        let root = try text("root.pem").split(separator: "\n")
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
}
