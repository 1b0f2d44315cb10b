internal import ApusLogEngine
internal import ApusPrimitives

/// The positions of all cursors of a store, and the log that they are kept in.
///
/// The topic `__cursors` has one partition and is compacted. A record a position: its key is
/// `cursor/topic/topic id/partition`, its value the offset as digits, or nil when it was dropped.
/// The log is read once, when a cursor is first used; from then on memory has the positions.
///
/// Transactions move cursors, too, and their decisions are kept here: `StoreTransactions` says how. A
/// record without a cursor's name says where the records of the last transaction in a partition end.
/// A negative partition makes a record a *note*:
///
/// | partition | it says |
/// |---|---|
/// | -1 | the cursor has begun in the topic (`Cursor.begin`) |
/// | -2 | its positions in the topic were committed with a job's state |
/// | -3 - n | partition n has lost records below this offset: without a cursor's name any, with one some that it had not read |
///
/// Bound: `limit` positions; beyond it a commit is refused.
final class CursorTable: Sendable {
    struct Key: Hashable, Sendable {
        let cursor: String
        let topic: String
        let topicID: TopicID
        let partition: Int
    }

    static let topicName = "__cursors"
    static let limit = 100_000
    /// Says which positions a cluster has adopted. See `StoredCursors`.
    static let adoptionFileName = "apus-groups"

    /// Small segments: what is compacted away is soon gone.
    static var settings: TopicSettings {
        var settings = TopicSettings.compacted
        settings.segmentBytes = 4 << 20
        return settings
    }

    fileprivate struct State: Sendable {
        var isLoaded = false
        /// nil until a position is first committed.
        var log: PartitionCore?
        var positions: [Key: Int64] = [:]
    }

    private let state = Guarded(State(), rank: .cursors)
    private let transactions: TransactionGate

    init(_ transactions: TransactionGate) { self.transactions = transactions }

    // MARK: Loading

    /// Whether positions can be read, and with `forCommit` written, without loading them first.
    func isReady(forCommit: Bool) -> Bool {
        state.withLock { $0.isLoaded && (!forCommit || $0.log != nil) }
    }

    /// Reads what `log` says. Positions in topics that are not in `live` are dropped from it: a crash
    /// came between the deletion of the topic and that of its positions.
    func load(_ log: PartitionCore?, live: Set<TopicID>) throws(LogStoreError) {
        // Not under the lock, because reading takes the lock for markers. The store's `changes` keeps
        // other loads out, and nothing writes to the log before this has ended.
        var positions: [Key: Int64] = [:]
        if let log, !state.withLock({ $0.isLoaded }) { positions = try Self.positions(in: log) }
        state.withLock { [positions] state in
            state.log = log ?? state.log
            if state.isLoaded { return }
            state.positions = positions
            let stale = state.positions.keys.filter { !live.contains($0.topicID) }
            // They are never used, so a log that takes no write must not keep the others from being read.
            _ = try? Self.drop(stale, &state)
            for key in stale { state.positions[key] = nil }
            state.isLoaded = true
        }
    }

    /// What `log` says, by its records that count.
    static func positions(in log: PartitionCore) throws(LogStoreError) -> [Key: Int64] {
        var positions: [Key: Int64] = [:]
        try forEachChange(in: log, from: .earliest) { key, offset, _ in
            positions[key] = offset
            return positions.count
        }
        return positions
    }

    /// Calls `apply` with each change that counts: the position, its offset or nil, and when it changed.
    /// `apply` returns how many positions it holds, which must stay within `limit`.
    static func forEachChange(
        in log: PartitionCore, from start: ReadPosition, _ apply: (Key, Int64?, Timestamp) -> Int
    ) throws(LogStoreError) {
        var puller = RecordPuller([log], from: .position(start), stopsAtEnd: true)
        while true {
            let records = try puller.pull()
            if records.isEmpty { return }
            var count = 0
            for record in records {
                guard let (key, offset) = change(in: record) else { continue }
                count = apply(key, offset, Timestamp(record.timestamp))
            }
            guard count <= limit else { throw .tooManyCursors(limit: limit) }
        }
    }

