internal import ApusLogEngine
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// What reading all partitions of a fetch gave.
struct FetchOutcome {
    /// What is answered for one partition. It has no arrays, so that it is cheap to copy.
    struct PartitionData {
        var errorCode = ErrorCode.noError.rawValue
        var highWatermark = Offset.none
        var lastStableOffset = Offset.none
        var logStartOffset = Offset.none
        var aborted: [AbortedTransaction]?
        var preferredReadReplica = BrokerID.none
        var diverging: EpochEnd?
        var arrival = Timestamp.none
        /// nil if `byteCount` is 0.
        var records: Payload?
        var byteCount = 0
        /// Set by `noteSent`.
        var isInResponse = false
    }

    /// Bytes of records that one response may take from memory. It takes the others from their files.
    private static let mostCopied = 64 << 10
    /// `removeAll` keeps the memory for so many partitions.
    private static let mostKept = 256

    let isForFollower: Bool
    private(set) var byteCount = 0
    private var copiedCount = 0
    /// Something is wrong with a partition that is there.
    private(set) var hasError = false
    /// The same for any partition, also an unknown one.
    private(set) var hasAnyError = false
    /// Records end where a segment or a limit does, and more are there: waiting brings no more.
    private(set) var isCutShort = false
    /// A follower is told when some of the records arrived.
    private(set) var hasArrivals = false
    /// The targets whose records are withheld until they have been checked, which wakes their waiters.
    var checking: [Int] = []
    /// The bytes that are withheld.
    var checkingCount = 0
    var isChecking: Bool { checkingCount > 0 }
    var isEnough = false
    private(set) var targets: [FetchTarget] = []
    /// What is answered for each of `targets`.
    private(set) var data: [PartitionData] = []
    /// Each of `targets`; nil where there is no such partition.
    private(set) var sources: [Partition?] = []

    init(capacity: Int, isForFollower: Bool) {
        self.isForFollower = isForFollower
        targets.reserveCapacity(capacity)
        data.reserveCapacity(capacity)
        sources.reserveCapacity(capacity)
    }

    /// Releases the files and partitions, and is ready for another reading.
    mutating func removeAll() {
        let isKept = targets.count <= Self.mostKept
        targets.removeAll(keepingCapacity: isKept)
        data.removeAll(keepingCapacity: isKept)
        sources.removeAll(keepingCapacity: isKept)
        if !checking.isEmpty { checking = [] }
        (byteCount, copiedCount, checkingCount) = (0, 0, 0)
        (hasError, hasAnyError, isCutShort, isEnough) = (false, false, false, false)
        hasArrivals = false
    }

    func byteCount(at target: Int) -> Int { data[target].byteCount }

    /// For the target that is added next. What is being checked takes room too, so that no more is checked than will be sent.
    mutating func noteChecking(_ count: Int) {
        checkingCount += count
        if count > 0 { checking.append(targets.count) }
    }

    mutating func add(_ target: FetchTarget, of partition: Partition, _ read: PartitionSlice) {
        let count = read.slice.count
        var records: Payload?
        if let copy = read.copy, copiedCount + count <= Self.mostCopied || read.isArchived {
            copiedCount += count
            records = .bytes(copy)
        } else {
            records = read.slice.payload
        }
        data.append(
            PartitionData(
                highWatermark: read.highWatermark,
                lastStableOffset: min(read.slice.lastStableOffset, read.highWatermark),
                logStartOffset: read.slice.logStartOffset, aborted: read.aborted,
                preferredReadReplica: read.preferred ?? .none, diverging: read.diverging,
                arrival: read.arrival, records: records, byteCount: count))
        if read.arrival != .none { hasArrivals = true }
        byteCount += count
        if read.diverging != nil || read.preferred != nil || read.slice.isTruncatedByLimit {
            isCutShort = true
        }
        targets.append(target)
        targets[targets.count - 1].isSettled = read.isSettled
        sources.append(partition)
    }

    mutating func add(_ target: FetchTarget, of partition: Partition?, _ refusal: Refusal) {
        hasAnyError = true
        // A consumer keeps asking for a deleted topic beside others, so that does not end the wait.
        // Nor does a bucket that fails: clients would ask again at once.
        let isOfBucket =
            refusal.code == .kafkaStorageError && partition?.isArchived(target.fetchOffset) == true
        if partition != nil || !refusal.isOfUnknownTopic, !isOfBucket { hasError = true }
        targets.append(target)
        targets[targets.count - 1].isSettled = false
        data.append(PartitionData(errorCode: refusal.code.rawValue))
        sources.append(partition)
    }

    /// Tells the consumer to read the target that was added last from another replica.
    mutating func prefer(_ replica: BrokerID) {
        data[data.count - 1].preferredReadReplica = replica
    }

    /// Makes the fetch respond without waiting for more.
    mutating func cutShort() { isCutShort = true }

    /// Whether a session's client has not heard that before.
    func isNews(at index: Int) -> Bool {
        data[index].byteCount > 0 || data[index].errorCode != 0
            || data[index].preferredReadReplica.rawValue >= 0
            || data[index].diverging?.epoch.rawValue ?? -1 >= 0
            || targets[index].sentHighWatermark != data[index].highWatermark
            || targets[index].sentLogStart != data[index].logStartOffset
    }

    /// Chooses what goes into the response, counts it, and notes it in `targets`. Once, before it is sent.
    ///
    /// - Parameter isIncremental: leaves out partitions that have not changed.
    mutating func noteSent(
        to client: UInt64, isIncremental: Bool, suspect: (Partition, Offset) -> Void
    ) {
        for index in data.indices {
            let (offset, byteCount) = (targets[index].fetchOffset, data[index].byteCount)
            if let source = sources[index] {
                source.meter?.count(.fetches)
                if data[index].errorCode != 0 { source.meter?.count(.failedFetches) }
                if byteCount > 0 {
                    source.noteSent(bytes: byteCount, toFollower: isForFollower)
                    source.sent.note(
                        SentPlaces.Sent(offset: offset, byteCount: byteCount), to: client)
                } else if data[index].errorCode == ErrorCode.kafkaStorageError.rawValue {
                    // A damaged header keeps the log from finding the records at all.
                    suspect(source, offset)
                }
            }
            data[index].isInResponse = !isIncremental || isNews(at: index)
            targets[index].sentHighWatermark = data[index].highWatermark
            targets[index].sentLogStart = data[index].logStartOffset
        }
    }
}

extension Refusal {
    fileprivate var isOfUnknownTopic: Bool {
        code == .unknownTopicOrPartition || code == .unknownTopicId
    }
}
