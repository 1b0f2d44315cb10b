internal import ApusLogEngine
internal import ApusPrimitives
internal import Synchronization

/// Where the records of each key are, in a partition of a topic with `TopicSettings.indexesKeys`.
///
/// The index follows the log as a reader of committed records does, and holds nothing that cannot be
/// read from the log again. Each search first indexes what is new; appends do so from time to time.
///
/// | event | effect |
/// |---|---|
/// | a restart | runs that fit the log are loaded, before the first append; the records after them are read again |
/// | truncation, also by a power cut or a broker | runs whose last batch is gone are removed |
/// | retention | searches start at the log's start; housekeeping removes runs below it |
/// | compaction | records in closed segments are read by offset, until housekeeping has rebuilt the index |
/// | a damaged run | it is removed with all after it, and their records are read again |
/// | a full disk | the index stops growing, and searches scan the log after it |
final class KeyIndex: Sendable {
    /// What a search found.
    struct Page: Sendable {
        let entries: [KeyEntry]
        /// The search covered the offsets below this one.
        let end: Int64
        /// False if there are committed records from `end` on, which could not be indexed.
        let isComplete: Bool
        /// The positions of entries below this offset may be wrong.
        let firstUnmoved: Int64
    }

    private struct State: Sendable {
        /// nil until it is loaded.
        var contents: KeyIndexContents?
        /// Since housekeeping last looked.
        var wasUsed = false
        /// A failure has been logged, and nothing has succeeded since.
        var hasWarned = false
    }

    private let state = Guarded(State(), rank: .keyIndex)
    /// Held by housekeeping, which writes files without holding `state`.
    private let maintenance = Guarded((), rank: .keyMaintenance)
    private let isLoaded = Atomic(false)
    /// The weight of what has been appended since the index last caught up.
    private let backlog = Atomic(0)
    private let filterBytes = Atomic(0)

    /// The weight at which recent entries become a run. With small segments, runs are small too.
    static func weightLimit(segmentBytes: Int) -> Int { min(segmentBytes, RecentKeys.weightLimit) }

    // MARK: Searching

    /// Lets searches for a key's newest record keep this much memory in `KeyFilter`s.
    func allowFilters(ofBytes count: Int) { filterBytes.store(count, ordering: .relaxed) }

    /// Blocks on the disk, for a long time if the log has never been indexed.
    func page(
        for key: RecordBytes, _ search: KeySearch, in partition: StoreLog
    ) throws(LogStoreError) -> Page {
        // In a step of its own, so that the first append does not wait for the rest.
        try loadIfNeeded(partition)
        return try withContents(of: partition) { state in
            state.wasUsed = true
            var bounds = try partition.bounds
            var isComplete = true
            do {
                backlog.store(0, ordering: .relaxed)
                try state.contents?.catchUp(with: partition, bounds)
                // Compaction may have removed a record for a newer one after the end.
                while partition.log.configuration.cleanup.contains(.compact) {
                    let latest = try partition.bounds
                    guard min(latest.activeStart, latest.stableEnd) > bounds.stableEnd else {
                        break
                    }
                    bounds = latest
                    try state.contents?.catchUp(with: partition, bounds)
                }
                state.hasWarned = false
            } catch let error as FileError {
                Self.warn(error, partition, &state)
                isComplete = false
            }
            guard let contents = state.contents else { throw LogStoreError.closed }
            var search = search
            search.offsets = search.offsets.clamped(to: bounds.start..<Int64.max)
            let hasMoved = partition.log.isBeingCleaned || contents.isOutdated(in: partition.log)
            let room = filterBytes.load(ordering: .relaxed)
            return Page(
                entries: try contents.entries(for: key, search, filterBytes: room),
                end: contents.end,
                isComplete: isComplete, firstUnmoved: hasMoved ? bounds.activeStart : 0)
        }
    }

    /// Takes note that a record was not where its entry says. Housekeeping then rebuilds the index.
    func noteMovedRecord() { state.withLock { $0.contents?.mayHaveMoved = true } }

    // MARK: Appending

    /// Called before each append. The index never fails an append: searches report what is wrong.
    func prepareToAppend(
        _ batches: Bytes, records: Int, _ settings: TopicSettings, in partition: StoreLog
    ) {
        try? loadIfNeeded(partition)
        let limit = Self.weightLimit(segmentBytes: settings.segmentBytes)
        let weight = RecentKeys.weight(bytes: batches.count, records: records)
        let waiting = backlog.add(weight, ordering: .relaxed).oldValue
        guard waiting >= limit / 4 else { return }
        state.withLockIfAvailable { state in
            backlog.store(weight, ordering: .relaxed)
            try? Self.run(&state, partition) { state in
                state.wasUsed = true
                do {
                    // More than was appended, so that an index that lags catches up in steps.
                    try state.contents?.catchUp(
                        with: partition, partition.bounds, budget: waiting + limit)
                } catch let error as FileError {
                    Self.warn(error, partition, &state)
                }
            }
        }
    }

    // MARK: Housekeeping

