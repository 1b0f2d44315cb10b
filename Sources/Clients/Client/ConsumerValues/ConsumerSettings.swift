package import ApusPrimitives

/// How records are read. Each comment names the property in Kafka, if there is one.
public struct ConsumerSettings: Sendable {
    /// What a member of a group commits without being asked.
    public struct CommitMode: Sendable, Hashable {
        private let number: UInt8

        /// A record is done when the loop asks for the next one. What is done is committed every
        /// `commitInterval`, on revocation and at the end of the scope.
        public static let automatic = CommitMode(number: 0)
        /// As `automatic`, but a record is done only once it was given to `markDone`.
        public static let marked = CommitMode(number: 1)
        /// Nothing is committed unless the program asks for it.
        public static let manual = CommitMode(number: 2)
    }

    /// How the members of a group agree on their partitions.
    public struct GroupProtocol: Sendable, Hashable {
        private let number: UInt8

        /// `consumer` if the cluster and the group support it, otherwise `classic`.
        public static let automatic = GroupProtocol(number: 0)
        /// The coordinator assigns partitions, and only those that move are interrupted (KIP-848).
        public static let consumer = GroupProtocol(number: 1)
        /// One member assigns partitions, with one of `assignors`.
        public static let classic = GroupProtocol(number: 2)
    }

    // MARK: Fetching

    /// Hides the records of open and aborted transactions (`isolation.level`).
    public var readsCommitted = true
    /// The most records in one batch of the loop (`max.poll.records`).
    public var maxPollRecords = 500
    /// Fetching stops while so many bytes wait for the loop. Each broker's response in flight may
    /// add `fetchMaxBytes` to that.
    public var readAheadBytes = 32 << 20
    /// A broker waits until it has so many bytes, or for `fetchMaxWait` (`fetch.min.bytes`).
    public var fetchMinBytes = 1
    /// How long a broker waits for records (`fetch.max.wait.ms`).
    public var fetchMaxWait = Duration.milliseconds(500)
    /// The most bytes in one response. A larger batch comes alone (`fetch.max.bytes`).
    public var fetchMaxBytes = 8 << 20
    /// The most bytes of one partition in one response (`max.partition.fetch.bytes`).
    public var partitionFetchBytes = 1 << 20
    /// A record batch that decompresses to more than this is an error.
    public var maxDecompressedBytes = 256 << 20
    /// Verifies the checksum of each record batch (`check.crcs`).
    public var verifiesChecksums = true
    /// The consumer's rack, so that it can fetch from the closest replica (`client.rack`).
    public var rack: String?
    /// The loop throws when a partition, the coordinator or a codec's schema registry has been
    /// unavailable for this long. nil waits for ever, or for `operationTimeout` if no broker has
    /// ever responded.
    public var outageTimeout: Duration?

    // MARK: Offsets

    /// Where a group begins in a partition for which it has no offset. With nil, the loop throws
    /// (`auto.offset.reset`).
    public var start: ReadStart? = .earliest
    /// If a partition no longer has the offset to be read, the consumer reports that and goes to
    /// `start`. Otherwise the loop throws `offsetOutOfRange`. Giving `auto.offset.reset` sets this.
    public var resetsOutOfRange = false
    /// What is committed without being asked (`enable.auto.commit`).
    public var commitMode = CommitMode.automatic
    /// The time between automatic commits (`auto.commit.interval.ms`).
    public var commitInterval = Duration.seconds(5)

    // MARK: Groups

    /// The protocol of the group (`group.protocol`).
    public var groupProtocol = GroupProtocol.automatic
    /// The assignors that a member of a classic group offers, the preferred one first
    /// (`partition.assignment.strategy`). Giving that property selects the classic protocol.
    public var assignors: [PartitionAssignor] = [.range, .cooperativeSticky]
    /// The coordinator's assignor with KIP-848, such as `uniform` or `range`
    /// (`group.remote.assignor`).
    public var serverAssignor: String?
    /// Makes the member static: it gets its partitions back if it restarts within the session
    /// timeout (`group.instance.id`).
    public var instanceID: String?
    /// A member that has not reached its coordinator for this long has lost its partitions
    /// (`session.timeout.ms`). With KIP-848 the broker has its own setting, which this should match.
    public var sessionTimeout = Duration.seconds(45)
    /// The time between heartbeats in a classic group (`heartbeat.interval.ms`).
    public var heartbeatInterval = Duration.seconds(3)
    /// A member whose loop does not ask for records for this long leaves its group, and joins again
    /// when it does ask (`max.poll.interval.ms`).
    public var maxPollInterval = Duration.seconds(300)

    /// For `apus`: a topic that is missing from the metadata is an error at once.
    package var failsOnMissingTopic = false
    /// For `apus`: the partitions that a topic gains are read within seconds, with or without a group.
    package var followsPartitions = false

