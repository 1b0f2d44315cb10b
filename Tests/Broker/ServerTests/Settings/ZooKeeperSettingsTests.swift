import ApusNetworking
import ApusPrimitives
import ApusRecordFormat
import ApusSecurity
import Testing

@testable import ApusDaemon
@testable import ApusServer
@testable import ApusSettings

@Suite("Settings that were written for Kafka with ZooKeeper")
struct ZooKeeperSettingsTests {
    private func load(_ lines: String...) throws(ConfigurationProblems) -> (
        configuration: BrokerConfiguration, warnings: [String]
    ) {
        let text = (["zookeeper.connect=z"] + lines).joined(separator: "\n")
        return try ConfigurationLoader.load(
            PropertiesFile.parse(text, name: "f").properties, hostName: "here")
    }

    private func addresses(_ node: BrokerConfiguration) -> [String] {
        let quorum = node.controllerEndpoints(at: node.controllerListeners.map(\.port))
        return (node.listeners + node.advertisedListeners + node.controllerListeners).map(
            \.description)
            + quorum.map { "\($0.host):\($0.port)" }
    }

    @Test(
        "the controller listener follows from the inter-broker one",
        arguments: [
            ("", "PLAINTEXT://:9092 PLAINTEXT://here:9092 QUORUM://:9792 here:9792"),
            (
                "port=9093\nhost.name=h",
                "PLAINTEXT://h:9093 PLAINTEXT://h:9093 QUORUM://h:9793 h:9793"
            ),
            (
                "advertised.host.name=::1\nadvertised.port=9094",
                "PLAINTEXT://:9092 PLAINTEXT://[::1]:9094 QUORUM://:9794 ::1:9794"
            ),
            (
                "listeners=PLAINTEXT://h:0\nport=1",
                "PLAINTEXT://h:0 PLAINTEXT://h:0 QUORUM://h:0 h:0"
            ),
            (
                "listeners=PLAINTEXT://h:65000",
                "PLAINTEXT://h:65000 PLAINTEXT://h:65000 QUORUM://h:0 h:0"
            ),
            (
                "metrics.listener=:9792",
                "PLAINTEXT://:9092 PLAINTEXT://here:9092 QUORUM://:0 here:0"
            ),
            (
                "listeners=PLAINTEXT://h:1,C://i:2\ncontroller.listener.names=C",
                "PLAINTEXT://h:1 PLAINTEXT://h:1 C://i:2 i:2"
            ),
            (
                "listeners=PLAINTEXT://h:1,C://i:2\ncontrol.plane.listener.name=C\n"
                    + "listener.security.protocol.map=C:PLAINTEXT,PLAINTEXT:PLAINTEXT",
                "PLAINTEXT://h:1 C://i:2 PLAINTEXT://h:1 C://i:2 QUORUM://i:702 i:702"
            ),
        ])
    func listeners(lines: String, expected: String) throws {
        #expect(addresses(try load(lines).configuration).joined(separator: " ") == expected)
    }

