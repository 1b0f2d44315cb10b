/// A named stream of records in one or several partitions. A handle: cheap to copy, usable from any
/// thread or task.
///
///     let orders = try store.openTopic("orders", partitions: 4)
///     try orders.append("created", key: "order-17")
///
/// Records of one key go to one partition, and a partition keeps the order of its records. Between
/// partitions there is no order: a stream that needs one has one partition.
///
/// What uses the disk has two forms of one name: in an async function `await` calls the one that
/// works on the store's own threads, elsewhere the call blocks. An async call runs to its end also
/// when its task is cancelled.
public struct Topic: Sendable {
    /// The store that it belongs to.
    public let store: LogStore
    let core: TopicCore

    /// Its name, by which `LogStore.topic(_:)` finds it.
    public var name: String { core.name }
    /// How many partitions it has. Only `addPartitions` changes that.
    public var partitionCount: Int { core.partitionCount }
    /// How it keeps its records. `update` changes them.
    public var settings: TopicSettings { core.settings }

    // MARK: Partitions

    /// All partitions, by number. One whose directory is lost is among them, and throws `damaged`. Only those that a broker
    /// kept in another log directory are left out.
    public var partitions: [LogPartition] {
        core.present.map { LogPartition(topic: self, core: $0) }
    }

    /// Partition number `index`, from 0.
    ///
    /// - Throws: `partitionOutOfRange`; `damaged` when its directory is missing.
    public func partition(_ index: Int) throws -> LogPartition {
        LogPartition(topic: self, core: try core.partition(index))
    }

    /// The partition that records with `key` go to: the one that Kafka's clients choose
    /// (murmur2 of the key).
    public func partition(forKey key: RecordBytes) throws -> LogPartition {
        try partition(core.defaultPartition(of: key))
    }

    // MARK: Appending

    /// Appends one record: to the partition of its key, or, without one, to each in turn.
    ///
    ///     try orders.append("created", key: "order-17")
    ///
    /// On return readers see it; `durability` says what else is promised.
    ///
    /// - Parameters:
    ///   - value: nil deletes the key in a compacted topic.
    ///   - timestamp: milliseconds since 1970-01-01 UTC; nil for now.
    ///   - durability: nil for the topic's own.
    /// - Throws: as `append(_:durability:)`.
    @discardableResult
    public func append(
        _ value: RecordBytes?, key: RecordBytes? = nil, headers: [LogHeader] = [],
        timestamp: Int64? = nil, durability: Durability? = nil
    ) throws -> Appended {
        try append(
            NewRecord(value, key: key, headers: headers, timestamp: timestamp),
            durability: durability)
    }

    /// Appends one record: to the partition of its key, or, without one, to each in turn.
    ///
    /// - Throws: `recordTooLarge`, `keyRequired`, `storageFull`: nothing was appended. With
    ///   `synced`, `offline` when the sync failed: whether the record is there shows when the
    ///   directory is opened again; `incomplete` when it is there and could not be synced.
    @discardableResult
    public func append(
        _ record: NewRecord, durability: Durability? = nil
    ) throws -> Appended {
        let settings = core.settings
        let appended = try core.append(record, settings)
        if (durability ?? settings.durability) == .synced {
            try core.synchronize([appended])
        }
        return appended
    }

    /// Appends many records, each to the partition of its key; those without one go together to one
    /// partition, the next call's to the next.
    ///
    /// Within a partition they keep their order and are one batch: all of them are there or none, also
    /// after a crash, and no other record comes between. So they must fit in one batch
    /// (`TopicSettings.maximumBatchBytes`), unless `splitBatchBytes` is set. Partitions are written one
    /// after another, by number, and none is written unless the disk has room for all. If one fails all
    /// the same, what was written to those before it stays, and the error is `incomplete`, which names them.
    ///
    /// - Parameters:
    ///   - durability: nil for the topic's own.
    ///   - partitioner: chooses a record's partition instead, given their number.
    /// - Returns: one value for each partition that got records, by number.
    /// - Throws: `recordTooLarge`, `appendTooLarge`, `keyRequired`, `storageFull`, and
    ///   `partitionOutOfRange` for a partitioner that returns a partition which is not there: nothing
    ///   was appended. `incomplete`, `offline`.
    @discardableResult
    public func append(
        _ records: [NewRecord], durability: Durability? = nil,
        partitioner: ((_ record: NewRecord, _ partitions: Int) -> Int)? = nil
    ) throws -> [Appended] {
        let appended = try core.append(records, by: partitioner)
        if core.isSynced(durability) { try core.synchronize(appended) }
        return appended
    }