    /// What the transaction says that begins at `start` and has not ended.
    static func positions(
        in log: PartitionCore, from start: Int64
    ) throws(LogStoreError) -> [Key: Int64] {
        var positions: [Key: Int64] = [:]
        let decision = try log.read(from: start, maxBytes: .max, isCommitted: false)
        for (key, offset) in decision.records.compactMap(change(in:)) { positions[key] = offset }
        return positions
    }

    /// nil for a record that no store has written.
    static func change(in record: LogRecord) -> (Key, Int64?)? {
        guard let key = record.key?.string.flatMap(Key.init(text:)) else { return nil }
        return (key, record.value?.string.flatMap { Int64($0) })
    }

    // MARK: Using

    func position(_ key: Key) -> Int64? { state.withLock { $0.positions[key] } }

    /// Runs `body` while no position changes.
    func withPositions(_ body: ([Key: Int64]) -> Void) { state.withLock { body($0.positions) } }

    /// All positions. They are on disk when this returns.
    func durablePositions() throws(LogStoreError) -> [Key: Int64] {
        let (positions, log) = state.withLock { ($0.positions, $0.log) }
        if let log { try log.synchronize(upTo: try log.endOffset) }
        return positions
    }

    var cursorNames: [String] {
        state.withLock { Set($0.positions.keys.filter { !$0.isEnd }.map(\.cursor)) }.sorted()
    }

    /// Writes positions down, all or none; on disk when this returns.
    ///
    /// - Parameter movingBack: also those that lie below the present one, which otherwise stays.
    func commit(_ positions: [Key: Int64], movingBack: Bool) throws(LogStoreError) {
        let target = try change { (state) throws(LogStoreError) in
            let moved = try state.moved(positions, movingBack: movingBack)
            return try Self.append(moved.mapValues { .some($0) }, &state)
        }
        // Also when nothing moved: whoever moved it may still be waiting for the disk.
        try Self.synchronize(target)
    }

    /// Moves the cursors that rest in `gap` to its end; on disk when this returns.
    func advance(over gap: Range<Int64>, in partition: PartitionCore) throws(LogStoreError) {
        let place = Key(endIn: partition)
        func resting(_ state: State) -> [Key: Int64] {
            state.positions.filter { key, offset in
                gap.contains(offset) && !key.isEnd && key.partition == place.partition
                    && key.topicID == place.topicID && key.topic == place.topic
            }
        }
        if gap.isEmpty || state.withLock({ resting($0).isEmpty }) { return }
        try partition.synchronize(upTo: gap.upperBound)
        let target = try change { (state) throws(LogStoreError) in
            try Self.append(resting(state).mapValues { _ in .some(gap.upperBound) }, &state)
        }
        try Self.synchronize(target)
    }

    /// Whether the log still says that a transaction's marker was at `offset`. Reads all of the log.
    func hasMarker(at offset: Int64, in partition: PartitionCore) throws(LogStoreError) -> Bool {
        guard let log = state.withLock({ $0.log }) else { return false }
        let place = Key(endIn: partition)
        var isFound = false
        try Self.forEachChange(in: log, from: .earliest) { key, end, _ in
            if end == offset, key == place { isFound = true }
            return 0
        }
        return isFound
    }

    /// Drops the positions that `isDropped` names; on disk when this returns.
    func drop(where isDropped: (Key) -> Bool) throws(LogStoreError) {
        let target = try change { (state) throws(LogStoreError) in
            try Self.drop(state.positions.keys.filter(isDropped), &state)
        }
        try Self.synchronize(target)
    }

