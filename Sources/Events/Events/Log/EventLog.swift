internal import ApusPrimitives
internal import ApusRecordFormat
public import LogCore

/// Typed topics, readers, transactions, tables and stream jobs, with the same rules on a store, a node
/// and any Kafka cluster. Get one from `store.log`, `node.log` or `kafka.log`.
///
///     try await log.ensure(orders, partitions: 4, keeping: .forever)
///     try await log.append(order, key: order.product, to: orders)
///     try await log.consume(orders, as: "billing") { events in
///         for try await event in events { try await charge(event.value) }
///     }
///
/// It is a handle: cheap to copy, and usable from any task. Its methods throw `EventLogError`,
/// `CancellationError`, and whatever your own closures throw.
public struct EventLog: Sendable {
    package let backend: any EventBackend

    /// A name for this process that stays the same across its restarts, and that no other process has.
    ///
    /// With it, a job that was killed goes on as soon as it is started again. Without it, the job waits
    /// until the cluster has given up on its predecessor. A store ignores it.
    public var instance: String?

    /// Where jobs keep local copies of their state, so that a restart reads only what is new. Each
    /// process needs its own. nil for a temporary directory. A store ignores it, because it holds the
    /// state itself.
    public var stateDirectory: String?

    /// Rewrites a job's warnings about its progress, for users who cannot follow advice in Swift.
    package var rewording: @Sendable (String) -> String = { $0 }

    package init(_ backend: any EventBackend) { self.backend = backend }

    /// Creates a topic unless it exists. One that exists is left as it is.
    ///
    /// On a cluster the topic has the default number of replicas, which is up to three on Apus.
    public func ensure<Key, Value>(
        _ topic: EventTopic<Key, Value>, partitions: Int = 1, keeping retention: Retention
    ) async throws {
        guard (1...100_000).contains(partitions) else {
            throw EventLogError(
                .invalidArgument, "a topic has 1 to 100000 partitions, not \(partitions)")
        }
        guard retention.age != .zero else {
            throw EventLogError(
                .invalidArgument, "\(topic.name) must keep its records for a millisecond or more")
        }
        try await backend.ensure(
            topic.name, partitions: partitions, keeping: retention, isState: false)
    }

    /// Appends a record, and returns when it is durable: on a store's disk, or on every in-sync
    /// replica. Records with the same key go to the same partition.
    ///
    /// - Parameter timestamp: milliseconds since 1970, or nil for now.
    /// - Throws: `unknownTopic` unless the topic exists.
    public nonisolated(nonsending) func append<Key, Value>(
        _ value: Value, key: Key? = nil, to topic: EventTopic<Key, Value>,
        headers: [LogHeader] = [], timestamp: Int64? = nil
    ) async throws {
        try await append {
            try $0.append(value, key: key, to: topic, headers: headers, timestamp: timestamp)
        }
    }

    /// Appends many records, which is far cheaper than one at a time. If this fails, some of them may
    /// have been written; `transaction` prevents that.
    public nonisolated(nonsending) func append(
        _ body: nonisolated(nonsending) (inout EventOutput) async throws -> Void
    ) async throws {
        var output = EventOutput()
        try await body(&output)
        try Task.checkCancellation()
        try await backend.append(output)
    }

    /// Appends records to any topics: all of them, or none. Nothing is written before `body` returns.
    public nonisolated(nonsending) func transaction(
        _ body: nonisolated(nonsending) (inout EventOutput) async throws -> Void
    ) async throws {
        var output = EventOutput()
        try await body(&output)
        try Task.checkCancellation()
        if !output.parts.isEmpty { try await backend.commit(output, instance: instance) }
    }

    /// How many offsets of a topic a consumer or a job has not committed yet. The end of a transaction
    /// takes an offset too.
    public func lag<Key, Value>(of name: String, in topic: EventTopic<Key, Value>) async throws
        -> Int64
    {
        try await lag(of: try Self.checked(name), in: topic.name, from: [])
    }

    /// - Parameter firsts: where the name begins in the partitions in which it has no position.
    func lag(of name: String, in topic: String, from firsts: [Int64]) async throws -> Int64 {
        let positions = try await backend.positions(of: name, in: topic).merging(zip(0..., firsts))
        { own, _ in own }
        let starts = try await backend.offsets(of: topic, at: .earliest)
        let ends = try await backend.offsets(of: topic, at: .latest)
        let gaps = try await backend.gaps(of: topic, below: Dictionary(zip(0..., ends)) { $1 })
        return zip(starts, ends).enumerated().reduce(0) { lag, next in
            let (start, end) = next.element
            let position = Offset(max(positions[next.offset] ?? start, start))
            return lag + gaps[next.offset, default: .none].count(from: position, to: Offset(end))
        }
    }

    /// A name must fit a cursor, a group and a part of a topic's name alike.
    static func checked(_ name: String) throws -> String {
        if let error = EventLogError(checking: name, limit: 200) { throw error }
        return name
    }

    /// Creates a topic for records of the sources that could not be handled. It keeps them all.
    func ensureSideTopic(_ name: String, partitions: Int, sources: [String]) async throws {
        guard !sources.contains(name) else {
            throw EventLogError(
                .invalidArgument, "late records and dead letters cannot go to the input \(name)")
        }
        try await backend.ensure(name, partitions: partitions, forCopiesFrom: sources)
    }
}

extension LogStore {
    /// This store as an `EventLog`.
    public var log: EventLog { log(in: .system) }

    package func log(in runtime: EventRuntime) -> EventLog {
        EventLog(StoreBackend(base: self, runtime: runtime))
    }

    /// Each partition's offsets and size, and each cursor's lag in the partitions that it has read.
    public func metrics() async throws -> [LogMetric] {
        try await perform { [self] in
            let cursors = try cursorNames().map { try cursor(named: $0) }
            return try topics().flatMap(\.partitions).flatMap { partition in
                do {
                    return try Self.metrics(of: partition, cursors)
                } catch LogStoreError.unknownTopic {
                    return []  // deleted meanwhile
                }
            }
        }
    }

    private static func metrics(of partition: LogPartition, _ cursors: [Cursor]) throws
        -> [LogMetric]
    {
        let place = Place(partition.topic.name, partition.index)
        var metrics = LogMetric.all(
            of: place, start: try partition.startOffset, end: try partition.endOffset,
            bytes: try partition.sizeInBytes())
        for cursor in cursors where try cursor.position(of: partition) != nil {
            let labels = place.labels.merging(["cursor": cursor.name]) { $1 }
            metrics.append(LogMetric("cursor-lag", try cursor.lag(in: partition), labels: labels))
        }
        return metrics
    }
}
