internal import LogCore
internal import Synchronization

extension EventLog {
    /// Reads the newest value of every key of a topic into memory.
    ///
    /// - Throws: `decodingFailed`, which names the record.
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
public final class EventTable<Key: Hashable & Sendable, Value: Sendable>: Sendable {
    private struct Contents {
        var values: [Key: Value] = [:]
        /// The next offset of each partition.
        var positions: [Int: Int64] = [:]
        /// nil before the first load.
        var topicID: String?
        /// When it last had the whole topic.
        var completeAt = ContinuousClock.now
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
        let (began, id) = (ContinuousClock.now, try await backend.describe(topic.name).id)
        let isUsable = contents.withLock {
            $0.topicID == id && began - $0.completeAt < Retention.trustedLag
        }
        if isUsable {
            do {
                try await read(until: .end)
                return contents.withLock { $0.completeAt = began }
            } catch let error as EventLogError where error.kind == .offsetOutOfRange {}
        }
        let fresh = EventTable(topic, backend)
        try await fresh.read(until: .end)
        let (values, positions) = fresh.contents.withLock { ($0.values, $0.positions) }
        contents.withLock { contents in
            // Another task has loaded it meanwhile, and may have gone further.
            if contents.topicID == id, contents.completeAt > began { return }
            contents = Contents(
                values: values, positions: positions, topicID: id, completeAt: began)
        }
    }

    /// Keeps the table up to date until the task is cancelled, and then throws `CancellationError`.
    public func follow() async throws {
        while true {
            try await catchUp()
            try await read(until: .cancelled)
        }
    }

    /// Returns early if the table has been loaded again meanwhile, with other positions.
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
                let isApplied = contents.withLock { contents in
                    guard contents.topicID == id,
                        before.allSatisfy({ $1 <= contents.positions[$0] ?? 0 })
                    else { return false }
                    // Another task may have applied some of them.
                    for (record, key, value) in changes
                    where record.offset >= contents.positions[record.partition] ?? 0 {
                        contents.values[key] = value
                    }
                    contents.positions.merge(after, uniquingKeysWith: max)
                    return true
                }
                if !isApplied { return }
            }
        }
    }

    private func change(of record: LogRecord) throws -> (LogRecord, Key, Value?) {
        // A copy, because bytes that a codec keeps would hold the memory of all records beside them.
        let own = LogRecord(
            partition: record.partition, offset: record.offset, timestamp: record.timestamp,
            key: record.key, value: record.value,
            headers: topic.codecs.preparation == nil ? [] : record.headers)
        let value: Value? = own.value == nil ? .none : .some(try topic.codecs.value(of: own))
        return (own, try topic.codecs.key(of: own), value)
    }
}

extension Retention {
    /// How long a copy of a compacted topic may pause and still see every deletion: half of the day
    /// for which compaction keeps one.
    static let trustedLag = Duration.seconds(12 * 3600)
}
