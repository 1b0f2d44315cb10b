internal import ApusConnectData
internal import ApusConnectors
internal import ApusPrimitives
internal import ApusSchemas

extension GatewayKey {
    static let groups: [(title: String, keys: [GatewayKey])] = [
        ("Listeners", serving), ("Access", access), ("Limits", limits),
        ("The schema registry", registry), ("SQL", sql), ("Connectors", connect + converters),
    ]
    static let all = groups.flatMap(\.keys)

    /// `LoadedSettings` and `LoginSources` read these together with those that belong to them.
    static let others = [
        SettingDeclaration("bootstrap.servers", .list, default: "127.0.0.1:9092", "The cluster."),
        SettingDeclaration(
            "connect.encryption.key.file", .string, default: nil,
            "A file with the value of connect.encryption.key."),
        SettingDeclaration(
            "schema.registry.url", .list, default: nil,
            "Another registry, from which records and SQL get schemas."),
        SettingDeclaration(
            "kafkastore.*", .string, default: nil,
            "A property of the Kafka client, such as security.protocol."),
        SettingDeclaration(
            "ssl.*", .string, default: nil,
            "The key store and trust store of https listeners, by Kafka's names."),
    ]

    private static let serving = [
        Self(
            "listeners", .list, default: "http://127.0.0.1:8081",
            "The registry's URLs; empty for none."
        ) {
            $1.registry = try listeners($0)
        },
        Self(
            "records.listeners", .list, default: "http://127.0.0.1:8082",
            "The URLs for records; empty for none."
        ) {
            $1.records = try listeners($0)
        },
        Self(
            "records.schemas", \.recordsUseSchemas,
            "Records may use schemas although listeners is empty."),
        Self("schema.registry.required", .boolean, "It has no effect.") { _, _ in },
    ]

    private static let access = [
        Self(
            "authentication.method", .string, limit: .oneOfAnyCase(["NONE", "BASIC", "BEARER"]),
            "BASIC for logins, or NONE. It is needed beyond loopback."
        ) {
            $1.authentication =
                $0.uppercased() == "NONE" ? GatewaySettings.Authentication.none : .login
        },
        Self("authentication.sasl.mechanism", .list, "What a Basic login becomes at the brokers.") {
            let names = ConfigurationText.entries($0.uppercased())
            guard !names.isEmpty,
                names.allSatisfy(["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"].contains)
            else {
                throw Expected(text: "PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512, or a list of them")
            }
            $1.saslMechanism = names.joined(separator: ",")
        },
        Self("super.users", .string, "Who may do everything with subjects, as User:a;User:b.") {
            $1.superUsers = ConfigurationText.list($0, separator: ";").filter { !$0.isEmpty }
            guard $1.superUsers.allSatisfy({ $0.contains(":") }) else {
                throw Expected(text: "User:NAME;User:NAME")
            }
        },
        Self(
            "allow.everyone.if.no.acl.found", \.allowsWithoutRules, "Set it as the brokers have it."
        ),
        Self(
            "ssl.principal.mapping.rules", .string, default: "DEFAULT",
            "From a client's certificate to its user."
        ) {
            $1.principalMappingRules = $0
        },
        Self("access.control.allow.origin", .list, "The origins whose pages may call, by name.") {
            $1.allowedOrigins = ConfigurationText.entries($0)
        },
        Self("allowed.hosts", .list, "Further names that a request may have as its Host.") {
            $1.allowedHosts += ConfigurationText.entries($0)
        },
    ]

    private static let limits = [
        Self("max.request.bytes", \.maximumBodyBytes, in: 1024...1 << 30, "The longest body."),
        Self(
            "max.parsed.bytes", \.maximumParsedBytes, in: 1 << 20...1 << 40,
            "Memory for parsed requests; others wait."),
        Self("max.connections", \.maximumConnections, in: 1...1 << 20, "Open connections."),
        Self(
            "max.clients", \.maximumClients, in: 1...1 << 16,
            "Users that have a Kafka client at a time."),
        Self("max.streams", \.maximumStreams, in: 1...1 << 16, "Readers of records at a time."),
        Self(
            "num.network.threads", \.threads, in: 1...256,
            "Event loops. By default one for each processor, up to 4."),
    ]

    private static let registry = [
        Self("kafkastore.topic", .string, default: "_schemas", "The registry's topic.") {
            let isLegal = $0.allSatisfy(\.isLegalInTopic)
            guard isLegal, (1...249).contains($0.count) else {
                throw Expected(text: "a topic's name")
            }
            $1.topic = $0
        },
        Self(
            "kafkastore.topic.replication.factor", \.replicationFactor, in: 1...Int(Int16.max),
            "Replicas of the gateway's own topics, as brokers join."),
        Self(
            "schema.compatibility.level", .string, default: "BACKWARD",
            limit: .oneOfAnyCase(CompatibilityLevel.allCases.map(\.rawValue)),
            "The level if the topic sets none."
        ) { $1.defaultLevel = CompatibilityLevel(rawValue: $0.uppercased()) ?? $1.defaultLevel },
        Self(
            "schema.validate.new.schemas", \.validatesNewSchemas,
            "Refuses invalid Avro defaults and namespaces."),
        Self(
            "schema.max.steps", \.schemaSteps, in: 1000...1 << 40,
            "Work to parse a schema, or to compare it with one."),
        Self(
            "schema.history.max.steps", \.historySteps, in: 1000...1 << 40,
            "Work for all versions of a subject."),
        Self("mode.mutability", \.allowsModeChanges, "Whether modes may be changed."),
        Self("read.only", \.isReadOnly, "Never writes to the topic, or creates it."),
        Self(
            "schema.registry.group.id", .string, default: "schema-registry",
            "Nothing is written while this group has members."
        ) {
            $1.otherRegistryGroup = $0
        },
        Self(
            "redpanda.ignore.misplaced", \.ignoresMisplaced,
            "Ignores a record whose seq is not its offset."),
        Self(
            "write.timeout.ms", \.writeMilliseconds, in: 200...1_200_000,
            "How long a change is tried."),
    ]

