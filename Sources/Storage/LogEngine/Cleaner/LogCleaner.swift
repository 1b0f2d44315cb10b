package import ApusPrimitives
internal import ApusRecordFormat

/// Compacts one log. `CleaningRound` has the steps, and what a crash leaves at each.
package struct LogCleaner {
    let log: Log

    package init(_ log: Log) { self.log = log }

    var context: DirectoryContext { log.context }

    /// Runs one round, which keeps only the newest record of each key in the cleanable segments
    /// (`CleaningRange`).
    ///
    /// The log is synced first, so that no record is removed for a newer one that a power cut could
    /// lose.
    ///
    /// It blocks, so call it from a background thread. Appends and reads go on meanwhile. The caller
    /// decides whether the log is dirty enough.
    ///
    /// - Parameter now: decides delete horizons and lags.
    /// - Returns: nil if there is nothing to clean, another round is running, or the log is unclaimed
    ///   or uncleanable.
    /// - Throws: `cleaningAbandoned` if the log was truncated or the round was cancelled; `io` for a
    ///   full disk; `invalidBatch` for a missing codec. After that, `corrupt` or a failed read, the
    ///   log is uncleanable. Groups of segments that were finished stay cleaned.
    @discardableResult
    package func clean(
        _ resources: CleaningResources, now: ClusterTime
    ) throws(LogError) -> CleaningReport? {
        guard log.isClaimed, beginCleaning() else { return nil }
        do throws(LogError) {
            let report = try runRound(resources, now)
            endCleaning(.resting, report)
            return report
        } catch {
            throw failCleaning(error)
        }
    }

    private func runRound(
        _ resources: CleaningResources, _ now: ClusterTime
    ) throws(LogError) -> CleaningReport? {
        let range = try log.cleaningRange(now: now)
        guard range.dirtyBytes > 0 else { return nil }
        let (lastBatches, end) = try log.withContents { (contents, _) throws(LogError) in
            (contents.lastBatches, contents.endOffset)
        }
        try makeDurable(range, end: end)
        var round = try log.withContents { (contents, configuration) throws(LogError) in
            // A gap that was found since the log was chosen would end up inside a segment, where nothing notices it.
            guard contents.checkpointedEnd >= range.end, log.gaps.isEmpty else { throw abandoned }
            return try CleaningRound(
                log, &contents, configuration, range, lastBatches, resources, now: now)
        }
        // The round's segments are closed, and a truncation that reopens one ends the round.
        try log.releaseJournal(below: range.end)
        let all = round.bytesToRead
        log.cleaning.withLock { $0.state = .running(CleaningProgress(bytesInAll: all)) }
        let report: CleaningReport
        do throws(LogError) {
            report = try round.run()
        } catch {
            throw isTruncated(since: round.truncationCount) ? abandoned : error
        }
        let truncationCount = round.truncationCount
        try log.checkpoints.cleaner.set(log.topicPartition, context) { () throws(LogError) in
            try log.withContents { (contents, _) throws(LogError) in
                guard contents.truncationCount == truncationCount else { return nil }
                // Do not undo the lowering by a truncation that has started.
                return min(report.end, contents.recoveryCeiling ?? report.end)
            }
        }
        context.world.log(.info, report.summary)
        return report
    }

    private var abandoned: LogError {
        .cleaningAbandoned("log \(log.topicPartition) was truncated meanwhile")
    }

    /// Makes sure that no later start recovers or replays the log below the end of the range. A replay
    /// could miss a marker that has been removed. So both checkpoints are raised to that end.
    ///
    /// It syncs the whole log, because markers and newer batches after the range decide what is removed
    /// from it.
    private func makeDurable(_ range: CleaningRange, end: Offset) throws(LogError) {
        try log.flush(below: end)
        try log.makeStartDurable()
        try log.checkpoints.recoveryPoint.raise(log.topicPartition, to: range.end, context) {
            log.checkpointValues()?.recoveryPoint
        }
        try log.checkpoints.highWatermark.raise(log.topicPartition, to: range.end, context) {
            log.checkpointValues()?.highWatermark
        }
    }

    /// Whether the log was truncated or closed during a round.
    private func isTruncated(since truncationCount: Int) -> Bool {
        let current = try? log.withContents { (contents, _) throws(LogError) in
            contents.truncationCount
        }
        return current.map { $0 != truncationCount } ?? log.isClosed
    }

    // MARK: The record

    private func beginCleaning() -> Bool {
        log.cleaning.withLock { record in
            guard case .resting = record.state else { return false }
            record.state = .running(CleaningProgress())
            return true
        }
    }

    private func endCleaning(_ state: CleaningState, _ report: CleaningReport?) {
        log.cleaning.withLock { record in
            record.state = state
            record.last = report ?? record.last
        }
    }

    /// Ends a failed round, and marks the log as uncleanable if a retry would not help. Returns the
    /// error.
    private func failCleaning(_ error: LogError) -> LogError {
        switch error {
        case .corrupt:
            setUncleanable(error)
        case .invalidBatch(let cause) where cause.isLibraryFailure:
            setUncleanable(error)
        // A broker's log adopts what has become of its files, and can be cleaned afterwards.
        case .io(let cause) where context.blameLog(for: cause, isWrite: false):
            endCleaning(.resting, nil)
        case .io(let cause) where !cause.isNoSpace:
            setUncleanable(error)
        default: endCleaning(.resting, nil)
        }
        return error
    }

    /// Stops further rounds, and logs why.
    func setUncleanable(_ error: LogError) {
        endCleaning(.uncleanable(error), nil)
        context.world.log(
            .error, "log \(log.topicPartition) will not be cleaned until the next restart: \(error)"
        )
    }
}
