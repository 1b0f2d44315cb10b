internal import ApusPrimitives
public import LogCore

/// Collects records in memory. The call that lent it writes them when its closure has returned.
public struct EventOutput: Sendable {
    /// Records for one topic, in order.
    package struct Part: Sendable {
        package let topic: String
        /// nil leaves the choice to each record's key.
        package let partition: Int?
        package var records: [NewRecord]
    }

    package private(set) var parts: [Part] = []
    /// An estimate of the records' size.
    package private(set) var bytes = 0
    /// Whether an append sends them at once, and does not wait for other tasks' records to share their batch.
    package var isUrgent = false
    private var arena = Arena()

    /// Creates an empty one, for a `ConnectorFeed`.
    public init() {}

    /// Adds a record. Records with the same key go to the same partition, and keep their order.
    ///
    /// - Parameter timestamp: milliseconds since 1970, or nil for now.
    /// - Throws: `encodingFailed`, or `invalidArgument` for a negative timestamp.
    public mutating func append<Key, Value>(
        _ value: Value, key: Key? = nil, to topic: EventTopic<Key, Value>,
        headers: [LogHeader] = [], timestamp: Int64? = nil
    ) throws {
        if topic.codecs.isOfStep {
            throw EventLogError(
                .invalidArgument, "only the re-key step \(topic.name) can append to its topic")
        }
        append(
            try encode(value, key: key, for: topic, headers: headers, timestamp: timestamp),
            to: topic.name)
    }

    /// The record that `append` would add.
    mutating func encode<Key, Value>(
        _ value: Value, key: Key?, for topic: EventTopic<Key, Value>, headers: [LogHeader],
        timestamp: Int64?
    ) throws -> NewRecord {
        if let timestamp, timestamp < 0 {
            throw EventLogError(
                .invalidArgument, "a record for \(topic.name) has the negative time \(timestamp)")
        }
        if !isKnownUniquelyReferenced(&arena) { arena = Arena() }
        let codecs = topic.codecs
        do {
            var encodedKey: RecordBytes?
            if let key { encodedKey = try arena.encode(key, with: codecs.key) }
            return NewRecord(
                try arena.encode(value, with: codecs.value), key: encodedKey, headers: headers,
                timestamp: timestamp)
        } catch {
            throw EventLogError(
                .encodingFailed, "a record for \(topic.name): \(error)", cause: error)
        }
    }

    /// The bytes of a key, in memory that they share with others.
    mutating func encode<Key, Value>(key: Key, with codecs: Codecs<Key, Value>) throws
        -> RecordBytes?
    {
        if !isKnownUniquelyReferenced(&arena) { arena = Arena() }
        do { return try arena.encode(key, with: codecs.key) } catch {
            throw codecs.unencodableKey(error)
        }
    }

    /// Returns the index of the record's part.
    @discardableResult
    package mutating func append(_ record: NewRecord, to topic: String, partition: Int? = nil)
        -> Int
    {
        bytes += record.approximateSize
        if let index = parts.lastIndex(where: { $0.partition == partition && $0.topic == topic }) {
            parts[index].records.append(record)
            return index
        }
        parts.append(Part(topic: topic, partition: partition, records: [record]))
        return parts.count - 1
    }

    /// Undoes the newest `append` of one record, which returned `part`.
    mutating func removeLast(of part: Int) {
        bytes -= parts[part].records.removeLast().approximateSize
        if parts[part].records.isEmpty { parts.remove(at: part) }
    }

    /// Gives a record this header in place of any others of its name.
    mutating func setHeader(_ header: LogHeader, ofRecord index: Int, in part: Int) {
        parts[part].records[index].headers.removeAll { $0.name == header.name }
        parts[part].records[index].headers.append(header)
    }

    /// Puts records before and after those for a partition.
    mutating func enclose(_ place: Place, between first: NewRecord, and last: [NewRecord]) {
        let index = parts.lastIndex { $0.partition == place.partition && $0.topic == place.topic }
        guard let index else { return append([first] + last, to: place) }
        parts[index].records.insert(first, at: 0)
        parts[index].records += last
    }

    mutating func append(contentsOf other: EventOutput) {
        parts += other.parts
        bytes += other.bytes
    }

    /// Like `append(contentsOf:)`, but records for the same place share a part.
    mutating func merge(_ other: EventOutput) {
        bytes += other.bytes
        for part in other.parts {
            let index = parts.lastIndex { $0.partition == part.partition && $0.topic == part.topic }
            if let index { parts[index].records += part.records } else { parts.append(part) }
        }
    }

    mutating func append(_ records: [NewRecord], to place: Place) {
        parts.append(Part(topic: place.topic, partition: place.partition, records: records))
    }
}

/// Gives many small keys and values one allocation.
///
/// It is safe to send: an `EventOutput` writes to it only while no copy shares it, and bytes that it has
/// handed out never change.
private final class Arena: @unchecked Sendable {
    @safe @exclusivity(unchecked) private var storage: ByteStorage?
    @safe @exclusivity(unchecked) private var used = 0

    func encode<Value>(_ value: Value, with codec: RecordCodec<Value>) throws -> RecordBytes? {
        var encoded: RecordBytes?
        try unsafe codec.write(value) { source in
            if let source = unsafe source { encoded = unsafe RecordBytes(copy(source)) }
        }
        return encoded
    }

    private func copy(_ source: UnsafeRawBufferPointer) -> Bytes {
        if source.count > 4096 { return unsafe Bytes(copying: source) }
        let block: ByteStorage
        if let storage, used + source.count <= storage.capacity {
            block = storage
        } else {
            let capacity = min(2 * (storage?.capacity ?? 128), 64 << 10)
            block = ByteStorage(capacity: max(capacity, source.count))
            (storage, used) = (block, 0)
        }
        let range = used..<used + source.count
        unsafe UnsafeMutableRawBufferPointer(rebasing: block.unsafeMutable[range]).copyMemory(
            from: source)
        used = range.upperBound
        return block.bytes(range)
    }
}

extension NewRecord {
    package var approximateSize: Int {
        Self.approximateSize(key: key, value: value, headers: headers)
    }

    @inline(__always) static func approximateSize(
        key: RecordBytes?, value: RecordBytes?, headers: [LogHeader]
    ) -> Int {
        headers.reduce(32 + (key?.bytes.count ?? 0) + (value?.bytes.count ?? 0)) {
            $0 + 8 + $1.name.utf8.count + ($1.value?.count ?? 0)
        }
    }

    /// The record's copy for a topic of dead letters, with the headers of Spring for Apache Kafka
    /// that the client writes too.
    package init(deadLetter record: LogRecord, of topic: String, group: String, error: any Error) {
        func number(_ value: some FixedWidthInteger & SendableMetatype) -> RecordBytes? {
            try? RecordCodec.integer.recordBytes(of: value)
        }
        let facts: KeyValuePairs<String, RecordBytes?> = [
            "original-topic": RecordBytes(topic),
            "original-partition": number(Int32(clamping: record.partition)),
            "original-offset": number(record.offset),
            "original-timestamp": number(record.timestamp),
            "original-consumer-group": RecordBytes(group),
            "exception-fqcn": RecordBytes(String(reflecting: type(of: error))),
            "exception-message": RecordBytes("\(error)".utf8.prefix(1024)),
        ]
        let prefix = "kafka_dlt-"
        self.init(
            record.value, key: record.key,
            headers: record.headers.filter { !$0.name.hasPrefix(prefix) }
                + facts.map { LogHeader(prefix + $0.key, $0.value) })
    }
}
