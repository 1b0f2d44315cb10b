internal import ApusArchive
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// The reads of archives that fetches wait for. A fetch never waits for the bucket itself: it gets no records
/// for that partition, and is woken when there are some.
///
/// States of a read: *loading*; *loaded*, which is kept for its fetch, so that the cache cannot drop it first;
/// *failed*, which stands while it is tried again once a second. Each change wakes the partition's fetches.
///
/// Callable from any thread. Bound: the reader's `readLimit` for reads that load or hold records, which are the
/// *slots*, and 10,000 in all. A fetch beyond that gets only what is cached.
final class ArchiveReads: Sendable {
    enum Outcome {
        case waiting
        case loaded(ArchiveSlice)
        case failed(ArchiveError)
    }

    private struct Key: Hashable {
        let archive: UUID128
        let partition: PartitionIndex
        let offset: Offset
        let isCommitted: Bool
    }
    private struct Entry {
        var isLoading = false
        /// A fetch has gone away without its result.
        var isAwaited = false
        /// A fetch has had the records.
        var wasTaken = false
        var result: Result<ArchiveSlice, ArchiveError>?
        var since: MonotonicTime
        /// Orders entries of the same time.
        let number: Int

        var hasFailed: Bool { if case .failure? = result { true } else { false } }
    }
    private struct State {
        var entries: [Key: Entry] = [:]
        var loadingCount = 0
        /// The keys of the entries with records, oldest first.
        var held: [Key] = []
        var lastNumber = 0
        /// Their fetches have found no slot.
        var turnedAway: [TopicPartition: Partition] = [:]
    }

    private static let limit = 10_000
    private static let retryMilliseconds: Int64 = 1000
    /// Until a fetch without a slot tries again.
    private static let slotMilliseconds: Int64 = 20
    /// A result is kept for this long at most, and for a tenth of it even if its slot is needed.
    private static let keptMilliseconds: Int64 = 10_000

    private let reader: ArchiveReader
    private let scope: Scope
    private let clock: any Clock
    private let state = Guarded(State())

    init(_ reader: ArchiveReader, scope: Scope, clock: any Clock) {
        self.reader = reader
        self.scope = scope
        self.clock = clock
    }

    /// The records may be those of an earlier request for the same offset, with other limits.
    func read(
        _ request: ArchiveRead, in archive: PartitionArchive, of partition: Partition
    ) -> Outcome {
        let key = key(request.offset, request.isCommitted, archive, partition)
        let (now, slots) = (clock.monotonic(), reader.readLimit)
        let (mustStart, isKnown) = state.withLock { state in
            (begin(key, at: now, slots: slots, &state), state.entries[key] != nil)
        }
        guard isKnown else {
            let cached = reader.cached(request, in: archive)
            if cached == nil { wakeLater(partition) }
            return Self.outcome(cached)
        }
        if mustStart {
            reader.read(request, in: archive) { [self] in finish(key, with: $0, of: partition) }
        }
        let result = state.withLock { state -> Result<ArchiveSlice, ArchiveError>? in
            guard let entry = state.entries[key] else { return nil }
            state.entries[key]?.isAwaited = true
            state.entries[key]?.wasTaken = !entry.isLoading
            // It was cached, and will be for the next reading too.
            if !entry.isAwaited, case .success? = entry.result { remove(key, &state) }
            return entry.result
        }
        return Self.outcome(result)
    }

    /// Releases the partitions.
    func removeAll() { state.withLock { $0.turnedAway = [:] } }

    private func wakeLater(_ partition: Partition) {
        let isFirst = state.withLock { state in
            defer { if scope.isOpen { state.turnedAway[partition.id] = partition } }
            return state.turnedAway.isEmpty
        }
        guard isFirst else { return }
        scope.execute { [self] in
            scope.schedule(after: Self.slotMilliseconds) { [self] in
                let all = state.withLock { exchange(&$0.turnedAway, with: [:]) }
                for id in all.keys.sorted() { all[id]?.wakeAll() }
            }
        }
    }

    /// Drops a result that is out of date.
    func forget(
        _ offset: Offset, isCommitted: Bool, in archive: PartitionArchive, of partition: Partition
    ) {
        let key = key(offset, isCommitted, archive, partition)
        state.withLock { if $0.entries[key]?.isLoading == false { remove(key, &$0) } }
    }

    private func key(
        _ offset: Offset, _ isCommitted: Bool, _ archive: PartitionArchive, _ partition: Partition
    ) -> Key {
        Key(
            archive: archive.head.archive, partition: partition.id.partition, offset: offset,
            isCommitted: isCommitted)
    }

    private static func outcome(_ result: Result<ArchiveSlice, ArchiveError>?) -> Outcome {
        switch result {
        case nil, .failure(.busy)?: .waiting
        case .success(let slice)?: .loaded(slice)
        case .failure(let error)?: .failed(error)
        }
    }

    /// Returns whether the caller is to start the read.
    private func begin(_ key: Key, at now: MonotonicTime, slots: Int, _ state: inout State) -> Bool
    {
        if let entry = state.entries[key] {
            guard entry.hasFailed, !entry.isLoading,
                now.milliseconds(since: entry.since) >= Self.retryMilliseconds
            else { return false }
        } else if state.entries.count >= Self.limit {
            return false
        }
        guard makeRoom(at: now, slots: slots, &state) else { return false }
        state.lastNumber += 1
        state.loadingCount += 1
        state.entries[key, default: Entry(since: now, number: state.lastNumber)].isLoading = true
        return true
    }

    private func makeRoom(at now: MonotonicTime, slots: Int, _ state: inout State) -> Bool {
        while state.loadingCount + state.held.count >= slots {
            let spare = state.held.first { key in
                guard let entry = state.entries[key] else { return true }
                return entry.wasTaken
                    || now.milliseconds(since: entry.since) >= Self.keptMilliseconds / 10
            }
            guard let spare else { return false }
            remove(spare, &state)
        }
        return true
    }

    private func remove(_ key: Key, _ state: inout State) {
        state.entries[key] = nil
        state.held.removeAll { $0 == key }
    }

    private func finish(
        _ key: Key, with result: Result<ArchiveSlice, ArchiveError>, of partition: Partition
    ) {
        let now = clock.monotonic()
        let entry = state.withLock { state -> Entry? in
            state.loadingCount -= 1
            guard var entry = state.entries[key] else { return nil }
            (entry.isLoading, entry.wasTaken, entry.result, entry.since) = (
                false, false, result, now
            )
            state.entries[key] = entry
            if !entry.hasFailed { state.held.append(key) }
            return entry
        }
        guard let entry, entry.isAwaited || entry.hasFailed else { return }
        let (number, hasFailed) = (entry.number, entry.hasFailed)
        // Not here: the caller may hold a share partition's lock.
        scope.execute { [self] in
            partition.wakeAll()
            if hasFailed { scope.schedule(after: Self.retryMilliseconds) { partition.wakeAll() } }
            scope.schedule(after: Self.keptMilliseconds) { [self] in
                state.withLock { state in
                    guard let kept = state.entries[key], kept.number == number, kept.since == now,
                        !kept.isLoading
                    else { return }
                    remove(key, &state)
                }
            }
        }
    }
}
