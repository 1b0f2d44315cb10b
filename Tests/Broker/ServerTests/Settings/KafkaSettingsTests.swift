import ApusPrimitives
import Testing

@testable import ApusMetadata
@testable import ApusSettings

@Suite("Settings files that were written for Kafka")
struct KafkaSettingsTests {
    private static let node = """
        process.roles=broker,controller
        node.id=1
        controller.quorum.voters=1@localhost:9093
        controller.listener.names=CONTROLLER
        listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093
        log.dirs=data

        """
    private static let sasl = """
        listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
        sasl.enabled.mechanisms=SCRAM-SHA-256
        sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256

        """

    private func load(_ lines: String) throws(ConfigurationProblems) -> (
        configuration: BrokerConfiguration, warnings: [String]
    ) {
        try ConfigurationLoader.load(
            PropertiesFile.parse(Self.node + lines, name: "f").properties, hostName: "here")
    }

    private func problems(_ lines: String) -> [String] {
        do { _ = try load(lines) } catch { return error.lines }
        return []
    }

    @Test("Kafka's defaults for Kerberos do no harm while no listener asks for a login")
    func kafkaDefaults() throws {
        let warnings = try load(
            """
            sasl.enabled.mechanisms=GSSAPI
            sasl.mechanism.inter.broker.protocol=GSSAPI
            sasl.kerberos.service.name=kafka
            add.partitions.to.txn.retry.backoff.ms=20
            sasl.login.refresh.window.factor=0.8
            """
        ).warnings
        #expect(
            warnings.contains {
                $0.contains("sasl.kerberos.service.name, add.partitions.to.txn.retry.backoff.ms")
            }, "\(warnings)")
    }

    @Test("of the settings for one listener, the warning names those without effect")
    func perListener() throws {
        let warnings = try load(
            """
            listener.name.plaintext.max.connections=100
            listener.name.plaintext.ssl.protocol=TLSv1.3
            """
        ).warnings
        #expect(
            warnings == [
                "Kafka settings that have no effect here: listener.name.plaintext.ssl.protocol"
            ])
    }

    @Test(
        "what is safe to ignore is accepted, and named in a warning",
        arguments: [
            "ssl.provider=SunJSSE", "follower.fetch.last.tiered.offset.enable=true",
            "sasl.login.class=a.Login", "config.providers=file", "principal.builder.class=",
            "config.providers.file.class=a.Provider", "confluent.balancer.enable=true",
            "listener.name.plaintext.num.network.threads=5",
            "listener.name.plaintext.connections.max.idle.ms=5",
            "listener.name.controller.max.connections=5",
            "listener.name.plaintext.gssapi.sasl.jaas.config=a.Module required;",
            "listener.name.plaintext.gssapi.sasl.kerberos.service.name=kafka",
            "listener.name.plaintext.plain.sasl.enabled.mechanisms=PLAIN",
            "listener.name.elsewhere.ssl.client.auth=required",
        ])
    func ignored(line: String) throws {
        let map = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,ELSEWHERE:SSL"
        let warnings = try load("listener.security.protocol.map=\(map)\n\(line)").warnings
        #expect(
            warnings == ["Kafka settings that have no effect here: \(line.prefix { $0 != "=" })"])
    }

    @Test(
        "what is misspelt or unsafe to ignore stops the start with one sentence",
        arguments: [
            ("sasl.kerberos.service.nam=kafka", "did you mean sasl.kerberos.service.name?"),
            (
                "listener.name.plaintext.max.conections=1",
                "did you mean listener.name.plaintext.max.connections?"
            ),
            (
                "listener.name.plaintext.plain.sasl.jaas.confg=x",
                "did you mean listener.name.plaintext.plain.sasl.jaas.config?"
            ),
            ("listener.name.plaintex.ssl.protocol=TLSv1.3", "matches no listener"),
            ("listener.name.PLAINTEXT.max.connections=1", "in lower case"),
            ("listener.name.plaintext.plian.sasl.jaas.config=x", "matches no listener"),
            ("listener.name.plaintext.max.connections=many", "is not a whole number"),
            ("listener.name.plaintext.principal.builder.class=a.B", "Java classes"),
            ("listener.name.plaintext.authorizer.class.name=a.B", "the same on all listeners"),
            ("listener.name.plaintext.plain.ssl.client.auth=required", "for one mechanism"),
            (
                "listener.name.plaintext.oauthbearer.sasl.oauthbearer.jwt.validator.class=a.B",
                "cannot be enforced"
            ),
            (
                "config.providers=env,file\nssl.key.password=${file:/hush:key}",
                "ssl.key.password refers to the config provider file"
            ),
            (sasl + "sasl.enabled.mechanisms=PLAIN,GSSAPI", "Kerberos is not supported"),
            (sasl + "sasl.mechanism.inter.broker.protocol=GSSAPI", "Kerberos is not supported"),
        ])
    func refused(lines: String, reason: String) {
        let found = problems(lines)
        #expect(found.count == 1 && found[0].contains(reason), "\(found)")
        #expect(!found.joined().contains("hush"))
    }

    @Test(
        "letter case, blanks and other spellings are taken as Kafka takes them",
        arguments: [
            "listener.security.protocol.map= plaintext : plaintext , CONTROLLER:PLAINTEXT,",
            "super.users=User:a; User:b; ", "ssl.endpoint.identification.algorithm=Https",
            "controller.quorum.voters=1@CONTROLLER://localhost:9093",
            "controller.quorum.bootstrap.servers=CONTROLLER://localhost:9093",
            "ssl.key.password=${no.provider:a}",
            """
            process.roles=broker
            node.id=2
            listeners=PLAINTEXT://a:9092
            advertised.listeners=PLAINTEXT://a:9092,CONTROLLER://a:9093
            """,
            """
            process.roles=controller
            listeners=CONTROLLER://localhost:9093
            advertised.listeners=PLAINTEXT://a:9092
            """,
        ])
    func spellings(lines: String) { #expect(problems(lines) == []) }

    @Test("such a spelling has the effect of the usual one")
    func meanings() throws {
        let configuration = try load(
            """
            max.connections.per.ip.overrides=10.0.0.1 : 5, ::1:7,
            group.consumer.migration.policy=DISABLED
            group.consumer.assignors=org.apache.kafka.coordinator.group.assignor.RangeAssignor
            """
        ).configuration
        #expect(configuration.maxConnectionsPerAddressOverrides == ["10.0.0.1": 5, "::1": 7])
        #expect(configuration.groups.consumer.migration == .disabled)
        #expect(configuration.groups.consumer.assignors == [.range])
    }

    @Test(
        "a change at run time is accepted if Kafka accepts it and it is safe",
        arguments: [
            ("ssl.protocol", "TLSv1.3", nil), ("sasl.kerberos.service.name", "k", nil),
            ("group.coordinator.cached.buffer.max.bytes", "524288", nil),
            ("log.local.retention.ms", "5", nil), ("log.local.retention.bytes", "5", nil),
            ("listener.name.a.num.network.threads", "2", nil),
            ("listener.name.a.max.connection.creation.rate", "2", nil),
            ("listener.name.a.max.connections", "0", "nobody could connect"),
            ("listener.name.a.principal.builder.class", "a.B", "is not supported"),
            ("listener.name.a.ssl.client.auth", "required", "only at startup"),
            ("listener.name.a.ssl.protocl", "x", "did you mean listener.name.a.ssl.protocol?"),
            ("sasl.kerberos.service.nam", "k", "did you mean sasl.kerberos.service.name?"),
        ] as [(String, String, String?)])
    func changes(name: String, value: String, reason: String?) {
        let problem = ConfigurationRules.validateBroker(name, value)
        #expect(
            reason.map { problem?.contains($0) == true } ?? (problem == nil), "\(problem ?? "")")
    }

    @Test("a secret without effect is not shown")
    func secrets() throws {
        let name = "listener.name.a.oauthbearer.sasl.oauthbearer.assertion.private.key.passphrase"
        let entries = try BrokerConfiguration().applying(forCluster: [:], forBroker: [name: "hush"])
            .entries.filter { $0.name == name }
        #expect(entries.map(\.isSensitive) == [true])
        #expect(entries.first?.value == nil)
    }
}
