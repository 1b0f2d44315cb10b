internal import ApusPrimitives
internal import LogCore

/// The keys of one state in one partition, in the order of their bytes. Blocks.
///
/// A log has no such order, so this reads all of it, and keeps as many adjacent keys as its budget
/// allows. It reads the log again for a key outside that range.
///
/// Invariant: `pages` has every key with a value from `start` up to `end`. It may have keys without a
/// value too, because compaction can remove a deletion while the log is read.
struct SortedKeys: Sendable {
    /// A program's key, without `prefix`.
    typealias Key = [UInt8]
    /// Calls its argument with each key that has changed beyond the log, and whether it has a value.
    typealias Changes = ((Bytes, Bool) -> Void) -> Void

    private static let pageKeys = 256
    /// What a key takes beside its bytes.
    private static let keyOverhead = 64

    /// What the state's keys begin with in the log.
    let prefix: Bytes
    private let log: LogPartition
    private let budget: Int
    /// None is empty.
    private var pages: [[Key]] = []
    private var bytes = 0
    /// nil until the log has been read.
    private var start: Key?
    /// The first key after the range; nil if the range has no end.
    private var end: Key?
    /// Where `followLog` goes on.
    private var nextOffset: Int64 = 0

    init(prefix: Bytes, in log: LogPartition, budget: Int) {
        (self.prefix, self.log, self.budget) = (prefix, log, budget)
    }

    /// Takes note of a change to any key of the partition.
    mutating func note(_ stateKey: Bytes, hasValue: Bool) {
        if let start { note(stateKey, hasValue: hasValue, from: start) }
    }

    /// Takes note of what has been appended to the log, for an owner who does not write it.
    mutating func followLog() throws {
        // The range is cleared while the log is read, so that a throw cannot leave a wrong one.
        guard let first = start.take() else { return }
        nextOffset = try readLog(at: nextOffset, from: first)
        start = first
    }

    /// The first key at or after `position`, if it begins with `wanted`.
    ///
    /// - Precondition: `position` is not before `wanted`.
    mutating func first(from position: Key, beginningWith wanted: Key, _ changes: Changes) throws
        -> Key?
    {
        if start == nil || (!covers(position) && end == nil && bytes < budget / 2) {
            // The whole state may fit.
            try load(from: [], changes)
        }
        if !covers(position) { try load(from: position, changes) }
        while true {
            let (page, index) = place(of: position)
            if page < pages.count, index < pages[page].count {
                return pages[page][index].starts(with: wanted) ? pages[page][index] : nil
            }
            guard let end, end.starts(with: wanted) else { return nil }
            // The range may be long and nearly empty, and the next scan should not have to pass it again.
            try load(from: end, keepingRange: bytes < budget / 2, changes)
        }
    }

    private func covers(_ key: Key) -> Bool {
        guard let start else { return false }
        return !key.lexicographicallyPrecedes(start) && isBeforeEnd(key)
    }

    private func isBeforeEnd(_ key: Key) -> Bool {
        end.map { key.lexicographicallyPrecedes($0) } ?? true
    }

    /// - Parameter keepingRange: whether to extend the range, which ends at `first`.
    private mutating func load(from first: Key, keepingRange: Bool = false, _ changes: Changes)
        throws
    {
        let kept = keepingRange ? start : nil
        if kept == nil { (pages, bytes) = ([], 0) }
        (start, end) = (nil, nil)
        let offset = try readLog(at: 0, from: first)
        changes { note($0, hasValue: $1, from: first) }
        if kept == nil { nextOffset = offset }
        start = kept ?? first
    }

    /// Reads to the end that the log has when it gets there, because compaction may remove a record
    /// for a later one meanwhile.
    private mutating func readLog(at offset: Int64, from first: Key) throws -> Int64 {
        var offset = max(offset, try log.startOffset)
        while true {
            let (records, next) = try log.chunk(from: offset)
            if records.isEmpty { return next }
            for record in records {
                guard let key = record.key else { continue }
                note(key.bytes, hasValue: record.value != nil, from: first)
            }
            offset = next
        }
    }

    /// Ignores keys before `first`, and never ends the range at `first` or before it.
    private mutating func note(_ stateKey: Bytes, hasValue: Bool, from first: Key) {
        guard stateKey.begins(with: prefix) else { return }
        let key = stateKey.slice(prefix.count..<stateKey.count).array
        guard !key.lexicographicallyPrecedes(first), isBeforeEnd(key) else { return }
        let (page, index) = place(of: key)
        let isKnown = page < pages.count && index < pages[page].count && pages[page][index] == key
        if isKnown, !hasValue { remove(at: index, of: page) }
        guard hasValue, !isKnown else { return }
        if pages.isEmpty { pages = [[]] }
        pages[page].insert(key, at: index)
        bytes += Self.keyOverhead + key.count
        if pages[page].count == Self.pageKeys {
            pages.insert(Array(pages[page].suffix(Self.pageKeys / 2)), at: page + 1)
            pages[page].removeLast(Self.pageKeys / 2)
        }
        while bytes > budget, let last = pages.last?.last, first.lexicographicallyPrecedes(last) {
            end = last
            remove(at: pages[pages.count - 1].count - 1, of: pages.count - 1)
        }
    }

    private mutating func remove(at index: Int, of page: Int) {
        bytes -= Self.keyOverhead + pages[page].remove(at: index).count
        if pages[page].isEmpty {
            pages.remove(at: page)
        } else if pages[page].count == Self.pageKeys / 8 {
            // A copy gives the spare room back.
            pages[page] = pages[page].map(\.self)
        }
    }

    /// Where the first key at or after `key` is; after the last page's last key if there is none.
    private func place(of key: Key) -> (page: Int, index: Int) {
        if pages.isEmpty { return (0, 0) }
        let page = Self.bisect(pages.count - 1) {
            pages[$0][pages[$0].count - 1].lexicographicallyPrecedes(key)
        }
        return (
            page, Self.bisect(pages[page].count) { pages[page][$0].lexicographicallyPrecedes(key) }
        )
    }

    /// The first number below `count` that is not `isBefore`, or `count`.
    private static func bisect(_ count: Int, _ isBefore: (Int) -> Bool) -> Int {
        var (low, high) = (0, count)
        while low < high {
            let middle = (low + high) / 2
            if isBefore(middle) { low = middle + 1 } else { high = middle }
        }
        return low
    }
}

extension Bytes {
    func begins(with prefix: Bytes) -> Bool {
        count >= prefix.count && slice(0..<prefix.count) == prefix
    }
}
