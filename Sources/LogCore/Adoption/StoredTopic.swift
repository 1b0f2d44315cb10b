package import ApusPrimitives
internal import ApusRecordFormat

/// A topic as a `LogStore` left it in its directory, for a broker that takes the directory over.
///
/// Topics whose making or deletion a crash cut short are left out: the next `LogStore.open`
/// finishes those. So is the cursors' own topic.
///
/// The list may be older than the directory: where a topic's logs have another id, somebody else
/// has made a new topic of that name since, and what is said here is not about that one.
package struct StoredTopic: Sendable {
    package let name: String
    package let id: TopicID
    /// The partitions are numbered from 0. A partition whose directory is missing is lost.
    package let partitionCount: Int
    /// All that the topic's settings say, as Kafka's topic settings and in Kafka's units. A store
    /// keeps records for ever where a broker's defaults do not, so only syncs are left to defaults.
    package let settings: [(name: String, value: String)]
    private let cluster: String?

    /// Whether the cluster of that id has adopted the topic (`note`).
    package func isAdopted(by clusterID: String) -> Bool {
        cluster == TopicCatalog.Line.word(clusterID)
    }

    /// The topic in which a store keeps its cursors. Nobody else uses it.
    package static var cursors: String { CursorTable.topicName }

    /// The topics of the store in `directory`, by name; none where no store has made any.
    ///
    /// - Throws: `damaged` for a list that makes no sense, `io`.
    package static func list(
        in directory: String, _ files: any FileSystem
    ) throws(LogStoreError) -> [StoredTopic] {
        try TopicCatalog.read(in: directory, files).lines.filter { line in
            line.state == .live && !line.name.hasPrefix(TopicCatalog.internalPrefix)
        }.map { line in
            StoredTopic(
                name: line.name, id: line.id,
                partitionCount: line.partitionCount(in: directory, files),
                settings: line.settings.kafkaSettings, cluster: line.cluster)
        }
    }

    /// Notes in the list of the store in `directory` that a cluster has adopted those of its topics that
    /// `isAdopted`. It is on disk when this returns.
    ///
    /// The store does not finish a deletion of theirs that a crash cut short: clients may have written
    /// to the topic since.
    ///
    /// - Precondition: the caller holds the directory's lock.
    /// - Throws: `damaged`, `io`, `storageFull`.
    package static func note(
        adoptionBy clusterID: String, of isAdopted: (TopicID) -> Bool, in directory: String,
        _ files: any FileSystem
    ) throws(LogStoreError) {
        let before = try TopicCatalog.read(in: directory, files)
        var catalog = before
        for line in before.lines where isAdopted(line.id) {
            catalog[line.name]?.state = .live
            // The cluster has created the partitions that it counts.
            catalog[line.name]?.adding = nil
            catalog[line.name]?.cluster = TopicCatalog.Line.word(clusterID)
        }
        if catalog == before { return }
        try catalog.write(in: directory, files)
    }
}

extension TopicSettings {
    /// The smallest `segment.bytes` that Kafka takes.
    private static let smallestKafkaSegment = 1 << 20

    /// The settings by Kafka's names. A topic that its program has set to `synced` stays so in any cluster. Any
    /// other gets the broker's default: what suited one program need not suit the cluster's clients.
    fileprivate var kafkaSettings: [(name: String, value: String)] {
        var settings: [(name: String, value: String)] = [
            ("cleanup.policy", cleanup.rawValue),
            ("compression.type", compression == .none ? "producer" : compression.rawValue),
            ("max.message.bytes", String(maximumBatchBytes)),
            ("message.timestamp.type", timestamps.rawValue),
            ("retention.bytes", String(retentionBytes ?? -1)),
            ("retention.ms", String(retention?.milliseconds ?? -1)),
            ("segment.bytes", String(max(segmentBytes, Self.smallestKafkaSegment))),
            ("segment.ms", String(segmentAge.milliseconds)),
        ]
        if chosenDurability.value == .synced {
            settings.append(("acknowledge.after.flush", "true"))
        }
        if let compressionLevel, codec.levels != nil {
            settings.append(("compression.\(compression.rawValue).level", String(compressionLevel)))
        }
        if cleanup != .delete {
            settings += [
                ("delete.retention.ms", String(compaction.deletedKeyRetention.milliseconds)),
                ("max.compaction.lag.ms", String(compaction.maximumAge?.milliseconds ?? .max)),
                ("min.cleanable.dirty.ratio", String(compaction.dirtyRatio)),
                ("min.compaction.lag.ms", String(compaction.minimumAge.milliseconds)),
            ]
        }
        return settings
    }
}
