// Whoever imports this module sees the store, its bytes and headers, and the codecs too.
internal import ApusPrimitives
@_exported public import LogCore

/// A topic's name, with the types and codecs of its keys and values. It fits any `EventLog`.
///
///     let prices = EventTopic<String, Int64>("prices", key: .utf8, value: .integer)
public struct EventTopic<Key, Value>: Sendable {
    /// The topic's name.
    public let name: String
    let codecs: Codecs<Key, Value>

    /// Creates the description. `EventLog.ensure` creates the topic.
    public init(_ name: String, key: RecordCodec<Key>, value: RecordCodec<Value>) {
        self.name = name
        codecs = Codecs(topic: name, key: key, value: value)
    }

    init(_ codecs: Codecs<Key, Value>) { (name, self.codecs) = (codecs.topic, codecs) }
}

/// Which records a topic keeps.
public struct Retention: Sendable, Hashable {
    /// nil for no limit.
    package let age: Duration?
    package let isCompacted: Bool

    /// All of them.
    public static let forever = Retention(age: nil, isCompacted: false)
    /// At least the newest record of each key. A record without a value deletes its key.
    public static let newestPerKey = Retention(age: nil, isCompacted: true)

    /// At least those whose timestamps are at most this old. It must be a millisecond or more.
    public static func last(_ age: Duration) -> Retention {
        Retention(age: .milliseconds(age.wholeMilliseconds), isCompacted: false)
    }
}

/// When a reader or a job returns.
public struct StopPoint: Sendable, Hashable {
    package let isAtEnd: Bool

    /// It waits for new records until its task is cancelled.
    public static let cancelled = StopPoint(isAtEnd: false)
    /// At the end that its partitions have when it begins to read them.
    public static let end = StopPoint(isAtEnd: true)
}

/// Encodes and decodes for one topic, with errors that say where. A class, so that an event holds
/// one reference.
///
/// It calls the codecs' closures where it can. A method of a codec would look up its generic type
/// at each call, which takes as long as decoding a short text.
@usableFromInline final class Codecs<Key, Value>: Sendable {
    let topic: String
    let key: RecordCodec<Key>
    let value: RecordCodec<Value>
    /// Whether the topic is that of a re-key step, which holds its records in parcels.
    let isOfStep: Bool

    init(topic: String, key: RecordCodec<Key>, value: RecordCodec<Value>, isOfStep: Bool = false) {
        (self.topic, self.key, self.value, self.isOfStep) = (topic, key, value, isOfStep)
    }

    func encode(key: Key) throws -> RecordBytes? {
        do { return try unsafe recordBytes(of: key, by: self.key.write) } catch {
            throw unencodableKey(error)
        }
    }

    func unencodableKey(_ error: any Error) -> EventLogError {
        EventLogError(.encodingFailed, "a key for \(topic): \(error)", cause: error)
    }

    var nullKey: EventLogError {
        EventLogError(.encodingFailed, "a key of the state \(topic) must not be null")
    }

    func encode(value: Value) throws -> RecordBytes? {
        do { return try unsafe recordBytes(of: value, by: self.value.write) } catch {
            throw EventLogError(.encodingFailed, "a value for \(topic): \(error)", cause: error)
        }
    }

    var preparation: RecordPreparation? { RecordPreparation(key, value) }

    func key(of record: LogRecord) throws -> Key {
        do {
            if let read = unsafe key.readLent, let memory = unsafe record.lentKey {
                defer { withExtendedLifetime(record) {} }
                return try unsafe read(memory)
            }
            if key.preparation == nil { return try key.read(record.key?.bytes) }
            return try key.read(record.key?.bytes, isKey: true, headers: record.codecHeaders)
        } catch {
            throw undecodable("key", of: record, error)
        }
    }

    func value(of record: LogRecord) throws -> Value {
        do {
            if let read = unsafe value.readLent, let memory = unsafe record.lentValue {
                defer { withExtendedLifetime(record) {} }
                return try unsafe read(memory)
            }
            if value.preparation == nil { return try value.read(record.value?.bytes) }
            return try value.read(record.value?.bytes, isKey: false, headers: record.codecHeaders)
        } catch {
            throw undecodable("value", of: record, error)
        }
    }

    /// The record's value as a job stores it, without the headers.
    func storableValue(of record: LogRecord) -> Bytes? {
        guard let preparation = value.preparation else { return record.value?.bytes }
        return preparation.selfContained(
            CodecInput(record.value?.bytes, headers: record.codecHeaders))
    }

    /// Decodes a key that a job has stored.
    func key(stored bytes: Bytes) throws -> Key {
        do { return try key.read(bytes, isKey: true, headers: []) } catch {
            throw EventLogError(
                .of(decoding: error), "a key in the state \(topic): \(error)", cause: error)
        }
    }

    /// Decodes a value that a job has stored.
    func value(stored bytes: RecordBytes?) throws -> Value {
        do { return try value.read(bytes?.bytes) } catch {
            throw EventLogError(
                .of(decoding: error), "a value in the state \(topic): \(error)", cause: error)
        }
    }

    private func undecodable(_ part: String, of record: LogRecord, _ error: any Error)
        -> EventLogError
    {
        EventLogError(
            .of(decoding: error),
            "the \(part) at offset \(record.offset) of \(topic)-\(record.partition): \(error)",
            cause: error)
    }
}

/// It is safe: the bytes are copied while the codec lends them.
private func recordBytes<Value>(
    of value: Value, by write: (Value, RecordCodec<Value>.Borrower) throws -> Void
) throws -> RecordBytes? {
    var encoded: RecordBytes?
    try unsafe write(value) { encoded = unsafe $0.map { unsafe RecordBytes(copying: $0) } }
    return encoded
}

extension EventLogError.Kind {
    /// Bytes for which the codec was not prepared may be fine, so they must not become dead letters.
    fileprivate static func of(decoding error: any Error) -> Self {
        (error as? CodecError)?.isEarly == true ? .unavailable : .decodingFailed
    }
}

extension EventLogError {
    /// Prepares the codec that has thrown this error because it was not prepared.
    var codecRemedy: (@Sendable () async throws -> Void)? {
        remedy ?? (cause as? CodecError)?.remedy
    }
}

extension LogRecord {
    var parts: RecordPreparation.Parts { (key?.bytes, value?.bytes, codecHeaders) }

    fileprivate var codecHeaders: [CodecInput.Header] {
        headers.map { (Bytes($0.name), $0.value?.bytes) }
    }
}
