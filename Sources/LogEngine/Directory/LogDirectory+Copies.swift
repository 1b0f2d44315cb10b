internal import ApusPrimitives

/// Logs that come from another log directory. A copy is filled beside the others, in a directory whose name
/// ends with `-future`, as Kafka does it: nobody finds it there, and the next start removes it. When it has
/// everything it gets its partition's name.
extension LogDirectory {
    /// Makes an empty copy, to be filled by the caller.
    package func makeCopy(_ new: NewLog) throws(LogError) -> Log {
        try context.requireOnline()
        let name = PartitionDirectoryName.copyName(
            of: new.partition, unique: .random(context.world.random))
        let directory = path + "/" + name
        try context.writing { () throws(FileError) in
            try context.files.createDirectory(directory)
            try context.files.replaceDurably(
                directory + "/" + PartitionMetadata.fileName,
                with: PartitionMetadata.encode(new.topicID), directory: directory)
        }
        // Clean: there is nothing in it.
        return Log(
            new.partition, topicID: new.topicID, directory: directory,
            plan: OpeningPlan(isClean: true), configuration: new.configuration, isClaimed: true,
            context: context, checkpoints: checkpoints, commits: commits)
    }

    /// Gives a copy its partition's name, and returns the log that it is from then on. `copy` is closed.
    /// All of it is on disk when this returns.
    ///
    /// - Parameter source: the log that it was made from, which nobody changes meanwhile.
    /// - Throws: `logExists`, where the directory has a log of the partition.
    package func adopt(_ copy: Log, of source: Log) throws(LogError) -> Log {
        let (start, epochs) = try source.withContents { (contents, _) throws(LogError) in
            (contents.startOffset, contents.epochs)
        }
        // The copy would pass for whole.
        if let gap = source.gaps.first {
            throw .unexpectedAppendOffset(expected: gap.lowerBound, found: gap.upperBound)
        }
        try copy.advanceLogStart(to: start)
        try copy.withContents { (contents, _) throws(LogError) in
            contents.epochs.replace(with: epochs)
        }
        copy.endAppends()
        try copy.prepareToClose()
        if let failure = Log.flush([copy]).first { throw failure.error }
        let partition = copy.topicPartition
        return try changes.withLock { (_) throws(LogError) in
            guard isLocked else { throw .closed(partition) }
            let directory = path + "/\(partition)"
            let isTaken = try context.reading { () throws(FileError) in
                try context.files.attributes(directory) != nil
            }
            if isTaken || self.log(partition) != nil { throw .logExists(partition) }
            let plan = OpeningPlan(
                isClean: true, highWatermark: source.highWatermark,
                flushedUpTo: try copy.logEndOffset, startOffset: start,
                // A round may have cleaned the source behind the copying: the copy has what went there, and
                // the next round has to look at all of it.
                cleanedUpTo: source.cleanedUpTo == nil ? nil : start)
            // First, so that after a crash nothing of it is doubted.
            try checkpoints.forget([partition], context)
            try checkpoints.recoveryPoint.set(partition, context) { plan.flushedUpTo }
            try checkpoints.logStart.set(partition, context) { start }
            try checkpoints.highWatermark.set(partition, context) { plan.highWatermark }
            try checkpoints.cleaner.set(partition, context) { plan.cleanedUpTo }
            try copy.moveAway(to: directory)
            try context.synchronizeNames(in: path)
            let log = Log(
                partition, topicID: copy.topicID, directory: directory, plan: plan,
                configuration: copy.configuration, isClaimed: true, context: context,
                checkpoints: checkpoints, commits: commits)
            log.highWatermark = plan.highWatermark
            log.state.withLock { $0.epochBefore = epochs.entries.last }
            state.withLock { $0.logs[partition] = log }
            return log
        }
    }

    /// Removes a copy that is not wanted any more.
    package func discard(_ copy: Log) {
        let directory = copy.state.withLock { $0.directory }
        copy.shut()
        context.removals.add(.directory(directory), due: context.world.clock.monotonic())
    }
}
