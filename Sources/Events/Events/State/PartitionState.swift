internal import ApusPrimitives
internal import LogCore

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
    /// The most bytes of a key and its value together.
    let limit: Int
    let memory: Memory
    let decoded = DecodedValues()
    @safe @exclusivity(unchecked) private var cache = StateCache()
    /// Whether the cache has every key that has a value, so that the log need not be searched.
    @safe @exclusivity(unchecked) private var isComplete: Bool
    /// The numbers in `cache` of the keys that have changed.
    @safe @exclusivity(unchecked) private var changed: [Int] = []
    /// One for each state that has been scanned.
    @safe @exclusivity(unchecked) private var sortedKeys: [SortedKeys] = []
    @safe @exclusivity(unchecked) private(set) var changedBytes = 0
    /// The earlier values of the entries that have changed since `endCall`.
    @safe @exclusivity(unchecked) private var undoLog: [(number: Int, value: Bytes?, slot: Int32)] =
        []
    /// Holds the key that `prepareKey` has written last, which has `scratchCount` bytes.
    @safe @exclusivity(unchecked) private var scratch = ByteStorage(capacity: 256)
    @safe @exclusivity(unchecked) private var scratchCount = 0

    init(_ log: LogPartition, limit: Int, _ memory: Memory) {
        self.log = log
        self.limit = limit
        self.memory = memory
        isComplete = (try? log.endOffset) == 0
    }

    var cachedBytes: Int { cache.bytes }

    /// Writes a key of the state without an allocation. It replaces the one that was prepared before.
    ///
    /// It is safe: the program's key is copied while the codec lends it.
    @inline(__always) func prepareKey<Key, Value>(
        _ keys: StateKey, _ kind: StateKey.Kind, _ number: Int64?, _ key: Key,
        _ codecs: Codecs<Key, Value>
    ) throws {
        scratchCount = -1
        do {
            try unsafe codecs.key.write(key) { source in
                guard let source = unsafe source else { return }
                let size = keys.prefixLimit + source.count
                if size > scratch.capacity { scratch = ByteStorage(capacity: size) }
                scratchCount = unsafe keys.write(kind, number, source, to: scratch.unsafeMutable)
            }
        } catch {
            throw codecs.unencodableKey(error)
        }
        if scratchCount < 0 { throw codecs.nullKey }
    }

    /// It is valid until the next `prepareKey`.
    var preparedKey: Bytes { scratch.bytes(0..<scratchCount) }

    /// Like `number(of: preparedKey)`. For a key in the cache it counts no references.
    func numberOfPreparedKey() throws -> Int {
        let key = unsafe UnsafeRawBufferPointer(rebasing: scratch.unsafeMutable[..<scratchCount])
        let found = unsafe cache.find(key, hash: UInt32(truncatingIfNeeded: key.tableHash))
        return try found ?? number(of: preparedKey)
    }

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
    func set(_ key: Bytes, to value: Bytes?) throws { try set(value, at: try number(of: key)) }

    /// Like `set`, for a key that is known to have no value. It spares the search of the log.
    func insert(_ key: Bytes, _ value: Bytes) throws {
        try requireRoom(for: value.count, under: key)
        insertUnchecked(key, value)
    }

    /// Like `insert`, for a value that is known to fit the topic.
    func insertUnchecked(_ key: Bytes, _ value: Bytes) {
        replace(at: number(of: key, isStored: false), with: value)
    }

    /// Deletes a key that is known to have a value, without reading that. So it cannot be undone.
    func removeExisting(_ key: Bytes) { write(nil, at: number(of: key, isStored: true)) }

    /// `change` must not use the state.
    func update(_ key: Bytes, _ change: (Bytes?) throws -> Bytes?) throws {
        let number = try number(of: key)
        try set(try change(try value(at: number)), at: number)
    }

    func requireRoom(for count: Int, under key: Bytes) throws {
        guard key.count + count > limit else { return }
        throw EventLogError(
            .tooLarge,
            "\(StateKey.describe(key)) would have \(count) bytes, and the job's state topic "
                + "takes \(limit); keep less under one key, or raise that topic's max.message.bytes"
        )
    }

    // MARK: Entries by number

    /// The number of the key's entry, which is valid until the round ends.
    func number(of key: Bytes) throws -> Int {
        let hash = StateCache.hash(of: key)
        if let number = cache.find(key, hash: hash) { return number }
        let value = try storedValue(of: key)
        return cache.add(key, hash: hash, value: value, .init(isStored: value != nil))
    }

    func key(at number: Int) -> Bytes { cache.key(at: number) }
    func marks(at number: Int) -> StateCache.Marks { cache[marksAt: number] }

    /// It encodes a value that is kept decoded, which `get` does not.
    func value(at number: Int) throws -> Bytes? {
        if case let slot = Int(cache[marksAt: number].slot), slot >= 0 {
            replace(
                at: number,
                with: try decoded.encode(slot: slot, limit: limit - key(at: number).count))
        }
        return cache.value(at: number)
    }

    func set(_ value: Bytes?, at number: Int) throws {
        if let value { try requireRoom(for: value.count, under: key(at: number)) }
        replace(at: number, with: value)
    }

    /// Keeps the value that has just been set in `decoded` too, where it may then be changed.
    func keepDecoded<Value>(_ value: Value, at number: Int, by encoder: any DecodedValues.Encoder) {
        cache[marksAt: number].slot = Int32(decoded.add(value, of: encoder))
    }

    // MARK: Changes

    var savepoint: Int { undoLog.count }

    func undo(to savepoint: Int) {
        decoded.undoCall()
        while undoLog.count > savepoint {
            let (number, value, slot) = undoLog.removeLast()
            write(value, at: number)
            cache[marksAt: number].slot = slot
        }
    }

    /// What has changed so far can no longer be undone.
    @inline(__always) func endCall() {
        decoded.endCall()
        if !undoLog.isEmpty { clearUndoLog() }
    }

    private func clearUndoLog() {
        if undoLog.count > 64 { undoLog = [] }
        // For the few entries of one call this is much faster than `removeAll`.
        while !undoLog.isEmpty { undoLog.removeLast() }
    }

    private func replace(at number: Int, with value: Bytes?) {
        undoLog.append((number, cache.value(at: number), cache[marksAt: number].slot))
        write(value, at: number)
    }

    private func write(_ value: Bytes?, at number: Int) {
        cache[marksAt: number].slot = -1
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
    func takeChanges() throws -> [NewRecord] {
        var records: [NewRecord] = []
        records.reserveCapacity(changed.count)
        for number in changed {
            let value = try value(at: number)
            let wasStored = cache[marksAt: number].isStored
            cache[marksAt: number] = StateCache.Marks(isStored: value != nil)
            guard wasStored || value != nil else { continue }
            records.append(
                NewRecord(value.map { RecordBytes($0) }, key: RecordBytes(cache.key(at: number))))
        }
        changed = []
        changedBytes = 0
        decoded.removeAll()
        endCall()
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

    private func number(of key: Bytes, isStored: Bool) -> Int {
        let hash = StateCache.hash(of: key)
        return cache.find(key, hash: hash)
            ?? cache.add(key, hash: hash, value: nil, .init(isStored: isStored))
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