    private static func synchronize(_ target: SyncTarget?) throws(LogStoreError) {
        guard let target else { return }
        try finishingChange { () throws(LogStoreError) in try PartitionCore.synchronize([target]) }
    }

    /// Changes positions while no transaction does.
    private func change(
        _ body: (inout State) throws(LogStoreError) -> SyncTarget?
    ) throws(LogStoreError) -> SyncTarget? {
        try transactions.between { () throws(LogStoreError) in
            try state.withLock { (state) throws(LogStoreError) in try body(&state) }
        }
    }

    private static func drop(
        _ keys: [Key], _ state: inout State
    ) throws(LogStoreError) -> SyncTarget? {
        var rest = keys[...]
        var target: SyncTarget?
        // In several appends, for one may not have room for all. A crash in between leaves some, which
        // belong to no topic and are dropped when the table is next read.
        repeat {
            let some = rest.prefix(dropsAtOnce)
            rest = rest.dropFirst(dropsAtOnce)
            do throws(LogStoreError) {
                target = try append(
                    Dictionary(uniqueKeysWithValues: some.map { ($0, nil) }), &state)
            } catch {
                throw target == nil ? error : error.afterChange()
            }
        } while !rest.isEmpty
        return target
    }

    private static let dropsAtOnce = 1000

    /// One append, so that a crash leaves all of it or nothing. Returns what has to be on the disk
    /// for it, and all before it, to be; nil without a log.
    private static func append(
        _ positions: [Key: Int64?], _ state: inout State
    ) throws(LogStoreError) -> SyncTarget? {
        guard let log = state.log else { return nil }
        if positions.isEmpty { return (log, try log.endOffset) }
        let batch = try log.batch(records(positions), settings)
        // A commit may let retention make room.
        let end = try log.transactions.reserve.spend(.half) { () throws(LogStoreError) in
            try log.write(batch).upperBound
        }
        for (key, offset) in positions { state.positions[key] = offset }
        return (log, end)
    }

    private static func records(_ positions: [Key: Int64?]) -> [NewRecord] {
        positions.map { ($0.key.text, $0.value) }.sorted { $0.0 < $1.0 }.map { text, offset in
            NewRecord(offset.map { RecordBytes(String($0)) }, key: RecordBytes(text))
        }
    }
}

extension CursorTable.State {
    /// Those of `positions` that are a change.
    fileprivate func moved(
        _ positions: [CursorTable.Key: Int64], movingBack: Bool
    ) throws(LogStoreError) -> [CursorTable.Key: Int64] {
        let moved = positions.filter { key, offset in
            guard let present = self.positions[key] else { return true }
            return movingBack ? offset != present : offset > present
        }
        let added = moved.keys.count { self.positions[$0] == nil }
        guard self.positions.count + added <= CursorTable.limit else {
            throw .tooManyCursors(limit: CursorTable.limit)
        }
        return moved
    }
}

// MARK: In transactions

extension CursorTable {
    /// Positions that count when the transaction has ended which they were written in.
    struct Decision: Sendable {
        fileprivate let positions: [Key: Int64]
        let log: PartitionCore
        /// Where it ends in the log.
        let end: Int64
    }

    /// Writes positions down within a transaction. Those that would move back are left out.
    ///
    /// - Precondition: `StoreTransactions` keeps others from changing any until `apply`.
    func decide(_ positions: [Key: Int64]) throws(LogStoreError) -> Decision {
        try state.withLock { (state) throws(LogStoreError) in
            guard let log = state.log else { throw .unknownTopic(Self.topicName) }
            let moved = try state.moved(positions, movingBack: false)
            if moved.isEmpty { return Decision(positions: [:], log: log, end: try log.endOffset) }
            let records = Self.records(moved.mapValues { .some($0) })
            let batch = try log.batch(records, Self.settings, isTransactional: true)
            return Decision(positions: moved, log: log, end: try log.write(batch).upperBound)
        }
    }

