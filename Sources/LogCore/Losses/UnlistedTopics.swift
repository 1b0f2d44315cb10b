internal import ApusLogEngine
internal import ApusPrimitives

/// Finds the topics that have lost both their directories and their line in the catalog, so that only the checkpoints
/// show that they had records.
///
/// After a crash the checkpoints may still list a topic that was deleted. So they count only after a clean stop, or if
/// the catalog's file is missing. A broker's directory has other rules.
struct UnlistedTopics {
    private let directory: LogDirectory
    private var files: any FileSystem { directory.context.world.files }

    init(in directory: LogDirectory) { self.directory = directory }

    /// Reads the catalog, and gives each such topic a line, so that `LossCheck` misses its logs at every opening.
    ///
    /// - Precondition: no checkpoint has been written since the directory was opened.
    func completedCatalog() throws(LogStoreError) -> TopicCatalog {
        var catalog = try TopicCatalog.read(in: directory.path, files)
        guard lacks("meta.properties"),
            directory.report.wasCleanStop || lacks(TopicCatalog.fileName)
        else { return catalog }
        let present = Set(directory.logs.map(\.topicPartition.topic))
        let unlisted = checkpointed(.recoveryPoint).filter {
            catalog[$0.topic] == nil && !present.contains($0.topic)
                && PartitionDirectoryName.isTopicName($0.topic)
        }
        if unlisted.isEmpty { return catalog }
        // Either file alone may be an older copy.
        let confirmed = Set(checkpointed(.highWatermark)).intersection(unlisted)
        let positions = CursorTable.partition(in: directory).flatMap {
            try? CursorTable.positions(in: $0)
        }
        let before = catalog
        for (name, ids) in Dictionary(grouping: confirmed, by: \.topic).sorted(by: {
            $0.key < $1.key
        }) {
            let count = (ids.map { Int($0.partition.rawValue) }.max() ?? 0) + 1
            guard ids.contains(where: directory.missesRecords),
                TopicCatalog.partitionCounts.contains(count)
            else { continue }
            // Cursors know a topic by its id, and keep their positions only if it stays the same.
            let known = positions?.keys.first { $0.topic == name && $0.topicID != .zero }?.topicID
            catalog[name] = TopicCatalog.Line(
                state: .live, name: name, id: known ?? .random(directory.context.world.random),
                partitions: count, settings: Self.settings(of: name))
        }
        if catalog == before { return catalog }
        do throws(LogStoreError) {
            try catalog.write(in: directory.path, files)
        } catch {
            // A store must open on a full disk.
            guard case .storageFull = error else { throw error }
        }
        return catalog
    }

    private func lacks(_ name: String) -> Bool {
        (try? files.attributes(directory.path + "/" + name) == nil) == true
    }

    /// The directory has reported a file that cannot be read.
    private func checkpointed(_ kind: OffsetCheckpoint) -> [TopicPartition] {
        let path = directory.path + "/" + kind.rawValue
        guard let bytes = try? files.readAll(path, limit: CheckpointText.sizeLimit),
            let offsets = try? OffsetCheckpoint.decode(bytes, file: path)
        else { return [] }
        return Array(offsets.keys)
    }

    /// For a topic that has no line in the catalog.
    static func settings(of name: String) -> TopicSettings {
        name == CursorTable.topicName ? CursorTable.settings : TopicSettings()
    }
}
