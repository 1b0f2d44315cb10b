internal import ApusPrimitives
internal import ApusRecordFormat
internal import Synchronization

/// Commits the transactions of a store: records in several partitions and moves of cursors, all of them
/// or none, for readers and after every crash.
///
/// Until its body has returned, a transaction waits in memory. Then it is committed in four steps. All
/// transactions that wait by then are committed as one, with one sync.
///
/// | step | a crash during it leaves | the next opening |
/// |---|---|---|
/// | 1. the records are appended, one batch a partition, as an open transaction of `embeddedStore` | some of them | aborts: there is no decision |
/// | 2. the *decision* is appended to `__cursors`, in the same way: the new positions of cursors, and for each partition where its records end | any part of both | commits if every partition reaches as far as the decision says, else aborts |
/// | 3. one sync for all of these files | the same | the same |
/// | 4. a marker is appended to `__cursors` and to each partition: the transaction has ended | all records, and some markers | commits: writes the others |
///
/// `LogDirectory.endStoreTransactions` is that opening, for a store and for a broker. The files are
/// Kafka's at each moment; to its tools this is a transaction like others, with `__cursors` for its
/// coordinator.
///
/// Where step 1, 2 or 3 fails, the markers say that the transaction was aborted. Where a full disk and the
/// reserve have no room for a marker, that is *owed*: whoever writes next writes it first, and until then readers stop
/// before the transaction in that partition. Tables and reads by key write it too, or throw.
///
/// Invariants:
/// - One group of transactions is committed at a time. Whoever else appends to one of their partitions
///   (also one whose end or keys they only expect), or moves a cursor, waits for the end. So a partition has one open
///   transaction at most, nothing comes after it, and a batch that came after it proves that it was synced as a whole.
/// - While markers are written, whoever reads waits. So nobody sees a part of a transaction.
///
/// Order of locks: the store's `changes`, `progress`, `ends`, then those of cursors and logs.
final class StoreTransactions: Sendable {
    private struct Progress: Sendable {
        /// The directory says that there may be unfinished transactions.
        var isNoted = false
        /// Those whose markers are owed, oldest first.
        var owed: [TransactionEnd] = []
    }

    /// Of the store. It is here because every partition knows this object.
    let reserve: StoreReserve
    /// Held by who commits a group.
    private let progress = Mutex(Progress())
    private let queue = Mutex<[PendingTransaction]>([])
    /// Held while markers are written.
    private let ends = Mutex<Void>(())
    private let isEnding = Atomic<Bool>(false)
    /// Markers of a committed transaction are owed. Set while `ends` is held, so never during the
    /// body of `between`.
    private let owesCommit = Atomic<Bool>(false)

    /// Positions that one group may change, unless a single transaction has more.
    private static let groupLimit = 1000

    init(_ reserve: StoreReserve = .none) { self.reserve = reserve }

    // MARK: Beside transactions

    /// Runs `body` while no transaction is being committed.
    func between<Success: Sendable>(
        _ body: () throws(LogStoreError) -> Success
    ) throws(LogStoreError) -> Success {
        try progress.withLock { (progress) throws(LogStoreError) in
            try settle(&progress)
            return try body()
        }
    }

    /// Returns when no markers are being written.
    func awaitEnds() {
        if isEnding.load(ordering: .sequentiallyConsistent) { ends.withLock { _ in } }
    }

    /// Runs `body` while no markers are written.
    func betweenEnds<Success: Sendable>(
        _ body: () throws(LogStoreError) -> Success
    ) throws(LogStoreError) -> Success {
        try ends.withLock { (_) throws(LogStoreError) in try body() }
    }

    /// Returns when readers of `partition` see every transaction that has been committed.
    ///
    /// - Throws: `storageFull` if a marker is owed there and still does not fit; `offline`.
    func revealCommits(in partition: PartitionCore) throws(LogStoreError) {
        awaitEnds()
        if try hidesCommit(in: partition) { try between { () throws(LogStoreError) in } }
    }

    /// As `PartitionCore.stableEnds`, but no owed marker hides a committed record.
    ///
    /// - Throws: as `revealCommits`.
    func committedEnds(of partitions: [PartitionCore]) throws(LogStoreError) -> [Int64] {
        while true {
            let found = try betweenEnds { () throws(LogStoreError) -> [Int64]? in
                var ends: [Int64] = []
                for partition in partitions {
                    if try hidesCommit(in: partition) { return nil }
                    ends.append(try partition.stableEnd)
                }
                return ends
            }
            if let found { return found }
            try between { () throws(LogStoreError) in }
        }
    }

    private func hidesCommit(in partition: PartitionCore) throws(LogStoreError) -> Bool {
        guard owesCommit.load(ordering: .sequentiallyConsistent) else { return false }
        return try partition.endOffset > partition.stableEnd
    }

