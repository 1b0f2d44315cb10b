internal import ApusPrimitives
internal import ApusRecordFormat

/// What shows that a topic without an id has been deleted (`Fetcher+TopicsWithoutIDs.swift`).
struct ReplacementSigns: Sendable {
    /// Whether the leader's last response said that it does not know the partition.
    var isUnknownToLeader = false
    /// Since when all metadata has named an older leader epoch than the known one.
    var olderEpochSince: MonotonicTime?
    /// The leader's last high watermark, and its epoch at that time.
    var highWatermark: LogPosition?
    /// Nothing is fetched any more. The next topic of this name is a new one.
    var isDeleted = false
}

/// What a consumer knows about one partition that it reads.
///
/// Three positions, in ascending order: what the program has finished (`committable`), what it has
/// been given (`position`), and what has been fetched (`fetchPosition`).
///
/// Invariant: `open` and `queued` hold exactly the records from `position` to `fetchPosition`.
struct PartitionReader: Sendable {
    enum State: Sendable {
        /// Waits for the group's committed offset.
        case awaitingCommitted
        /// Waits for the leader to turn a place into an offset.
        case lookingUp(ReadStart.Kind)
        case fetching
        /// The offset is out of range. It is fetched again once the buffer has been read.
        case draining
        /// Thrown once the buffer has been read. A seek ends it.
        case failed(ConsumerFailure)
    }

    let partition: TopicPartition
    var state = State.awaitingCommitted
    /// Changes when the partition is assigned or its position is moved. Records carry it.
    var lease: Int
    /// The first lease of this assignment.
    let firstLease: Int
    /// Changes whenever responses in flight must be discarded. Requests carry it.
    var version: Int
    /// False during the hooks of a rebalance.
    var isActive = false
    var isPaused = false
    var backoff = RetryPauses()

    var topicID = TopicID.zero
    /// Used only while `topicID` is zero.
    var signs = ReplacementSigns()
    /// The loop's request that was holding records when their topic was replaced.
    var replacedDuring = -1
    var leader: BrokerID?
    var leaderEpoch = LeaderEpoch.none
    /// The leader epoch in which `fetchPosition` is known to be in the log.
    var validatedEpoch = LeaderEpoch.none
    /// The follower to which the leader has sent this consumer (KIP-392).
    var replica: (id: BrokerID, until: MonotonicTime)?

    var position: LogPosition?
    var fetchPosition = LogPosition(offset: .zero)
    /// Where this assignment began.
    var first: LogPosition?
    /// Whether a broker has accepted the position.
    var isInRange = false
    /// Whether a position at `end` is finished only once a broker has accepted it.
    var confirmsEnd = false
    /// The offset that was out of range, and for which the log's end has been looked up.
    var doubted: Offset?
    /// The high watermark, or the last stable offset for `read_committed`.
    var logEnd: Offset?
    var gaps = OffsetGaps.none
    /// What `logEnd` was when the leader was last asked for `gaps`.
    var gapsAskedUpTo = Offset.zero
    /// The end of the log just before a time was looked up.
    var endBeforeLookup: LogPosition?
    /// Where reading stops; nil until it has been looked up.
    var end: Offset? = Offset(.max)
    /// The loss to report once the new position is known.
    var lost: (kind: DataLoss.Kind, offset: Offset)?

    var open: FetchedRecords?
    var queued = Queue<FetchedRecords>()
    var bufferedBytes = 0

    /// The number of the loop's request that was last given a record.
    var heldBy = -1
    /// The offset after the last record that was handed out and not marked as done.
    var unmarkedEnd: Offset?
    /// What is finished, while there are records that are not.
    var done: LogPosition?
    /// The offset that the group is known to have.
    var committed: Offset?

    init(_ partition: TopicPartition, serial: Int) {
        self.partition = partition
        (lease, firstLease, version) = (serial, serial, serial)
    }

    var isReadable: Bool { isActive && !isPaused }
    var hasBuffer: Bool { open != nil || !queued.isEmpty }

    func groupOffset(_ position: LogPosition) -> GroupOffset { GroupOffset(position, in: topicID) }

    var isFinished: Bool {
        guard let position, let end else { return false }
        // An offset beyond the end may not exist. A fetch finds out.
        return position.offset >= end && (isInRange || position.offset == end && !confirmsEnd)
    }

    /// Whether the leader has changed since the records before `fetchPosition` were read.
    var needsValidation: Bool {
        fetchPosition.epoch >= .zero && leaderEpoch >= .zero
            && fetchPosition.epoch != leaderEpoch && validatedEpoch != leaderEpoch
    }

    /// Whether the position comes from a newer leader than the one in the metadata.
    var isAheadOfLeader: Bool { leaderEpoch >= .zero && fetchPosition.epoch > leaderEpoch }

    /// Drops what was read ahead, and discards responses in flight.
    mutating func dropBuffer(serial: Int) {
        (open, bufferedBytes, version) = (nil, 0, serial)
        queued.removeAll()
        if let position, position != fetchPosition {
            fetchPosition = position
            validatedEpoch = .none
        }
    }

    /// Forgets the position. `state` says how the next one is found.
    mutating func restart(_ state: State, serial: Int) {
        dropBuffer(serial: serial)
        self.state = state
        (lease, position, isInRange) = (serial, nil, false)
        (replica, endBeforeLookup, lost) = (nil, nil, nil)
        if case .lookingUp(.offset(let offset)) = state { begin(at: LogPosition(offset: offset)) }
    }

    mutating func begin(at start: LogPosition) {
        state = .fetching
        (position, fetchPosition, validatedEpoch) = (start, start, .none)
        first = first ?? start
    }
}