    /// `nextBatch` also returns, with no records, when a position has moved past markers or aborted
    /// records, or has been looked up.
    package var reportsProgress = false
    /// Whether a position is checked even at the end of a read, and one that is committed beyond the
    /// log's end counts as a truncation. Otherwise only a position's leader epoch shows one.
    package var passesTruncations = false

    /// The user data of a classic member's subscription, except with the sticky assignor.
    package var userData: Bytes?
    /// Whether each record of a `ConsumerBatch` stands for the rest of its record batch, which `wholeRuns` gives.
    /// It is for a consumer without codecs that wait. The last batch may reach beyond the consumer's end.
    package var takesWholeBatches = false
    /// With `takesWholeBatches`, whether the consumer walks a batch's records to check them. If not, its caller must.
    package var checksWholeBatches = true

    /// For `transform`: see `ConsumerMachine+LoopCommits.swift`.
    var commitsInLoop = false

    // From the client's settings.
    var metadataInterval = Duration.seconds(300)
    var commitTimeout = Duration.seconds(60)
    var retryDelays: ClosedRange<Int64> = 100...1000

    /// The defaults.
    public init() {}

    var outageLimit: Int64 { outageTimeout?.milliseconds ?? .max }
    /// The wait for a first response always ends, because the address may be wrong.
    var startLimit: Int64 { (outageTimeout ?? commitTimeout).milliseconds }

    mutating func read(_ reader: inout PropertyReader) throws {
        try reader.read(
            "isolation.level", into: &readsCommitted,
            among: ["read_committed": true, "read_uncommitted": false])
        try reader.read("max.poll.records", into: &maxPollRecords, in: 1...Int.max)
        try reader.read("fetch.min.bytes", into: &fetchMinBytes)
        try reader.read("fetch.max.wait.ms", into: &fetchMaxWait)
        try reader.read("fetch.max.bytes", into: &fetchMaxBytes)
        try reader.read("max.partition.fetch.bytes", into: &partitionFetchBytes)
        try reader.read("check.crcs", into: &verifiesChecksums)
        reader.read("client.rack", into: &rack)
        try reader.read(
            "auto.offset.reset", into: &start,
            among: ["earliest": .earliest, "latest": .latest, "none": nil])
        if reader.text("auto.offset.reset") != nil { resetsOutOfRange = start != nil }
        try reader.read(
            "enable.auto.commit", into: &commitMode, among: ["true": .automatic, "false": .manual])
        try reader.read("auto.commit.interval.ms", into: &commitInterval)
        if let text = reader.text("partition.assignment.strategy") {
            assignors = try Self.assignors(named: text)
            groupProtocol = .classic
        }
        try reader.read(
            "group.protocol", into: &groupProtocol,
            among: ["consumer": .consumer, "classic": .classic])
        reader.read("group.remote.assignor", into: &serverAssignor)
        reader.read("group.instance.id", into: &instanceID)
        try reader.read("session.timeout.ms", into: &sessionTimeout)
        try reader.read("heartbeat.interval.ms", into: &heartbeatInterval)
        try reader.read("max.poll.interval.ms", into: &maxPollInterval)
    }

    /// By librdkafka's names, or by those of Java's classes.
    private static func assignors(named text: String) throws -> [PartitionAssignor] {
        let prefix = "org.apache.kafka.clients.consumer."
        let classes: [String: PartitionAssignor.Kind] = [
            prefix + "RangeAssignor": .range, prefix + "RoundRobinAssignor": .roundRobin,
            prefix + "CooperativeStickyAssignor": .cooperativeSticky,
        ]
        return try text.split { $0 == "," || $0.isWhitespace }.map { name in
            guard let kind = classes[String(name)] ?? .init(rawValue: String(name)) else {
                throw PropertyReader.invalid(
                    "partition.assignment.strategy", text,
                    expected: "range, roundrobin or cooperative-sticky")
            }
            return PartitionAssignor(kind: kind)
        }
    }

    func validate() throws {
        func require(_ holds: Bool, _ problem: String) throws {
            if !holds { throw KafkaError(.invalidSettings, problem) }
        }
        try require(maxPollRecords > 0, "maxPollRecords must be above 0")
        try require(
            min(readAheadBytes, fetchMaxBytes, partitionFetchBytes, maxDecompressedBytes) > 0
                && fetchMinBytes >= 0, "a consumer's sizes in bytes must be above 0")
        try require(
            min(commitInterval, heartbeatInterval, maxPollInterval) > .zero,
            "commitInterval, heartbeatInterval and maxPollInterval must be above 0")
        try require(
            heartbeatInterval < sessionTimeout, "heartbeatInterval must be below sessionTimeout")
        try require(
            !assignors.isEmpty && Set(assignors).count == assignors.count,
            "assignors must name at least one assignor, and none twice")
        try require(
            [rack, serverAssignor, instanceID].allSatisfy { $0?.utf8.count ?? 0 <= Int16.max },
            "rack, serverAssignor and instanceID must have at most \(Int16.max) bytes")
    }
}
