internal import ApusLogEngine
internal import ApusPrimitives

/// A topic as the catalog and the directories of a store show it, while its owner may be changing them.
struct TopicOnDisk: Sendable {
    let root: String
    let name: String
    let id: TopicID
    let partitionCount: Int
    let files: any FileSystem

    func partition(_ index: Int) -> PartitionOnDisk {
        PartitionOnDisk(
            root: root, id: TopicPartition(topic: name, partition: PartitionIndex(Int32(index))),
            topicID: id, files: files)
    }

    /// The topics by name, without those that are being created or deleted.
    ///
    /// - Parameter wanted: the only topic to look for.
    static func list(
        in root: String, _ files: any FileSystem, named wanted: String? = nil
    ) throws -> [TopicOnDisk] {
        for _ in 0..<100 {
            // The catalog changes before the directories do, and again after them.
            let catalog = try TopicCatalog.read(in: root, files)
            let topics = try list(in: root, files, named: wanted, catalog)
            let after = try TopicCatalog.read(in: root, files)
            if wanted.map({ after[$0] == catalog[$0] }) ?? (after == catalog) { return topics }
        }
        throw LogStoreError.io(path: root, reason: "the topics of \(root) keep changing")
    }

    private static func list(
        in root: String, _ files: any FileSystem, named wanted: String?, _ catalog: TopicCatalog
    ) throws -> [TopicOnDisk] {
        // Topic names are ASCII.
        var found: [String: [Int]] = [:]
        for name in try files.list(root) {
            guard case .live(let id) = PartitionDirectoryName(name), wanted ?? id.topic == id.topic,
                Int(id.partition.rawValue) < TopicCatalog.partitionCounts.upperBound,
                try PartitionFolder(name, in: root, files).isLog()
            else { continue }
            found[id.topic, default: []].append(Int(id.partition.rawValue))
        }
        let names = Set(found.keys).union(catalog.lines.map(\.name))
        return try names.filter { wanted ?? $0 == $0 }.sorted().compactMap { name in
            let indexes = found[name] ?? []
            func topic(_ id: TopicID, _ count: Int) -> TopicOnDisk {
                TopicOnDisk(root: root, name: name, id: id, partitionCount: count, files: files)
            }
            let count = (indexes.max() ?? -1) + 1
            let stored = try indexes.min().flatMap {
                try topic(.zero, 0).partition($0).storedTopicID()
            }
            // Without a line of its own, the topic was created by a broker.
            guard let line = catalog[name], stored ?? line.id == line.id else {
                return topic(stored ?? .zero, count)
            }
            guard line.state == .live else { return nil }
            guard line.cluster != nil else {
                // An older catalog that was put back must not hide partitions.
                return topic(line.id, max(line.partitions, line.adding == nil ? count : 0))
            }
            // The cluster that has adopted the topic may have deleted it, or added partitions.
            return indexes.isEmpty ? nil : topic(line.id, max(line.partitions, count))
        }
    }
}
