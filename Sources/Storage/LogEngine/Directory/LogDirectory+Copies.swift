package import ApusPrimitives

/// Moves a log here from another log directory. As in Kafka, the copy is filled in a directory whose
/// name ends with `-future`, which the next start removes. It gets its partition's name when it is
/// complete.
extension LogDirectory {
    /// Creates an empty copy for the caller to fill.
    package func createCopy(_ new: NewLog) throws(LogError) -> Log {
        try context.requireOnline()
        // `adopt` would refuse it, but only after all the copying.
        try requireNoOtherSpelling(of: new.partition)
        let name = PartitionDirectoryName.copyName(
            of: new.partition, unique: .random(context.world.random))
        let directory = path + "/" + name
        try context.writing { () throws(FileError) in
            try context.files.createDirectory(directory)
            try context.files.replaceDurably(
                directory + "/" + PartitionMetadata.fileName,
                with: PartitionMetadata.encode(new.topicID), directory: directory)
        }
        // An empty log needs no recovery.
        return Log(
            new.partition, topicID: new.topicID, directory: directory,
            plan: OpeningPlan(isClean: true), configuration: new.configuration, isClaimed: true,
            context: context, checkpoints: checkpoints, commits: commits)
    }

    /// Gives a copy its partition's name, closes it, and returns the log that replaces it. All of it is
    /// on disk when this returns.
    ///
    /// - Parameter source: the original log. It must not change meanwhile.
    /// - Throws: `logExists` if the directory has a log of that partition; `differsOnlyInCase`.
    package func adopt(_ copy: Log, of source: Log) throws(LogError) -> Log {
        let (start, epochs, archive) = try source.withContents { (contents, _) throws(LogError) in
            (contents.startOffset, contents.epochs, contents.archive?.stored)
        }
        // The copy would pass for whole.
        if let gap = source.gaps.first {
            throw .unexpectedAppendOffset(expected: gap.lowerBound, found: gap.upperBound)
        }
        try copy.advanceLogStart(to: start)
        try copy.withContents { (contents, _) throws(LogError) in
            contents.epochs.replace(with: epochs)
        }
        if let archive { try copy.restructure { () throws(LogError) in try copy.store(archive) } }
        if let directory = try copy.markStart() { try context.synchronizeNames(in: directory) }
        copy.endAppends()
        try copy.prepareToClose()
        try copy.takeArrivals(of: source)
        if let failure = Log.flush([copy]).first { throw failure.error }
        let partition = copy.topicPartition
        return try changes.withLock { (_) throws(LogError) in
            guard isLocked else { throw .closed(partition) }
            try requireNoOtherSpelling(of: partition)
            let directory = path + "/\(partition)"
            guard self.log(partition) == nil else { throw .logExists(partition) }
            let isTaken = try context.reading { () throws(FileError) in
                // A crash during a creation can leave an empty directory, and no other can be removed.
                try context.files.attributes(directory) != nil
                    && (try? context.files.removeDirectory(directory)) == nil
            }
            if isTaken { throw .logExists(partition) }
            let plan = OpeningPlan(
                isClean: true, highWatermark: source.highWatermark,
                flushedUpTo: try copy.logEndOffset, startOffset: start,
                // The source may have been cleaned after its records were copied, so the next round has
                // to clean the whole copy.
                cleanedUpTo: source.cleanedUpTo == nil ? nil : start)
            // Write these first, so that recovery trusts the whole copy after a crash.
            try checkpoints.forget([partition], context)
            try checkpoints.recoveryPoint.set(partition, context) { plan.flushedUpTo }
            try checkpoints.logStart.set(partition, context) { start }
            try checkpoints.highWatermark.set(partition, context) { plan.highWatermark }
            try checkpoints.cleaner.set(partition, context) { plan.cleanedUpTo }
            try copy.renameAndClose(to: directory)
            try context.synchronizeNames(in: path)
            let log = Log(
                partition, topicID: copy.topicID, directory: directory, plan: plan,
                configuration: copy.configuration, isClaimed: true, context: context,
                checkpoints: checkpoints, commits: commits)
            log.highWatermark = plan.highWatermark
            let note = source.state.withLock { $0.archiveNote }
            log.state.withLock { ($0.epochBefore, $0.archiveNote) = (epochs.entries.last, note) }
            state.withLock { $0.logs[partition] = log }
            return log
        }
    }

    /// Removes a copy that is not wanted any more. If the directory of its `source` has failed, the copy may be
    /// all that is left, so it stays for the next start to judge.
    package func discard(_ copy: Log, of source: Log) {
        let directory = copy.state.withLock { $0.directory }
        copy.shut()
        if source.context.isOffline { return }
        context.removals.add(.directory(directory), due: context.world.clock.monotonic())
    }

    /// Keeps the unfinished copies of these partitions as `-stray` directories, because their originals are
    /// missing. Call it at the start, before deleted files are removed. A failure takes the directory offline.
    package func setAsideCopies(of partitions: Set<TopicPartition>) {
        if partitions.isEmpty { return }
        try? context.committing { () throws(FileError) in
            for name in try context.files.list(path) where name.hasSuffix("-future") {
                let isWanted = { PartitionDirectoryName.isCopyName(name, of: $0) }
                guard let partition = partitions.filter(isWanted).min() else { continue }
                let kept = path + "/" + name.dropLast("future".utf8.count) + "stray"
                try context.files.rename(path + "/" + name, to: kept)
                try context.files.synchronizeDirectory(path)
                context.world.log(
                    .warn,
                    "log \(partition) is missing, so what a move had copied of it is kept in \(kept)"
                )
            }
        }
    }
}
