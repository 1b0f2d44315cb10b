internal import ApusPrimitives
internal import ApusWireProtocol

/// Reads partitions ahead of the program. Performs no I/O.
///
/// State: a `PartitionReader` for each partition, and a session and at most one request in flight
/// for each broker. Inputs: assignments, seeks and pauses; metadata; responses; the loop's requests
/// for records. Effects: ListOffsets, OffsetForLeaderEpoch and Fetch requests, and reports of lost
/// data.
///
/// Invariant: a response changes a partition only if the partition's `version` is still the one that
/// the request was sent with.
struct Fetcher: Sendable {
    /// What one request asked of one partition.
    struct Asked: Sendable {
        let version: Int
        let offset: Offset
    }

    struct Flight: Sendable {
        enum Kind { case lookup, validation, gaps, fetch }

        let kind: Kind
        let sentAt: MonotonicTime
        var asked: [TopicPartition: Asked]
    }

    struct Link: Sendable {
        var session = FetchSession()
        var flight: Flight?
        /// Keeps a broker that responds at once with nothing from causing a busy loop.
        var quietUntil: MonotonicTime?
        /// Since when it has had no records, or since metadata was last requested because of that.
        var idleSince: MonotonicTime?
    }

    let settings: ConsumerSettings
    private let until: ReadEnd
    /// Sorted by partition.
    var readers: [PartitionReader] = []
    private(set) var places: [TopicPartition: Int] = [:]
    var links: [BrokerID: Link] = [:]
    /// Where reading stops. Kept through rebalances, so that the end does not move.
    var ends: [TopicPartition: Offset] = [:]
    var history = TopicHistory()
    /// Whether the codecs can decode a record now; nil if they always can.
    var isReady: (@Sendable (RawRecord) -> Bool)?
    /// The record at which the last `take` stopped, because it is not ready. It is still buffered.
    var unready: RawRecord?
    /// A group's committed offsets say where to go on.
    var isOfGroup = false
    var needsMetadata = false

    /// Counts the loop's requests for records. Each one gives back what the one before was given.
    var asks = 0
    /// The reader whose turn it is.
    var turn = 0
    /// How much must be read from the buffers before fetching goes on; nil unless they are full.
    var excessBytes: Int?
    /// Counts partitions that have reached their end, and with `reportsProgress` every fetch.
    var finishes = 0
    private var serial = 0

    init(_ settings: ConsumerSettings, until: ReadEnd) {
        self.settings = settings
        self.until = until
        if case .offsets(let offsets) = until.kind { ends = offsets }
    }

    mutating func nextSerial() -> Int {
        serial += 1
        return serial
    }

    // MARK: The set of partitions

    var partitions: [TopicPartition] { readers.map(\.partition) }
    var isBounded: Bool { if case .never = until.kind { false } else { true } }

    /// The new partitions are not read until `activate` is called.
    mutating func add(_ starts: [(TopicPartition, PartitionReader.State)]) {
        for (partition, state) in starts where places[partition] == nil {
            var reader = PartitionReader(partition, serial: nextSerial())
            if isBounded { reader.end = ends[partition] }
            reader.confirmsEnd = settings.passesTruncations
            reader.restart(state, serial: reader.lease)
            readers.append(reader)
        }
        readers.sort { $0.partition < $1.partition }
        reindex()
    }

    mutating func activate() {
        for place in readers.indices { readers[place].isActive = true }
    }

    /// Stops delivering the partitions, and drops what was read ahead. Their progress is kept.
    mutating func deactivate(_ partitions: [TopicPartition]) {
        for place in partitions.compactMap({ places[$0] }) {
            let serial = nextSerial()
            readers[place].isActive = false
            readers[place].dropBuffer(serial: serial)
        }
    }

    mutating func remove(_ partitions: [TopicPartition]) {
        let gone = Set(partitions)
        for reader in readers where gone.contains(reader.partition) { history.note(reader) }
        readers.removeAll { gone.contains($0.partition) }
        reindex()
    }

    private mutating func reindex() {
        places = Dictionary(zip(partitions, readers.indices)) { $1 }
        turn = 0
    }

