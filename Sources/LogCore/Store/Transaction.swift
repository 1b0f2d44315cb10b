internal import ApusPrimitives

/// What a transaction is going to do, gathered while its body runs: see `LogStore.transaction`.
///
/// Nothing is written before the body has returned. Until then the records wait in memory.
///
/// Bound: the records for one partition are one batch, as those of a single append are. Some 7,000
/// partitions and cursor positions in all.
public struct Transaction: Sendable {
    /// What is going to one partition.
    struct Part: Sendable {
        let partition: PartitionCore
        let topic: TopicCore
        var records: [NewRecord] = []
        var expectedEnd: Int64?
        var expectedKeys: [KeyVersion] = []
        /// Those of the expected keys whose partition the topic has chosen.
        var routedKeys: [RecordBytes] = []
    }

    let store: LogStore
    /// In the order in which they were first appended to.
    private(set) var parts: [Part] = []
    private var places: [ObjectIdentifier: Int] = [:]
    private(set) var moves: [PendingTransaction.CursorMove] = []
    private var streams: [(positions: StreamPositions, given: [Int: Int64])] = []

    init(_ store: LogStore) { self.store = store }

    // MARK: Appending

    /// Appends one record: to the partition of its key, or, without one, to each in turn.
    ///
    /// - Throws: `unknownTopic` for a topic of another store.
    public mutating func append(
        _ value: RecordBytes?, key: RecordBytes? = nil, headers: [LogHeader] = [],
        timestamp: Int64? = nil, to topic: Topic
    ) throws {
        let record = NewRecord(value, key: key, headers: headers, timestamp: timestamp)
        try append([record], to: topic)
    }

    /// Appends many records, each to the partition of its key; those without one go together to one
    /// partition.
    ///
    /// - Throws: `unknownTopic` for a topic of another store.
    public mutating func append(_ records: [NewRecord], to topic: Topic) throws {
        if records.isEmpty { return }
        for (index, places) in try topic.core.route(records) {
            try append(places.map { records[$0] }, to: try topic.partition(index))
        }
    }

    /// Appends one record to a partition, whatever its key. As the form for several.
    public mutating func append(
        _ value: RecordBytes?, key: RecordBytes? = nil, headers: [LogHeader] = [],
        timestamp: Int64? = nil, to partition: LogPartition, expectedEndOffset: Int64? = nil
    ) throws {
        let record = NewRecord(value, key: key, headers: headers, timestamp: timestamp)
        try append([record], to: partition, expectedEndOffset: expectedEndOffset)
    }

    /// Appends records to one partition, whatever their keys.
    ///
    /// - Parameter expectedEndOffset: where the partition has to end when the transaction is committed:
    ///   what the body has read there still holds. Otherwise `transaction` throws `unexpectedEndOffset`.
    ///   That holds for a partition which gets no records, too.
    /// - Throws: `unknownTopic` for a partition of another store; `unexpectedEndOffset` if the transaction
    ///   already expects another end of the partition.
    public mutating func append(
        _ records: [NewRecord], to partition: LogPartition, expectedEndOffset: Int64? = nil
    ) throws {
        let place = try place(of: partition)
        if let second = expectedEndOffset, let first = parts[place].expectedEnd, first != second {
            // They cannot both hold.
            let actual = try partition.endOffset
            throw LogStoreError.unexpectedEndOffset(
                expected: first == actual ? second : first, actual: actual)
        }
        parts[place].records += records
        if let expectedEndOffset { parts[place].expectedEnd = expectedEndOffset }
    }

    /// Appends one record with the key of `version`. As the form for several.
    public mutating func append(
        _ value: RecordBytes?, headers: [LogHeader] = [], timestamp: Int64? = nil, to topic: Topic,
        ifUnchanged version: KeyVersion
    ) throws {
        let record = NewRecord(value, key: version.key, headers: headers, timestamp: timestamp)
        try append([record], to: topic, ifUnchanged: version)
    }

    /// Appends records of one key to the partition of that key. Records without a key get it.
    ///
    /// - Parameter version: where the key has to be when the transaction is committed, not counting the
    ///   transaction's own records. Otherwise `transaction` throws `unexpectedEndOffset`. That holds
    ///   if `records` is empty, too.
    /// - Throws: `unknownTopic` for a topic of another store; `invalidSettings` for a record of another key.
    public mutating func append(
        _ records: [NewRecord], to topic: Topic, ifUnchanged version: KeyVersion
    ) throws {
        let partition = try topic.partition(forKey: version.key)
        try append(records, to: partition, ifUnchanged: version)
        let place = try place(of: partition)
        parts[place].routedKeys.append(version.key)
    }