    /// Closes the directory when the transaction that is being committed has ended.
    func close(_ directory: LogDirectory, brokerEpoch: BrokerEpoch) throws(LogStoreError) {
        try progress.withLock { (progress) throws(LogStoreError) in
            // What cannot be ended now is ended by the next opening.
            try? settle(&progress)
            reserve.releaseForClosing()
            do throws(LogError) {
                try directory.close(brokerEpoch: brokerEpoch)
            } catch {
                throw LogStoreError(error).afterChange()
            }
        }
    }

    // MARK: Committing

    /// How many transactions wait until one that is being committed has ended.
    var waitingCount: Int { queue.withLock { $0.count } }

    /// Lets a transaction be committed by whoever commits next. `finish` has to follow.
    func submit(_ transaction: PendingTransaction) { queue.withLock { $0.append(transaction) } }

    /// Returns when the transaction is committed, and on disk. Blocks.
    ///
    /// - Throws: why nothing of it is there; with `offline` and `incomplete` the next opening may find it.
    func finish(
        _ transaction: PendingTransaction, _ cursors: CursorTable, in directory: LogDirectory
    ) throws(LogStoreError) {
        progress.withLock { progress in
            while !transaction.isFinished {
                commit(nextGroup(), &progress, cursors, directory)
            }
        }
        try transaction.result()
    }

    /// Those that waited longest, as far as none of them has to come before or after another.
    private func nextGroup() -> [PendingTransaction] {
        queue.withLock { queue in
            var size = 0
            var writes = GroupWrites()
            let end = queue.firstIndex { transaction in
                size += transaction.size
                return size > Self.groupLimit || !writes.admit(transaction)
            }
            let group = Array(queue.prefix(max(end ?? queue.count, 1)))
            queue.removeFirst(group.count)
            return group
        }
    }

    private func commit(
        _ waiting: [PendingTransaction], _ progress: inout Progress, _ cursors: CursorTable,
        _ directory: LogDirectory
    ) {
        do throws(LogStoreError) {
            // Before conditions are checked: a marker that is owed hides the records before it.
            try settle(&progress)
        } catch {
            for transaction in waiting { transaction.finish(error) }
            return
        }
        for transaction in waiting { transaction.holdEnds(true) }
        defer { for transaction in waiting { transaction.holdEnds(false) } }
        let group = waiting.filter { $0.isStillWanted() }
        if group.isEmpty { return }
        do throws(LogStoreError) {
            try write(group, &progress, cursors, directory)
            for transaction in group { transaction.finish(nil) }
        } catch {
            if group.count == 1 { return group[0].finish(error) }
            if case .incomplete = error {
                for transaction in group { transaction.finish(error) }
                return
            }
            // One of them may be to blame for all.
            for transaction in group { commit([transaction], &progress, cursors, directory) }
        }
    }

    private func write(
        _ group: [PendingTransaction], _ progress: inout Progress, _ cursors: CursorTable,
        _ directory: LogDirectory
    ) throws(LogStoreError) {
        if !progress.isNoted {
            try directory.noteStoreTransactions()
            progress.isNoted = true
        }
        var end = TransactionEnd()
        let decision: CursorTable.Decision
        do throws(LogStoreError) {
            var targets: [SyncTarget] = []
            var positions: [CursorTable.Key: Int64] = [:]
            for transaction in group {
                for part in transaction.parts {
                    guard let batch = part.batch else { continue }
                    end.add(part.partition)
                    let offsets = try part.partition.write(batch, expected: part.expectedEnd)
                    positions[CursorTable.Key(endIn: part.partition)] = offsets.upperBound
                    targets.append((part.partition, offsets.upperBound))
                }
                for move in transaction.moves {
                    positions[move.key] = max(positions[move.key, default: 0], move.offset)
                    // No position may be above records that a power cut can take away.
                    targets.append((move.partition, move.offset))
                }
            }
            decision = try cursors.decide(positions)
            end.decide(in: decision.log)
            try PartitionCore.synchronize(targets + [(decision.log, decision.end)])
        } catch {
            write(end, &progress) {}
            // Until the abort is on disk beside the decision, the next opening may commit it.
            let isAborted = progress.owed.isEmpty || (try? end.writeBesideDecision()) != nil
            throw isAborted ? error : error.afterChange()
        }
        end.outcome = .commit
        write(end, &progress) { cursors.apply(decision) }
    }

    /// Writes the markers of a transaction, and lets the cursors move.
    private func write(
        _ end: TransactionEnd, _ progress: inout Progress, moveCursors: () -> Void
    ) {
        ends.withLock { _ in
            isEnding.store(true, ordering: .sequentiallyConsistent)
            // First: who finds a cursor moved, and reads, waits for the records.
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

    private func writeMarkers(_ end: TransactionEnd) throws(LogStoreError) {
        try reserve.spend(.half) { () throws(LogStoreError) in
            do throws(LogError) { try end.write() } catch { throw LogStoreError(error) }
        }
    }

    /// Writes the markers that are owed.
    private func settle(_ progress: inout Progress) throws(LogStoreError) {
        while let end = progress.owed.first {
            try writeMarkers(end)
            progress.owed.removeFirst()
            if progress.owed.isEmpty { owesCommit.store(false, ordering: .sequentiallyConsistent) }
        }
    }
}
