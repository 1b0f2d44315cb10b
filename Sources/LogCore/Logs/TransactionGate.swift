internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat
internal import Synchronization

/// Keeps a store's other writers, and its readers, out of the way of a transaction that is being committed.
///
/// States: *open*; *committing*, while other writers wait; *ending*, while markers are written and readers
/// wait too. Markers that a full disk has refused are *owed*, and the next writer writes them first.
/// `StoreTransactions` has the steps of a commit.
final class TransactionGate: Sendable {
    /// What only the thread that commits may use.
    struct Progress: Sendable {
        /// The directory has its `TransactionNote`.
        var isNoted = false
        /// Transactions whose markers are owed, oldest first.
        fileprivate(set) var owed: [TransactionEnd] = []
    }

    /// The store's. It is here because every partition knows this object.
    let reserve: StoreReserve
    /// The store's too; nil without one.
    let archive: StoreArchive?
    /// It is nil unless the store runs its housekeeping by itself.
    let backlog: HousekeepingBacklog?
    private let progress = Guarded(Progress(), rank: .transactions)
    /// Held while markers are written.
    private let ends = Guarded((), rank: .markers)
    private let isEnding = Atomic<Bool>(false)
    /// Markers of a committed transaction are owed. Set under both locks.
    private let owesCommit = Atomic<Bool>(false)

    init(
        _ reserve: StoreReserve = .none, _ archive: StoreArchive? = nil,
        _ backlog: HousekeepingBacklog? = nil
    ) {
        self.backlog = backlog
        self.reserve = reserve
        self.archive = archive
    }

    // MARK: Beside transactions

    /// Runs `body` while no transaction is being committed, and no marker is owed.
    func between<Success: Sendable>(
        _ body: () throws(LogStoreError) -> Success
    ) throws(LogStoreError) -> Success {
        try progress.withLock { (progress) throws(LogStoreError) in
            try writeOwedMarkers(&progress)
            return try body()
        }
    }

    /// Returns when no markers are being written.
    @inline(__always)
    func awaitEnds() {
        if isEnding.load(ordering: .sequentiallyConsistent) { ends.withLock { _ in } }
    }

    /// Runs `body` while no markers are written.
    func betweenEnds<Success: Sendable>(
        _ body: () throws(LogStoreError) -> Success
    ) throws(LogStoreError) -> Success {
        try ends.withLock { (_) throws(LogStoreError) in try body() }
    }

    /// Returns when readers of `log` see every transaction that has been committed.
    ///
    /// - Throws: `storageFull` if a marker is owed there and still does not fit; `offline`.
    func revealCommits(in log: StoreLog) throws(LogStoreError) {
        awaitEnds()
        if try hidesCommit(in: log) { try between { () throws(LogStoreError) in } }
    }

    /// The stable ends of the logs at one moment, at which no owed marker hides a committed record.
    ///
    /// - Throws: as `revealCommits`.
    func committedEnds(of logs: [StoreLog]) throws(LogStoreError) -> [Int64] {
        while true {
            let found = try betweenEnds { () throws(LogStoreError) -> [Int64]? in
                var ends: [Int64] = []
                for log in logs {
                    if try hidesCommit(in: log) { return nil }
                    ends.append(try log.stableEnd)
                }
                return ends
            }
            if let found { return found }
            try between { () throws(LogStoreError) in }
        }
    }

    private func hidesCommit(in log: StoreLog) throws(LogStoreError) -> Bool {
        guard owesCommit.load(ordering: .sequentiallyConsistent) else { return false }
        return try log.endOffset > log.stableEnd
    }

    /// Closes the directory when the transaction that is being committed has ended.
    func close(_ directory: LogDirectory, brokerEpoch: BrokerEpoch) throws(LogStoreError) {
        try progress.withLock { (progress) throws(LogStoreError) in
            // What cannot be ended now is ended by the next opening.
            try? writeOwedMarkers(&progress)
            reserve.releaseForClosing()
            do throws(LogError) {
                try directory.close(brokerEpoch: brokerEpoch)
            } catch {
                throw LogStoreError(error).afterChange()
            }
        }
    }

    // MARK: Committing

    /// Runs `body` while the other writers wait.
    func committing(_ body: (inout Progress) -> Void) { progress.withLock { body(&$0) } }

    /// Moves a transaction's cursors and writes its markers, while readers wait.
    func write(_ end: TransactionEnd, _ progress: inout Progress, moveCursors: () -> Void) {
        ends.withLock { _ in
            isEnding.store(true, ordering: .sequentiallyConsistent)
            // First, so that a reader that sees a moved cursor waits for the records.
            moveCursors()
            do throws(LogStoreError) {
                try writeMarkers(end)
            } catch {
                progress.owed.append(end)
                owesCommit.store(end.outcome == .commit, ordering: .sequentiallyConsistent)
            }
            isEnding.store(false, ordering: .sequentiallyConsistent)
        }
    }

    func writeOwedMarkers(_ progress: inout Progress) throws(LogStoreError) {
        while let end = progress.owed.first {
            try writeMarkers(end)
            progress.owed.removeFirst()
            if progress.owed.isEmpty { owesCommit.store(false, ordering: .sequentiallyConsistent) }
        }
    }

    private func writeMarkers(_ end: TransactionEnd) throws(LogStoreError) {
        try reserve.spend(.half) { () throws(LogStoreError) in
            do throws(LogError) { try end.write() } catch { throw LogStoreError(error) }
        }
    }
}
