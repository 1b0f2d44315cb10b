internal import ApusConnectData
internal import ApusConnectors
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSchemas

/// One setting of the gateway: its name, its line in `--help`, and how its value is read.
struct GatewayKey: Sendable {
    /// What a value should have been.
    struct Expected: Error {
        let text: String
    }

    let name: String
    let help: String
    let read: @Sendable (String, inout GatewaySettings) throws -> Void

    private init(
        _ name: String, _ help: String,
        _ read: @escaping @Sendable (String, inout GatewaySettings) throws -> Void
    ) {
        (self.name, self.help, self.read) = (name, help, read)
    }

    static let all = serving + access + limits + registry + sql + connect + converters

    private static let serving = [
        Self("listeners", "the registry's URLs; empty for none (http://127.0.0.1:8081)") {
            $1.registry = try listeners($0)
        },
        Self("records.listeners", "the URLs for records; empty for none (http://127.0.0.1:8082)") {
            $1.records = try listeners($0)
        },
        Self("records.schemas", "records may use schemas although listeners is empty (false)") {
            $1.recordsUseSchemas = try flag($0)
        },
        Self("schema.registry.required", "has no effect") { text, _ in _ = try flag(text) },
    ]

    private static let access = [
        Self("authentication.method", "BASIC for logins, or NONE; needed beyond loopback") {
            guard ["NONE", "BASIC", "BEARER"].contains($0.uppercased()) else {
                throw Expected(text: "NONE, BASIC or BEARER")
            }
            $1.authentication =
                $0.uppercased() == "NONE" ? GatewaySettings.Authentication.none : .login
        },
        Self("authentication.sasl.mechanism", "what a Basic login becomes at the brokers") {
            let names = ConfigurationText.entries($0.uppercased())
            guard !names.isEmpty,
                names.allSatisfy(["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"].contains)
            else {
                throw Expected(text: "PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512, or a list of them")
            }
            $1.saslMechanism = names.joined(separator: ",")
        },
        Self("super.users", "who may do everything with subjects, as User:a;User:b") {
            $1.superUsers = ConfigurationText.list($0, separator: ";").filter { !$0.isEmpty }
            guard $1.superUsers.allSatisfy({ $0.contains(":") }) else {
                throw Expected(text: "User:NAME;User:NAME")
            }
        },
        Self("allow.everyone.if.no.acl.found", "as the brokers have it (false)") {
            $1.allowsWithoutRules = try flag($0)
        },
        Self("ssl.principal.mapping.rules", "from a client's certificate to its user (DEFAULT)") {
            $1.principalMappingRules = $0
        },
        Self("access.control.allow.origin", "the origins whose pages may call, by name") {
            $1.allowedOrigins = ConfigurationText.entries($0)
        },
        Self("allowed.hosts", "further names that a request may have as its Host") {
            $1.allowedHosts += ConfigurationText.entries($0)
        },
    ]

    private static let limits = [
        Self("max.request.bytes", "the longest body (8388608)") {
            $1.maximumBodyBytes = try number($0, in: 1024...1 << 30)
        },
        Self("max.parsed.bytes", "memory for parsed requests; others wait (134217728)") {
            $1.maximumParsedBytes = try number($0, in: 1 << 20...1 << 40)
        },
        Self("max.connections", "open connections (1024)") {
            $1.maximumConnections = try number($0, in: 1...1 << 20)
        },
        Self("max.clients", "users that have a Kafka client at a time (256)") {
            $1.maximumClients = try number($0, in: 1...1 << 16)
        },
        Self("max.streams", "readers of records at a time (256)") {
            $1.maximumStreams = try number($0, in: 1...1 << 16)
        },
        Self("num.network.threads", "event loops (one a processor, up to 4)") {
            $1.threads = try number($0, in: 1...256)
        },
    ]

