package import ApusPrimitives

/// Creating, adopting and deleting logs.
extension LogDirectory {
    /// Creates an empty log. Its directory and topic id are on disk when this returns.
    package func createLog(
        _ partition: TopicPartition, topicID: TopicID, configuration: LogConfiguration
    ) throws(LogError) -> Log {
        try createLogs([
            NewLog(partition: partition, topicID: topicID, configuration: configuration)
        ])[0]
    }

    /// A log to be created.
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

    /// Creates all of these logs or none, with shared syncs. Their directories and topic ids are on
    /// disk when this returns.
    ///
    /// It never replaces records. An error may leave unused directories, which the next attempt reuses.
    ///
    /// - Throws: `logExists`; `differsOnlyInCase`; `unusableDirectory` if one of that name has records or a user's
    ///   files; `io`.
    package func createLogs(_ new: [NewLog]) throws(LogError) -> [Log] {
        // Opening many existing topics calls this with nothing, once for each.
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
            try requireFreeNames(of: new.map(\.partition))
            // The checkpoints may still list deleted logs with these names.
            try checkpoints.forget(new.map(\.partition), context)
            try context.writing { () throws(FileError) in
                try createDirectories(of: new)
            }
            let logs = new.map { new in
                // An empty log needs no recovery.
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

    /// Restores the topic id of a log whose `partition.metadata` was lost or damaged, and claims the
    /// log. The id is on disk when this returns.
    ///
    /// - Throws: `noSuchLog`; `logExists` if the log belongs to another topic; `io`.
    @discardableResult
    package func adoptLog(
        _ partition: TopicPartition, topicID: TopicID, configuration: LogConfiguration
    ) throws(LogError) -> Log {
        try context.requireOnline()
        // Under `changes`, so that no deletion renames the directory meanwhile.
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

    /// Writes each log's `partition.metadata` like `replaceDurably`, but does each step for all logs at
    /// once.
    private func createDirectories(of new: [NewLog]) throws(FileError) {
        let files = context.files
        let directories = new.map { path + "/\($0.partition)" }
        var metadata: [(file: any File, path: String)] = []
        for (log, directory) in zip(new, directories) {
            try files.createDirectory(directory)
            // Create it now, so that the same sync makes its name durable.
            _ = try files.open(directory + "/" + LogFileName.name(.zero, .log), .replace)
            let path = directory + "/" + PartitionMetadata.fileName
            let file = try files.open(path + ".tmp", .replace)
            try file.write(PartitionMetadata.encode(log.topicID), at: 0)
            metadata.append((file, path))
            context.noteUpkeepStep()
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
            try context.syncs.synchronize(files: count, inSteps: count) {
                [context] (number) throws(FileError) in
                try step(number)
                context.noteUpkeepStep()
            }
        } catch {
            if !error.isOutOfDescriptors { _ = context.fail(error) }
            throw error
        }
    }

    /// Deletes a log. Its directory is renamed at once, and its files are removed after
    /// `file.delete.delay.ms`. A reader that holds a slice can still read it.
    package func deleteLog(_ partition: TopicPartition) throws(LogError) {
        if let failure = deleteLogs([partition]).first { throw failure.error }
    }

    /// As `deleteLog`, with syncs that the logs share. Returns the errors. One log's error does not keep the others.
    ///
    /// - Parameter haveMoved: the logs live on in another directory. They stay in the checkpoints for now, so that a broker
    ///   which starts without that directory misses them.
    package func deleteLogs(
        _ partitions: [TopicPartition], haveMoved: Bool = false
    ) -> [(partition: TopicPartition, error: LogError)] {
        if partitions.isEmpty { return [] }
        // An offline directory may hang, and `changes` with it.
        do throws(LogError) { try context.requireOnline() } catch {
            return partitions.map { ($0, error) }
        }
        return changes.withLock { _ in
            var failures: [(partition: TopicPartition, error: LogError)] = []
            var renamed: [(partition: TopicPartition, name: String, delay: Int64)] = []
            for partition in partitions {
                do throws(LogError) {
                    try context.requireOnline()
                    guard let log = self.log(partition) else { throw .noSuchLog(partition) }
                    let name = PartitionDirectoryName.deletedName(
                        of: partition, unique: .random(context.world.random))
                    let delay = log.configuration.fileDeleteDelayMilliseconds
                    try moveAway(log, to: name)
                    renamed.append((partition, name, delay))
                } catch {
                    failures.append((partition, error))
                }
            }
            if renamed.isEmpty { return failures }
            do throws(LogError) {
                try context.synchronizeNames(in: path)
                let now = context.world.clock.monotonic()
                for (_, name, delay) in renamed {
                    context.removals.add(
                        .directory(path + "/" + name), due: now.adding(milliseconds: delay))
                }
                // A broker that starts would take a new topic of this name for one that has lost its records.
                for file in [checkpoints.recoveryPoint, checkpoints.highWatermark]
                where context.repairsLogs && !haveMoved {
                    // A full disk must not fail a deletion, and the next checkpoint drops the entries too.
                    try? file.forget(renamed.map(\.partition), context)
                }
                // Do this last. If it fails, creating a log with the same name drops the entry.
                try checkpoints.cleaner.forget(renamed.map(\.partition), context)
            } catch {
                failures += renamed.map { ($0.partition, error) }
            }
            return failures
        }
    }

    /// Takes a log out of use and keeps its files. Its directory is durably renamed to `….<id>-stray`,
    /// which neither Apus nor Kafka opens or removes. Returns the new path.
    package func setAside(_ partition: TopicPartition) throws(LogError) -> String {
        try context.requireOnline()
        return try changes.withLock { (_) throws(LogError) in
            guard let log = self.log(partition) else { throw .noSuchLog(partition) }
            let name = PartitionDirectoryName.strayName(
                of: partition, unique: .random(context.world.random))
            try moveAway(log, to: name)
            try context.synchronizeNames(in: path)
            try checkpoints.cleaner.forget([partition], context)
            return path + "/" + name
        }
    }

    /// The new name is not on disk yet.
    ///
    /// - Precondition: `changes` is held.
    private func moveAway(_ log: Log, to name: String) throws(LogError) {
        try log.renameAndClose(to: path + "/" + name)
        state.withLock { $0.logs[log.topicPartition] = nil }
        context.noteUpkeepStep()
    }
}
