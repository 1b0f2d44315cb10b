import ApusPrimitives
import ApusSecurity
import ApusWireProtocol
import Testing

@testable import ApusDaemon
@testable import ApusMetadata
@testable import ApusServer
@testable import ApusSettings

@Suite("A container that was written for Bitnami's image")
struct BitnamiContainerTests {
    private static let secured = "KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://127.0.0.1:0"

    private func users(of listener: String, _ fixture: ContainerFixture) throws -> LoginModule {
        try LoginModule(
            #require(try fixture.value("listener.name.\(listener).plain.sasl.jaas.config")))
    }

    @Test("has its settings and its cluster's id, and keeps its data on a volume")
    func settings() throws {
        let fixture = try ContainerFixture([
            "ALLOW_PLAINTEXT_LISTENER=yes", "KAFKA_ENABLE_KRAFT=yes", "KAFKA_CFG_NODE_ID=0",
            "KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://localhost:29092",
            "KAFKA_SEGMENT_BYTES=2000000",
            "KAFKA_KRAFT_CLUSTER_ID=mine", "KAFKA_ZOOKEEPER_TLS_VERIFY_HOSTNAME=false",
        ])
        let (configuration, warnings) = try fixture.load()
        #expect(warnings == [])
        #expect(configuration.nodeID == BrokerID(0) && configuration.initialClusterID == "mine")
        #expect(configuration.logDirectories == [fixture.container.paths.data])
        #expect(configuration.listeners.map(\.description) == ["PLAINTEXT://:9092"])
        #expect(try fixture.value("log.segment.bytes") == "2000000")
    }

    @Test("is also recognized by its volume, which may hold a server.properties")
    func volume() throws {
        let fixture = try ContainerFixture()
        try fixture.write("/dev/sda \(fixture.directory)/bitnami ext4 rw 0 0\n", to: "mounts")
        try fixture.write("node.id=5", to: "bitnami/config/server.properties")
        let configuration = try fixture.load().configuration
        #expect(configuration.logDirectories == ["\(fixture.directory)/bitnami/data"])
        #expect(configuration.nodeID == BrokerID(5))
    }

    @Test("one stray variable in a file for another image changes no port and adds no login")
    func stray() throws {
        let fixture = try ContainerFixture([
            "ALLOW_PLAINTEXT_LISTENER=yes", "KAFKA_ADVERTISED_LISTENERS=SASL_SSL://a:1,SSL://a:2",
            "KAFKA_SASL_ENABLED_MECHANISMS=SCRAM-SHA-256", "KAFKA_SSL_KEYSTORE_LOCATION=/store",
        ])
        let configuration = try fixture.load().configuration
        #expect(
            configuration.listeners.map(\.port) == [1, 2] && configuration.initialUsers.isEmpty)
        #expect(try fixture.value("listener.name.ssl.ssl.client.auth") == nil)
    }

    @Test("lets its users in, and nobody with the default password")
    func logins() throws {
        let fixture = try ContainerFixture([Self.secured, "KAFKA_CLIENT_USERS=ann,bob"])
        try fixture.write("a\"\\1;b2\n", to: "passwords")
        fixture.container.variables["KAFKA_CLIENT_PASSWORDS_FILE"] =
            "\(fixture.directory)/passwords"
        let broker = try ContainerFixture.start([fixture])[0].get()
        defer { _ = broker.stop() }
        func isLetIn(_ user: String, _ password: String) throws -> Bool {
            try TestClient(port: broker.listeners[0].port)
                .login(PlainLogin(user: user, password: Secret(password))).errorCode == 0
        }
        #expect(try isLetIn("ann", "a\"\\1") && isLetIn("bob", "b2"))
        #expect(try !isLetIn("bob", "a") && !isLetIn("user", "bitnami"))
        #expect(broker.image.scramCredentials.map(\.name).sorted() == ["ann", "ann", "bob", "bob"])
    }

    @Test("has the default user only if it has no other logins")
    func defaultUser() throws {
        let fixture = try ContainerFixture([Self.secured, "KAFKA_CLIENT_PASSWORDS=hush"])
        #expect(try users(of: "sasl_plaintext", fixture).option("user_user") == "hush")
        fixture.container.variables["KAFKA_CLIENT_PASSWORDS"] = nil
        try fixture.write(
            "KafkaServer { PlainLoginModule required user_a=b; };", to: "opt/kafka_jaas.conf")
        #expect(try users(of: "sasl_plaintext", fixture).option("user_user") == nil)
        #expect(try users(of: "sasl_plaintext", fixture).option("user_a") == "b")
        #expect(try fixture.load().configuration.initialUsers.isEmpty)
    }