    private static let registry = [
        Self("kafkastore.topic", "the registry's topic (_schemas)") {
            let isLegal = $0.allSatisfy(\.isLegalInTopic)
            guard isLegal, (1...249).contains($0.count) else {
                throw Expected(text: "a topic's name")
            }
            $1.topic = $0
        },
        Self(
            "kafkastore.topic.replication.factor",
            "replicas of the gateway's own topics, as brokers join (3)"
        ) {
            $1.replicationFactor = try number($0, in: 1...Int(Int16.max))
        },
        Self("schema.compatibility.level", "the level if the topic sets none (BACKWARD)") {
            guard let level = CompatibilityLevel(rawValue: $0.uppercased()) else {
                let names = CompatibilityLevel.allCases.map(\.rawValue).joined(separator: ", ")
                throw Expected(text: "one of \(names)")
            }
            $1.defaultLevel = level
        },
        Self("schema.validate.new.schemas", "refuse invalid Avro defaults and namespaces (false)") {
            $1.validatesNewSchemas = try flag($0)
        },
        Self("schema.max.steps", "work to parse a schema, or compare it with one (5000000)") {
            $1.schemaSteps = try number($0, in: 1000...1 << 40)
        },
        Self("schema.history.max.steps", "work for all versions of a subject (100000000)") {
            $1.historySteps = try number($0, in: 1000...1 << 40)
        },
        Self("mode.mutability", "whether modes may be changed (true)") {
            $1.allowsModeChanges = try flag($0)
        },
        Self("read.only", "never write to the topic, or create it (false)") {
            $1.isReadOnly = try flag($0)
        },
        Self("schema.registry.group.id", "no writes while this group has members (schema-registry)")
        {
            $1.otherRegistryGroup = $0
        },
        Self("redpanda.ignore.misplaced", "ignore a record whose seq is not its offset (false)") {
            $1.ignoresMisplaced = try flag($0)
        },
        Self("write.timeout.ms", "how long a change is tried (10000)") {
            $1.writeMilliseconds = Int64(try number($0, in: 200...1_200_000))
        },
    ]

    private static let sql = [
        Self("sql.listeners", "the URLs for ksqlDB's routes; SQL is off without one") {
            $1.sql.listeners = try listeners($0)
        },
        Self("sql.catalog", "instances with the same one share their queries (_apus-sql)") {
            $1.sql.catalog = try shortName($0)
        },
        Self("sql.instance", "a name that this process keeps across restarts") {
            $1.sql.instance = $0.isEmpty ? nil : try shortName($0, limit: 100)
        },
        Self("sql.state.dir", "for copies of state and tables (a temporary directory)") {
            $1.sql.stateDirectory = $0.isEmpty ? nil : $0
        },
        Self("sql.queries.file", "definitions that are applied at each start") {
            $1.sql.queriesFile = $0.isEmpty ? nil : $0
        },
        Self("sql.auto.offset.reset", "where queries begin: earliest or latest (latest)") {
            guard ["earliest", "latest"].contains($0.lowercased()) else {
                throw Expected(text: "earliest or latest")
            }
            $1.sql.followsFromStart = $0.lowercased() == "earliest"
        },
        Self("sql.max.queries", "persistent queries in the catalog (32)") {
            $1.sql.maximumQueries = try number($0, in: 0...1 << 16)
        },
        Self("sql.max.transient.queries", "push and pull queries at a time (64)") {
            $1.sql.maximumTransientQueries = try number($0, in: 0...1 << 16)
        },
        Self("sql.query.memory.bytes", "memory for each of those (33554432)") {
            $1.sql.queryMemoryBytes = try number($0, in: 1 << 20...1 << 40)
        },
        Self("sql.copies.bytes", "disk for the tables that pull queries read (10737418240)") {
            $1.sql.copiesBytes = try number($0, in: 1 << 20...1 << 50)
        },
        Self("sql.connect.url", "where statements on connectors go (its own connect listener)") {
            $1.sql.connectURL = $0.isEmpty ? nil : $0.contains("://") ? $0 : "http://\($0)"
        },
    ]