    private static let sql = [
        Self("sql.listeners", .list, "The URLs for ksqlDB's routes. SQL is off without one.") {
            $1.sql.listeners = try listeners($0)
        },
        Self(
            "sql.catalog", .string, default: SQLSettings.defaultCatalog,
            "Instances with the same one share their queries."
        ) {
            $1.sql.catalog = try shortName($0)
        },
        Self("sql.instance", .string, "A name that this process keeps across restarts.") {
            $1.sql.instance = $0.isEmpty ? nil : try shortName($0, limit: 100)
        },
        Self(
            "sql.state.dir", .string,
            "For copies of state and tables. By default a temporary directory."
        ) {
            $1.sql.stateDirectory = $0.isEmpty ? nil : $0
        },
        Self("sql.queries.file", .string, "Definitions that are applied at each start.") {
            $1.sql.queriesFile = $0.isEmpty ? nil : $0
        },
        Self(
            "sql.auto.offset.reset", .string, limit: .oneOfAnyCase(["earliest", "latest"]),
            "Where queries begin. By default only a persistent query in PostgreSQL's dialect begins at the earliest record."
        ) {
            $1.sql.startsAtEarliest = $0.lowercased() == "earliest"
        },
        Self(
            "sql.max.queries", \.sql.maximumQueries, in: 0...1 << 16,
            "Persistent queries in the catalog."),
        Self(
            "sql.max.transient.queries", \.sql.maximumTransientQueries, in: 0...1 << 16,
            "Push and pull queries at a time."),
        Self(
            "sql.query.memory.bytes", \.sql.queryMemoryBytes, in: 1 << 20...1 << 40,
            "Memory for each push or pull query."),
        Self(
            "sql.copies.bytes", \.sql.copiesBytes, in: 1 << 20...1 << 50,
            "Disk for the tables that pull queries read."),
        Self(
            "sql.connect.url", .string,
            "Where statements on connectors go. By default its own connect listener."
        ) {
            $1.sql.connectURL = $0.isEmpty ? nil : $0.contains("://") ? $0 : "http://\($0)"
        },
    ]

    private static let connect = [
        Self(
            "connect.listeners", .list,
            "The URLs for Kafka Connect's routes. Connectors are off without one."
        ) {
            $1.connect.listeners = try listeners($0)
        },
        Self(
            "connect.catalog", .string, default: ConnectHost.defaultCatalog,
            "Instances with the same one share connectors."
        ) {
            $1.connect.catalog = try shortName($0)
        },
        Self(
            "connect.worker.id", .string, "A name that no other instance has. By default HOST:PORT."
        ) {
            guard $0.utf8.count <= 300, $0.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f }) else {
                throw Expected(text: "up to 300 characters of ASCII, without blanks")
            }
            $1.connect.workerID = $0.isEmpty ? nil : $0
        },
        Self(
            "connect.max.connectors", \.connect.maximumConnectors, in: 0...1024,
            "Connectors in the catalog."),
        Self(
            EncryptionKey.setting, .password,
            "Encrypts connectors' secrets. Further keys only decrypt."
        ) {
            let texts = $0.split { $0 == "," || $0.isWhitespace }
            $1.connect.encryptionKeys = texts.compactMap { EncryptionKey(String($0)) }
            guard !texts.isEmpty, $1.connect.encryptionKeys.count == texts.count else {
                throw Expected(text: "keys of 32 bytes in Base64, as from openssl rand -base64 32,")
            }
        },
        Self("connect.file.dirs", .list, "The directories whose files connectors may use.") {
            $1.connect.confinement.fileDirectories = try directories($0)
        },
        Self("connect.secret.dirs", .list, "The directories for ${file:...} and ${directory:...}.")
        {
            $1.connect.confinement.secretDirectories = try directories($0)
        },
        Self("connect.variables", .list, "The variables for ${env:...}.") {
            $1.connect.confinement.variables = ConfigurationText.list($0).filter { !$0.isEmpty }
        },
        Self(
            "connect.lend.credentials", \.connect.confinement.lendsCredentials,
            "Connectors may use the gateway's PostgreSQL and AWS logins."),
    ]

    /// `LoadedSettings` takes the settings under these names.
    private static let converters = ConnectorSettings.converterNames.map { name in
        Self(
            ConnectorSettings.prefix + name, .string,
            "For connectors that name none. Its settings go under it."
        ) {
            $1.connect.converters[name] = $0.isEmpty ? nil : $0
        }
    }
}