    // MARK: The program's calls

    mutating func restart(_ place: Int, _ state: PartitionReader.State) {
        let serial = nextSerial()
        history.note(readers[place])
        readers[place].restart(state, serial: serial)
        readers[place].backoff = RetryPauses()
    }

    /// For a bounded read. A partition that was finished is read again from its position.
    mutating func moveEnds(to offsets: [KafkaPartition: Int64]) {
        for (partition, offset) in offsets {
            ends[partition.base] = Offset(offset)
            if let place = places[partition.base] { readers[place].end = Offset(offset) }
        }
    }

    /// What was read ahead is kept, so that pausing for a moment is cheap.
    mutating func setPaused(_ isPaused: Bool, _ partitions: [TopicPartition]) {
        for place in partitions.compactMap({ places[$0] })
        where readers[place].isPaused != isPaused {
            readers[place].isPaused = isPaused
            readers[place].backoff = RetryPauses()
            if isPaused { readers[place].version = nextSerial() }
        }
    }

    // MARK: Leaders

    /// - Parameter isFresh: whether the response has just arrived, and was asked for these topics.
    mutating func apply(_ catalog: TopicCatalog, isFresh: Bool, now: MonotonicTime) {
        noticeReplacedTopics(in: catalog)
        if isFresh { noticeReplacedTopicsWithoutIDs(in: catalog, now: now) }
        for place in readers.indices {
            let partition = readers[place].partition
            let found = catalog.partition(partition)
            if let (topicID, described) = found, !readers[place].signs.isDeleted {
                if topicID != .zero { readers[place].topicID = topicID }
                setLeader(described.leader, epoch: described.leaderEpoch, of: place)
            }
            guard isFresh, readers[place].isReadable, catalog.covers(partition.topic) else {
                continue
            }
            if let refusal = catalog.refusal(of: partition.topic), refusal.isPermanentForTopic {
                readers[place].state = .failed(.other(refusal))
            } else if settings.failsOnMissingTopic,
                case .missing(let subject)? = catalog.refusal(of: partition.topic)
            {
                readers[place].state = .failed(.other(.missing(subject)))
            } else if found == nil, readers[place].backoff.hasLasted(settings.outageLimit, at: now)
            {
                readers[place].state = .failed(.other(.missing(.partition(partition))))
            } else if readers[place].leader == nil {
                // `advance` asks for metadata again once the back-off is over.
                backOff(place, .refused(.leaderNotAvailable, "partition \(partition)"), now: now)
            }
        }
    }

    /// News from an older leader epoch is ignored. Brokers that have no epochs send -1.
    mutating func setLeader(_ leader: BrokerID?, epoch: LeaderEpoch, of place: Int) {
        let (oldLeader, oldEpoch) = (readers[place].leader, readers[place].leaderEpoch)
        if epoch >= .zero, epoch < oldEpoch { return }
        if leader == oldLeader, epoch == oldEpoch { return }
        (readers[place].leader, readers[place].leaderEpoch) = (leader, epoch)
        readers[place].replica = nil
        readers[place].version = nextSerial()
    }

    /// Retries the partition later, with new metadata, unless the error is permanent.
    mutating func failed(_ place: Int, _ error: ClientError, from api: APIKey?, now: MonotonicTime)
    {
        readers[place].signs.isUnknownToLeader =
            readers[place].replica == nil && error.isRefusal(.unknownTopicOrPartition)
        readers[place].replica = nil
        needsMetadata = true
        backOff(place, error, from: api, now: now)
    }

    private mutating func backOff(
        _ place: Int, _ error: ClientError, from api: APIKey? = nil, now: MonotonicTime
    ) {
        if !readers[place].backoff.tolerates(error, from: api, at: now, settings) {
            readers[place].state = .failed(.other(error))
        }
    }
}

extension ClientError {
    /// Whether a topic's error in metadata will not go away. A missing topic may yet be created.
    var isPermanentForTopic: Bool {
        if case .refused = self { reaction(to: .metadata) == .fail } else { false }
    }
}
