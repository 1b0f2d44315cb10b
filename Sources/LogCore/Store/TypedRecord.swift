internal import ApusCodecs

/// A record of a `TypedTopic`. Its key and value are decoded each time that you read them, so a loop
/// can go on after a record that cannot be decoded.
public struct TypedRecord<Key, Value>: Sendable {
    /// The record as it is stored, with its headers. `Cursor.commit(after:in:)` takes it.
    public let raw: LogRecord
    let codecs: TopicCodecs<Key, Value>

    /// The number of its partition.
    public var partition: Int { raw.partition }
    /// Its place in the partition.
    public var offset: Int64 { raw.offset }
    /// Milliseconds since 1970-01-01 UTC.
    public var timestamp: Int64 { raw.timestamp }

    /// The decoded key. Throws a `CodecError` that names the record.
    public var key: Key { get throws { try decode("key", raw.key, by: codecs.key) } }
    /// The decoded value. Throws a `CodecError` that names the record.
    public var value: Value { get throws { try decode("value", raw.value, by: codecs.value) } }

    private func decode<Part>(_ part: String, _ bytes: RecordBytes?, by codec: RecordCodec<Part>)
        throws -> Part
    {
        do {
            return try codec.value(of: bytes)
        } catch var error as CodecError {
            error.description =
                "\(part) at offset \(offset) of \(codecs.topic)-\(partition): \(error.description)"
            throw error
        }
    }
}

/// The records of a `RecordStream` or a `CursorStream` with their codecs. It ends and throws as that
/// stream does.
public struct TypedStream<Raw, Key, Value>: AsyncSequence, Sendable
where Raw: AsyncSequence & Sendable, Raw.AsyncIterator == RecordStream.Iterator {
    /// The same records as bytes.
    public let raw: Raw
    let codecs: TopicCodecs<Key, Value>

    /// Starts an iteration of `raw`.
    public func makeAsyncIterator() -> Iterator {
        Iterator(raw: raw.makeAsyncIterator(), codecs: codecs)
    }

    /// Goes through the records of a `TypedStream`.
    public struct Iterator: AsyncIteratorProtocol {
        var raw: RecordStream.Iterator
        let codecs: TopicCodecs<Key, Value>

        /// The next record, or nil at the end.
        public mutating func next(isolation actor: isolated (any Actor)?) async throws
            -> TypedRecord<Key, Value>?
        {
            guard let record = try await raw.next(isolation: actor) else { return nil }
            return TypedRecord(raw: record, codecs: codecs)
        }
    }
}

extension TypedStream where Raw == RecordStream {
    /// As `RecordStream.onCaughtUp`.
    public func onCaughtUp(_ action: @escaping @Sendable () async throws -> Void) -> Self {
        TypedStream(raw: raw.onCaughtUp(action), codecs: codecs)
    }
}

extension TypedStream where Raw == CursorStream {
    /// As `CursorStream.onCaughtUp`.
    public func onCaughtUp(_ action: @escaping @Sendable () async throws -> Void) -> Self {
        TypedStream(raw: raw.onCaughtUp(action), codecs: codecs)
    }

    /// As `CursorStream.commit`.
    public func commit() async throws { try await raw.commit() }
}

/// What the records of a typed topic share, as one reference. It does not hold the store.
final class TopicCodecs<Key, Value>: Sendable {
    let topic: String
    let key: RecordCodec<Key>
    let value: RecordCodec<Value>

    init(topic: String, key: RecordCodec<Key>, value: RecordCodec<Value>) {
        self.topic = topic
        self.key = key
        self.value = value
    }
}
