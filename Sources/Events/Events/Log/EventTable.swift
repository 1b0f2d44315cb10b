internal import ApusPrimitives
internal import LogCore
internal import Synchronization

extension EventLog {
    /// Reads the newest value of every key of a topic into memory.
    ///
    /// - Throws: `decodingFailed`, which names the record, if the newest record of a key cannot be decoded.
    public func table<Key, Value>(_ topic: EventTopic<Key, Value>) async throws -> EventTable<
        Key, Value
    > {
        let table = EventTable(topic, backend)
        try await table.catchUp()
        return table
    }
}

/// The newest value of every key of a topic, in memory. A record without a value deletes its key.
///
/// It changes only in `catchUp`, and while `follow` runs. Meanwhile it may show part of a transaction.
/// Any number of tasks may share it.
///
/// While the newest record of a key cannot be decoded, `catchUp` and `follow` throw `decodingFailed`, and the
/// key keeps the value that it had. A later record of that key ends this.
public final class EventTable<Key: Hashable & Sendable, Value: Sendable>: Sendable {
    /// What a later record must have in order to replace one.
    private enum Identity: Hashable {
        case key(Key)
        case undecodable(RecordBytes?)
    }

    private struct Change {
        let partition: Int
        let offset: Int64
        let identity: Identity
        /// nil for a deletion.
        let value: Result<Value?, EventLogError>
    }

    /// By both clocks: one stands still while the machine is suspended, and the other can be set back.
    private struct Moment {
        var monotonic = MonotonicTime(nanoseconds: 0)
        var wall: Int64 = 0

        func time(since earlier: Moment) -> Duration {
            .milliseconds(
                max(monotonic.milliseconds(since: earlier.monotonic), wall - earlier.wall))
        }
    }

    private struct Contents {
        var values: [Key: Value] = [:]
        /// The newest records that cannot be decoded.
        var failures: [Identity: Change] = [:]
        /// The next offset of each partition.
        var positions: [Int: Int64] = [:]
        /// nil before the first load.
        var topicID: String?
        /// When it last had the whole topic.
        var completeAt = Moment()

        mutating func apply(_ change: Change) {
            guard case .success(let value) = change.value else {
                failures[change.identity] = change
                return
            }
            if !failures.isEmpty { failures[change.identity] = nil }
            if case .key(let key) = change.identity { values[key] = value }
        }
    }

    private let topic: EventTopic<Key, Value>
    private let backend: any EventBackend
    private let contents = Mutex(Contents())

    fileprivate init(_ topic: EventTopic<Key, Value>, _ backend: any EventBackend) {
        (self.topic, self.backend) = (topic, backend)
    }

    /// The key's value; nil if it has none.
    public subscript(key: Key) -> Value? { contents.withLock { $0.values[key] } }

    /// All keys and values at this moment.
    public var all: [Key: Value] { contents.withLock { $0.values } }

    /// Reads up to the present end, so that the table shows what you have appended.
    ///
    /// It reads the whole topic again if the topic was created again, if retention has passed the
    /// table, or if the last call was so long ago that compaction may have removed a deletion.
    public func catchUp() async throws {
        try await load()
        let first = contents.withLock { contents in
            contents.failures.values.min { ($0.partition, $0.offset) < ($1.partition, $1.offset) }
        }
        _ = try first?.value.get()
    }

    private func load() async throws {
        let began = Moment(monotonic: backend.runtime.now, wall: backend.runtime.wallTime)
        let id = try await backend.describe(topic.name).id
        let isUsable = contents.withLock {
            $0.topicID == id && began.time(since: $0.completeAt) < Retention.trustedLag
        }
        if isUsable {
            do {
                try await read(until: .end)
                return contents.withLock { $0.completeAt = began }
            } catch let error as EventLogError where error.kind == .offsetOutOfRange {}
        }
        let fresh = EventTable(topic, backend)
        try await fresh.read(until: .end)
        let loaded = fresh.contents.withLock { $0 }
        contents.withLock { contents in
            // Another task has loaded it meanwhile, and may have gone further.
            if contents.topicID == id, contents.completeAt.monotonic > began.monotonic { return }
            contents = loaded
            (contents.topicID, contents.completeAt) = (id, began)
        }
    }

    /// Keeps the table up to date until the task is cancelled, and then throws `CancellationError`.
    public func follow() async throws {
        while true {
            try await catchUp()
            try await read(until: .cancelled)
        }
    }

    /// Returns early if the table has been loaded again meanwhile, with other positions. Without an end, it
    /// also returns after a record that cannot be decoded: only at the end is it known to be the newest.
    private func read(until stop: StopPoint) async throws {
        let (start, id) = contents.withLock { ($0.positions, $0.topicID) }
        var positions = start
        let known = (0...).prefix { positions[$0] != nil }.compactMap { positions[$0] }
        let request = ReadRequest(topic: topic.name, start: .offsets(known), stop: stop)
        try await backend.read(request, for: topic.codecs) { feed in
            var isAtEnd = false
            while !isAtEnd {
                let records = try await feed.next(limit: nil)
                isAtEnd = records == nil
                let changes = try (records ?? []).map(change)
                let (before, after) = (positions, feed.positions)
                positions.merge(after, uniquingKeysWith: max)
                let goesOn = contents.withLock { contents in
                    guard contents.topicID == id,
                        before.allSatisfy({ $1 <= contents.positions[$0] ?? 0 })
                    else { return false }
                    // Another task may have applied some of them.
                    for change in changes
                    where change.offset >= contents.positions[change.partition] ?? 0 {
                        contents.apply(change)
                    }
                    contents.positions.merge(after, uniquingKeysWith: max)
                    return stop.isAtEnd || contents.failures.isEmpty
                }
                if !goesOn { return }
            }
        }
    }

    private func change(of record: LogRecord) throws -> Change {
        // A copy, because bytes that a codec keeps would hold the memory of all records beside them.
        let own = LogRecord(
            partition: record.partition, offset: record.offset, timestamp: record.timestamp,
            key: record.key, value: record.value,
            headers: topic.codecs.preparation == nil ? [] : record.headers)
        var identity = Identity.undecodable(own.key)
        var value = Result<Value?, EventLogError>.success(nil)
        do {
            identity = .key(try topic.codecs.key(of: own))
            if own.value != nil { value = .success(.some(try topic.codecs.value(of: own))) }
        } catch let error as EventLogError where error.kind == .decodingFailed {
            // A key that cannot be decoded can still be deleted.
            if own.value != nil { value = .failure(error) }
        }
        return Change(
            partition: own.partition, offset: own.offset, identity: identity, value: value)
    }
}

extension Retention {
    /// How long a copy of a compacted topic may pause and still see every deletion: half of the day
    /// for which compaction keeps one.
    static let trustedLag = Duration.seconds(12 * 3600)
}
