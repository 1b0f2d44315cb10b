package import ApusPrimitives

/// What `apus-inventory` says of a log, for a reader without the directory's lock.
package struct InventoryLine: Sendable {
    package static let fileName = LogInventory.fileName

    /// The log had every record from here on.
    package let start: Offset
    /// From here on, each segment began where the one before it ended.
    package let gaplessFrom: Offset

    /// nil if the log is not described. List its segments first: the file is absent while retention deletes some.
    package init?(of partition: TopicPartition, in directory: String, _ files: any FileSystem) {
        let path = directory + "/" + Self.fileName
        let startsPath = directory + "/" + OffsetCheckpoint.logStart.rawValue
        guard let lines = try? files.readAll(path, limit: CheckpointText.sizeLimit),
            let bytes = try? files.readAll(startsPath, limit: CheckpointText.sizeLimit),
            let starts = try? OffsetCheckpoint.decode(bytes, file: startsPath),
            let entry = try? LogInventory.entries(lines, file: path, starts: starts)[partition]
        else { return nil }
        start = entry.start
        gaplessFrom = entry.gaplessFrom
    }
}