    private static let connect = [
        Self(
            "connect.listeners",
            "the URLs for Kafka Connect's routes; connectors are off without one"
        ) {
            $1.connect.listeners = try listeners($0)
        },
        Self("connect.catalog", "instances with the same one share connectors (_apus-connect)") {
            $1.connect.catalog = try shortName($0)
        },
        Self("connect.worker.id", "a name that no other instance has (HOST:PORT)") {
            guard $0.utf8.count <= 300, $0.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f }) else {
                throw Expected(text: "up to 300 characters of ASCII, without blanks")
            }
            $1.connect.workerID = $0.isEmpty ? nil : $0
        },
        Self("connect.max.connectors", "connectors in the catalog (32)") {
            $1.connect.maximumConnectors = try number($0, in: 0...1024)
        },
        Self(
            EncryptionKey.setting, "encrypts connectors' secrets; further keys only decrypt (none)"
        ) {
            let texts = $0.split { $0 == "," || $0.isWhitespace }
            $1.connect.encryptionKeys = texts.compactMap { EncryptionKey(String($0)) }
            guard !texts.isEmpty, $1.connect.encryptionKeys.count == texts.count else {
                throw Expected(text: "keys of 32 bytes in Base64, as from openssl rand -base64 32,")
            }
        },
        Self("connect.file.dirs", "the directories whose files connectors may use (none)") {
            $1.connect.confinement.fileDirectories = try directories($0)
        },
        Self("connect.secret.dirs", "those for ${file:...} and ${directory:...} (none)") {
            $1.connect.confinement.secretDirectories = try directories($0)
        },
        Self("connect.variables", "the variables for ${env:...} (none)") {
            $1.connect.confinement.variables = ConfigurationText.list($0).filter { !$0.isEmpty }
        },
        Self("connect.lend.credentials", "connectors may use its PostgreSQL and AWS logins (false)")
        {
            $1.connect.confinement.lendsCredentials = try flag($0)
        },
    ]

    /// `LoadedSettings` takes the settings under these names.
    private static let converters = ConnectorSettings.converterNames.map { name in
        Self(
            ConnectorSettings.prefix + name,
            "for connectors that name none; its settings go under it"
        ) {
            $1.connect.converters[name] = $0.isEmpty ? nil : $0
        }
    }

    private static func directories(_ text: String) throws -> [String] {
        let paths = ConfigurationText.list(text).filter { !$0.isEmpty }
        guard paths.allSatisfy({ $0.hasPrefix("/") }) else {
            throw Expected(text: "absolute paths, with commas between them")
        }
        return paths
    }

    private static func shortName(_ text: String, limit: Int = 60) throws -> String {
        guard text.allSatisfy(\.isLegalInTopic), (1...limit).contains(text.count) else {
            throw Expected(text: "up to \(limit) letters, digits, dots, dashes and underscores")
        }
        return text
    }

    private static func flag(_ text: String) throws -> Bool {
        guard let flag = ConfigurationText.boolean(text) else {
            throw Expected(text: "true or false")
        }
        return flag
    }

    private static func number(_ text: String, in range: ClosedRange<Int>) throws -> Int {
        guard let number = Int(text), range.contains(number) else {
            throw Expected(text: "a whole number from \(range.lowerBound) to \(range.upperBound)")
        }
        return number
    }

    private static func listeners(_ text: String) throws -> [GatewayListener] {
        try ConfigurationText.entries(text).map { url in
            let isEncrypted = url.lowercased().hasPrefix("https://")
            var address = url.dropFirst(isEncrypted ? 8 : 7)
            if address.last == "/" { address.removeLast() }
            guard isEncrypted || url.lowercased().hasPrefix("http://"),
                let colon = address.lastIndex(of: ":"),
                let port = UInt16(address[colon...].dropFirst()),
                !address.contains(where: "/@ ".contains)
            else {
                throw Expected(
                    text: "http://HOST:PORT or https://HOST:PORT, with commas between them")
            }
            let host = address[..<colon].filter { $0 != "[" && $0 != "]" }
            return GatewayListener(
                endpoint: Endpoint(host: host.isEmpty ? "0.0.0.0" : host, port: port),
                isEncrypted: isEncrypted)
        }
    }
}

extension Character {
    var isLegalInTopic: Bool { isASCII && (isLetter || isNumber || "._-".contains(self)) }
}