    @Test("it has that listener's security, also after a change, but only the brokers' mechanism")
    func security() throws {
        let node = try load(
            "listeners=IN://h:1", "listener.security.protocol.map=IN:SASL_SSL",
            "listener.name.in.ssl.keystore.location=a",
            "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256",
            "sasl.mechanism.inter.broker.protocol=PLAIN",
            "listener.name.in.plain.sasl.jaas.config=a.PlainLoginModule required user_a=\"b\";",
            "authorizer.class.name=kafka.security.authorizer.AclAuthorizer"
        ).configuration.applying(
            forCluster: [:], forBroker: ["listener.name.in.ssl.keystore.location": "b"])
        let values = node.layers.values
        #expect(
            node.addresses.securityProtocol(of: "QUORUM").name == "SASL_SSL"
                && node.accessPolicy != nil)
        #expect(values.text("ssl.keystore.location", of: "QUORUM") == "b")
        #expect(values.text("sasl.enabled.mechanisms", of: "QUORUM") == "PLAIN")
        #expect(
            values.text("sasl.jaas.config", of: "QUORUM", for: "PLAIN")?.contains("user_a") == true)
        #expect(node.addresses.peerListeners.map(\.name) == ["IN", "QUORUM"])
    }

    @Test("servers have a default port, and a missing id or -1 is generated")
    func connect() throws {
        let settings = try load("zookeeper.connect=a, b:1,[::1]/x/y", "broker.id=-1").configuration
            .zooKeeper
        #expect(settings?.name == "a:2181,b:1,[::1]:2181/x/y" && settings?.needsID == true)
        let named = try load("zookeeper.connect=a/", "broker.id=0", "process.roles=").configuration
        #expect(named.zooKeeper?.chroot == "" && named.zooKeeper?.needsID == false)
        #expect(named.nodeID == BrokerID(0) && !named.quorum.isAlone)
    }

    @Test(
        "what cannot be honoured stops the start",
        arguments: [
            ("zookeeper.set.acl=true", "f:2: zookeeper.set.acl is not supported"),
            ("zookeeper.ssl.client.enable=yes", "TLS to ZooKeeper"),
            ("zookeeper.metadata.migration.enable=true", "migration.md"),
            ("process.roles=broker,controller", "both set"),
            ("zookeeper.connect=", "a cluster of its own"),
            ("zookeeper.connect=\nzookeeper.connection=z", "remove zookeeper.connection"),
            ("broker.id.generation.enable=false", "no broker.id"),
            ("zookeeper.connect=a/x/", "not a valid chroot"), ("zookeeper.connect=/x", "no server"),
            ("zookeeper.connect=a:1/x,b:1/x", "comes once"), ("zookeeper.connect=a:b", "the port"),
            (
                "listeners=QUORUM://:1\nlistener.security.protocol.map=QUORUM:PLAINTEXT",
                "another name"
            ),
            (
                "listeners=SASL_PLAINTEXT://:1\nsasl.enabled.mechanisms=SCRAM-SHA-256",
                "set their mechanism"
            ),
            ("authorizer.class.name=other.Authorizer", "not allowed"),
        ])
    func refused(lines: String, reason: String) {
        let error = #expect(throws: ConfigurationProblems.self) { try load(lines) }
        #expect(error?.lines.contains { $0.contains(reason) } == true, "\(error?.lines ?? [])")
    }

    @Test("the rest is named as having no effect, and so is ZooKeeper on a node of KRaft")
    func ignored() throws {
        let old = try load(
            "zookeeper.set.acl=false", "inter.broker.protocol.version=2.8",
            "listeners=PLAINTEXT://:1", "port=2")
        #expect(
            old.warnings == [
                KnownKeys.warning(about: [
                    "zookeeper.set.acl", "inter.broker.protocol.version", "port",
                ])
            ])
        let stray = try load("controller.quorum.voters=1@h:1")
        #expect(stray.warnings == [KnownKeys.warning(about: ["controller.quorum.voters"])])
        let kraft = try load(
            "process.roles=broker", "controller.quorum.voters=2@h:1", "reserved.broker.max.id=x")
        #expect(kraft.configuration.zooKeeper == nil)
        #expect(
            kraft.warnings == [
                KnownKeys.warning(about: ["zookeeper.connect", "reserved.broker.max.id"])
            ])
    }

    @Test("a login for ZooKeeper in the JAAS file is named as having no effect")
    func clientSection() throws {
        let files = MemoryFileSystem(capacity: 1 << 20, clock: PosixClock())
        try files.replace("/jaas", with: Bytes("Client { a.DigestLoginModule required; };"))
        let logins = ListenerLogins(
            [Property(key: "zookeeper.connect", value: "z", origin: "f")],
            JavaOptions("-Djava.security.auth.login.config=/jaas"), files)
        #expect(logins.problems.first?.contains("the section Client has no effect") == true)
    }

    @Test("--format is refused, since each broker would become a cluster")
    func format() {
        let line = DaemonCommandLine(.brokerd, files: PosixFileSystem(), hostName: "here")
        guard
            case .fail(let lines) = line.parse([
                "--override", "zookeeper.connect=z", "--format", "c", "--standalone",
            ])
        else { return #expect(Bool(false), "it is accepted") }
        #expect(lines.first?.contains("format their log directories themselves") == true)
    }
}
