import ApusClient
import ApusNetworking
import ApusPrimitives
import ApusSchemas
import Testing

@testable import ApusGateway

@Suite("The gateway's settings")
struct SettingsTests {
    private func parse(
        _ arguments: [String], _ variables: [String: String] = [:], file: String = ""
    ) throws
        -> (settings: GatewaySettings?, lines: String)
    {
        let files = MemoryFileSystem(capacity: 1 << 20, clock: PosixClock())
        try files.open("/gateway.properties", .create).write(Bytes(file), at: 0)
        switch GatewayCommandLine(
            ["/gateway.properties"] + arguments, variables: variables, files: files)
        {
        case .run(let settings, let warnings): return (settings, warnings.joined(separator: "\n"))
        case .fail(let lines): return (nil, lines.joined(separator: "\n"))
        case .print(let text): return (nil, text)
        }
    }

    private func addresses(_ settings: GatewaySettings?) -> String {
        "\(settings?.registry.map(\.endpoint) ?? []) \(settings?.records.map(\.endpoint) ?? [])"
    }

    @Test("an override counts over a variable, and a variable over the file")
    func order() throws {
        let file =
            "\u{feff}kafkastore.topic=file \r\nread.only=true\r\nmax.clients=1\r\ndebug=false\r\n\r\n"
        let variables = [
            "SCHEMA_REGISTRY_KAFKASTORE_TOPIC": "variable", "APUS_GATEWAY_MAX_CLIENTS": "2",
        ]
        let (settings, lines) = try parse(["--override", "max.clients=3"], variables, file: file)
        #expect(
            settings?.topic == "variable" && settings?.isReadOnly == true
                && settings?.maximumClients == 3)
        #expect(addresses(settings) == "[127.0.0.1:8081] [127.0.0.1:8082]" && lines.isEmpty)
    }

    @Test("the variables of Confluent's compose files work")
    func compose() throws {
        let registry = [
            "SCHEMA_REGISTRY_HOST_NAME": "registry.example",
            "SCHEMA_REGISTRY_PORT": "tcp://10.0.0.1:8081",
            "SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS": "PLAINTEXT://a:1, b:2",
            "SCHEMA_REGISTRY_AVRO_COMPATIBILITY_LEVEL": "full",
            "SCHEMA_REGISTRY_SCHEMA_VALIDATE_NEW_SCHEMAS": "true",
            "SCHEMA_REGISTRY_LOG4J_ROOT_LOGLEVEL": "WARN",
        ]
        var (settings, lines) = try parse(["--container"], registry)
        #expect(addresses(settings) == "[0.0.0.0:8081] []" && lines.hasPrefix("there is no login"))
        #expect(settings?.kafka.servers == "a:1,b:2" && settings?.defaultLevel == .full)
        #expect(settings?.validatesNewSchemas == true)
        #expect(settings?.allowedHosts == ["registry.example"])
        let proxy = [
            "KAFKA_REST_LISTENERS": "http://0.0.0.0:80",
            "KAFKA_REST_SCHEMA_REGISTRY_URL": "http://r:8081",
            "KAFKA_REST_BOOTSTRAP_SERVERS": "SASL_PLAINTEXT://a:1",
            "KAFKA_REST_CLIENT_SASL_MECHANISM": "PLAIN",
            "KAFKA_REST_CLIENT_BASIC_AUTH_CREDENTIALS_SOURCE": "USER_INFO",
            "KAFKA_REST_CLIENT_SCHEMA_REGISTRY_BASIC_AUTH_USER_INFO": "a:b",
        ]
        (settings, lines) = try parse(["--container"], proxy)
        #expect(addresses(settings) == "[] [0.0.0.0:80]" && settings?.recordsUseSchemas == true)
        #expect(settings?.remoteRegistry.values.sorted() == ["a:b", "http://r:8081"])
        #expect(
            settings?.authentication == nil, "the gateway's own login must not be open to everybody"
        )
    }

    @Test("a proxy starts with its serializers' settings, and does not call its own registry")
    func namedRegistry() throws {
        let table: [(String, String, remote: String?, warning: String)] = [
            ("http://localhost:8081/", "", nil, ""),
            ("https://r:1", "listeners=https://0.0.0.0:1\nhost.name=r", nil, ""),
            ("r:8081", "host.name=r", "http://r:8081", ""),
            ("localhost:1", "authentication.method=BASIC", "http://localhost:1", "has no login"),
            ("r", "client.basic.auth.credentials.source=SASL_INHERIT", "http://r", "is ignored"),
            ("r", "client.schema.registry.ssl.protocol=TLS", "http://r", "is ignored"),
            ("", "", "", ""),
        ]
        for (url, more, remote, warning) in table {
            let (settings, lines) = try parse([], file: "schema.registry.url=\(url)\n\(more)")
            #expect(try #require(settings).remoteRegistry["schema.registry.url"] == remote)
            #expect(warning.isEmpty ? lines.isEmpty : lines.contains(warning), "\(lines)")
        }
    }

    @Test("a mistake is named with its place, and without a secret")
    func mistakes() throws {
        let table: [([String], String, String)] = [
            (["--overide"], "", "no option is called --overide; did you mean --override?"),
            (["--override"], "", "--override needs key=value"),
            (["a.password=hunter2"], "", "a.password: write --override before a setting"),
            (["a.password=hunter2/"], "", "a.password: write --override before a setting"),
            (
                ["--override", "listener=x"], "",
                "listener is not a setting of the gateway; did you mean listeners?"
            ),
            (
                [], "listeners=localhost:1",
                "/gateway.properties:1: listeners=localhost:1: http://HOST:PORT"
            ),
            ([], "listeners=http://a:hunter2@b:1", "listeners: http://HOST:PORT"),
            ([], "listeners=\nrecords.listeners=", "there is nothing to serve"),
            ([], "readonly=true", "did you mean read.only?"),
            ([], "authentication.roles=hunter2", "authentication.roles is not a setting"),
            ([], "sasl.password=hunter2", "did you mean kafkastore.sasl.password?"),
            ([], "kafkastore.lingr.ms=1", "kafkastore.lingr.ms is not a setting of this client"),
            ([], "kafkastore.connection.url=zk:2181", "name the brokers in bootstrap.servers"),
            ([], "max.connections=0", "a whole number from 1 to"),
        ]
        for (arguments, file, expected) in table {
            let (settings, lines) = try parse(arguments, file: file)
            #expect(
                settings == nil && lines.contains(expected) && !lines.contains("hunter2"),
                "\(lines)")
        }
        let (settings, lines) = try parse([], file: "colour=blue")
        #expect(
            settings != nil
                && lines.hasSuffix("colour is not a setting of the gateway, and is ignored"))
    }
}