    // MARK: Reading

    /// The records from `position` up to the present end, for a thread that may block.
    public func reader(from position: ReadPosition = .earliest) -> LogReader {
        LogReader(puller(.position(position), stopsAtEnd: false))
    }

    /// Lends each record from `position` up to the present end: the quickest way to read. Partitions
    /// take turns. Blocks on the disk. `visit` runs on this thread, and may use the store.
    ///
    /// - Throws: what `visit` throws, which ends the reading, and what `LogReader.next` throws.
    public func forEachRecord(from position: ReadPosition = .earliest, _ visit: LentRecord.Visitor)
        throws
    {
        try puller(.position(position), stopsAtEnd: true).lend(visit)
    }

    /// The records from `position` up to the end as it is when the first is asked for. All of them, or
    /// a throw.
    public func records(from position: ReadPosition = .earliest) -> RecordStream {
        stream(.position(position), stopsAtEnd: true)
    }

    /// The records from `position` on, and then each new one, for ever. `.latest` is the end at the
    /// time of this call.
    public func follow(from position: ReadPosition = .latest) -> RecordStream {
        stream(.position(position), stopsAtEnd: false)
    }

    /// The records that `cursor` has not passed, and then each new one, for ever. The cursor moves when
    /// `CursorStream.commit` says that they have been handled.
    ///
    ///     let billing = orders.follow(try store.cursor(named: "billing"))
    ///     for try await record in billing {
    ///         try await charge(record)
    ///         try await billing.commit()
    ///     }
    ///
    /// - Parameter position: where a cursor without a position begins. `.latest` and `.time` are stored
    ///   as its positions when the first record is asked for, so that a restart skips nothing.
    public func follow(
        _ cursor: Cursor, startingAt position: ReadPosition = .earliest
    ) -> CursorStream {
        CursorStream(
            cursor, in: self, stream(cursor.start(otherwise: position), stopsAtEnd: false))
    }

    /// The records that `cursor` has not passed, up to the end as it is when the first is asked for.
    public func records(
        _ cursor: Cursor, startingAt position: ReadPosition = .earliest
    ) -> CursorStream {
        CursorStream(
            cursor, in: self, stream(cursor.start(otherwise: position), stopsAtEnd: true))
    }

    private func puller(_ start: RecordPuller.Start, stopsAtEnd: Bool) -> RecordPuller {
        RecordPuller(core, from: start, stopsAtEnd: stopsAtEnd)
    }

    private func stream(_ start: RecordPuller.Start, stopsAtEnd: Bool) -> RecordStream {
        RecordStream(puller: puller(start, stopsAtEnd: stopsAtEnd), disk: store.disk)
    }

    // MARK: By key

    /// The newest value of `key`; nil when there is none, or the key was deleted (its newest record
    /// has no value).
    ///
    /// Looks in the partition that the key goes to by default. Works for any topic; a compacted one
    /// keeps the newest record of each key for ever.
    ///
    /// The first call reads the partition once, to make an index of 32 bytes a key in memory; later
    /// ones read what was appended since, and one batch. Beyond a million keys in a partition there
    /// is no index and each call reads all of it.
    public func newestValue(forKey key: RecordBytes) throws -> RecordBytes? {
        try partition(forKey: key).newestValue(forKey: key)
    }

    // MARK: Settings

    /// Replaces the settings. They are on disk when this returns, and hold for later appends;
    /// what is in the log stays as it is until retention or compaction comes to it.
    ///
    /// - Throws: `invalidSettings`; `storageFull` if the store's reserve is used up too.
    public func update(_ settings: TopicSettings) throws {
        try store.update(core) { $0 = settings }
    }
}
