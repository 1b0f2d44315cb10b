internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat
internal import Synchronization

/// One partition of an open store: its log, and who waits for records.
///
/// Callable from any thread. Readers see the records before an append returns; those who wait for
/// records are woken after that.
final class PartitionCore: Sendable {
    let log: Log
    let storeLog: StoreLog
    let topic: String
    let index: Int
    let clock: any Clock

    let keyIndex = KeyIndex()
    let newestOffsets = NewestOffsets()
    /// Held from the check of a key to the append that rests on it.
    let conditionalAppend = Guarded((), rank: .storeCall)
    /// Offsets without a record that end where the last deletion ended. See `noteGap`.
    let deletedGap = Guarded<Range<Int64>>(0..<0)
    /// Of the store.
    let transactions: TransactionGate
    private let sealed = Atomic<Bool>(false)

    init(_ log: Log, clock: any Clock, _ transactions: TransactionGate) {
        self.log = log
        storeLog = StoreLog(log, transactions.archive, transactions.backlog)
        self.clock = clock
        self.transactions = transactions
        topic = log.topicPartition.topic
        index = Int(log.topicPartition.partition.rawValue)
    }

    /// Makes every later call fail with `error`, and wakes those who wait for records.
    func finish(_ error: LogStoreError) {
        storeLog.finish(error)
        keyIndex.close()
    }

    /// Notes that nobody is left who could append, and wakes those who wait for records. What is
    /// there can still be read.
    func seal() {
        sealed.store(true, ordering: .sequentiallyConsistent)
        followers.wake()
    }

    var isSealed: Bool { sealed.load(ordering: .sequentiallyConsistent) }

    // MARK: As in `StoreLog`

    var followers: Followers { storeLog.followers }
    var ending: LogStoreError? { storeLog.ending }
    var startOffset: Int64 { get throws(LogStoreError) { try storeLog.startOffset } }
    var endOffset: Int64 { get throws(LogStoreError) { try storeLog.endOffset } }
    var stableEnd: Int64 { get throws(LogStoreError) { try storeLog.stableEnd } }
    var bounds: LogBounds { get throws(LogStoreError) { try storeLog.bounds } }

    func translate(_ error: LogError) -> LogStoreError { storeLog.translate(error) }

    func calling<Result>(_ body: () throws(LogError) -> Result) throws(LogStoreError) -> Result {
        try storeLog.calling(body)
    }

    // MARK: Appending

    /// Appends the records at `indices` (nil: all) as one batch, which a crash leaves whole or not at
    /// all, unless `splitBatchBytes` applies. Waits while a transaction is being committed here.
    ///
    /// - Parameter expected: the offset that the first of them must get.
    func append(
        _ records: [NewRecord], at indices: ArraySlice<Int>? = nil, _ settings: TopicSettings,
        expected: Int64? = nil
    ) throws(LogStoreError) -> Appended {
        if indices?.isEmpty ?? records.isEmpty {
            return try appendNothing(expected: expected, now: clock.wall())
        }
        return try append(encode(records, at: indices, settings), settings, expected: expected)
    }

    /// The steps of `append` that follow `encode`.
    @inline(__always)
    func append(
        _ encoded: Encoded, _ settings: TopicSettings, expected: Int64? = nil
    ) throws(LogStoreError) -> Appended {
        prepareKeyIndex(for: encoded, settings)
        try transactions.reserve.requireWhole()
        return try append(encoded, expected: expected)
    }

    /// The records of one append, ready to be written once.
    struct Encoded: Sendable {
        let batches: Bytes
        let recordCount: Int
        let time: Timestamp
    }

    /// The first step of `append`, which changes nothing.
    ///
    /// - Precondition: there is at least one record.
    @inline(__always)
    func encode(
        _ records: [NewRecord], at indices: ArraySlice<Int>?, _ settings: TopicSettings
    ) throws(LogStoreError) -> Encoded {
        let now = clock.wall()
        let batches = try BatchEncoder(settings, topic: topic, now: now)
            .encodeSplittingIfNeeded(records, at: indices)
        return Encoded(batches: batches, recordCount: indices?.count ?? records.count, time: now)
    }

    /// The second step of `append`. The index may write files of its own.
    @inline(__always)
    func prepareKeyIndex(for encoded: Encoded, _ settings: TopicSettings) {
        guard settings.indexesKeys else { return }
        keyIndex.prepareToAppend(
            encoded.batches, records: encoded.recordCount, settings, in: storeLog)
    }

    /// The last step of `append`.
    ///
    /// - Precondition: the caller has asked the reserve.
    @inline(__always)
    func append(_ encoded: Encoded, expected: Int64? = nil) throws(LogStoreError) -> Appended {
        let offsets = try writeBetweenTransactions(encoded.batches, expected: expected)
        return Appended(partition: index, offsets: offsets, timestamp: encoded.time.rawValue)
    }

    /// As `append`, for records of one key, and only if that key is still at `version`.
    func append(
        _ records: [NewRecord], _ settings: TopicSettings, ifUnchanged version: KeyVersion
    ) throws(LogStoreError) -> Appended {
        let now = clock.wall()
        if records.isEmpty {
            try requireUnchanged([version], isIndexed: settings.indexesKeys)
            let end = version.endOffset
            return Appended(partition: index, offsets: end..<end, timestamp: now.rawValue)
        }
        let batches = try BatchEncoder(settings, topic: topic, now: now)
            .encodeSplittingIfNeeded(version.keyed(records), at: nil)
        let offsets = try write(batches, ifUnchanged: version, isIndexed: settings.indexesKeys)
        return Appended(partition: index, offsets: offsets, timestamp: now.rawValue)
    }

    /// The records at `indices` (nil: all) as one batch, to be written once.
    ///
    /// - Parameter isTransactional: for a transaction of the store.
    func batch(
        _ records: [NewRecord], at indices: ArraySlice<Int>? = nil, _ settings: TopicSettings,
        now: Timestamp? = nil, isTransactional: Bool = false
    ) throws(LogStoreError) -> Bytes {
        let encoder = BatchEncoder(
            settings, topic: topic, now: now ?? clock.wall(), isTransactional: isTransactional)
        return try encoder.encode(records, at: indices)
    }

    private func appendNothing(
        expected: Int64?, now: Timestamp
    ) throws(LogStoreError) -> Appended {
        let end = try endOffset
        if let expected, expected != end {
            throw .unexpectedEndOffset(expected: expected, actual: end)
        }
        return Appended(partition: index, offsets: end..<end, timestamp: now.rawValue)
    }

    // MARK: Positions

    func offset(of position: ReadPosition) throws(LogStoreError) -> Int64 {
        switch position {
        case .earliest: return try startOffset
        case .latest: return try stableEnd
        case .offset(let offset): return offset
        case .time(let time):
            if let found = try storeLog.offset(forTimestamp: Timestamp(time)) {
                return found.rawValue
            }
            return try stableEnd
        }
    }

    func deleteRecords(before offset: Int64) throws(LogStoreError) {
        try calling { () throws(LogError) in try log.advanceLogStart(to: Offset(offset)) }
        transactions.backlog?.noteChange()
        storeLog.archive?.update(log) { $0.deletedBelow = max($0.deletedBelow, Offset(offset)) }
    }
}
