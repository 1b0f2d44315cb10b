package import ApusEvents
package import ApusJSONText

/// The part of a source connector that reads the outside. Each is used for one call of `read`, by one task.
///
/// It throws a `ConnectError`, whose kind says whether the connector is started again. Any other error stops it.
package protocol SourceTask: AnyObject {
    /// Sends what comes after the offsets, until there is no more or its task is cancelled.
    func read(
        after offsets: SourceOffsets, into output: any SourceOutput, _ context: any ConnectorContext
    )
        async throws
    /// Throws unless it could go on from offsets that an operator has set.
    func check(_ offsets: SourceOffsets) throws
    /// A sentence on what stays outside when the connector is stopped for good, and how to remove it.
    var leftover: String? { get }
    /// How many bytes of its log a database keeps for the connector; nil if it keeps none. It is called in place of `read`
    /// while the connector is paused, stopped or failing, and changes nothing.
    func retainedBytes(_ host: ConnectHost) async throws -> Int64?
}

extension SourceTask {
    package var leftover: String? { nil }
    package func retainedBytes(_ host: ConnectHost) async throws -> Int64? { nil }
}

/// Takes a source's records through its transforms and converters. Used by one task.
package protocol SourceOutput: AnyObject {
    /// Adds a record, which counts from the next `send` on. A bad one is set aside, or ends the call of `read`.
    nonisolated(nonsending) func add(_ record: ConnectRecord) async throws
    /// Adds a record that concerns all keys, such as a truncation, to each partition of its topic. A compacted topic takes
    /// no record without a key, so there it gets an empty one. If there are several partitions, the header
    /// `__apus.truncation.partitions` has their number, so that a sink knows when it has all copies.
    nonisolated(nonsending) func addToEachPartition(_ record: ConnectRecord) async throws
    /// Adds a record that nothing depends on, such as a heartbeat. A bad one is left out, and the reason is returned.
    nonisolated(nonsending) func offer(_ record: ConnectRecord) async throws -> String?
    /// Treats a record that the source could not build as a bad one. It has what could be built.
    nonisolated(nonsending) func reject(_ record: ConnectRecord, because reason: String)
        async throws
    /// Whether so much has been added that the source should send.
    var isFull: Bool { get }
    /// Passes on what was added, with the offsets after it. It waits while earlier records are not committed.
    nonisolated(nonsending) func send(upTo offsets: SourceOffsets) async throws
    /// Returns the newest offsets whose records are durable. Any task may call it.
    var committed: @Sendable () -> SourceOffsets? { get }
}

/// How far a source has come in each of the things that it reads, as Kafka Connect's routes show it.
package struct SourceOffsets: JSONPosition, Equatable {
    package struct Entry: Sendable, Equatable {
        /// An object that names the thing, such as `{"filename":"a.txt"}`.
        package let partition: JSONValue
        /// An object too, such as `{"position":30}`.
        package var offset: JSONValue
    }

    package private(set) var entries: [Entry] = []

    package init() {}

    package init(json: JSONValue) throws {
        guard let elements = json.elements else {
            throw ConnectError(.failure, "it is \(json.kind)")
        }
        for element in elements { self[element["partition"] ?? .null] = element["offset"] }
    }

    package var json: JSONValue {
        .array(entries.map { ["partition": $0.partition, "offset": $0.offset] })
    }

    package subscript(partition: JSONValue) -> JSONValue? {
        get { entries.first { $0.partition == partition }?.offset }
        set {
            let index = entries.firstIndex { $0.partition == partition }
            switch (index, newValue) {
            case (let index?, let offset?): entries[index].offset = offset
            case (let index?, nil): entries.remove(at: index)
            case (nil, let offset?): entries.append(Entry(partition: partition, offset: offset))
            case (nil, nil): break
            }
        }
    }
}

/// The part of a sink connector that writes the outside. It gets one call at a time, by the rules of `ConnectorSink`.
///
/// It throws a `ConnectError`, whose kind says whether the connector is started again. Any other error stops it. After
/// an error only `close` is called, and a new task goes on from what is durable.
package protocol SinkTask: AnyObject {
    /// Connects if it has not, drops what is not durable, and returns the next offsets that the target keeps.
    func open(_ partitions: [EventPartition], _ context: any ConnectorContext) async throws
        -> [EventPartition: Int64]
    /// - Parameters:
    ///   - records: each has its `origin`. There may be none, if all were filtered out or set aside.
    ///   - next: the offset that `flush` returns for the partition once these are durable.
    func write(_ records: [ConnectRecord], of partition: EventPartition, upTo next: Int64)
        async throws
    func flush() async throws -> [EventPartition: Int64]
    /// Is called last, also in a task that has been cancelled.
    func close() async
    /// Says that the next flush may be the last, so that it should make all records durable.
    func expectLastFlush()
    /// Whether `open` returns an offset for each partition that the connector has ever written to this target.
    var keepsOffsets: Bool { get }
}

extension SinkTask {
    package func expectLastFlush() {}
    package var keepsOffsets: Bool { false }
}

/// What a task knows of its connector, and how it reports. Callable from any task.
package protocol ConnectorContext: Sendable {
    var name: String { get }
    var host: ConnectHost { get }
    /// Logs a sentence about the connector's progress.
    func inform(_ sentence: String)
    /// Logs a sentence, and shows it with the connector's status.
    func warn(_ sentence: String)
    /// Says that a source has reached the outside. Sending says so too.
    func noteConnected()
    /// Shows how many bytes of its log a database keeps for this connector.
    func noteRetained(bytes: Int64)
    /// Sets aside a sink's record that the target will never take, or throws if the connector tolerates no errors. Call it
    /// before the target's offsets pass the record.
    func reject(_ record: ConnectRecord, because reason: String) async throws
}
