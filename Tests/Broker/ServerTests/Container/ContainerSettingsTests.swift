import ApusPrimitives
import ApusSecurity
import Testing

@testable import ApusDaemon
@testable import ApusMetadata
@testable import ApusServer
@testable import ApusSettings

@Suite("A container's variables become settings")
struct ContainerSettingsTests {
    @Test("without variables the broker is at the published port 9092")
    func defaults() throws {
        let fixture = try ContainerFixture(["KAFKA_LISTENERS=", "KAFKA_LOG_DIRS="])
        let (configuration, warnings) = try fixture.load()
        #expect(configuration.listeners.map(\.description) == ["PLAINTEXT://:9092"])
        #expect(
            configuration.advertisedListeners.map(\.description) == ["PLAINTEXT://localhost:9092"])
        #expect(configuration.logDirectories == [fixture.container.paths.data])
        #expect(configuration.groups.initialRebalanceDelay == 0)
        #expect(warnings == [])
    }

    @Test(
        "listeners are derived from the advertised ones",
        arguments: [
            ("PLAINTEXT://localhost:19092", ["PLAINTEXT://:19092"]),
            ("PLAINTEXT://[::1]:1, OUT://kafka:2", ["PLAINTEXT://:1", "OUT://:2"]),
        ])
    func advertisedOnly(advertised: String, listeners: [String]) throws {
        let fixture = try ContainerFixture([
            "KAFKA_ADVERTISED_LISTENERS=\(advertised)",
            "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,OUT:PLAINTEXT",
        ])
        #expect(try fixture.load().configuration.listeners.map(\.description) == listeners)
    }

    @Test("an advertised port in a file or an argument leaves the broker at 9092")
    func advertisedInFile() throws {
        let setting = "advertised.listeners=PLAINTEXT://localhost:29092"
        let fixture = try ContainerFixture()
        let overridden = try fixture.load("--override", setting).configuration
        #expect(overridden.listeners.map(\.description) == ["PLAINTEXT://:9092"])
        try fixture.write(setting, to: "server.properties")
        #expect(
            try fixture.load().configuration.listeners.map(\.description) == ["PLAINTEXT://:9092"])
    }

    @Test("underscores stand for dots, underscores and dashes")
    func names() {
        #expect(ContainerSettings.key(of: "KAFKA_A_B__C___D____E") == "a.b_c-d-.e")
    }

    @Test("a mapping rule does not turn CN=sadmin into admin")
    func mapping() throws {
        let fixture = try ContainerFixture([
            #"KAFKA_SSL_PRINCIPAL_MAPPING_RULES=RULE:^CN=[\\s]?(.*)$/$1/,DEFAULT"#
        ])
        let mapping = try PrincipalMapping(
            #require(try fixture.value("ssl.principal.mapping.rules")))
        #expect(try mapping.user(forSubject: "CN=sadmin") == "sadmin")
        #expect(try mapping.user(forSubject: "CN= admin") == "admin")
    }

    @Test(
        "a value is read as in a properties file, and keeps its inner line breaks",
        arguments: [
            (#"a\tb\u00e9\\\=c"#, "a\tbé\\=c"), ("a\\\n   b\n", "ab"),
            ("a\r\nb=c\n#d", "a\nb=c\n#d"),
            ("a\rb", "a\rb"), ("=a", "=a"),
        ])
    func escapes(text: String, value: String) throws {
        #expect(try ContainerFixture(["KAFKA_BROKER_RACK=\(text)"]).value("broker.rack") == value)
    }

    @Test("a bad escape names the variable and not its value")
    func badEscape() throws {
        let problems = try ContainerFixture([#"KAFKA_SSL_KEY_PASSWORD=hush\up"#]).problems
        #expect(problems.count == 1)
        #expect(
            problems.allSatisfy { $0.contains("KAFKA_SSL_KEY_PASSWORD") && !$0.contains("hush") })
    }

    @Test("variables that are not settings of this node are warnings, and bad values are errors")
    func unknown() throws {
        let names = [
            "KAFKA_HEAP_OPTS", "KAFKA_RETENTION_MS", "KAFKA_LISTENER_NAME_OTHER_SSL_KEY_PASSWORD",
        ]
        let warnings = try ContainerFixture(names.map { "\($0)=hush" }).load().warnings
        #expect(warnings.map { String($0.prefix { $0 != " " }) } == names)
        #expect(!warnings.joined().contains("hush"))
        let problems = try ContainerFixture(["KAFKA_NUM_PARTITIONS=many"]).problems
        #expect(problems.first?.hasPrefix("brokerd: KAFKA_NUM_PARTITIONS: ") == true)
    }

    @Test("the variables that Kubernetes sets for services are not even warned of")
    func serviceLinks() throws {
        let fixture = try ContainerFixture([
            "KAFKA_PORT=tcp://127.0.0.8:9092", "KAFKA_ZOOKEEPER_SERVICE_HOST=127.0.0.8",
            "KAFKA_ZOOKEEPER_PORT=tcp://127.0.0.8:2181", "KAFKA_ZOOKEEPER_SERVICE_PORT_CLIENT=2181",
            "KAFKA_ZOOKEEPER_PORT_2181_TCP_ADDR=127.0.0.8", "KAFKA_CFG_SERVICE_PORT=1",
            "KAFKA_CONFLUENT_UI_PORT_53_UDP=udp://127.0.0.8:53",
        ])
        let (configuration, warnings) = try fixture.load()
        #expect(warnings == [] && configuration.logDirectories == [fixture.container.paths.data])
    }

    @Test(
        "a variable that is meant to keep clients out, and would not, stops the start",
        arguments: [
            ["ALLOW_PLAINTEXT_LISTENER=no"], ["KAFKA_AUTHORIZER_CLASS=a.B"],
            ["KAFKA_CFG_SSL_CLIENT_AUHT=required"],
            ["KAFKA_LISTENER_NAME_OTHER_SSL_CLIENT_AUTH=required"],
            ["KAFKA_TLS_OTHER_CLIENT_AUTH=required"],
            ["KAFKA_CFG_SSL_CLIENT_AUTH=required", "KAFKA_SSL_CLIENT_AUTH=none"],
            ["KAFKA_CFG_AUTHORIZER_CLASS_NAME=a.B"], ["KAFKA_CLIENT_PASSWORDS_FILE=/missing"],
            ["KAFKA_ZOOKEEPER_PROTOCOL=SASL", "KAFKA_CFG_ZOOKEEPER_CONNECT=localhost:1"],
        ])
    func guards(variables: [String]) throws {
        let problems = try ContainerFixture(variables).problems
        #expect(problems.count == 1)
        #expect(problems.first?.contains(variables[0].prefix { $0 != "=" }) == true)
    }

    @Test("a listener's name needs no doubled underscores")
    func listenerNames() throws {
        let fixture = try ContainerFixture([
            "KAFKA_ADVERTISED_LISTENERS=SASL_PLAINTEXT://localhost:1",
            "KAFKA_LISTENER_NAME_SASL_PLAINTEXT_SASL_ENABLED_MECHANISMS=SCRAM-SHA-256",
            "KAFKA_LISTENER_NAME_SASL_PLAINTEXT_SCRAM_SHA_256_SASL_JAAS_CONFIG=A required;",
        ])
        #expect(
            try fixture.value("listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config")
                == "A required;")
    }

    @Test("no open controller listener is added beside a secured one")
    func noOpenController() throws {
        let problems = try ContainerFixture([
            "KAFKA_ADVERTISED_LISTENERS=SSL://a:1", "KAFKA_SSL_KEYSTORE_LOCATION=/store",
            "KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER",
        ]).problems
        #expect(problems.contains { $0.contains("CONTROLLER, which is not in listeners") })
    }

    @Test("what confluent-local assumes need not be set")
    func confluentLocal() throws {
        let configuration = try ContainerFixture([
            "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://a:29092,PLAINTEXT_HOST://localhost:9092",
            "KAFKA_LISTENERS=PLAINTEXT://a:29092,CONTROLLER://a:29093,PLAINTEXT_HOST://0.0.0.0:9092",
        ]).load().configuration
        #expect(configuration.listeners.map(\.name) == ["PLAINTEXT", "PLAINTEXT_HOST"])
        #expect(configuration.controllerListeners.map(\.port) == [29093])
    }

    @Test("variables count over a mounted file, which needs neither log.dirs nor listeners")
    func mountedFile() throws {
        let fixture = try ContainerFixture(["KAFKA_NUM_PARTITIONS=3", "KAFKA_BROKER_RACK=b"])
        try fixture.write("num.partitions=2\nnode.id=7\n", to: "server.properties")
        let (configuration, warnings) = try fixture.load("--override", "broker.rack=c")
        #expect(configuration.defaultPartitions == 3)
        #expect(configuration.nodeID == BrokerID(7))
        #expect(configuration.rack == "c")
        #expect(configuration.logDirectories == [fixture.container.paths.data])
        #expect(configuration.listeners.map(\.description) == ["PLAINTEXT://:9092"])
        #expect(warnings == [])
        try fixture.write("log.dir=/other\n", to: "server.properties")
        #expect(try fixture.load().configuration.logDirectories == ["/other"])
    }

    @Test("two variables turn the console on, and it has no address without a password")
    func console() throws {
        let listener = "KAFKA_CONSOLE_LISTENER=0.0.0.0:9080"
        #expect(try ContainerFixture([listener]).problems.count == 1)
        let fixture = try ContainerFixture([listener, "KAFKA_CONSOLE_PASSWORD=hush"])
        let (configuration, warnings) = try fixture.load()
        #expect(configuration.addresses.console?.port == 9080 && warnings == [])
    }

    @Test("key stores and their passwords come from the secrets")
    func secrets() throws {
        let fixture = try ContainerFixture([
            "KAFKA_ADVERTISED_LISTENERS=SSL://localhost:9093", "KAFKA_SSL_KEYSTORE_LOCATION=/other",
            "KAFKA_SSL_KEYSTORE_FILENAME=store", "KAFKA_SSL_KEYSTORE_CREDENTIALS=first",
            "KAFKA_SSL_KEY_CREDENTIALS=second", "KAFKA_SSL_TRUSTSTORE_FILENAME=store",
            "KAFKA_SSL_TRUSTSTORE_CREDENTIALS=first", "KAFKA_SSL_CLIENT_AUTH=required",
        ])
        try fixture.write("\u{feff}one\r\n", to: "first")
        try fixture.write("two", to: "second")
        #expect(
            fixture.problems == [
                "brokerd: KAFKA_SSL_KEYSTORE_FILENAME names a file in \(fixture.directory) that does not exist"
            ])
        try fixture.write("", to: "store")
        for store in ["keystore", "truststore"] {
            #expect(try fixture.value("ssl.\(store).location") == "\(fixture.directory)/store")
            #expect(try fixture.value("ssl.\(store).password") == "one")
        }
        #expect(try fixture.value("ssl.key.password") == "two")
    }

    @Test("secrets that Kafka's image ignores replace nothing and may be missing")
    func unusedSecrets() throws {
        let fixture = try ContainerFixture([
            "KAFKA_SSL_KEYSTORE_LOCATION=/other", "KAFKA_SSL_KEYSTORE_FILENAME=store",
            "KAFKA_SSL_KEY_CREDENTIALS=missing",
        ])
        try fixture.write("", to: "store")
        #expect(try fixture.value("ssl.keystore.location") == "/other")
        #expect(try fixture.load().warnings.contains { $0.hasPrefix("KAFKA_SSL_KEY_CREDENTIALS") })
    }

    private static let threeListeners = [
        "KAFKA_ADVERTISED_LISTENERS=A://localhost:1,B://localhost:2,C://localhost:3",
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=A:SASL_PLAINTEXT,B:SASL_PLAINTEXT,C:SASL_PLAINTEXT",
    ]

    @Test("a listener takes its users from its setting, its section, or KafkaServer")
    func logins() throws {
        let fixture = try ContainerFixture(
            Self.threeListeners + [
                "KAFKA_SASL_ENABLED_MECHANISMS=PLAIN",
                "KAFKA_LISTENER_NAME_C_PLAIN_SASL_JAAS_CONFIG=PlainLoginModule required user_c=x;",
            ])
        try fixture.writeLogins(
            "\u{feff}KafkaServer {\r\n PlainLoginModule required user_a=x;\r\n};\r\n"
                + "b.KafkaServer { PlainLoginModule required user_b=x; };")
        for name in ["a", "b", "c"] {
            #expect(
                try fixture.value("listener.name.\(name).plain.sasl.jaas.config")
                    == "PlainLoginModule required user_\(name)=x;")
        }
    }

    @Test("a JAAS file that cannot be read matters only with SASL")
    func missingLogins() throws {
        let options = "KAFKA_OPTS=-Djava.security.auth.login.config=/missing/jaas.conf"
        #expect(try ContainerFixture([options]).load().warnings == [])
        let secured = Self.threeListeners + [options, "KAFKA_SASL_ENABLED_MECHANISMS=PLAIN"]
        #expect(
            try ContainerFixture(secured).problems.first?.contains("/missing/jaas.conf") == true)
    }

    @Test(
        "Kerberos is refused in one sentence",
        arguments: [[], ["KAFKA_SASL_ENABLED_MECHANISMS=GSSAPI"]])
    func kerberos(variables: [String]) throws {
        let fixture = try ContainerFixture(
            Self.threeListeners + variables + [
                "KAFKA_LISTENERS=A://:1,B://:2,C://:3,D://:4", "KAFKA_CONTROLLER_LISTENER_NAMES=D",
                "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=A:SASL_PLAINTEXT,B:SASL_PLAINTEXT,C:PLAINTEXT,D:PLAINTEXT",
                "KAFKA_SASL_KERBEROS_SERVICE_NAME=kafka",
                "KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL=GSSAPI",
            ])
        try fixture.writeLogins("KafkaServer { a.Krb5LoginModule required useKeyTab=true; };")
        #expect(fixture.problems.count == 1)
        #expect(fixture.problems.first?.contains("Kerberos is not supported") == true)
    }
}
