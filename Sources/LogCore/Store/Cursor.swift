internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// A named reader's progress: in each partition, the offset of the record that it wants next. It is
/// kept on disk, and survives crashes of the process and the machine.
///
///     let billing = orders.follow(try store.cursor(named: "billing"))
///     for try await record in billing {
///         try await charge(record)
///         try await billing.commit()
///     }
///
/// A commit is on disk when it returns, and the records before it too. After a crash `follow` goes on
/// after the last commit. So each record is handled at least once, and twice only if it was handled
/// after the last commit. A commit of every hundredth record costs a hundredth of the syncs, and up to
/// a hundred records are handled again.
///
/// `CursorStream.commit` moves the cursor past all that a loop was given. The methods here move it by
/// hand, for those who handle records in another way than one after another.
///
/// A cursor has positions in any number of topics; a topic's deletion deletes those in it. Two readers
/// of one name share one progress and each get all records: give each its own name, or its own
/// partitions. A topic of another store is an `unknownTopic`.
public struct Cursor: Sendable {
    /// What it was asked for by: its progress is found under this name.
    public let name: String
    let store: LogStore

    // MARK: Positions

    /// The offset of the record wanted next; nil where nothing was committed yet.
    ///
    /// It may lie below the partition's start, when retention was faster: reading there throws
    /// `offsetOutOfRange` rather than to pass over records in silence, and `reset` goes on. A cursor
    /// that has passed every deleted record moves up with the start.
    public func position(of partition: LogPartition) throws -> Int64? {
        try position(of: partition.core)
    }

    /// How many offsets lie between the cursor and the topic's end: the records still to be
    /// handled, and gaps that compaction left. Where nothing was committed, all of the partition.
    public func lag(in topic: Topic) throws -> Int64 {
        var lag: Int64 = 0
        for partition in topic.partitions { lag += try self.lag(in: partition) }
        return lag
    }

    /// The same in one partition.
    public func lag(in partition: LogPartition) throws -> Int64 {
        let start = try partition.startOffset
        let position = max(try self.position(of: partition) ?? start, start)
        let lag = try partition.offsetGaps.count(
            from: Offset(position), to: Offset(try partition.endOffset))
        // The end of a transaction takes an offset, too, and is no record.
        guard lag > 0, try partition.core.hasRecords(from: position) else { return 0 }
        return lag
    }

    // MARK: Moving

    /// Says that `records` have been handled, and with them all before them in their partitions: the
    /// last record in each partition counts. Other partitions keep their positions. After a crash
    /// either all partitions have moved or none.
    ///
    /// A cursor only moves forward here: a commit below its position changes nothing.
    ///
    /// - Throws: `tooManyCursors`, `storageFull`, `offline`; `offsetOutOfRange` or
    ///   `partitionOutOfRange`, when the topic does not have such a record; `incomplete` if the cursor
    ///   has moved, and that is not on disk yet.
    public func commit(after records: [LogRecord], in topic: Topic) throws {
        try commit(Self.offsets(after: records), in: topic)
    }

    /// By partition, the offset after the last of `records` there.
    static func offsets(after records: [LogRecord]) -> [Int: Int64] {
        var offsets: [Int: Int64] = [:]
        for record in records {
            // There is no record at the last offset of all, and so no offset after it.
            let next = record.offset == .max ? .max : record.offset + 1
            offsets[record.partition] = max(offsets[record.partition] ?? 0, next)
        }
        return offsets
    }

    /// Moves the cursor forward to an offset in each of some partitions, in one step.
    package func commit(_ offsets: [Int: Int64], in topic: Topic) throws {
        let positions = try offsets.sorted { $0.key < $1.key }.map { index, offset in
            (try topic.partition(index), offset)
        }
        try commit(positions, movingBack: false)
    }

    /// Says that the record at `offset` in `partition` is wanted next.
    public func commit(
        _ offset: Int64, in partition: LogPartition
    ) throws {
        try commit([(partition, offset)], movingBack: false)
    }

    /// Moves the cursor in a partition to any position, also back.
    public func reset(
        to position: ReadPosition, in partition: LogPartition
    ) throws {
        try commit([(partition, partition.offset(of: position))], movingBack: true)
    }

