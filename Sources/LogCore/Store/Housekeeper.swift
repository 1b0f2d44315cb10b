internal import ApusLogEngine
internal import ApusPrimitives
internal import Dispatch

/// Runs a store's housekeeping at a steady interval, for as long as somebody has the store and it is
/// open.
///
/// Retention and checkpoints have one thread, and compaction and key indexes have another, so that a table
/// which takes long to compact holds up nothing else. Both are serial queues; `DiskQueue` says why.
enum Housekeeper {
    /// First runs the pass that the last opening owes, if it owes one.
    static func start(_ store: LogStore, every interval: Duration) {
        if let time = store.transactions.backlog?.missedPass { catchUp(store, asOf: time) }
        let milliseconds = Int(min(max(interval.milliseconds, 1), Int64(Int32.max)))
        schedule(store, on: queue("retention"), every: .milliseconds(milliseconds)) { store in
            applyRetention(store)
        }
        let compaction = queue("compaction")
        // Without the store: when that goes, a pass under way ends.
        schedule(store.compactor, on: compaction, every: .milliseconds(milliseconds)) {
            $0.run()
            return !$0.isStopped
        }
        schedule(store, on: compaction, every: .milliseconds(milliseconds)) { store in
            store.maintainKeyIndexes()
            return !store.compactor.isStopped
        }
    }

    /// Runs a pass that `HousekeepingBacklog` says is owed. Blocks, and only logs a failure.
    static func catchUp(_ store: LogStore, asOf time: Timestamp) {
        // This comes first, so that a program which is killed during a long pass can start the next time.
        store.transactions.backlog?.restart(at: time)
        guard applyRetention(store, asOf: time) else { return }
        store.compactor.run(asOf: time)
        store.maintainKeyIndexes()
        // The store may not be open when their delay is over.
        store.reserve.owned?.removeDeletedFiles()
    }

    /// Uploads and sweeps have a thread each. A failure is in the store's `archiveStatus`, and is logged.
    static func startArchiving(_ store: LogStore, every interval: Duration) {
        let milliseconds = Int(min(max(interval.milliseconds, 1), Int64(Int32.max)))
        let uploads = queue("archive")
        // A program that never closes its store may not run for a whole interval.
        if !store.recovery.wasClosedCleanly, store.archiveStatus?.lag ?? .zero >= interval {
            uploads.async { [weak store] in try? store?.uploadToArchive() }
        }
        schedule(store, on: uploads, every: .milliseconds(milliseconds)) { store in
            try? store.runArchivePass()
            return !store.compactor.isStopped
        }
        // At most once a minute, so that a store which refuses deletions is not listed all the time.
        schedule(store, on: queue("sweep"), every: .milliseconds(max(milliseconds, 60_000))) {
            store in
            do throws(LogStoreError) { try store.archiver?.sweep() } catch {
                if error != .closed { store.world.log(.warn, "cannot sweep the archive: \(error)") }
            }
            return !store.compactor.isStopped
        }
    }

    private static func queue(_ work: String) -> DispatchQueue {
        DispatchQueue(label: "apus.store.\(work)", qos: .utility)
    }

    /// Runs `work` after each interval, until it returns false or nobody has `owner` any more:
    /// between two runs it is not held.
    private static func schedule<Owner: AnyObject & Sendable>(
        _ owner: Owner, on queue: DispatchQueue, every interval: DispatchTimeInterval,
        _ work: @escaping @Sendable (Owner) -> Bool
    ) {
        queue.asyncAfter(deadline: .now() + interval) { [weak owner] in
            guard let owner, work(owner) else { return }
            schedule(owner, on: queue, every: interval, work)
        }
    }

    /// Returns false when the store is closed.
    private static func applyRetention(_ store: LogStore, asOf time: Timestamp? = nil) -> Bool {
        do throws(LogStoreError) {
            try store.applyRetention(asOf: time)
        } catch {
            if error == .closed { return false }
            store.world.log(.warn, "housekeeping of \(store.path): \(error)")
        }
        return true
    }
}
