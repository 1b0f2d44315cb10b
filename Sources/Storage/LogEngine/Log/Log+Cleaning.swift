package import ApusPrimitives

/// What the log knows of its compaction. `LogCleaner` does the work.
extension Log {
    /// What cleaning is doing with the log.
    package var cleaningState: CleaningState { cleaning.withLock { $0.state } }

    package var isBeingCleaned: Bool {
        if case .running = cleaningState { return true }
        return false
    }

    /// Lets the cleaner try an uncleanable log again. Call it when damaged or missing records have been dealt with.
    func resumeCleaning() {
        cleaning.withLock { if case .uncleanable = $0.state { $0.state = .resting } }
    }

    /// The last round's report; nil if there was none since the start.
    package var lastCleaning: CleaningReport? { cleaning.withLock { $0.last } }

    /// The cleaner offset from the directory's checkpoint.
    package var cleanedUpTo: Offset? { checkpoints.cleaner[topicPartition] }

    /// What could be cleaned now. May read records: see `checkTimes`.
    package func cleaningRange(now: ClusterTime) throws(LogError) -> CleaningRange {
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
                configuration.cleanup, contents.checkpointedEnd
            )
        }
        if range.isReset {
            // With retention this is normal: the log start offset passes the cleaner offset.
            if !cleanup.contains(.delete) {
                context.world.log(
                    .warn,
                    "log \(topicPartition) does not contain its cleaner offset "
                        + "\(checkpoint ?? .none): the whole log counts as dirty")
            }
            try makeStartDurable()
            // Recovery accepts gaps below the cleaner offset. So it must not exceed the recovery point,
            // above which a gap may come from a crash.
            try checkpoints.cleaner.set(topicPartition, context) {
                min(range.firstDirty, recoveryPoint)
            }
        }
        return range
    }

    /// Call this before the records below the log start offset count as clean. The cleaner does not map
    /// their keys. If a crash brought them back, a value among them would outlive its tombstone.
    func makeStartDurable() throws(LogError) {
        let start = try logStartOffset
        guard start > checkpoints.logStart[topicPartition] ?? .zero else { return }
        // A log that starts with its first segment needs no entry, once a running deletion has ended.
        try restructure { () throws(LogError) in try raiseStarts(of: [self]) }
    }
}
