internal import LogCore

/// Writes a log's records to something outside, such as a database or a file. `EventLog.run(_:from:as:)` drives it,
/// and makes one call at a time.
///
/// Each record is written at least once. A target that stores offsets together with its data gets each exactly once.
public protocol ConnectorSink<Key, Value>: Sendable {
    /// The type of the records' keys.
    associatedtype Key
    /// The type of the records' values.
    associatedtype Value

    /// Is called before the first write, and after each rebalance. The sink drops what it has not made durable.
    ///
    /// - Parameter partitions: those that this instance has from now on, which may be none.
    /// - Returns: the next offsets that the target keeps, if it keeps any. Reading goes on there.
    func open(_ partitions: [EventPartition]) async throws -> [EventPartition: Int64]

    /// Takes records of one partition, in order. It may keep them until `flush`.
    ///
    /// - Throws: `RejectedEvent` for a record that it will never take. Any other error ends the run.
    func write(_ batch: EventBatch<Key, Value>, of partition: EventPartition) async throws

    /// Is called soon after writes, and about once a second otherwise.
    ///
    /// - Returns: for each partition that has advanced, the offset after its last durable record.
    func flush() async throws -> [EventPartition: Int64]
}

/// One partition of one topic. Two are equal if their topics' names and their numbers are.
public struct EventPartition: Sendable, Hashable, CustomStringConvertible {
    /// The topic's name.
    public let topic: String
    /// The partition's number.
    public let partition: Int
    /// It changes when the topic is created again or restored from a backup, and its offsets mean other records. A
    /// target that keeps offsets stores it beside them.
    public let topicID: String
    /// Where an operator has moved the sink since its last run on a cluster, or where the log has lost records
    /// that the target has taken. Reading goes on there, and `open` replaces the offset that its target keeps.
    public let movedTo: Int64?

    /// Creates one, for tests of a sink.
    public init(topic: String, partition: Int, topicID: String = "", movedTo: Int64? = nil) {
        self.topic = topic
        self.partition = partition
        self.topicID = topicID
        self.movedTo = movedTo
    }

    var place: Place { Place(topic, partition) }

    /// Such as `orders-3`.
    public var description: String { "\(topic)-\(partition)" }

    /// Compares the topics' names and the numbers.
    public static func == (left: Self, right: Self) -> Bool { left.place == right.place }

    /// Hashes the topic's name and the number.
    public func hash(into hasher: inout Hasher) { hasher.combine(place) }
}

/// A sink throws it from `write` to say that it has taken the events before this one, and no others. The event becomes a
/// dead letter, or ends the run.
public struct RejectedEvent: Error {
    let offset: Int64
    let cause: any Error

    /// Names the event, and what is wrong with it.
    public init<Key, Value>(_ event: Event<Key, Value>, because cause: any Error) {
        offset = event.offset
        self.cause = cause
    }
}
