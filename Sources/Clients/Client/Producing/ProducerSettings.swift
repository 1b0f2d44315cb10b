internal import ApusPrimitives
internal import ApusRecordFormat

/// How a client sends records. Each comment names the property in Kafka.
public struct ProducerSettings: Sendable {
    /// Which replicas must have a record before it counts as delivered (`acks`).
    public var acks = Acknowledgements.all
    /// Whether records are numbered so that a retry cannot repeat or reorder them
    /// (`enable.idempotence`). It takes effect only with `acks` all.
    public var isIdempotent = true
    /// How batches are compressed (`compression.type`).
    public var compression = BatchCompression.none
    /// The level on the codec's own scale, or nil for its default (`compression.gzip.level`,
    /// `compression.lz4.level`, `compression.zstd.level`).
    public var compressionLevel: Int?
    /// A batch is sent when it has this many bytes before compression (`batch.size`).
    public var batchSize = 256 << 10
    /// How long a batch that is not full waits for more records (`linger.ms`).
    public var linger = Duration.milliseconds(5)
    /// Callers wait while incomplete batches take this many bytes (`buffer.memory`).
    public var bufferMemory = 32 << 20
    /// How long a caller waits for room, or for a topic's first metadata (`max.block.ms`).
    public var maxBlock = Duration.seconds(60)
    /// The most bytes of batches in one request (`max.request.size`). A larger batch is sent alone,
    /// and the broker decides whether it is too large.
    public var maxRequestSize = 1 << 20
    /// Requests to one broker that may await their responses
    /// (`max.in.flight.requests.per.connection`). Of one partition at most five batches are in
    /// flight, or one without idempotence.
    public var maxRequestsInFlight = 5
    /// How often a batch may be sent again (`retries`). Prefer `deliveryTimeout` as the limit.
    public var retries = Int(Int32.max)
    /// How long a batch may take from its first record to its result (`delivery.timeout.ms`).
    public var deliveryTimeout = Duration.seconds(120)
    /// How long a transaction may stay open before its coordinator aborts it and fences the
    /// producer (`transaction.timeout.ms`).
    public var transactionTimeout = Duration.seconds(60)
    /// Chooses the partition of a record that names none (librdkafka's `partitioner`).
    public var partitioner = Partitioner.murmur2
    /// See each record before it is sent, and each result. They are called in this order.
    public var interceptors: [any ProducerInterceptor] = []
    /// For `apus`: learns of each batch's result, without an interceptor's cost for each record.
    package var didComplete: (@Sendable (DeliveryReport) -> Void)?

    /// The defaults.
    public init() {}

    /// Takes over the properties that are meant for it.
    mutating func read(_ properties: inout PropertyReader) throws {
        try properties.read(
            "acks", into: &acks, among: ["all": .all, "-1": .all, "1": .leader, "0": .none])
        try properties.read("enable.idempotence", into: &isIdempotent)
        if isIdempotent, acks != .all, properties.text("enable.idempotence") != nil {
            throw KafkaError(.invalidSettings, "enable.idempotence=true needs acks=all")
        }
        try properties.read(
            "compression.type", into: &compression,
            among: ["none": .none, "gzip": .gzip, "snappy": .snappy, "lz4": .lz4, "zstd": .zstd])
        for codec in Compression.allCases {
            let name = "compression.\(codec).level"
            // Java's default for gzip is written as -1.
            guard let levels = codec.levels, let text = properties.text(name),
                codec != .gzip || text != "-1"
            else { continue }
            var level = 0
            try properties.read(name, into: &level, in: levels)
            if codec == compression.codec { compressionLevel = level }
        }
        try properties.read("batch.size", into: &batchSize)
        try properties.read("linger.ms", into: &linger)
        try properties.read("buffer.memory", into: &bufferMemory)
        try properties.read("max.block.ms", into: &maxBlock)
        try properties.read("max.request.size", into: &maxRequestSize)
        try properties.read("max.in.flight.requests.per.connection", into: &maxRequestsInFlight)
        try properties.read("retries", into: &retries)
        try properties.read("delivery.timeout.ms", into: &deliveryTimeout)
        try properties.read("transaction.timeout.ms", into: &transactionTimeout)
        try properties.read("partitioner", into: &partitioner, among: Partitioner.named)
        try validate()
    }

