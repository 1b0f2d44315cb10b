internal import ApusLogEngine
internal import ApusPrimitives

/// A topic of a `ReadOnlyStore`. A handle: cheap to copy, usable from any thread or task.
///
/// Once the writer has deleted the topic, reading throws `unknownTopic`, even if there is a new topic with
/// the same name. A start at `.latest` is looked up on the disk when the reader or stream is created.
public struct ReadOnlyTopic: Sendable {
    /// The store that it is in.
    public let store: ReadOnlyStore
    let stored: TopicOnDisk

    /// The topic's name.
    public var name: String { stored.name }
    /// How many partitions the topic had when this handle was returned.
    public var partitionCount: Int { stored.partitionCount }

    /// Those partitions, by number.
    public var partitions: [ReadOnlyPartition] {
        (0..<partitionCount).map { ReadOnlyPartition(topic: self, index: $0) }
    }

    /// One partition, by its number from 0.
    ///
    /// - Throws: `partitionOutOfRange`.
    public func partition(_ index: Int) throws -> ReadOnlyPartition {
        guard (0..<partitionCount).contains(index) else {
            throw LogStoreError.partitionOutOfRange(
                topic: name, partition: index, count: partitionCount)
        }
        return ReadOnlyPartition(topic: self, index: index)
    }

    /// Reads all partitions, blocking on the disk. It includes partitions that are added later.
    ///
    /// - Parameter offsets: by partition, the offset to resume at, instead of `position`.
    public func reader(
        from position: ReadPosition = .earliest, resumingAt offsets: [Int: Int64] = [:]
    ) -> ReadOnlyReader {
        ReadOnlyReader(ReadOnlyPuller(source, from: position, offsets: offsets, stopsAtEnd: false))
    }

    /// The records that the topic has when the iteration starts: all of a transaction, or none of it.
    ///
    /// - Parameter offsets: by partition, the offset to resume at, instead of `position`.
    public func records(
        from position: ReadPosition = .earliest, resumingAt offsets: [Int: Int64] = [:]
    ) -> ReadOnlyStream {
        ReadOnlyStream(
            puller: ReadOnlyPuller(source, from: position, offsets: offsets, stopsAtEnd: true))
    }

    /// The records of all partitions as they are committed, until the task is cancelled. It includes
    /// partitions that are added later.
    ///
    /// - Parameter offsets: by partition, the offset to resume at, instead of `position`.
    public func follow(
        from position: ReadPosition = .latest, resumingAt offsets: [Int: Int64] = [:]
    ) -> ReadOnlyStream {
        ReadOnlyStream(
            puller: ReadOnlyPuller(source, from: position, offsets: offsets, stopsAtEnd: false))
    }

    /// What `records()` returns, for the simulator, which cannot wait.
    package func snapshotReader() -> ReadOnlyReader {
        ReadOnlyReader(ReadOnlyPuller(source, from: .earliest, stopsAtEnd: true))
    }

    private var source: ReadOnlyPuller.Source { .init(store: store, topic: stored, partition: nil) }
}

/// One partition of a `ReadOnlyTopic`. A handle: cheap to copy, usable from any thread or task.
public struct ReadOnlyPartition: Sendable {
    /// The topic that it is a part of.
    public let topic: ReadOnlyTopic
    /// Its number in the topic, from 0.
    public let index: Int

    /// The offsets that can be read now: from the first one up to where `.latest` starts.
    ///
    /// - Throws: `unknownTopic`, `damaged`, `io`.
    public func offsets() throws -> Range<Int64> {
        let stored = topic.stored.partition(index)
        return try stored.reading {
            let start = try stored.startOffset()
            return start.rawValue..<max(start, try topic.store.stableEnds(of: [stored])[0]).rawValue
        }
    }

    /// As the form that blocks.
    public func offsets() async throws -> Range<Int64> {
        try await topic.store.disk.run { try offsets() }
    }

    /// The offset that one of the writer's cursors wants next; nil if it has no position here.
    ///
    /// - Throws: `invalidCursorName`, `unknownTopic`, `damaged`, `io`.
    public func position(ofCursor name: String) throws -> Int64? {
        guard PartitionDirectoryName.isTopicName(name) else {
            throw LogStoreError.invalidCursorName(name)
        }
        let stored = topic.stored.partition(index)
        return try stored.reading { try topic.store.decisions.positions(of: name, in: [stored])[0] }
    }

    /// As the form that blocks.
    public func position(ofCursor name: String) async throws -> Int64? {
        try await topic.store.disk.run { try position(ofCursor: name) }
    }

    /// Reads this partition, blocking on the disk.
    public func reader(from position: ReadPosition = .earliest) -> ReadOnlyReader {
        ReadOnlyReader(ReadOnlyPuller(source, from: position, stopsAtEnd: false))
    }

    /// The records that the partition has when the iteration starts.
    public func records(from position: ReadPosition = .earliest) -> ReadOnlyStream {
        ReadOnlyStream(puller: ReadOnlyPuller(source, from: position, stopsAtEnd: true))
    }

    /// The partition's records as they are committed, until the task is cancelled.
    public func follow(from position: ReadPosition = .latest) -> ReadOnlyStream {
        ReadOnlyStream(puller: ReadOnlyPuller(source, from: position, stopsAtEnd: false))
    }

    private var source: ReadOnlyPuller.Source {
        .init(store: topic.store, topic: topic.stored, partition: index)
    }
}
