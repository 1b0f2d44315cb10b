public import LogCore

/// A record that was read from an `EventLog`.
///
/// It shares memory with the records that were read beside it. To keep a few of many for long, keep
/// their decoded values.
public struct Event<Key, Value>: Sendable {
    /// The record with its bytes and headers.
    public let raw: LogRecord
    @usableFromInline let codecs: Codecs<Key, Value>

    @inlinable init(raw: LogRecord, codecs: Codecs<Key, Value>) {
        self.raw = raw
        self.codecs = codecs
    }

    /// The key, decoded on each access. Throws `decodingFailed`, after which a loop can go on.
    public var key: Key { get throws { try codecs.key(of: raw) } }
    /// The value, decoded on each access. Throws `decodingFailed`, after which a loop can go on.
    public var value: Value { get throws { try codecs.value(of: raw) } }
    /// The number of its partition.
    public var partition: Int { raw.partition }
    /// Its place in the partition.
    public var offset: Int64 { raw.offset }
    /// Milliseconds since 1970.
    public var timestamp: Int64 { raw.timestamp }
}

/// Events that were read at once. Those of each partition are in the order of their offsets.
public struct EventBatch<Key, Value>: Sendable, RandomAccessCollection {
    let records: [LogRecord]
    let codecs: Codecs<Key, Value>

    /// Always 0.
    public var startIndex: Int { 0 }
    /// The number of events.
    public var endIndex: Int { records.count }

    /// The event at `index`.
    public subscript(index: Int) -> Event<Key, Value> { Event(raw: records[index], codecs: codecs) }
}
