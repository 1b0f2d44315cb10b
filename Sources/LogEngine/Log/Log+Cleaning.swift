package import ApusPrimitives

/// What the log knows of its compaction. `LogCleaner` does the work.
extension Log {
    /// What cleaning is doing with the log.
    package var cleaningState: CleaningState { cleaning.withLock { $0.state } }

    package var isBeingCleaned: Bool {
        if case .running = cleaningState { return true }
        return false
    }

    /// What the last round did; nil when there was none since the start.
    package var lastCleaning: CleaningReport? { cleaning.withLock { $0.last } }

    /// Up to where the log has been cleaned, as the directory's checkpoint says.
    package var cleanedUpTo: Offset? { checkpoints.cleaner[topicPartition] }

    /// What could be cleaned now. May read records: see `checkTimes`.
    package func cleaningRange(now: Timestamp) throws(LogError) -> CleaningRange {
        let checkpoint = cleanedUpTo
        if let youngest = configuration.youngestCleanable(at: now) {
            try restructure { () throws(LogError) in
                try checkTimes(olderThan: youngest.later(by: 1), from: checkpoint ?? .zero)
            }
        }
        let (range, cleanup, recoveryPoint) = try withContents {
            (contents, configuration) throws(LogError) in
            (
                try contents.cleaningRange(checkpoint: checkpoint, now: now, configuration),
                configuration.cleanup, contents.recoveryPoint
            )
        }
        if range.isReset {
            // Retention moves the start of a log beyond what was cleaned, day by day.
            if !cleanup.contains(.delete) {
                context.world.log(
                    .warn,
                    "log \(topicPartition) does not contain its cleaner offset "
                        + "\(checkpoint ?? .none): the whole log counts as dirty")
            }
            // Recovery takes a gap below the checkpoint for cleaning's work: so it must not lie
            // above what is on disk, where the gap may be a crash's.
            try checkpoints.cleaner.set(topicPartition, context) {
                min(range.firstDirty, recoveryPoint)
            }
        }
        return range
    }
}
