internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat
internal import Synchronization

/// A log as a store uses it: its errors become the store's, and its appends wake those who follow it.
///
/// States: in use; ended, once its topic is deleted or the store is closed.
final class StoreLog: Sendable {
    /// Bytes of batches that readers take at a time, unless one batch is larger.
    static let chunkBytes = 256 << 10
    /// How long one `prepareToWrite` counts for.
    private static var preparationMilliseconds: Int64 { 100 }

    let log: Log
    let archive: StoreArchive?
    let followers = Followers()
    private let backlog: HousekeepingBacklog?
    private let claim: DirectoryClaim?
    private let preparedAt = Atomic(Int64.min)
    private let end = Guarded<LogStoreError?>(nil)
    private let isReplica = Atomic<Bool>(false)

    init(_ log: Log, _ archive: StoreArchive?, _ backlog: HousekeepingBacklog?) {
        self.backlog = backlog
        claim = log.context.world.directoryClaim
        self.log = log
        self.archive = archive
    }

    /// Makes every later call fail with `error`, and wakes those who wait for records.
    func finish(_ error: LogStoreError) {
        end.withLock { $0 = $0 ?? error }
        followers.wake()
    }

    /// Makes every append fail with `belongsToCluster`.
    func refuseAppends() {
        isReplica.store(true, ordering: .sequentiallyConsistent)
        log.endAppends()
    }

    /// What `finish` was given; nil while the partition is in use.
    var ending: LogStoreError? { end.withLock { $0 } }

    /// Runs a call to the log, whose errors become the store's.
    func calling<Result>(
        _ body: () throws(LogError) -> Result
    ) throws(LogStoreError) -> Result {
        do throws(LogError) {
            return try body()
        } catch {
            throw translate(error)
        }
    }

    /// The store's error for one of the log's.
    func translate(_ error: LogError) -> LogStoreError {
        if case .closed = error {
            if let ending { return ending }
            if isReplica.load(ordering: .sequentiallyConsistent) {
                return .belongsToCluster(path: log.context.path)
            }
        }
        if case .offsetOutOfRange(let requested, let start, let end) = error, let archive {
            return .offsetOutOfRange(
                requested: requested.rawValue, start: archive.start(of: log, local: start).rawValue,
                end: end.rawValue)
        }
        return LogStoreError(error, of: log.topicPartition)
    }

    /// The first offset that can be read, from the disk or from the archive.
    var startOffset: Int64 {
        get throws(LogStoreError) {
            let local = try calling { () throws(LogError) in try log.logStartOffset }
            return (archive?.start(of: log, local: local) ?? local).rawValue
        }
    }

    var endOffset: Int64 {
        get throws(LogStoreError) {
            try calling { () throws(LogError) in try log.logEndOffset }.rawValue
        }
    }

    /// The offset at which readers stop: the end, or where a transaction begins that has not ended.
    var stableEnd: Int64 {
        get throws(LogStoreError) {
            try calling { () throws(LogError) in try log.lastStableOffset }.rawValue
        }
    }

    /// Its start is the one on the disk.
    var bounds: LogBounds {
        get throws(LogStoreError) { try calling { () throws(LogError) in try log.bounds } }
    }

    // MARK: Writing

    /// Appends batches, and returns the offsets of their records. If a broker has written to the log, they get
    /// its last leader epoch, because epochs must never decrease.
    ///
    /// - Parameters:
    ///   - expected: the offset that the first record must get.
    ///   - isYielding: throws `transactionUnderWay` while a transaction is being committed here.
    func write(
        _ batches: Bytes, expected: Int64?, isYielding: Bool
    ) throws(LogError) -> Range<Int64> {
        let now = log.context.world.clock.wall()
        let age = now.rawValue &- preparedAt.load(ordering: .relaxed)
        if age < 0 || age >= Self.preparationMilliseconds { try prepareToWrite(at: now) }
        let result = try log.append(
            batches, leaderEpoch: .zero, now: now,
            expectedEnd: expected.map { Offset($0) }, yieldingTo: isYielding ? .embeddedStore : nil,
            keepsLatestEpoch: true)
        followers.wake()
        return result.firstOffset.rawValue..<result.lastOffset.rawValue + 1
    }

    /// This takes more system calls than an append, so appends that follow closely skip it.
    @inline(never)
    private func prepareToWrite(at now: Timestamp) throws(LogError) {
        try claim?.confirm(in: log.context)
        backlog?.noteChange()
        preparedAt.store(now.rawValue, ordering: .relaxed)
    }

    /// Call it after a sync, which succeeds even if the files have been removed.
    ///
    /// - Throws: `offline` if the store's directory was removed or replaced.
    func confirmDirectory() throws(LogStoreError) {
        try calling { () throws(LogError) -> Void in
            try claim?.confirm(in: log.context)
        }
    }

    /// Appends the marker that ends the store's transaction here, if one is open.
    func endTransaction(_ outcome: ControlRecord.TransactionResult) throws(LogError) {
        guard try log.transactionStart(of: .embeddedStore) != nil else { return }
        let now = log.context.world.clock.wall()
        var builder = RecordBatchBuilder(
            producer: .embeddedStore, isTransactional: true, isControl: true)
        builder.append(.endTransaction(outcome, coordinatorEpoch: 0), timestamp: now)
        let marker: Bytes
        do throws(CompressionError) {
            marker = try builder.build()
        } catch {
            throw .invalidBatch(.compression(error))
        }
        try log.append(marker, leaderEpoch: .zero, now: now, keepsLatestEpoch: true)
    }
}
