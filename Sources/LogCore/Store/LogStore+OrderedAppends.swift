internal import ApusPrimitives

/// The async form of every append.
///
/// A call takes its place in its topics' order before it first suspends. Its records are encoded beside those
/// of other calls, and written in that order. It then waits for the disk, and holds up nobody.
extension LogStore {
    /// Records for a topic, or for one of its partitions.
    package struct Addressed: Sendable {
        let topic: Topic
        let partition: Int?
        let records: [NewRecord]

        package init(_ records: [NewRecord], to topic: Topic, partition: Int?) {
            (self.records, self.topic, self.partition) = (records, topic, partition)
        }
    }

    /// What is left of an append to one topic once its records are encoded.
    struct Write: Sendable {
        let topic: TopicCore
        let run: @Sendable () throws -> [Appended]
    }

    /// Appends each list as `Topic.append` does, and returns when all are on disk. They share one sync.
    package nonisolated(nonsending) func appendSynced(_ lists: [Addressed]) async throws {
        let lists = lists.map { ($0.records, $0.topic.core, $0.partition) }
        _ = try await appendInOrder(to: lists.map(\.1), isSynced: true) {
            try lists.map { records, topic, index in
                guard let index, !records.isEmpty else {
                    return try Write(records, to: topic, by: nil)
                }
                return try Write(records, to: topic.partition(index), of: topic)
            }
        }
    }

    /// Returns when the partition's records before this offset are on disk. A reader can see them earlier.
    package func awaitSync(ofPartition index: Int, in topic: String, before offset: Int64)
        async throws
    {
        let partition = try untouchedTopic(topic).core.partition(index)
        try await PartitionCore.synchronize([(partition, offset)], disk)
    }

    /// - Parameter prepare: changes nothing. It must not hold the store, because it may outlive the call.
    nonisolated(nonsending) func appendInOrder(
        to topics: [TopicCore], isSynced: Bool, _ prepare: @escaping @Sendable () throws -> [Write]
    ) async throws -> [Appended] {
        let (appended, unsynced) = try await disk.run(
            inOrderOf: topics.map { ObjectIdentifier($0) }, preparing: prepare
        ) { [committer] writes in
            try Self.write(writes, isSynced: isSynced, after: committer)
        } whenAlone: { written in
            // No call could share the sync, so this thread saves waking another.
            try finishingChange(appending: written.appended) { () throws(LogStoreError) in
                try PartitionCore.synchronize(written.unsynced)
            }
            return (written.appended, [])
        }
        if unsynced.isEmpty { return appended }
        do {
            try await PartitionCore.synchronize(unsynced, disk)
        } catch let error as LogStoreError {
            throw error.afterChange(appending: appended)
        }
        return appended
    }

    private static func write(_ writes: [Write], isSynced: Bool, after committer: StoreTransactions)
        throws -> (appended: [Appended], unsynced: [SyncTarget])
    {
        var appended: [Appended] = []
        var unsynced: [SyncTarget] = []
        for write in writes {
            // Its own caller learns how it ends.
            if let earlier = committer.lastByTopic.withLock({ $0[ObjectIdentifier(write.topic)] }) {
                try? committer.finish(earlier)
            }
            do {
                let more = try write.run()
                appended += more
                if isSynced { unsynced += try write.topic.targets(more) }
            } catch let error as LogStoreError where !appended.isEmpty {
                // Another topic may have been written before this one was found deleted.
                guard case .unknownTopic = error else {
                    throw error.afterChange(appending: appended)
                }
                throw LogStoreError.incomplete(appended: appended, cause: error)
            }
        }
        return (appended, unsynced)
    }
}

extension LogStore.Write {
    /// Encodes the records.
    ///
    /// - Parameter partitioner: a record's partition, given their number; nil for the default.
    init(_ records: [NewRecord], to topic: TopicCore, by partitioner: ((NewRecord, Int) -> Int)?)
        throws
    {
        let parts = try topic.encode(records, by: partitioner)
        self.init(topic: topic) { try topic.append(parts) }
    }

    /// Encodes the records, of which there is one at least, for one partition.
    init(_ records: [NewRecord], to partition: PartitionCore, of topic: TopicCore) throws {
        let encoded = try partition.encode(records, at: nil, topic.settings)
        self.init(topic: topic) { try topic.append([(partition, encoded)]) }
    }
}
