internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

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
/// `StoreDirectory.endTransactions` is that opening, for a store and for a broker. The files are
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
final class StoreTransactions: Sendable {
    private let gate: TransactionGate
    private let cursors: CursorTable
    private let directory: LogDirectory
    private let queue = Guarded<[PendingTransaction]>([])
    /// For each topic, the last async transaction that writes to it, until that has ended. A later async append must
    /// not pass it.
    let lastByTopic = Guarded<[ObjectIdentifier: PendingTransaction]>([:])

    /// Positions that one group may change, unless a single transaction has more.
    private static let groupLimit = 1000

    init(_ gate: TransactionGate, _ cursors: CursorTable, in directory: LogDirectory) {
        self.gate = gate
        self.cursors = cursors
        self.directory = directory
    }

    /// How many transactions wait until one that is being committed has ended.
    var waitingCount: Int { queue.withLock { $0.count } }

    /// Lets a transaction be committed by whoever commits next. `finish` has to follow.
    func submit(_ transaction: PendingTransaction) { queue.withLock { $0.append(transaction) } }

    /// Returns when the transaction is committed, and on disk. Blocks.
    ///
    /// - Throws: why nothing of it is there; with `offline` and `incomplete` the next opening may find it.
    func finish(
        _ transaction: PendingTransaction
    ) throws(LogStoreError) {
        gate.committing { progress in
            while !transaction.isFinished {
                commit(nextGroup(), &progress)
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
        _ waiting: [PendingTransaction], _ progress: inout TransactionGate.Progress
    ) {
        do throws(LogStoreError) {
            // Before conditions are checked: a marker that is owed hides the records before it.
            try gate.writeOwedMarkers(&progress)
        } catch {
            for transaction in waiting { transaction.finish(error) }
            return
        }
        for transaction in waiting { transaction.holdEnds(true) }
        defer { for transaction in waiting { transaction.holdEnds(false) } }
        let group = waiting.filter { $0.isStillWanted() }
        if group.isEmpty { return }
        do throws(LogStoreError) {
            try write(group, &progress)
            for transaction in group { transaction.finish(nil) }
        } catch {
            if group.count == 1 { return group[0].finish(error) }
            if case .incomplete = error {
                for transaction in group { transaction.finish(error) }
                return
            }
            // One of them may be to blame for all.
            for transaction in group { commit([transaction], &progress) }
        }
    }

    private func write(
        _ group: [PendingTransaction], _ progress: inout TransactionGate.Progress
    ) throws(LogStoreError) {
        if !progress.isNoted {
            try TransactionNote(directory.context).write()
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
                    end.add(part.partition.storeLog)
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
            end.decide(in: decision.log.storeLog)
            try PartitionCore.synchronize(targets + [(decision.log, decision.end)])
        } catch {
            gate.write(end, &progress) {}
            // Until the abort is on disk beside the decision, the next opening may commit it.
            let isAborted = progress.owed.isEmpty || (try? end.writeBesideDecision()) != nil
            throw isAborted ? error : error.afterChange()
        }
        end.outcome = .commit
        gate.write(end, &progress) { cursors.apply(decision) }
    }
}