    @Test(
        "does not start with a password that was not meant",
        arguments: [
            ([], "KAFKA_CLIENT_PASSWORDS is not set"),
            (["KAFKA_CLIENT_USERS=ann"], "KAFKA_CLIENT_PASSWORDS is not set"),
            (["KAFKA_INTER_BROKER_PASSWORD=b"], "KAFKA_CLIENT_PASSWORDS is not set"),
            (["KAFKA_CLIENT_PASSWORDS="], "is empty"),
            (["KAFKA_CLIENT_PASSWORDS_FILE=/dev/null"], "KAFKA_CLIENT_PASSWORDS"),
            (["KAFKA_OPTS=-Djava.security.auth.login.config=/missing"], "/missing"),
            (["KAFKA_CLIENT_PASSWORDS=${e:A}", "KAFKA_CONFIG_PROVIDERS=e"], "_FILE"),
        ])
    func unmeantPassword(variables: [String], reason: String) throws {
        let problems = try ContainerFixture([Self.secured] + variables).problems
        #expect(problems.contains { $0.contains(reason) }, "\(problems)")
    }

    @Test("needs no password for a listener that takes only tokens")
    func tokensOnly() throws {
        let problems = try ContainerFixture([
            Self.secured, "KAFKA_CFG_SASL_ENABLED_MECHANISMS=OAUTHBEARER",
        ]).problems
        #expect(!problems.contains { $0.contains("PASSWORD") }, "\(problems)")
    }

    @Test("has no default user beside sasl.scram.initial.user")
    func initialUser() throws {
        let fixture = try ContainerFixture([
            Self.secured, "KAFKA_SASL_ENABLED_MECHANISMS=SCRAM-SHA-256",
            "KAFKA_SASL_SCRAM_INITIAL_USER=ann", "KAFKA_SASL_SCRAM_INITIAL_PASSWORD=hush",
        ])
        #expect(try fixture.load().configuration.initialUsers.isEmpty)
    }

    @Test("keeps the logins of clients, brokers and controllers apart")
    func roles() throws {
        let fixture = try ContainerFixture([
            "KAFKA_CFG_LISTENERS=OUT://:1,IN://:2,VOTE://:3",
            "KAFKA_CFG_INTER_BROKER_LISTENER_NAME=IN",
            "KAFKA_CFG_CONTROLLER_LISTENER_NAMES=VOTE",
            "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=OUT:SASL_PLAINTEXT,IN:SASL_PLAINTEXT,VOTE:SASL_PLAINTEXT",
            "KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL=SCRAM-SHA-512",
            "KAFKA_CLIENT_USERS=ann", "KAFKA_CLIENT_PASSWORDS=a", "KAFKA_INTER_BROKER_USER=node",
            "KAFKA_INTER_BROKER_PASSWORD=b", "KAFKA_CONTROLLER_USER=voter",
            "KAFKA_CONTROLLER_PASSWORD=c",
        ])
        let found = try ["out", "in", "vote"].map { listener in
            try ["ann", "node", "voter"].compactMap {
                try users(of: listener, fixture).option("user_\($0)")
            }
        }
        #expect(found == [["a"], ["a", "b"], ["c"]])
        #expect(try fixture.load().configuration.initialUsers.map(\.name) == ["node", "ann"])
        fixture.container.variables["KAFKA_CONTROLLER_PASSWORD"] = nil
        #expect(fixture.problems.first?.contains("KAFKA_CONTROLLER_PASSWORD is not set") == true)
        fixture.container.variables["KAFKA_CLIENT_USERS"] = "ann,bob"
        #expect(fixture.problems.first?.contains("one password for each") == true)
    }

