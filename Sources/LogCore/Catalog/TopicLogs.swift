internal import ApusLogEngine
internal import ApusPrimitives

/// Creates and deletes the logs that a line of the catalog describes.
///
/// A log is deleted only if the catalog on disk marks its topic as deleted, or if it never had a
/// record.
struct TopicLogs {
    private let directory: LogDirectory

    init(_ directory: LogDirectory) { self.directory = directory }

    /// Deletes the logs of the topic that `line` is about, and those that a crash left without an
    /// id.
    func deleteLogs(of line: TopicCatalog.Line) throws(LogError) {
        for log in directory.logs where log.topicPartition.topic == line.name {
            guard log.topicID == line.id || log.topicID == .zero else { continue }
            try directory.deleteLog(log.topicPartition)
        }
    }

    /// Returns the topic's logs with these numbers, and creates those that do not exist.
    func createMissingLogs(of line: TopicCatalog.Line, _ indices: Range<Int>) throws(LogError)
        -> [Log]
    {
        let ids = line.partitions(in: indices)
        var new: [LogDirectory.NewLog] = []
        for id in ids {
            // A crash may have left a directory that does not know its topic yet. One with records has
            // lost its id instead.
            if let log = directory.log(id), log.topicID == .zero,
                (try? log.logEndOffset) ?? .zero == .zero, !log.isDamaged
            {
                try directory.deleteLog(id)
            }
            if directory.log(id) != nil { continue }
            new.append(
                LogDirectory.NewLog(
                    partition: id, topicID: line.id, configuration: line.settings.logConfiguration))
        }
        _ = try directory.createLogs(new)
        return ids.compactMap { directory.log($0) }
    }

    /// Creates the partitions that a crash kept from being added, if any. Returns the topic's new line.
    func finishAddingPartitions(_ line: TopicCatalog.Line) throws(LogError) -> TopicCatalog.Line {
        var line = line
        guard let count = line.adding.take() else { return line }
        let added = line.partitions..<count
        guard line.partitions(in: added).contains(where: { directory.log($0) != nil }) else {
            return line
        }
        _ = try createMissingLogs(of: line, added)
        line.partitions = count
        return line
    }

    /// Deletes logs that never held a record, also the directories that `createLogs` leaves if it fails.
    func removeEmptyLogs(_ partitions: [TopicPartition]) throws(LogError) {
        for partition in partitions where directory.log(partition) != nil {
            try directory.deleteLog(partition)
        }
        try directory.removeUnusedDirectories(of: partitions)
    }
}
