/// The entries of a key index that are not in a run yet: a hash table in memory.
///
/// Bound: `KeyIndexContents` writes them out when `weight` reaches its limit.
struct RecentKeys: Sendable {
    /// The weight at which 32,768 small records, or 16 MiB of large ones, are written out.
    static let weightLimit = 16 << 20
    private static let bucketBits = 13

    /// In the order of their offsets.
    private var entries: [KeyEntry] = []
    /// For each entry, the one before it in its bucket, or -1.
    private var earlier: [Int32] = []
    /// For each bucket its newest entry, or -1. Empty until there is an entry.
    private var newest: [Int32] = []
    /// Of all batches since the last run. It bounds both the memory and what a restart reads again.
    var weight = 0

    var count: Int { entries.count }

    static func weight(bytes: Int, records: Int) -> Int { max(bytes, 512 * records) }

    private static func bucket(_ hash: UInt64) -> Int { Int(hash >> (64 - bucketBits)) }

    @inline(__always)
    mutating func append(_ entry: KeyEntry) {
        if newest.isEmpty { newest = Array(repeating: -1, count: 1 << Self.bucketBits) }
        let bucket = Self.bucket(entry.hash)
        earlier.append(newest[bucket])
        newest[bucket] = Int32(entries.count)
        entries.append(entry)
    }

    /// Removes the newest entries, until `count` are left.
    mutating func truncate(to count: Int) {
        while entries.count > count {
            newest[Self.bucket(entries.removeLast().hash)] = earlier.removeLast()
        }
    }

    /// As `KeyRun.collect`.
    func collect(_ hash: UInt64, _ search: KeySearch, into found: inout [KeyEntry]) {
        if newest.isEmpty || found.count >= search.limit { return }
        let before = found.count
        var index = Int(newest[Self.bucket(hash)])
        while index >= 0, entries[index].offset >= search.offsets.lowerBound {
            if entries[index].hash == hash, entries[index].offset < search.offsets.upperBound {
                found.append(entries[index])
                if search.isNewestFirst, found.count == search.limit { return }
            }
            index = Int(earlier[index])
        }
        if !search.isNewestFirst { found[before...].reverse() }
        found.removeLast(max(found.count - search.limit, 0))
    }

    /// Appends all entries to a run. Buckets go by the top bits of the hash, so they are in order
    /// among themselves.
    func write(to writer: inout KeyRunWriter) throws {
        var bucket: [KeyEntry] = []
        for first in newest where first >= 0 {
            var index = Int(first)
            while index >= 0 {
                bucket.append(entries[index])
                index = Int(earlier[index])
            }
            bucket.sort { $0.precedes(hash: $1.hash, offset: $1.offset) }
            for entry in bucket { try writer.append(entry) }
            bucket.removeAll(keepingCapacity: true)
        }
    }
}
