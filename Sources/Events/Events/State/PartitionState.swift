internal import ApusPrimitives
internal import LogCore

/// The earlier values of the keys that have changed since `clear`, in all partitions of a stage.
final class StateUndoLog {
    fileprivate var entries: [(state: PartitionState, number: Int, value: Bytes?)] = []

    var count: Int { entries.count }

    func clear() {
        if entries.capacity > 1024 { entries = [] }
        // For the few entries of one step this is much faster than `removeAll`.
        while !entries.isEmpty { entries.removeLast() }
    }

    /// Undoes changes, the newest first, until `count` are left.
    func undo(to count: Int) {
        while entries.count > count {
            let (state, number, value) = entries.removeLast()
            state.write(value, at: number)
        }
    }
}

/// One partition of a job's state: what is committed, in a local log, and the changes since. Blocks.
///
/// After `takeChanges`, the changes must reach the log before it is used again, or it is dropped.
///
/// Bound: the owner ends a round when `changedBytes` or `cachedBytes` is large, and calls `trim`.
final class PartitionState {
    /// The partition's share of `JobLimits.cacheBytes` and `JobLimits.scanBytes`.
    struct Memory {
        let cacheBytes: Int
        let scanBytes: Int
    }

    private let log: LogPartition
    private let undoLog: StateUndoLog
    /// The most bytes of a key and its value together.
    private let limit: Int
    private let memory: Memory
    private var cache = StateCache()
    /// Whether the cache has every key that has a value, so that the log need not be searched.
    private var isComplete: Bool
    /// The numbers in `cache` of the keys that have changed.
    private var changed: [Int] = []
    /// One for each state that has been scanned.
    private var sortedKeys: [SortedKeys] = []
    private(set) var changedBytes = 0

    init(_ log: LogPartition, undoLog: StateUndoLog, limit: Int, _ memory: Memory) {
        (self.log, self.undoLog, self.limit, self.memory) = (log, undoLog, limit, memory)
        isComplete = (try? log.endOffset) == 0
    }

    var cachedBytes: Int { cache.bytes }

    func get(_ key: Bytes) throws -> Bytes? {
        if isComplete { return cachedValue(of: key) }
        // In a statement of its own, because it changes the cache.
        let number = try number(of: key)
        return cache.value(at: number)
    }

    /// Like `get`, but it does not let the cache outgrow its share, however often a handler calls it.
    func peek(_ key: Bytes) throws -> Bytes? {
        if cache.bytes < memory.cacheBytes { return try get(key) }
        guard let number = cache.find(key, hash: StateCache.hash(of: key)) else {
            return try storedValue(of: key)
        }
        return cache.value(at: number)
    }

    /// The first of a state's keys at or after `position`, if it begins with `wanted`. It may have no value.
    ///
    /// - Parameter prefix: what the state's keys begin with in the log.
    func firstKey(
        of prefix: Bytes, from position: SortedKeys.Key, beginningWith wanted: SortedKeys.Key
    )
        throws -> SortedKeys.Key?
    {
        let index = sortedKeys.firstIndex { $0.prefix == prefix } ?? sortedKeys.count
        if index == sortedKeys.count {
            sortedKeys.append(SortedKeys(prefix: prefix, in: log, budget: memory.scanBytes))
        }
        do {
            return try sortedKeys[index].first(from: position, beginningWith: wanted) { note in
                for number in changed {
                    note(cache.key(at: number), cache.value(at: number) != nil)
                }
            }
        } catch {
            throw EventLogError.wrapping(error)
        }
    }

    /// nil deletes the key. The state keeps `value`, so it should share its memory with nothing large.
    func set(_ key: Bytes, to value: Bytes?) throws { try update(key) { _ in value } }

    /// Like `set`, for a key that is known to have no value. It spares the search of the log.
    func insert(_ key: Bytes, _ value: Bytes) throws {
        let hash = StateCache.hash(of: key)
        let number =
            cache.find(key, hash: hash)
            ?? cache.add(key, hash: hash, value: nil, .init(isStored: false))
        try update(key, at: number) { _ in value }
    }

    /// `change` must not use the state.
    func update(_ key: Bytes, _ change: (Bytes?) throws -> Bytes?) throws {
        try update(key, at: try number(of: key), change)
    }

    private func update(_ key: Bytes, at number: Int, _ change: (Bytes?) throws -> Bytes?) throws {
        let old = cache.value(at: number)
        let new = try change(old)
        if let new, key.count + new.count > limit {
            throw EventLogError(
                .tooLarge,
                "\(StateKey.describe(key)) would have \(new.count) bytes, and the job's state topic "
                    + "takes \(limit); keep less under one key, or raise that topic's max.message.bytes"
            )
        }
        undoLog.entries.append((self, number, old))
        write(new, at: number)
    }

    /// A key that has changed keeps its number until the round ends.
    fileprivate func write(_ value: Bytes?, at number: Int) {
        let before = cache.setValue(at: number, to: value)
        changedBytes += (value?.count ?? 0) - before
        if !cache[marksAt: number].isChanged {
            cache[marksAt: number].isChanged = true
            changed.append(number)
            changedBytes += 32 + cache.key(at: number).count + before
        }
        for index in sortedKeys.indices {
            sortedKeys[index].note(cache.key(at: number), hasValue: value != nil)
        }
    }

    /// Counts a change that will be made before the next `takeChanges`.
    func expectChange(ofBytes count: Int) { changedBytes += count }

    /// A record for each key that has changed, except those that came and went since the last call.
    func takeChanges() -> [NewRecord] {
        defer { (changed, changedBytes) = ([], 0) }
        var records: [NewRecord] = []
        records.reserveCapacity(changed.count)
        for number in changed {
            let (value, wasStored) = (cache.value(at: number), cache[marksAt: number].isStored)
            cache[marksAt: number] = StateCache.Marks(isStored: value != nil)
            guard wasStored || value != nil else { continue }
            records.append(
                NewRecord(value.map { RecordBytes($0) }, key: RecordBytes(cache.key(at: number))))
        }
        return records
    }

    /// Frees a quarter of the cache or more: what has no value any more if that is enough, or else all.
    func trim() {
        precondition(changed.isEmpty, "the cache holds changes")
        if 4 * cache.liveBytes <= 3 * cache.bytes {
            cache = cache.compacted()
        } else {
            cache = StateCache()
            isComplete = false
        }
    }

    private func number(of key: Bytes) throws -> Int {
        let hash = StateCache.hash(of: key)
        if let number = cache.find(key, hash: hash) { return number }
        let value = try storedValue(of: key)
        return cache.add(key, hash: hash, value: value, .init(isStored: value != nil))
    }

    private func cachedValue(of key: Bytes) -> Bytes? {
        guard let number = cache.find(key, hash: StateCache.hash(of: key)) else { return nil }
        return cache.value(at: number)
    }

    private func storedValue(of key: Bytes) throws -> Bytes? {
        if isComplete { return nil }
        do { return try log.newestValue(forKey: RecordBytes(key))?.bytes } catch {
            throw EventLogError.wrapping(error)
        }
    }
}
