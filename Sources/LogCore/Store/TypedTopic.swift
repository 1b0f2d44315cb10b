public import ApusCodecs

/// A topic with the types and codecs of its keys and values. A handle, as `Topic` is.
///
///     let payments = TypedTopic<String, Payment>(topic, key: .utf8, value: .json)
///     try payments.append(Payment(cents: 1200), key: "order-17")
///     for try await record in payments.records() { print(try record.value.cents) }
///
/// The codecs are those of the client, so a program reads the same values through a broker. `.json`
/// is in the module `ApusJSON`, which needs Foundation.
///
/// For any other call, use `topic` with `record(_:key:headers:timestamp:)` and `typed(_:)`.
public struct TypedTopic<Key, Value>: Sendable {
    /// The same topic, with its records as bytes.
    public let topic: Topic
    let codecs: TopicCodecs<Key, Value>

    /// The codec of its keys.
    public var key: RecordCodec<Key> { codecs.key }
    /// The codec of its values.
    public var value: RecordCodec<Value> { codecs.value }

    /// A view of `topic` with typed keys and values. The codecs are not stored with the topic.
    public init(_ topic: Topic, key: RecordCodec<Key>, value: RecordCodec<Value>) {
        self.topic = topic
        codecs = TopicCodecs(topic: topic.name, key: key, value: value)
    }

    /// A view of a topic whose keys are absent or of no interest.
    public init(_ topic: Topic, value: RecordCodec<Value>) where Key == RecordBytes? {
        self.init(topic, key: .recordBytes, value: value)
    }

    // MARK: Converting

    /// The encoded record, to append with others or on a condition.
    ///
    /// - Throws: `CodecError`.
    public func record(
        _ value: Value, key: Key? = nil, headers: [LogHeader] = [], timestamp: Int64? = nil
    ) throws -> NewRecord {
        NewRecord(
            try self.value.recordBytes(of: value), key: try key.flatMap(self.key.recordBytes(of:)),
            headers: headers, timestamp: timestamp)
    }

    /// A record that was read from `topic`, with the codecs that decode it.
    public func typed(_ record: LogRecord) -> TypedRecord<Key, Value> {
        TypedRecord(raw: record, codecs: codecs)
    }

    // MARK: Appending

    /// Encodes one record and appends it, as `Topic.append` does.
    ///
    /// - Throws: `CodecError`, before anything is appended; what `Topic.append` throws.
    @discardableResult
    public func append(
        _ value: Value, key: Key? = nil, headers: [LogHeader] = [], timestamp: Int64? = nil,
        durability: Durability? = nil
    ) throws -> Appended {
        try topic.append(
            record(value, key: key, headers: headers, timestamp: timestamp), durability: durability)
    }

    /// As the form that blocks.
    @discardableResult
    public nonisolated(nonsending) func append(
        _ value: Value, key: Key? = nil, headers: [LogHeader] = [], timestamp: Int64? = nil,
        durability: Durability? = nil
    ) async throws -> Appended {
        try await topic.append(
            record(value, key: key, headers: headers, timestamp: timestamp), durability: durability)
    }

    // MARK: Reading

    /// As `Topic.records(from:)`.
    public func records(from position: ReadPosition = .earliest)
        -> TypedStream<RecordStream, Key, Value>
    {
        TypedStream(raw: topic.records(from: position), codecs: codecs)
    }

    /// As `Topic.follow(from:)`.
    public func follow(from position: ReadPosition = .latest)
        -> TypedStream<RecordStream, Key, Value>
    {
        TypedStream(raw: topic.follow(from: position), codecs: codecs)
    }

    /// As `Topic.records(_:startingAt:)`.
    public func records(_ cursor: Cursor, startingAt position: ReadPosition = .earliest)
        -> TypedStream<CursorStream, Key, Value>
    {
        TypedStream(raw: topic.records(cursor, startingAt: position), codecs: codecs)
    }

    /// As `Topic.follow(_:startingAt:)`.
    public func follow(_ cursor: Cursor, startingAt position: ReadPosition = .earliest)
        -> TypedStream<CursorStream, Key, Value>
    {
        TypedStream(raw: topic.follow(cursor, startingAt: position), codecs: codecs)
    }

    /// As `Topic.newestValue(forKey:)`: nil if the key has no record, or was deleted.
    ///
    /// - Throws: also `CodecError`.
    public func newestValue(forKey key: Key) throws -> Value? {
        guard let key = try self.key.recordBytes(of: key) else { return nil }
        return try topic.newestValue(forKey: key).map(value.value(of:))
    }

    /// As the form that blocks.
    public nonisolated(nonsending) func newestValue(forKey key: Key) async throws -> Value? {
        guard let key = try self.key.recordBytes(of: key) else { return nil }
        return try await topic.newestValue(forKey: key).map(value.value(of:))
    }
}

extension Transaction {
    /// Encodes one record and appends it, as the form for a `Topic` does.
    ///
    /// - Throws: `CodecError`; `unknownTopic` for a topic of another store.
    public mutating func append<Key, Value>(
        _ value: Value, key: Key? = nil, headers: [LogHeader] = [], timestamp: Int64? = nil,
        to topic: TypedTopic<Key, Value>
    ) throws {
        let record = try topic.record(value, key: key, headers: headers, timestamp: timestamp)
        try append([record], to: topic.topic)
    }

    /// Moves a cursor past every record that its stream has returned.
    ///
    /// - Throws: `unknownTopic` for a stream of another store.
    public mutating func commit<Key, Value>(_ stream: TypedStream<CursorStream, Key, Value>) throws
    {
        try commit(stream.raw)
    }
}
