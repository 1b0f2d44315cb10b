/// A dictionary whose copies share what they have in common, and that lists its keys in order.
///
/// A copy costs a few words. Changing a copy of a map of n entries duplicates one shard (about
/// n/256 entries) and one run of keys (at most `SortedKeys.runLimit`), not the whole, so that a new
/// image of a big cluster is cheap while readers still hold the old one. A lookup is two hashes,
/// and one in a map that has always been small, which has one shard.
/// Iteration follows `<` of the keys and is therefore the same in every process.
public struct SharedMap<Key: Hashable & Comparable & Sendable, Value: Sendable>: Sendable {
    @inlinable static var shardCount: Int { 256 }
    /// Entries that one shard alone may have.
    @inlinable static var smallCount: Int { 32 }

    @usableFromInline var shards: [[Key: Value]]
    @usableFromInline var order = SortedKeys<Key>()

    @inlinable public init() {
        shards = [[:]]
    }

    @inlinable public var count: Int { order.count }
    @inlinable public var isEmpty: Bool { order.count == 0 }

    /// The keys, ascending.
    @inlinable public var keys: SortedKeys<Key> { order }

    /// The values, by ascending key.
    public var values: some Sequence<Value> {
        order.lazy.compactMap { self[$0] }
    }

    @inlinable func shard(of key: Key) -> Int {
        if shards.count == 1 { return 0 }
        // The upper bits: a shard's own table goes by the lower ones.
        return Int(truncatingIfNeeded: UInt(bitPattern: key.hashValue) >> (UInt.bitWidth - 8))
    }

    @inlinable mutating func split() {
        let entries = shards[0]
        shards = Array(repeating: [:], count: Self.shardCount)
        for (key, value) in entries { shards[shard(of: key)][key] = value }
    }

    @inlinable public subscript(key: Key) -> Value? {
        // Compiled for its caller's types: each request looks up a topic.
        get { shards[shard(of: key)][key] }
        set {
            let shard = shard(of: key)
            if let newValue {
                if shards[shard].updateValue(newValue, forKey: key) == nil { order.insert(key) }
                if shards.count == 1, count > Self.smallCount { split() }
            } else if shards[shard].removeValue(forKey: key) != nil {
                order.remove(key)
            }
        }
    }

    /// Changes a value in place; nil, and no call, when the key is absent.
    @inlinable public mutating func update<Result, Failure: Error>(
        _ key: Key, _ body: (inout Value) throws(Failure) -> Result
    ) throws(Failure) -> Result? {
        let shard = shard(of: key)
        guard let index = shards[shard].index(forKey: key) else { return nil }
        return try body(&shards[shard].values[index])
    }
}

extension SharedMap where Key == ExactString {
    /// The keys as strings, ascending by their bytes.
    public var names: some Sequence<String> { keys.lazy.map(\.text) }

    @inlinable public subscript(name: String) -> Value? {
        get { self[name.exact] }
        set { self[name.exact] = newValue }
    }

    @inlinable public mutating func update<Result, Failure: Error>(
        _ name: String, _ body: (inout Value) throws(Failure) -> Result
    ) throws(Failure) -> Result? {
        try update(name.exact, body)
    }
}

extension SharedMap: Equatable where Value: Equatable {
    /// Costs nothing for shards that both share.
    @inlinable public static func == (left: Self, right: Self) -> Bool {
        if left.count != right.count { return false }
        if left.shards.count == right.shards.count { return left.shards == right.shards }
        return left.keys.allSatisfy { left[$0] == right[$0] }
    }
}

/// Distinct keys in ascending order, kept in runs so that an insertion moves one run only.
///
/// Invariant: no run is empty, none is longer than `runLimit`, and all keys ascend strictly.
public struct SortedKeys<Key: Comparable & Sendable>: Sendable, Sequence, Equatable {
    @inlinable static var runLimit: Int { 512 }

    @usableFromInline var runs: [[Key]] = []
    @usableFromInline var storedCount = 0
    @inlinable public var count: Int { storedCount }

    @inlinable public init() {}

    @inlinable public func makeIterator() -> FlattenSequence<[[Key]]>.Iterator {
        runs.joined().makeIterator()
    }

    /// The keys at or after `start`, ascending.
    public func from(_ start: Key) -> some Sequence<Key> {
        let run = firstRun(reaching: start)
        let position = run < runs.count ? Self.position(of: start, in: runs[run]) : 0
        let first = run < runs.count ? runs[run][position...] : []
        return [[first], runs.dropFirst(run + 1).map { $0[...] }].joined().joined()
    }

    /// Inserts a key that is not there yet.
    @inlinable mutating func insert(_ key: Key) {
        storedCount += 1
        guard !runs.isEmpty else {
            runs = [[key]]
            return
        }
        let run = Swift.min(firstRun(reaching: key), runs.count - 1)
        let position = Self.position(of: key, in: runs[run])
        precondition(
            position == runs[run].count || runs[run][position] != key, "key inserted twice")
        runs[run].insert(key, at: position)
        if runs[run].count > Self.runLimit {
            let half = runs[run].count / 2
            runs.insert(Array(runs[run][half...]), at: run + 1)
            runs[run].removeSubrange(half...)
        }
    }

    /// Removes a key that is there.
    @inlinable mutating func remove(_ key: Key) {
        let run = firstRun(reaching: key)
        precondition(run < runs.count, "key removed twice")
        let position = Self.position(of: key, in: runs[run])
        precondition(runs[run][position] == key, "key removed twice")
        storedCount -= 1
        runs[run].remove(at: position)
        if runs[run].isEmpty { runs.remove(at: run) }
    }

    @inlinable public static func == (left: Self, right: Self) -> Bool {
        left.count == right.count && left.elementsEqual(right)
    }

    /// The first run whose last key is not below `key`; the number of runs when there is none.
    @inlinable func firstRun(reaching key: Key) -> Int {
        Self.partitionPoint(0..<runs.count) { runs[$0][runs[$0].count - 1] < key }
    }

    /// Where in `run` the first key not below `key` is.
    @inlinable static func position(of key: Key, in run: [Key]) -> Int {
        partitionPoint(0..<run.count) { run[$0] < key }
    }

    /// The first index for which `isBelow` is false, given that it is true before and false after.
    @inlinable static func partitionPoint(_ range: Range<Int>, _ isBelow: (Int) -> Bool) -> Int {
        var (low, high) = (range.lowerBound, range.upperBound)
        while low < high {
            let middle = low + (high - low) / 2
            if isBelow(middle) { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