    @Test("finds its stores, and asks for certificates on SSL but not on SASL_SSL")
    func certificates() throws {
        let fixture = try ContainerFixture([
            "KAFKA_CFG_LISTENERS=SSL://:1,SASL_SSL://:2", "KAFKA_CERTIFICATE_PASSWORD=hush",
            "KAFKA_CLIENT_PASSWORDS=a",
        ])
        #expect(fixture.problems.first?.contains("kafka.keystore.jks is neither in") == true)
        for name in ["keystore.jks", "truststore.jks", "keystore.pem", "keystore.key"] {
            try fixture.write(name, to: "opt/certs/kafka.\(name)")
        }
        for store in ["keystore", "truststore"] {
            #expect(
                try fixture.value("ssl.\(store).location")
                    == "\(fixture.directory)/opt/certs/kafka.\(store).jks")
            #expect(try fixture.value("ssl.\(store).password") == "hush")
        }
        #expect(try fixture.value("listener.name.ssl.ssl.client.auth") == "required")
        #expect(try fixture.value("listener.name.sasl_ssl.ssl.client.auth") == "none")
        fixture.container.variables["KAFKA_TLS_TYPE"] = "PEM"
        fixture.container.variables["KAFKA_TLS_SASL_SSL_CLIENT_AUTH"] = "requested"
        #expect(try fixture.value("ssl.keystore.key") == "keystore.key")
        #expect(try fixture.value("listener.name.sasl_ssl.ssl.client.auth") == "requested")
    }

    @Test("does not weaken KAFKA_SSL_CLIENT_AUTH", arguments: ["none", "required"])
    func stricterSetting(wish: String) throws {
        let values = try ContainerFixture([
            "KAFKA_LISTENERS=SSL://:1,SASL_SSL://:2", "KAFKA_SSL_KEYSTORE_LOCATION=/store",
            "KAFKA_SSL_CLIENT_AUTH=required", "KAFKA_TLS_CLIENT_AUTH=\(wish)",
            "KAFKA_SASL_ENABLED_MECHANISMS=SCRAM-SHA-256",
        ]).load().configuration.layers.values
        for name in ["SSL", "SASL_SSL"] {
            #expect(values.text("ssl.client.auth", of: name) == "required")
        }
    }

    @Test("does not weaken ssl.client.auth from the command line")
    func stricterOverride() throws {
        let values = try ContainerFixture([
            "KAFKA_LISTENERS=SSL://:1,SASL_SSL://:2", "KAFKA_SSL_KEYSTORE_LOCATION=/store",
            "KAFKA_TLS_CLIENT_AUTH=required", "KAFKA_SASL_ENABLED_MECHANISMS=SCRAM-SHA-256",
        ]).load("--override", "ssl.client.auth=required").configuration.layers.values
        #expect(values.text("ssl.client.auth", of: "SASL_SSL") == "required")
    }

    @Test("opens the volume of an earlier image, which ignored its variables")
    func earlierVolume() throws {
        let fixture = try ContainerFixture(["KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:0"])
        let id = try fixture.clusterID()
        try fixture.write("/dev/sda \(fixture.directory)/bitnami ext4 rw 0 0\n", to: "mounts")
        let port = try ClusterFixture.freePort()
        fixture.container.variables = [
            "KAFKA_CFG_LISTENERS": "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:\(port)",
            "KAFKA_CFG_NODE_ID": "0", "KAFKA_CFG_CONTROLLER_QUORUM_VOTERS": "0@127.0.0.1:\(port)",
            "KAFKA_CFG_CONTROLLER_LISTENER_NAMES": "CONTROLLER", "KAFKA_KRAFT_CLUSTER_ID": "other",
        ]
        #expect(try fixture.clusterID() == id)
        #expect(
            try fixture.load().warnings.contains { $0.contains("the data of an earlier image") })
    }

    @Test("opens it without ZooKeeper, unless its cluster has met there")
    func earlierVolumeAndZooKeeper() throws {
        let fixture = try ContainerFixture(["KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:0"])
        let id = try fixture.clusterID()
        fixture.container.variables["KAFKA_CFG_ZOOKEEPER_CONNECT"] = "127.0.0.1:1"
        fixture.container.variables["KAFKA_CFG_BROKER_ID"] = "0"
        let (configuration, warnings) = try fixture.load()
        try #require(configuration.zooKeeper == nil)
        #expect(warnings.contains { $0.hasPrefix("zookeeper.connect has no effect") })
        #expect(try fixture.clusterID() == id)
        try fixture.write("9792\n", to: "data/quorum-port")
        #expect(try fixture.load().configuration.zooKeeper != nil)
    }
}
