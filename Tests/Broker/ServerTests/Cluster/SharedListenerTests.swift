import ApusPrimitives
import ApusSecurity
import ApusWireProtocol
import Testing

@Suite("Clients that hold every connection do not keep other nodes out")
struct SharedListenerTests {
    private static let settings = [
        "controller.listener.names=C", "max.connections=1",
        "listener.security.protocol.map=C:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
    ]

    /// nil if the broker closes the connection.
    private func greet(_ fixture: BrokerFixture, as clientID: String) throws -> TestClient? {
        let client = try fixture.connect()
        var writer = ByteWriter()
        RequestHeader(apiKey: .apiVersions, apiVersion: 0, correlationId: 0, clientId: clientID)
            .encode(into: &writer)
        try client.send(frame: writer.finish())
        return (try? client.receiveFrame()) == nil ? nil : client
    }

    @Test("a node is known by its client id")
    func clientID() throws {
        let fixture = try BrokerFixture(
            Self.settings + ["listeners=PLAINTEXT://127.0.0.1:0,C://127.0.0.1:0"])
        let first = try #require(try greet(fixture, as: "orders"))
        for id in ["orders", "apus", "apus-gateway", "consumer-orders-1"] {
            #expect(try greet(fixture, as: id) == nil, "\(id)")
        }
        for id in ["apus-replica-2", "apus-controller", "broker-2-fetcher-0"] {
            #expect(try greet(fixture, as: id) != nil, "\(id)")
        }
        #expect(try first.call(DescribeClusterRequest()).errorCode == 0)
    }

    @Test("with an authorizer it must also be allowed to act as a node")
    func principal() throws {
        let fixture = try BrokerFixture(
            Self.settings + [
                "listeners=SASL_PLAINTEXT://127.0.0.1:0,C://127.0.0.1:0",
                "inter.broker.listener.name=SASL_PLAINTEXT", "sasl.enabled.mechanisms=PLAIN",
                "sasl.mechanism.inter.broker.protocol=PLAIN",
                "listener.name.sasl_plaintext.plain.sasl.jaas.config="
                    + "org.apache.kafka.common.security.plain.PlainLoginModule required"
                    + " username=\"node\" password=\"secret\""
                    + " user_node=\"secret\" user_alice=\"secret\";",
                "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                "super.users=User:node;User:ANONYMOUS",
            ])
        let first = try #require(try greet(fixture, as: "orders"))
        #expect(try greet(fixture, as: "orders") == nil)
        for user in ["alice", "node"] {
            let peer = try #require(try greet(fixture, as: "apus-replica-2"))
            let response = try? peer.login(PlainLogin(user: user, password: Secret("secret")))
            #expect(response?.errorCode == (user == "node" ? 0 : nil))
        }
        #expect(try first.call(ApiVersionsRequest(), version: 2).errorCode == 0)
    }
}
