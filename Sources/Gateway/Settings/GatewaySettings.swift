internal import ApusClient
internal import ApusNetworking
internal import ApusSchemas

/// An address at which the gateway serves HTTP.
struct GatewayListener: Sendable, Equatable {
    var endpoint: Endpoint
    var isEncrypted: Bool
}

/// The `sql.*` settings.
struct SQLSettings: Sendable, Unprintable {
    static let defaultCatalog = "_apus-sql"

    var listeners: [GatewayListener] = []
    var catalog = defaultCatalog
    var maximumQueries = 32
    var maximumTransientQueries = 64
    var queryMemoryBytes = 32 << 20
    var copiesBytes = 10 << 30
    var stateDirectory: String?
    var instance: String?
    /// nil leaves it to the dialect.
    var startsAtEarliest: Bool?
    var queriesFile: String?
    /// Whether callers may not send statements, as on a ksqlDB server that has a queries file.
    var isHeadless = false
    /// Whether only variables that may be meant for another container have turned it on.
    var isOptional = false
    /// Where Kafka Connect's routes are; nil for this gateway's own, which `GatewayServer` fills in if it has a plain listener.
    var connectURL: String?
    /// As `remoteRegistry`, but also if it names this gateway.
    var registry: [String: String] = [:]

    var isOn: Bool { !listeners.isEmpty }
}

/// The settings of a gateway, checked. `GatewayKey.all` has their names.
///
/// It holds passwords, so it does not print.
struct GatewaySettings: Sendable, Unprintable {
    enum Authentication: Sendable {
        /// Waived: everybody who can connect may do everything.
        case none
        /// Basic or Bearer, checked by a broker.
        case login
    }

    // MARK: The cluster

    /// With the gateway's own login.
    var kafka = KafkaSettings("127.0.0.1:9092")
    /// What `kafka` was read from, for the clients of users.
    var kafkaProperties = ["bootstrap.servers": "127.0.0.1:9092"]
    /// Whether the gateway logs in at the brokers with SASL.
    var logsIn: Bool {
        kafkaProperties["security.protocol"]?.uppercased().hasPrefix("SASL") == true
    }
    /// Whether the gateway shows a certificate to the brokers.
    var hasClientCertificate: Bool {
        [
            "keystore.location", "keystore.certificate.chain", "certificate.location",
            "certificate.pem",
        ].contains {
            kafkaProperties["ssl.\($0)"]?.isEmpty == false
        }
    }

    // MARK: Serving

    /// Empty for a part that is off.
    var registry = [
        GatewayListener(endpoint: Endpoint(host: "127.0.0.1", port: 8081), isEncrypted: false)
    ]
    var records = [
        GatewayListener(endpoint: Endpoint(host: "127.0.0.1", port: 8082), isEncrypted: false)
    ]
    var sql = SQLSettings()
    var connect = ConnectorSettings()
    /// Whether records may use schemas although the registry has no listener.
    var recordsUseSchemas = false
    /// `schema.registry.url` with its login and TLS, by the names of Confluent's serializers.
    var remoteRegistry: [String: String] = [:]
    static let remoteLoginAdvice =
        "Give the gateway a login for that registry in schema.registry.basic.auth.user.info. "
        + ownTopicAdvice
    static let ownTopicAdvice =
        "If the registry is a gatewayd with the same cluster and topic, you can replace "
        + "schema.registry.url with records.schemas=true"
    var usesRemoteRegistry: Bool {
        remoteRegistry["schema.registry.url"]?.isEmpty == false && !records.isEmpty
            && (recordsUseSchemas || !registry.isEmpty)
    }
    /// Whether the gateway follows the registry's topic.
    var hasRegistry: Bool { !registry.isEmpty || recordsUseSchemas && !usesRemoteRegistry }
    /// The `ssl.*` settings of the listeners, unread.
    var tls: [String: String] = [:]
    var principalMappingRules = "DEFAULT"
    /// nil if nobody has decided, which is enough for loopback.
    var authentication: Authentication?
    /// What a Basic login becomes: one mechanism, or a list to try in order.
    var saslMechanism: String?
    var superUsers: [String] = []
    var allowsWithoutRules = false
    var allowedOrigins: [String] = []
    var allowedHosts: [String] = []
    var maximumBodyBytes = 8 << 20
    var maximumParsedBytes = 128 << 20
    var maximumConnections = 1024
    var maximumClients = 256
    var maximumStreams = 256
    /// Event loops. 0 for one a processor, up to four.
    var threads = 0
    /// The time between two checks of the certificates, and of the cluster. Only tests change it.
    var watchMilliseconds: Int64 = 3000

    // MARK: The registry

    var topic = "_schemas"
    var replicationFactor = 3
    /// The group in which other registries elect their leader. Empty if it is not to be checked.
    var otherRegistryGroup = "schema-registry"
    var defaultLevel = CompatibilityLevel.backward
    var validatesNewSchemas = false
    var schemaSteps = SchemaLimits().steps
    var historySteps = 100_000_000
    var allowsModeChanges = true
    var isReadOnly = false
    var ignoresMisplaced = false
    /// How long a change is tried.
    var writeMilliseconds: Int64 = 10_000

    /// The limit of one step: a request with its retries, or a wait for records.
    var operationMilliseconds: Int64 { writeMilliseconds / 2 }
    /// How long an instance that dies while writing holds up readers of the topic, if nobody writes.
    var transactionMilliseconds: Int64 { min(max(writeMilliseconds, 10_000), 600_000) }
    /// All instances of one topic must agree on it, so it is not a setting.
    var transactionalID: String { "apus-registry-\(topic)" }
}