    func validate() throws {
        let numbers: [(String, Int, ClosedRange<Int>)] = [
            ("batch.size", batchSize, 0...1 << 30), ("buffer.memory", bufferMemory, 1...1 << 48),
            ("max.request.size", maxRequestSize, 1...1 << 30),
            ("max.in.flight.requests.per.connection", maxRequestsInFlight, 1...1_000_000),
            ("retries", retries, 0...Int.max),
            ("transaction.timeout.ms", Int(transactionTimeout.milliseconds), 1...Int(Int32.max)),
        ]
        for (name, value, range) in numbers where !range.contains(value) {
            throw PropertyReader.invalid(
                name, "\(value)", expected: "\(range.lowerBound) to \(range.upperBound)")
        }
    }
}

/// Which replicas must have a record before it counts as delivered.
public struct Acknowledgements: Sendable, Hashable {
    let rawValue: Int16

    /// All in-sync replicas. Only this survives the loss of the leader.
    public static let all = Acknowledgements(rawValue: -1)
    /// The leader alone.
    public static let leader = Acknowledgements(rawValue: 1)
    /// None. A record counts as delivered when it has left this process, and has no offset.
    public static let none = Acknowledgements(rawValue: 0)
}

/// A codec for batches of records. Later releases may add codecs.
public struct BatchCompression: Sendable, Hashable, CustomStringConvertible {
    let codec: Compression

    /// No compression.
    public static let none = BatchCompression(codec: .none)
    /// gzip, with levels 1 to 9.
    public static let gzip = BatchCompression(codec: .gzip)
    /// Snappy.
    public static let snappy = BatchCompression(codec: .snappy)
    /// LZ4, with levels 1 to 17.
    public static let lz4 = BatchCompression(codec: .lz4)
    /// Zstandard, with levels up to 22.
    public static let zstd = BatchCompression(codec: .zstd)
    /// All codecs.
    public static let allCases = Compression.allCases.map { BatchCompression(codec: $0) }

    /// Its name in `compression.type`.
    public var description: String { codec.description }
}

extension ProducerLimits {
    /// - Parameter seed: any number. It decides which partition gets the first keyless records.
    init(
        _ settings: ProducerSettings, _ cluster: ClusterConfiguration, transactionalID: String?,
        seed: UInt64
    ) {
        let isTransactional = transactionalID != nil
        let acks = isTransactional ? .all : settings.acks
        let delivery = settings.deliveryTimeout.milliseconds
        self.init(
            acks: acks.rawValue,
            isIdempotent: isTransactional || (settings.isIdempotent && acks == .all),
            format: BatchFormat(
                compression: settings.compression.codec, level: settings.compressionLevel,
                isTransactional: isTransactional),
            transactionalID: transactionalID, placement: settings.partitioner.rule,
            batchBytes: settings.batchSize, bufferBytes: settings.bufferMemory,
            requestBytes: settings.maxRequestSize, requestsInFlight: settings.maxRequestsInFlight,
            retries: settings.retries,
            // A batch must not use up its time by lingering.
            lingerMilliseconds: min(settings.linger.milliseconds, delivery / 2),
            blockMilliseconds: settings.maxBlock.milliseconds, deliveryMilliseconds: delivery,
            retryMilliseconds: cluster.backoffMilliseconds,
            metadataAgeMilliseconds: max(cluster.metadataAgeMilliseconds, 1),
            newTopicMilliseconds: cluster.patienceMilliseconds,
            unreachedMilliseconds: cluster.unreachedMilliseconds, seed: Int(seed % (1 << 31)))
    }
}
