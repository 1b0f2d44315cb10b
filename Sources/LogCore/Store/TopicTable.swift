internal import ApusPrimitives

/// The newest value of every key of a topic, in memory. Usable from any thread or task.
///
///     let prices = try store.topic("prices").table()
///     prices["assam"]                       // Optional("3.40")
///     Task { try await prices.follow() }    // keeps it up to date
///
/// It always shows the topic as it was at one moment, across partitions: of a transaction, and of an
/// append to one partition, all records or none. It moves on only in `refresh` and `follow`.
///
/// A key is absent if its newest record has no value, or if retention has deleted that record. Records
/// without a key are ignored. Keep each key in one partition, as is the default: if one refresh finds
/// a key in several, the partition that the key goes to by default wins.
///
/// Bound: a copy of each key and its value.
public final class TopicTable: Sendable {
    /// The keys whose values have changed, each with its new value, or nil if it is gone.
    public typealias Changes = [RecordBytes: RecordBytes?]

    private struct Progress: Sendable {
        var reader = TableReader()
        /// Where the record of each key in `current` is.
        var sources: [RecordBytes: (partition: Int, offset: Int64)] = [:]
    }

    /// The topic that it shows.
    public let topic: Topic
    /// Held during a refresh. Locked before `current`.
    private let progress = Guarded(Progress(), rank: .storeCall)
    private let current = Guarded<[RecordBytes: RecordBytes]>([:])

    fileprivate init(_ topic: Topic) { self.topic = topic }

    /// The newest value of `key`; nil if there is none.
    public subscript(key: RecordBytes) -> RecordBytes? { current.withLock { $0[key] } }

    /// How many keys have a value.
    public var count: Int { current.withLock { $0.count } }

    /// All keys and values at one moment. Use it to read several keys that must fit together.
    ///
    /// Taking it copies nothing. If it is still held when the table next changes, that change copies
    /// the dictionary.
    public var snapshot: [RecordBytes: RecordBytes] { current.withLock { $0 } }

    /// Applies everything that has been committed to the topic, in one step.
    ///
    /// - Returns: what this call has changed.
    /// - Throws: `closed`, `unknownTopic` if the topic was deleted, `damaged`, `io`; `storageFull`
    ///   while the marker of a committed transaction does not fit. The table then stays as it was.
    @discardableResult
    public func refresh() throws -> Changes {
        try progress.withLock { progress in
            var reader = progress.reader
            let read = try reader.readChanges(of: topic.core) { progress.sources[$0]?.partition }
            progress.reader = reader
            var changes = Changes(minimumCapacity: read.rows.count)
            if !read.goneBelow.isEmpty {
                for (key, source) in progress.sources
                where source.offset < read.goneBelow[source.partition] ?? 0 {
                    changes.updateValue(nil, forKey: key)
                }
                for key in changes.keys { progress.sources[key] = nil }
            }
            for (key, row) in read.rows {
                changes.updateValue(row.value, forKey: key)
                progress.sources[key] = row.value == nil ? nil : (row.partition, row.offset)
            }
            return current.withLock { values in
                changes.filter { key, value in
                    let old = value.map { values.updateValue($0, forKey: key) }
                    return (old ?? values.removeValue(forKey: key)) != value
                }
            }
        }
    }

    /// As the form that blocks.
    @discardableResult
    public func refresh() async throws -> Changes {
        try await topic.store.disk.run { try self.refresh() }
    }

    /// Refreshes the table now and after each append, until the task is cancelled or the store is
    /// closed. It never polls, so what retention deletes is noticed with the next append.
    ///
    /// - Parameter onChange: gets the changes of each refresh that had any, once the table shows them.
    ///   Changes that another call of `refresh` or `follow` has applied go to that call.
    /// - Throws: what `onChange` throws, and what `refresh` throws other than `closed`.
    public func follow(
        isolation: isolated (any Actor)? = #isolation,
        onChange: (Changes) async throws -> Void = { _ in }
    ) async throws {
        let signal = FollowSignal()
        var followed: [PartitionCore] = []
        defer { for partition in followed { partition.followers.remove(signal) } }
        while !Task.isCancelled {
            for partition in topic.core.present.dropFirst(followed.count) {
                partition.followers.add(signal)
                followed.append(partition)
            }
            let changes: Changes
            do {
                changes = try await refresh()
            } catch LogStoreError.closed {
                return
            }
            if !changes.isEmpty { try await onChange(changes) }
            await signal.wait()
        }
    }
}

extension Topic {
    /// Reads the topic into a table of each key's newest value. Meant for a compacted topic, which
    /// keeps little else, but it works for any.
    ///
    /// - Throws: as `TopicTable.refresh`.
    public func table() throws -> TopicTable {
        let table = TopicTable(self)
        try table.refresh()
        return table
    }

    /// As the form that blocks.
    public func table() async throws -> TopicTable {
        try await store.disk.run { try self.table() }
    }
}
