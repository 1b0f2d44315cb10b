internal import ApusPrimitives

/// The recent records of a join in one partition, in the order of their arrival. Blocks.
///
/// Records are appended to an open `JoinBlock`, which goes into the state when it is full or the round
/// ends. A stored block never changes. It is deleted whole, when all its records have expired.
///
/// Bound: memory holds a `JoinIndex` of at most `capacity` records. Beyond that the oldest block is due at
/// once, and the join stores its records by key.
final class JoinBlocks {
    struct Rules: Sendable {
        let within: Int64
        /// A record expires this long after its time.
        let lifetime: Int64
        /// Records of the sides below this number have a result even without a partner.
        let outerSides: Int
        private let buckets: TimeDivisor

        init(within: Int64, lifetime: Int64, outerSides: Int) {
            self.within = within
            self.lifetime = lifetime
            self.outerSides = outerSides
            buckets = TimeDivisor(2 * within + 1)
        }

        /// A record's partners are in at most two buckets of time, however many records its key has.
        @inline(__always) func bucket(of time: Int64) -> Int64 { buckets.quotient(of: time) }
    }

    private static let blockBytes = 8 << 10

    let rules: Rules
    /// Whether all blocks are due, until there is none.
    @safe @exclusivity(unchecked) var spillsAll = false
    private let keys: StateKey
    private let state: PartitionState
    private let capacity: Int
    /// The numbers of the blocks in the state. The open block has the next number.
    @safe @exclusivity(unchecked) private var stored: Range<Int64> = 0..<0
    private var saved: Range<Int64> = 0..<0
    @safe @exclusivity(unchecked) private var open = JoinBlock()
    @safe @exclusivity(unchecked) private var index = JoinIndex()
    /// When each unmatched record expires. It may have outdated elements too.
    @safe @exclusivity(unchecked) private var unmatched = MinHeap<Timed>()
    /// When the last record of the oldest block expires; `.max` without a block.
    @safe @exclusivity(unchecked) private var oldestExpiry = Int64.max
    /// The stored block that was read last.
    @safe @exclusivity(unchecked) private var recent: (number: Int64, contents: Bytes) = (
        -1, .empty
    )
    @safe @exclusivity(unchecked) private var found: [Int] = []

    @safe @exclusivity(unchecked) private var savepoint = (record: 0, block: Int64(0), bytes: 0)
    /// The block that was open at the savepoint, if it has been stored since.
    private var storedSinceSavepoint = Bytes.empty
    @safe @exclusivity(unchecked) private var matchedSinceSavepoint: [Int] = []

    init(_ name: String, _ rules: Rules, indexBytes: Int, in state: PartitionState) throws {
        keys = StateKey(name: name)
        self.rules = rules
        self.state = state
        // It stays below a power of two, at which the index would double.
        let slots = max(indexBytes / JoinIndex.recordBytes, 1)
        capacity = (1 << (Int.bitWidth - 1 - slots.leadingZeroBitCount)) * 7 / 8
        guard var reader = try state.get(keys(.joinBlocks)).map({ ByteReader($0) }) else { return }
        let first = try reader.readInt64().asEventTime
        stored = first..<max(try reader.readInt64().asEventTime, first)
        saved = stored
        for number in stored { try load(number) }
        findOldestExpiry()
    }

    var isEmpty: Bool { stored.isEmpty && open.count == 0 }

    // MARK: In a call

    /// Visits the records of one key, side and bucket that have a time in `times`, oldest first. They count as
    /// matched from then on.
    ///
    /// - Parameter hash: the key's `tableHash`.
    @inline(__always) func match(
        _ key: Bytes, hash: UInt64, side: Int, bucket: Int64, times: (first: Int64, last: Int64),
        _ visit: (_ time: Int64, _ value: Bytes?) throws -> Void
    ) throws {
        index.collect(
            Self.hash(hash, side: side, bucket: bucket), from: times.first, through: times.last,
            into: &found)
        if !found.isEmpty { try visitFound(key, side: side, bucket: bucket, visit) }
    }

    @inline(never) private func visitFound(
        _ key: Bytes, side: Int, bucket: Int64,
        _ visit: (_ time: Int64, _ value: Bytes?) throws -> Void
    ) throws {
        while !found.isEmpty {
            let number = found.removeLast()
            let other = try record(number)
            guard other.key == key, other.side == side, rules.bucket(of: other.time) == bucket
            else { continue }
            if other.isUnmatched {
                matchedSinceSavepoint.append(number)
                markAsMatched(number)
            }
            try visit(other.time, other.value)
        }
    }

    func append(_ record: JoinBlock.Record, hash: UInt64) {
        makeRoom(for: record.size)
        note(record, hash: hash, in: stored.upperBound, at: open.count)
        if stored.isEmpty {
            oldestExpiry = max(open.count == 0 ? 0 : oldestExpiry, record.time + rules.lifetime)
        }
        open.append(record)
    }

    func takeSavepoint() {
        savepoint = (index.numbers.upperBound, stored.upperBound, open.count)
        if !matchedSinceSavepoint.isEmpty { matchedSinceSavepoint = [] }
    }

    /// The state undoes the storing of blocks itself.
    func undo() {
        for number in matchedSinceSavepoint { index[number].isUnmatched = true }
        while index.numbers.upperBound > savepoint.record { index.removeLast() }
        let contents = stored.upperBound == savepoint.block ? open.contents : storedSinceSavepoint
        open = JoinBlock(contents.slice(0..<savepoint.bytes))
        stored = stored.lowerBound..<savepoint.block
        recent = (-1, .empty)
        found = []
        findOldestExpiry()
    }