    /// Catches up, follows retention and compaction, does the large merges, and frees the memory of
    /// an index that nobody uses.
    func maintain(_ partition: StoreLog) throws(LogStoreError) {
        try maintenance.withLock { (_) throws(LogStoreError) in
            let log = partition.log
            if try withContents(of: partition, { $0.contents?.isOutdated(in: log) == true }) {
                try rebuild(partition)
            }
            let bounds = try partition.bounds
            var isBehind = true
            while isBehind {
                isBehind = try withContents(of: partition) { state in
                    try state.contents?.catchUp(
                        with: partition, partition.bounds, budget: RecentKeys.weightLimit) == false
                        && state.contents?.end ?? .max < bounds.stableEnd
                }
            }
            try withContents(of: partition) { state in
                state.contents?.removeRuns(below: bounds.start, in: log)
                if !state.wasUsed { try state.contents?.writeRecent(partition) }
                state.wasUsed = false
            }
            while let sources = try withContents(of: partition, { $0.contents?.dueMerge() }) {
                do {
                    let run = try KeyRunWriter.merge(sources, from: bounds.start, in: partition)
                    state.withLock { $0.contents?.replace(sources, with: run, in: log) }
                } catch let damage as KeyRun.Damage {
                    return state.withLock { Self.discard(damage, partition, &$0) }
                } catch {
                    throw Self.storeError(error)
                }
            }
        }
    }

    /// Builds a new index while the old one serves searches, and then replaces it.
    private func rebuild(_ partition: StoreLog) throws(LogStoreError) {
        let bounds = try partition.bounds
        var contents = KeyIndexContents(of: partition.log, bounds)
        // The old index, or after a throw the new one.
        defer { contents.removeRuns(below: .max, in: partition.log) }
        do {
            try contents.catchUp(with: partition, bounds)
        } catch {
            throw Self.storeError(error)
        }
        let built = contents
        contents = state.withLock { state in
            defer { state.contents = built }
            return state.contents ?? KeyIndexContents(of: partition.log, bounds)
        }
    }

    /// Forgets the index and removes its files.
    func remove(from partition: StoreLog) throws {
        try maintenance.withLock { _ in
            try state.withLock { state in
                if let ending = partition.ending { throw ending }
                state = State()
                isLoaded.store(false, ordering: .releasing)
                try KeyIndexContents.removeDurably(
                    KeyIndexContents.paths(in: partition.log), in: partition.log)
            }
        }
    }

    /// Returns when nobody writes a file of the index any more.
    ///
    /// - Precondition: the partition has an `ending`.
    func close() {
        maintenance.withLock { _ in state.withLock { $0 = State() } }
    }

    // MARK: The lock

    private func loadIfNeeded(_ partition: StoreLog) throws(LogStoreError) {
        if !isLoaded.load(ordering: .acquiring) { try withContents(of: partition) { _ in } }
    }

    /// Runs `body` under the lock, with the index loaded.
    private func withContents<Success: Sendable>(
        of partition: StoreLog, _ body: (inout State) throws -> Success
    ) throws(LogStoreError) -> Success {
        try state.withLock { (state) throws(LogStoreError) in
            defer { isLoaded.store(state.contents != nil, ordering: .releasing) }
            return try Self.run(&state, partition, body)
        }
    }

    /// Runs `body` again whenever it has met a damaged run, a limited number of times.
    private static func run<Success>(
        _ state: inout State, _ partition: StoreLog, _ body: (inout State) throws -> Success
    ) throws(LogStoreError) -> Success {
        if let ending = partition.ending { throw ending }
        var attemptsLeft = state.contents?.runs.count
        while true {
            do {
                if state.contents == nil {
                    state.contents = try KeyIndexContents(loading: partition)
                    attemptsLeft = state.contents?.runs.count
                }
                return try body(&state)
            } catch let damage as KeyRun.Damage where attemptsLeft ?? 0 > 0 {
                attemptsLeft? -= 1
                discard(damage, partition, &state)
            } catch {
                throw storeError(error)
            }
        }
    }

    private static func discard(
        _ damage: KeyRun.Damage, _ partition: StoreLog, _ state: inout State
    ) {
        guard state.contents?.runs.contains(where: { $0 === damage.run }) == true else { return }
        partition.log.context.world.log(
            .warn, "key index \(damage.run.file.path) is rebuilt from the log: \(damage.reason)")
        state.contents?.discard(from: damage.run, in: partition.log)
    }

    private static func warn(_ error: FileError, _ partition: StoreLog, _ state: inout State) {
        if state.hasWarned { return }
        state.hasWarned = true
        partition.log.context.world.log(
            .warn,
            "the key index of log \(partition.log.topicPartition) cannot grow, so reading by key "
                + "scans the newest records: \(error)")
    }

    private static func storeError(_ error: any Error) -> LogStoreError {
        switch error {
        case let error as LogStoreError: error
        case let error as FileError: LogStoreError(error)
        case let damage as KeyRun.Damage: .io(path: damage.run.file.path, reason: damage.reason)
        default: .io(path: "", reason: "\(error)")
        }
    }
}