    func apply(_ decision: Decision) {
        state.withLock { state in
            for (key, offset) in decision.positions { state.positions[key] = offset }
        }
    }
}

extension CursorTable.Key {
    /// Where the records of the last transaction in the partition end.
    init(endIn partition: PartitionCore) {
        self.init(
            cursor: "", topic: partition.topic, topicID: partition.log.topicID,
            partition: partition.index)
    }

    /// The note that a cursor has begun in all partitions that the topic had then. It names no partition.
    init(startOf cursor: String, inTopicOf partition: PartitionCore) {
        self.init(
            cursor: cursor, topic: partition.topic, topicID: partition.log.topicID, partition: -1)
    }

    /// The note that this cursor's positions in the topic were committed with a job's state.
    var stateNote: Self { Self(cursor: cursor, topic: topic, topicID: topicID, partition: -2) }

    /// The note that this partition has lost records.
    var lossNote: Self {
        Self(cursor: cursor, topic: topic, topicID: topicID, partition: -3 - partition)
    }

    /// Whether it is of a partition, and not of a cursor.
    var isEnd: Bool { cursor.isEmpty }

    /// None of the parts has a slash in it.
    var text: String { "\(cursor)/\(topic)/\(topicID)/\(partition)" }

    init?(text: String) {
        let parts = text.split(separator: "/", omittingEmptySubsequences: false)
        guard parts.count == 4, let id = TopicID(parts[2]), let partition = Int(parts[3]) else {
            return nil
        }
        self.init(
            cursor: String(parts[0]), topic: String(parts[1]), topicID: id, partition: partition)
    }
}

// MARK: On a full disk

extension CursorTable {
    /// No position's record is smaller.
    private static let leastRecordBytes = 32

    /// Writes all positions to a new segment, and deletes the older ones. Unlike compaction, that needs no
    /// room for the markers of earlier transactions. It does nothing if it would free little, or if the
    /// reserve is too small.
    ///
    /// The old segments go only once the copy is on disk. If a crash leaves both, they say the same.
    func rewriteLog() throws(LogStoreError) {
        let reserve = transactions.reserve
        let (log, count) = state.withLock { ($0.log, $0.positions.count) }
        guard let log, count * Self.leastRecordBytes <= reserve.spareBytes else { return }
        let copy = try transactions.between { () throws(LogStoreError) -> Range<Int64>? in
            let batch = try Self.copyOfPositions(in: log)
            let size = try log.calling { () throws(LogError) in try log.log.sizeInBytes }
            guard let batch, batch.count <= min(reserve.spareBytes, size / 2) else { return nil }
            return try reserve.spend(.all) { () throws(LogStoreError) in
                try log.calling { () throws(LogError) in try log.log.roll(now: log.clock.wall()) }
                let offsets = try log.write(batch)
                try log.calling { () throws(LogError) in
                    try log.log.commit(upTo: Offset(offsets.upperBound))
                }
                return offsets
            }
        }
        guard let copy else { return }
        try log.deleteRecords(before: copy.lowerBound)
        _ = try log.calling { () throws(LogError) in
            try log.log.applyRetention(now: ClusterTime(soleClock: log.clock.wall()))
        }
    }

    /// One batch with the newest record of each position; nil if there are none. The records keep their
    /// times, by which a broker decides which positions to adopt.
    private static func copyOfPositions(in log: PartitionCore) throws(LogStoreError) -> Bytes? {
        var newest: [Key: NewRecord] = [:]
        try forEachChange(in: log, from: .earliest) { key, offset, time in
            newest[key] = offset.map {
                NewRecord(
                    RecordBytes(String($0)), key: RecordBytes(key.text), timestamp: time.rawValue)
            }
            return newest.count
        }
        let records = newest.map { ($0.key.text, $0.value) }.sorted { $0.0 < $1.0 }.map(\.1)
        return records.isEmpty ? nil : try log.batch(records, settings)
    }
}