    /// Nothing is due before this time.
    var earliestTime: Int64 {
        index.numbers.count > capacity ? .min : min(unmatched.min?.time ?? .max, oldestExpiry)
    }

    // MARK: Between calls

    var nextTime: Int64 {
        let next = firstUnmatched?.time ?? .max
        return spillsAll ? .min : min(next, earliestTime)
    }

    /// The unmatched record that expires first, and when it does.
    var firstUnmatched: Timed? {
        while let first = unmatched.min {
            if index.numbers.contains(first.number), expiry(ofUnmatched: first.number) == first {
                return first
            }
            unmatched.removeMin()
        }
        return nil
    }

    /// Whether a record is unmatched, here or among those that the join stores by key.
    func hasUnmatched() throws -> Bool {
        try firstUnmatched != nil || state.get(keys(.joinUnmatched)) != nil
    }

    func record(_ number: Int) throws -> JoinBlock.Record {
        let entry = index[number]
        var reader = ByteReader(try contents(of: block(of: entry)))
        try reader.skip(Int(entry.position))
        guard case .record(var record) = try JoinBlock.Item(from: &reader) else { throw damage }
        record.isUnmatched = entry.isUnmatched
        return record
    }

    /// Notes that the record has had a result.
    func markAsMatched(_ number: Int) {
        makeRoom(for: JoinBlock.markSize)
        open.appendMatch(distance: index.numbers.upperBound - number)
        index[number].isUnmatched = false
    }

    /// Deletes the oldest block, and gives `spill` those of its records that have not expired by `now`.
    ///
    /// - Precondition: it is not empty, and no unmatched record has expired.
    func removeOldest(at now: Int64, spill: (JoinBlock.Record) throws -> Void) throws {
        if stored.isEmpty { storeOpenBlock() }
        let numbers = oldestRecords
        for number in numbers where index[number].time + rules.lifetime > now {
            try spill(try record(number))
        }
        state.removeExisting(keys(.joinBlock, stored.removeFirst()))
        index.removeFirst(numbers.count)
        findOldestExpiry()
        if isEmpty { spillsAll = false }
        guard unmatched.count > 2 * index.numbers.count else { return }
        unmatched = MinHeap()
        for expiry in index.numbers.compactMap(expiry) { unmatched.insert(expiry) }
    }

    /// Puts its changes into the state.
    func save() throws {
        if open.count > 0 { storeOpenBlock() }
        storedSinceSavepoint = .empty
        recent = (-1, .empty)
        if stored == saved { return }
        try state.set(keys(.joinBlocks), to: Bytes(numbers: stored.lowerBound, stored.upperBound))
        saved = stored
    }

    // MARK: Blocks and their index

    private var damage: EventLogError {
        EventLogError(.decodingFailed, "the state of a join is damaged")
    }

    private static func hash(_ keyHash: UInt64, side: Int, bucket: Int64) -> UInt32 {
        UInt32(truncatingIfNeeded: keyHash.mixed(with: UInt64(bucket) << 1 | UInt64(side)))
    }

    private func block(of entry: JoinIndex.Entry) -> Int64 {
        stored.lowerBound + Int64(entry.block &- UInt32(truncatingIfNeeded: stored.lowerBound))
    }

    private func expiry(ofUnmatched number: Int) -> Timed? {
        let entry = index[number]
        return entry.isUnmatched ? Timed(time: entry.time + rules.lifetime, number: number) : nil
    }

    private var oldestRecords: Range<Int> {
        index.numbers.prefix { block(of: index[$0]) == stored.lowerBound }
    }

    private func findOldestExpiry() {
        oldestExpiry =
            isEmpty ? .max : oldestRecords.reduce(0) { max($0, index[$1].time + rules.lifetime) }
    }

    private func contents(of number: Int64) throws -> Bytes {
        if number == stored.upperBound { return open.contents }
        if number != recent.number {
            guard let contents = try state.peek(keys(.joinBlock, number)) else { throw damage }
            recent = (number, contents)
        }
        return recent.contents
    }

    private func makeRoom(for size: Int) {
        if open.count > 0, open.count + size > min(Self.blockBytes, state.limit / 2) {
            storeOpenBlock()
        }
    }

    private func storeOpenBlock() {
        let contents = open.contents.detached
        if stored.upperBound == savepoint.block { storedSinceSavepoint = contents }
        state.insertUnchecked(keys(.joinBlock, stored.upperBound), contents)
        stored = stored.lowerBound..<stored.upperBound + 1
        open = JoinBlock()
    }

    private func note(_ record: JoinBlock.Record, hash: UInt64, in block: Int64, at position: Int) {
        var entry = JoinIndex.Entry()
        entry.time = record.time
        entry.hash = Self.hash(hash, side: record.side, bucket: rules.bucket(of: record.time))
        entry.block = UInt32(truncatingIfNeeded: block)
        entry.position = UInt16(clamping: position)
        entry.isUnmatched = record.isUnmatched
        index.append(entry)
        if let expiry = expiry(ofUnmatched: index.numbers.upperBound - 1) {
            unmatched.insert(expiry)
        }
    }

    private func load(_ block: Int64) throws {
        var reader = ByteReader(try contents(of: block))
        while reader.remaining > 0 {
            let position = reader.position
            switch try JoinBlock.Item(from: &reader) {
            case .record(let record):
                note(record, hash: record.key.tableHash, in: block, at: position)
            case .matched(let distance) where distance <= index.numbers.count:
                index[index.numbers.upperBound - distance].isUnmatched = false
            case .matched: continue
            }
        }
    }
}
