internal import ApusPrimitives
internal import LogCore

/// The earlier values of the keys that have changed since `clear`, in all partitions of a stage.
final class StateUndoLog {
    fileprivate var entries: [(state: PartitionState, key: Bytes, value: Bytes?)] = []

    var count: Int { entries.count }

    func clear() { entries.removeAll(keepingCapacity: entries.capacity <= 1024) }

    /// Undoes changes, the newest first, until `count` are left.
    func undo(to count: Int) {
        while entries.count > count {
            let (state, key, value) = entries.removeLast()
            state.restore(key, to: value)
        }
    }
}

/// One partition of a job's state: what is committed, in a local log, and the changes since. Blocks.
///
/// After `takeChanges`, the changes must reach the log before it is used again, or it is dropped.
///
/// Bound: the owner ends a round when `changedBytes` or `cachedBytes` is large, and calls `trim`.
final class PartitionState {
    private struct Slot {
        var value: Bytes?
        /// Whether the log has a value for the key.
        var isStored: Bool
        var isChanged = false
    }

    /// What a slot and its two allocations take beside their bytes.
    private static let slotOverhead = 200

    private let log: LogPartition
    private let undoLog: StateUndoLog
    /// The most bytes of a key and its value together.
    private let limit: Int
    private var slots: [Bytes: Slot] = [:]
    private var changed: [Bytes] = []
    private(set) var changedBytes = 0
    private(set) var cachedBytes = 0

    init(_ log: LogPartition, undoLog: StateUndoLog, limit: Int) {
        (self.log, self.undoLog, self.limit) = (log, undoLog, limit)
    }

    func get(_ key: Bytes) throws -> Bytes? { slots.values[try index(of: key)].value }

    /// nil deletes the key. The state keeps `value`, so it should share its memory with nothing large.
    func set(_ key: Bytes, to value: Bytes?) throws { try update(key) { _ in value } }

    /// Like `set`, for a key that is known to have no value. It spares the search of the log.
    func insert(_ key: Bytes, _ value: Bytes) throws {
        if slots[key] == nil { cache(nil, at: key) }
        try set(key, to: value)
    }

    /// `change` must not use the state.
    func update(_ key: Bytes, _ change: (Bytes?) throws -> Bytes?) throws {
        let index = try index(of: key)
        let old = slots.values[index].value
        let new = try change(old)
        if let new, key.count + new.count > limit {
            throw EventLogError(
                .tooLarge,
                "\(StateKey.describe(key)) would have \(new.count) bytes, and the job's state topic "
                    + "takes \(limit); keep less under one key, or raise that topic's max.message.bytes"
            )
        }
        undoLog.entries.append((self, key, old))
        write(new, to: key, at: index)
    }

    /// A key that has changed stays in the cache until the round ends.
    fileprivate func restore(_ key: Bytes, to value: Bytes?) {
        if let index = slots.index(forKey: key) { write(value, to: key, at: index) }
    }

    private func write(_ value: Bytes?, to key: Bytes, at index: [Bytes: Slot].Index) {
        var slot = slots.values[index]
        let before = slot.value?.count ?? 0
        slot.value = value
        let growth = (slot.value?.count ?? 0) - before
        if !slot.isChanged {
            changed.append(key)
            changedBytes += 32 + key.count + before
        }
        slot.isChanged = true
        slots.values[index] = slot
        changedBytes += growth
        cachedBytes += growth
    }

    /// Counts a change that will be made before the next `takeChanges`.
    func expectChange(ofBytes count: Int) { changedBytes += count }

    /// A record for each key that has changed, except those that came and went since the last call.
    func takeChanges() -> [NewRecord] {
        defer { (changed, changedBytes) = ([], 0) }
        return changed.compactMap { key in
            guard let index = slots.index(forKey: key) else { return nil }
            let slot = slots.values[index]
            slots.values[index] = Slot(value: slot.value, isStored: slot.value != nil)
            guard slot.isStored || slot.value != nil else { return nil }
            return NewRecord(slot.value.map { RecordBytes($0) }, key: RecordBytes(key))
        }
    }

    /// Empties the cache.
    func trim() {
        precondition(changed.isEmpty, "the cache holds changes")
        (slots, cachedBytes) = ([:], 0)
    }

    private func index(of key: Bytes) throws -> [Bytes: Slot].Index {
        while true {
            if let index = slots.index(forKey: key) { return index }
            let value: Bytes?
            do { value = try log.newestValue(forKey: RecordBytes(key))?.bytes.detached } catch {
                throw EventLogError.wrapping(error)
            }
            cache(value, at: key)
        }
    }

    private func cache(_ value: Bytes?, at key: Bytes) {
        slots[key] = Slot(value: value, isStored: value != nil)
        cachedBytes += Self.slotOverhead + key.count + (value?.count ?? 0)
    }
}
