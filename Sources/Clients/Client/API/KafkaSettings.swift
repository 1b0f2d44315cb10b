internal import ApusPrimitives

/// How a client connects, produces and consumes. Each comment names the property in Kafka.
///
///     var settings = KafkaSettings("kafka-1:9093,kafka-2:9093")
///     settings.security = KafkaSecurity(tls: .init(), login: .scramSHA512("billing", password: secret))
public struct KafkaSettings: Sendable {
    /// `HOST:PORT[,HOST:PORT]…`. One server that responds is enough (`bootstrap.servers`).
    public var servers: String
    /// The client's name in the brokers' logs and quotas (`client.id`).
    public var clientID = "apus"
    /// How long one response may take before the connection is given up (`request.timeout.ms`). A fetch may take
    /// longer while its records keep arriving.
    public var requestTimeout = Duration.seconds(30)
    /// How long an operation may take with its retries, unless it has a limit of its own
    /// (`default.api.timeout.ms`).
    public var operationTimeout = Duration.seconds(60)
    /// How long each step of opening a connection may take (`socket.connection.setup.timeout.ms`).
    public var connectTimeout = Duration.seconds(10)
    /// How long a connection stays open without a request; nil for ever. Keep it below the idle
    /// limit of any load balancer on the way (`connections.max.idle.ms`).
    public var idleTimeout: Duration? = .seconds(180)
    /// How long the client may take to finish its work when its scope ends.
    public var closeTimeout = Duration.seconds(30)
    /// The first pause before a retry. It doubles with each failure (`retry.backoff.ms`).
    public var retryBackoff = Duration.milliseconds(100)
    /// The longest pause before a retry (`retry.backoff.max.ms`).
    public var maximumRetryBackoff = Duration.seconds(1)
    /// How soon added partitions and topics are noticed (`metadata.max.age.ms`).
    public var metadataMaximumAge = Duration.seconds(300)
    /// How long requests for metadata may fail before the client starts again from `servers`
    /// (`metadata.recovery.rebootstrap.trigger.ms`).
    public var rebootstrapAfter = Duration.seconds(300)
    /// TLS and SASL. The default is neither.
    public var security = KafkaSecurity()
    /// The settings for sending records.
    public var producer = ProducerSettings()
    /// The settings for reading records.
    public var consumer = ConsumerSettings()

    /// The defaults, for a cluster at `servers`.
    public init(_ servers: String) { self.servers = servers }

    /// Settings from Kafka's properties. Those for TLS and SASL may also have librdkafka's names.
    ///
    /// - Throws: a `KafkaError` for an unknown name or an invalid value. Security settings are
    ///   checked by `withKafka`, which reads the files that they name.
    public init(properties: [String: String]) throws {
        var reader = PropertyReader(properties)
        servers = reader.text("bootstrap.servers") ?? "localhost:9092"
        reader.read("client.id", into: &clientID)
        try reader.read("request.timeout.ms", into: &requestTimeout)
        try reader.read("default.api.timeout.ms", into: &operationTimeout)
        try reader.read("socket.connection.setup.timeout.ms", into: &connectTimeout)
        try reader.read("connections.max.idle.ms", into: &idleTimeout)
        try reader.read("retry.backoff.ms", into: &retryBackoff)
        try reader.read("retry.backoff.max.ms", into: &maximumRetryBackoff)
        try reader.read("metadata.max.age.ms", into: &metadataMaximumAge)
        try reader.read("metadata.recovery.rebootstrap.trigger.ms", into: &rebootstrapAfter)
        try producer.read(&reader)
        try consumer.read(&reader)
        security = KafkaSecurity(&reader)
        // One file may serve `SchemaRegistrySettings` too.
        let ofRegistry = ["schema.registry.", "basic.auth.", "bearer.auth."]
        _ = reader.take { name in ofRegistry.contains { name.hasPrefix($0) } }
        try reader.finish()
    }

    /// Settings from the text of a Java properties file, such as `client.properties`.
    public init(propertiesText text: String) throws {
        let (properties, problems) = PropertiesFile.parse(text, name: "properties")
        if let problem = problems.first { throw KafkaError(.invalidSettings, problem) }
        try self.init(properties: Dictionary(properties.map { ($0.key, $0.value) }) { $1 })
    }

    /// Checks the settings of the connection, and reads the files that they name.
    func clusterConfiguration(files: any FileSystem) throws -> ClusterConfiguration {
        guard let servers = BootstrapServers(servers) else {
            throw PropertyReader.invalid("bootstrap.servers", servers, expected: "HOST:PORT,…")
        }
        guard clientID.utf8.count <= Int16.max else {
            throw KafkaError(.invalidSettings, "client.id is longer than \(Int16.max) bytes")
        }
        func positive(_ time: Duration, _ name: String) throws -> Int64 {
            guard time > .zero else {
                throw KafkaError(.invalidSettings, "\(name) must be above 0")
            }
            return time.milliseconds
        }
        var result = ClusterConfiguration(servers: servers)
        try security.apply(to: &result, files: files)
        result.clientID = clientID
        result.waitsForUnreachedBrokers = true
        result.requestMilliseconds = try positive(requestTimeout, "request.timeout.ms")
        result.timeoutMilliseconds = try positive(operationTimeout, "default.api.timeout.ms")
        result.connectMilliseconds = try positive(
            connectTimeout, "socket.connection.setup.timeout.ms")
        result.metadataAgeMilliseconds = metadataMaximumAge.milliseconds
        result.rebootstrapMilliseconds = rebootstrapAfter.milliseconds
        result.idleMilliseconds = try idleTimeout.map {
            try positive($0, "connections.max.idle.ms")
        }
        result.setBackoff(
            first: retryBackoff.milliseconds, longest: maximumRetryBackoff.milliseconds)
        return result
    }
}
