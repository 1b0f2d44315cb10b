package import ApusPrimitives

/// Making, adopting and deleting logs.
extension LogDirectory {
    /// Makes an empty log. Its directory and topic id are on disk when this returns.
    package func createLog(
        _ partition: TopicPartition, topicID: TopicID, configuration: LogConfiguration
    ) throws(LogError) -> Log {
        try createLogs([
            NewLog(partition: partition, topicID: topicID, configuration: configuration)
        ])[0]
    }

    /// A log to be made.
    package struct NewLog: Sendable {
        package var partition: TopicPartition
        package var topicID: TopicID
        package var configuration: LogConfiguration

        package init(
            partition: TopicPartition, topicID: TopicID, configuration: LogConfiguration
        ) {
            self.partition = partition
            self.topicID = topicID
            self.configuration = configuration
        }
    }

    /// Makes empty logs, all of them or none, with syncs that they share. Their directories and
    /// topic ids are on disk when this returns.
    ///
    /// After a throw directories may be left, which no log uses and the next to make them takes.
    package func createLogs(_ new: [NewLog]) throws(LogError) -> [Log] {
        // Who opens a thousand topics that are all there asks a thousand times.
        if new.isEmpty { return [] }
        try context.requireOnline()
        return try changes.withLock { (_) throws(LogError) in
            for log in new {
                let partition = log.partition
                guard PartitionDirectoryName.isTopicName(partition.topic),
                    partition.partition.rawValue >= 0
                else { throw .invalidTopicName(partition.topic) }
                guard isLocked else { throw .closed(partition) }
                guard self.log(partition) == nil else { throw .logExists(partition) }
            }
            // Names that were in use: what the checkpoints say is about other logs.
            try checkpoints.forget(new.map(\.partition), context)
            try context.writing { () throws(FileError) in
                try makeDirectories(of: new)
            }
            let logs = new.map { new in
                // Clean: there is nothing in it.
                Log(
                    new.partition, topicID: new.topicID, directory: path + "/\(new.partition)",
                    plan: OpeningPlan(isClean: true), configuration: new.configuration,
                    isClaimed: true, context: context, checkpoints: checkpoints, commits: commits)
            }
            state.withLock { state in
                for log in logs { state.logs[log.topicPartition] = log }
            }
            return logs
        }
    }

    /// Gives a log that knows no topic to `topicID`, and claims it: its `partition.metadata` was
    /// lost or damaged, and its records are the topic's. The id is on disk when this returns.
    ///
    /// - Throws: `noSuchLog`; `logExists` where the log is another topic's; `io`.
    @discardableResult
    package func adoptLog(
        _ partition: TopicPartition, topicID: TopicID, configuration: LogConfiguration
    ) throws(LogError) -> Log {
        try context.requireOnline()
        // A deletion would rename the directory meanwhile.
        return try changes.withLock { (_) throws(LogError) in
            guard let log = self.log(partition) else { throw .noSuchLog(partition) }
            if log.topicID != topicID {
                guard log.topicID == .zero else { throw .logExists(partition) }
                let directory = path + "/\(partition)"
                try context.writing { () throws(FileError) in
                    try context.files.replaceDurably(
                        directory + "/" + PartitionMetadata.fileName,
                        with: PartitionMetadata.encode(topicID), directory: directory)
                }
                log.noteTopicID(topicID)
            }
            log.configuration = configuration
            return log
        }
    }

    /// The steps of `replaceDurably` for each log's metadata, one after the other for all.
    private func makeDirectories(of new: [NewLog]) throws(FileError) {
        let files = context.files
        let directories = new.map { path + "/\($0.partition)" }
        var metadata: [(file: any File, path: String)] = []
        for (log, directory) in zip(new, directories) {
            try files.createDirectory(directory)
            // Now, so that its name is durable with the others.
            _ = try files.open(directory + "/" + LogFileName.name(.zero, .log), .replace)
            let path = directory + "/" + PartitionMetadata.fileName
            let file = try files.open(path + ".tmp", .replace)
            try file.write(PartitionMetadata.encode(log.topicID), at: 0)
            metadata.append((file, path))
        }
        try synchronize(count: new.count) { [metadata] (number) throws(FileError) in
            try metadata[number].file.synchronize()
        }
        for (_, path) in metadata { try files.rename(path + ".tmp", to: path) }
        let changed = directories + [path]
        try synchronize(count: changed.count) { (number) throws(FileError) in
            try files.synchronizeDirectory(changed[number])
        }
    }

    /// A failed sync takes the directory offline even on a full disk: `syncfs` reports the failed
    /// write-back of any file, and only once.
    private func synchronize(
        count: Int, _ step: @escaping OverlappedWaits.Step
    ) throws(FileError) {
        do throws(FileError) {
            try context.syncs.synchronize(files: count, inSteps: count, step)
        } catch {
            if !error.isOutOfDescriptors { _ = context.fail(error) }
            throw error
        }
    }

    /// Deletes a log: its directory is renamed at once, and `log` no longer finds it; its files go
    /// after `file.delete.delay.ms`. A reader that holds a region of it can read on.
    package func deleteLog(_ partition: TopicPartition) throws(LogError) {
        try context.requireOnline()
        try changes.withLock { (_) throws(LogError) in
            guard let log = self.log(partition) else { throw .noSuchLog(partition) }
            let name = PartitionDirectoryName.deletedName(
                of: partition, unique: .random(context.world.random))
            let delay = log.configuration.fileDeleteDelayMilliseconds
            try moveAway(log, to: name)
            context.removals.add(
                .directory(path + "/" + name),
                due: context.world.clock.monotonic().adding(milliseconds: delay))
            // Last: where this fails, a log of the same name forgets it when it is made.
            try checkpoints.cleaner.forget([partition], context)
        }
    }

    /// Takes a log out of use and keeps its files: its directory is renamed, durably, as Kafka does
    /// with logs that no topic owns, to `….<id>-stray`, which nobody opens and nobody removes.
    /// Returns the path it has then.
    package func setAside(_ partition: TopicPartition) throws(LogError) -> String {
        try context.requireOnline()
        return try changes.withLock { (_) throws(LogError) in
            guard let log = self.log(partition) else { throw .noSuchLog(partition) }
            let name = PartitionDirectoryName.strayName(
                of: partition, unique: .random(context.world.random))
            try moveAway(log, to: name)
            try checkpoints.cleaner.forget([partition], context)
            return path + "/" + name
        }
    }

    /// - Precondition: `changes` is held.
    private func moveAway(_ log: Log, to name: String) throws(LogError) {
        try log.moveAway(to: path + "/" + name)
        state.withLock { $0.logs[log.topicPartition] = nil }
        try context.synchronizeNames(in: path)
    }
}
