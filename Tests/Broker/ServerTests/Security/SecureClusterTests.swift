import ApusPrimitives
import ApusSecurity
import ApusTestSupport
import ApusWireProtocol
import Testing

@Suite("Nodes of a cluster show who they are") struct SecureClusterTests {
    private static let certificates = inRepository("Tests/Certificates")
    private static let plain =
        "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"node\" password=\"ours\" user_node=\"ours\" user_alice=\"hers\";"
    private let notAllowed = ErrorCode.clusterAuthorizationFailed.rawValue

    /// Founded without a format step. Brokers log in by SCRAM over TLS; clients by PLAIN.
    private func cluster(of count: Int, controllers: String, _ settings: [String] = []) throws
        -> ClusterFixture
    {
        let cluster = try ClusterFixture(
            of: count,
            [
                "listener.security.protocol.map=CLIENTS:SASL_PLAINTEXT,BROKERS:SASL_SSL,CONTROLLER:\(controllers)",
                "inter.broker.listener.name=BROKERS",
                "ssl.keystore.location=\(Self.certificates)/server.pem",
                "ssl.truststore.location=\(Self.certificates)/ca.pem",
                "ssl.client.auth=required", "ssl.principal.mapping.rules=RULE:^CN=127.*$/node/",
                "sasl.enabled.mechanisms=PLAIN", "sasl.jaas.config=\(Self.plain)",
                "listener.name.brokers.sasl.enabled.mechanisms=SCRAM-SHA-256",
                "sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256",
                "sasl.mechanism.controller.protocol=PLAIN",
                "sasl.scram.initial.user=node", "sasl.scram.initial.password=ours",
                "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                "super.users=User:node",
            ] + settings, isFormatted: false)
        for (index, port) in cluster.ports.enumerated() {
            cluster.ownSettings[index + 1] = [
                "listeners=CLIENTS://127.0.0.1:0,BROKERS://127.0.0.1:0,CONTROLLER://127.0.0.1:\(port)"
            ]
        }
        try cluster.start(Array(1...count))
        return cluster
    }

    private func logIn(_ client: TestClient, _ user: String, _ password: String) throws
        -> TestClient
    {
        try #require(
            try client.login(PlainLogin(user: user, password: Secret(password))).errorCode == 0)
        return client
    }

    @Test(
        "records are replicated, and each broker hands rules and requests on in its client's name",
        arguments: ["SSL", "SASL_SSL"])
    func replication(controllers: String) throws {
        let cluster = try cluster(of: 2, controllers: controllers)
        for node in 1...2 {
            let admin = try logIn(cluster.connect(to: node), "node", "ours")
            try admin.allow("alice", .create, "t\(node)")
            let alice = try logIn(cluster.connect(to: node), "alice", "hers")
            try eventually {
                try alice.call(creation("t\(node)", replicas: 2)).topics[0].errorCode == 0
            }
        }
        let admins = try (1...2).map { try logIn(cluster.connect(to: $0), "node", "ours") }
        try eventually { try admins.contains { try $0.produce("t1", batch(["x"])).errorCode == 0 } }
        #expect(try admins[0].partitions(of: "t1").first?.isrNodes.count == 2)
    }

    @Test("who may log in at a controller is no node for that")
    func stranger() throws {
        let cluster = try cluster(of: 1, controllers: "SASL_PLAINTEXT")
        let alice = try logIn(cluster.connect(toControllerOf: 1), "alice", "hers")
        var fetch = fetchRequest("", from: 0)
        fetch.topics[0].topicId = UUID128(high: 0, low: 1)
        #expect(try alice.call(fetch).errorCode == notAllowed)
        #expect(try alice.call(VoteRequest()).errorCode == notAllowed)
        #expect(try alice.call(FindClusterRequest()).errorCode == notAllowed)
        #expect(try alice.call(EnvelopeRequest()).errorCode == notAllowed)
        #expect(
            cluster.log.all.contains {
                $0.contains("denied: User:alice from 127.0.0.1 lacks ClusterAction")
            })
        var long = DeleteTopicsRequest()
        long.topicNames = Array(repeating: "", count: 40_000)
        #expect(throws: FixtureError.self) { try alice.call(long, version: 4) }
    }

    @Test("a request in an envelope has the rights of its client, not those of the broker")
    func envelope() throws {
        let cluster = try cluster(of: 1, controllers: "SASL_PLAINTEXT")
        let node = try logIn(cluster.connect(toControllerOf: 1), "node", "ours")
        for (user, expected) in [("alice", ErrorCode.topicAuthorizationFailed), ("node", .noError)]
        {
            var writer = ByteWriter()
            RequestHeader(apiKey: .createTopics, apiVersion: 4, correlationId: 0, clientId: nil)
                .encode(into: &writer)
            creation("t").encode(into: &writer, version: 4)
            var (principal, envelope) = (DefaultPrincipalData(), EnvelopeRequest())
            (principal.type, principal.name) = ("User", user)
            envelope.requestData = writer.finish()
            envelope.requestPrincipal = principal.versionPrefixed(0)
            envelope.clientHostAddress = Bytes([10, 0, 0, 1])
            let data = try #require(try node.call(envelope).responseData)
            #expect(
                try CreateTopicsResponse(data.slice(4..<data.count), version: 4).topics.map(
                    \.errorCode) == [expected.rawValue])
        }
    }

    @Test(
        "a start refuses what would leave nodes unable to log in",
        arguments: [
            ("sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256", "mutual TLS, or PLAIN over TLS"),
            ("sasl.mechanism.inter.broker.protocol=PLAIN", "is not among"),
            ("sasl.scram.initial.password=", "must be set together"),
            ("listener.name.clients.sasl.enabled.mechanisms=OAUTHBEARER", "only signed tokens"),
            ("principal.builder.class=com.example.Builder", "is not supported"),
        ])
    func refusedSettings(setting: String, sentence: String) {
        #expect(
            refusal { _ = try cluster(of: 1, controllers: "SASL_SSL", [setting]) }.contains(
                sentence))
    }
}

func creation(_ name: String, partitions: Int32 = 1, replicas: Int16 = 1) -> CreateTopicsRequest {
    var topic = CreateTopicsRequest.CreatableTopic()
    (topic.name, topic.numPartitions, topic.replicationFactor) = (name, partitions, replicas)
    var request = CreateTopicsRequest()
    request.topics = [topic]
    return request
}