    /// Moves the cursor in all partitions of a topic, in one step.
    ///
    /// - Throws: also `appendTooLarge`, for more than some 7,000 partitions.
    public func reset(to position: ReadPosition, in topic: Topic) throws {
        var positions: [(LogPartition, Int64)] = []
        for partition in topic.partitions {
            positions.append((partition, try partition.offset(of: position)))
        }
        try commit(positions, movingBack: true)
    }

    /// Forgets all positions of the cursor. A crash meanwhile may leave some of them.
    public func delete() throws {
        try store.readyCursors(forCommit: false)
        try store.cursors.drop { $0.cursor == name }
    }

    // MARK: Inside

    private func commit(
        _ positions: [(LogPartition, Int64)], movingBack: Bool
    ) throws {
        try move(to: positions.map { ($0.core, $1) }, movingBack: movingBack)
    }

    /// Stores the positions in one step.
    func move(to positions: [SyncTarget], movingBack: Bool) throws(LogStoreError) {
        var offsets: [CursorTable.Key: Int64] = [:]
        for (partition, offset) in positions {
            try requireSameStore(partition)
            try partition.check(offset)
            offsets[key(partition)] = try partition.skippingDeletedGap(from: offset)
        }
        try store.readyCursors(forCommit: true)
        // No position may be above records that a power cut can take away.
        try PartitionCore.synchronize(positions)
        try store.commitCursors(offsets, movingBack: movingBack)
    }

    func key(_ partition: PartitionCore) -> CursorTable.Key {
        CursorTable.Key(
            cursor: name, topic: partition.topic, topicID: partition.log.topicID,
            partition: partition.index)
    }

    private func requireSameStore(_ partition: PartitionCore) throws(LogStoreError) {
        guard partition.transactions === store.transactions else {
            throw .unknownTopic(partition.topic)
        }
    }

    private func position(of partition: PartitionCore) throws(LogStoreError) -> Int64? {
        try requireSameStore(partition)
        try store.readyCursors(forCommit: false)
        return store.cursors.position(key(partition))
    }

    /// Where reading goes on; nil where nothing was committed yet.
    func resumeOffset(in partition: PartitionCore) throws(LogStoreError) -> Int64? {
        guard let position = try position(of: partition) else { return nil }
        // A broker or an earlier release has deleted the marker without moving the cursor.
        guard try position == partition.startOffset - 1,
            try store.cursors.hasMarker(at: position, in: partition)
        else { return position }
        return position + 1
    }
}

extension LogStore {
    /// The names of all cursors that have a position anywhere.
    public func cursorNames() throws -> [String] {
        try readyCursors(forCommit: false)
        return cursors.cursorNames
    }

    /// Reads the cursors' log, unless that has been done; makes it, when there is none and a commit
    /// is coming.
    func readyCursors(forCommit: Bool) throws(LogStoreError) {
        if forCommit { try requireWritable() }
        if cursors.isReady(forCommit: forCommit) { return try withState { _ in } }
        try changes.withLock { (_) throws(LogStoreError) in
            try loadCursors(forCommit: forCommit)
        }
    }

    /// - Precondition: `changes` is held.
    private func loadCursors(forCommit: Bool) throws(LogStoreError) {
        let name = CursorTable.topicName
        var (topic, live) = try withState { state in
            (state.topics[name], Set(state.topics.values.map(\.id)))
        }
        if topic == nil, forCommit {
            topic = try reserve.spend(.half) { () throws(LogStoreError) in
                try create(name, partitions: 1, CursorTable.settings)
            }
        }
        try cursors.load(topic?.partition(0), live: live)
    }

    /// Drops all positions in a topic that is deleted.
    ///
    /// - Precondition: `changes` is held, and the topic is no longer in the state.
    func dropPositions(in topic: TopicCatalog.Line) throws(LogStoreError) {
        try loadCursors(forCommit: false)
        // The name besides: topics that were found without an id have one id.
        try cursors.drop { $0.topicID == topic.id && $0.topic == topic.name }
    }
}