    /// As the form for a topic, in one partition.
    public mutating func append(
        _ records: [NewRecord], to partition: LogPartition, ifUnchanged version: KeyVersion
    ) throws {
        let records = try version.keyed(records)
        let place = try place(of: partition)
        parts[place].records += records
        parts[place].expectedKeys.append(version)
    }

    /// The partition's place in `parts`, which is added if need be.
    private mutating func place(of partition: LogPartition) throws -> Int {
        guard partition.topic.store === store else {
            throw LogStoreError.unknownTopic(partition.topic.name)
        }
        let id = ObjectIdentifier(partition.core)
        let place = places[id] ?? parts.count
        if place == parts.count {
            places[id] = place
            parts.append(Part(partition: partition.core, topic: partition.topic.core))
        }
        return place
    }

    // MARK: Moving cursors

    /// Moves a cursor past every record that its stream has given, as `CursorStream.commit` does.
    ///
    /// - Throws: `unknownTopic` for a stream of another store.
    public mutating func commit(_ stream: CursorStream) throws {
        let given = stream.positions.given
        try commit(stream.cursor, given, in: stream.topic)
        streams.append((stream.positions, given))
    }

    /// Says that `records` have been handled, as `Cursor.commit(after:in:)` does.
    ///
    /// - Throws: `unknownTopic` for a topic of another store; `partitionOutOfRange`.
    public mutating func commit(
        _ cursor: Cursor, after records: [LogRecord], in topic: Topic
    ) throws {
        try commit(cursor, Cursor.offsets(after: records), in: topic)
    }

    /// Moves a cursor to these offsets, by partition.
    package mutating func commit(
        _ cursor: Cursor, _ offsets: [Int: Int64], in topic: Topic
    ) throws {
        guard cursor.store === store, topic.store === store else {
            throw LogStoreError.unknownTopic(topic.name)
        }
        for (index, offset) in offsets.sorted(by: { $0.key < $1.key }) {
            let partition = try topic.partition(index).core
            moves.append(
                PendingTransaction.CursorMove(
                    key: cursor.key(partition), partition: partition,
                    offset: try partition.skippingDeletedGap(from: offset)))
        }
    }

    /// Notes that the cursor's positions in the topic are committed with a job's state.
    package mutating func noteState(of cursor: Cursor, in topic: Topic) throws {
        let partition = try topic.partition(0).core
        moves.append(
            PendingTransaction.CursorMove(
                key: cursor.key(partition).stateNote, partition: partition, offset: 0))
    }

    // MARK: Inside

    /// Packs the records, and checks what can be checked before anything is written.
    func prepare() throws -> PendingTransaction {
        for move in moves { try move.partition.check(move.offset) }
        var batches: [PendingTransaction.Part] = []
        for part in parts { batches.append(try part.packed()) }
        return PendingTransaction(parts: batches, moves: moves)
    }

    /// The streams whose cursors it moved need not move them again.
    func forgetGiven() {
        for (positions, given) in streams { positions.forget(given) }
    }
}

extension Transaction.Part {
    fileprivate func packed() throws(LogStoreError) -> PendingTransaction.Part {
        for key in routedKeys { try topic.requireUnmoved(key, in: partition.index) }
        let settings = topic.settings
        var batch: Bytes?
        if !records.isEmpty {
            try partition.transactions.reserve.requireWhole()
            batch = try partition.batch(records, settings, isTransactional: true)
        }
        if let batch, settings.indexesKeys {
            partition.keyIndex.prepareToAppend(
                batch, records: records.count, settings, in: partition.storeLog)
        }
        // Now, too: whatever the index has yet to read is then not read while others wait.
        try partition.requireUnchanged(expectedKeys, isIndexed: settings.indexesKeys)
        return PendingTransaction.Part(
            partition: partition, batch: batch, records: records, expectedEnd: expectedEnd,
            expectedKeys: expectedKeys, isIndexed: settings.indexesKeys)
    }
}
