package import ApusPrimitives

/// Compacts one log. `CleaningRound` has the steps, and what a crash leaves at each.
package struct LogCleaner {
    let log: Log

    package init(_ log: Log) { self.log = log }

    var context: DirectoryContext { log.context }

    /// Cleans the log once: of the records between the last round's end and what must stay as it is
    /// (the active segment, undecided transactions, `min.compaction.lag.ms`), and of all before,
    /// only the newest of each key is left.
    ///
    /// What is to be cleaned is synced first: no record goes for the sake of a newer one that a
    /// loss of power could take.
    ///
    /// Blocks for as long as reading and writing the log takes; for a background thread. Others use
    /// the log meanwhile. Whether the log is dirty enough is for the caller to say.
    ///
    /// - Parameter now: the wall clock, for delete horizons and lags.
    /// - Returns: nil where there is nothing to clean, another round is at it, nobody has claimed
    ///   the log, or it was found uncleanable before.
    /// - Throws: `cleaningAbandoned` when the log was cut meanwhile or the round was told to stop;
    ///   `io` for a full disk, and then the log is as it was. After `corrupt`, and `io` in reading,
    ///   the log counts as uncleanable. What earlier groups of segments gained is kept in any case.
    @discardableResult
    package func clean(
        _ resources: CleaningResources, now: Timestamp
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
        _ resources: CleaningResources, _ now: Timestamp
    ) throws(LogError) -> CleaningReport? {
        let range = try log.cleaningRange(now: now)
        guard range.dirtyBytes > 0 else { return nil }
        let (lastBatches, end) = try log.withContents { (contents, _) throws(LogError) in
            (contents.lastBatches, contents.endOffset)
        }
        try secure(range, end: end)
        var round = try log.withContents { (contents, configuration) throws(LogError) in
            guard contents.recoveryPoint >= range.end else { throw abandoned }
            return try CleaningRound(
                log, &contents, configuration, range, lastBatches, resources, now: now)
        }
        let all = round.bytesToRead
        log.cleaning.withLock { $0.state = .running(CleaningProgress(bytesInAll: all)) }
        let report: CleaningReport
        do throws(LogError) {
            report = try round.run()
        } catch {
            throw isCut(since: round.cutCount) ? abandoned : error
        }
        let cutCount = round.cutCount
        try log.checkpoints.cleaner.set(log.topicPartition, context) { () throws(LogError) in
            try log.withContents { (contents, _) throws(LogError) in
                guard contents.cutCount == cutCount else { return nil }
                // A truncation that has begun lowers the checkpoint first: not to be undone here.
                return min(report.end, contents.recoveryCeiling ?? report.end)
            }
        }
        context.world.log(.info, report.summary)
        return report
    }

    private var abandoned: LogError {
        .cleaningAbandoned("log \(log.topicPartition) was truncated meanwhile")
    }

    /// Has every later start trust the log below the range's end. A record goes for the sake of a
    /// newer one, which must be on disk; a marker goes when it is spent, and nothing may be
    /// replayed from before it: so neither checkpoint from which a start works its way up may lie
    /// lower.
    ///
    /// What decides about the range may lie after it, anywhere up to the log's present end: the
    /// markers of its transactions, the batches for which its producers' earlier ones go. So all of
    /// the log is synced.
    private func secure(_ range: CleaningRange, end: Offset) throws(LogError) {
        try log.flush(below: end)
        try log.checkpoints.recoveryPoint.raise(log.topicPartition, to: range.end, context) {
            log.checkpointValues()?.recoveryPoint
        }
        try log.checkpoints.highWatermark.raise(log.topicPartition, to: range.end, context) {
            log.checkpointValues()?.highWatermark
        }
    }

    /// Whether what a round has read may not have been the log's any more.
    private func isCut(since cutCount: Int) -> Bool {
        let current = try? log.withContents { (contents, _) throws(LogError) in contents.cutCount }
        return current.map { $0 != cutCount } ?? log.isShut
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

    /// Takes note of a failed round and says whether there may be another. Returns the error.
    private func failCleaning(_ error: LogError) -> LogError {
        switch error {
        case .corrupt:
            setUncleanable(error)
        case .io(let cause) where !cause.isNoSpace:
            setUncleanable(error)
        default: endCleaning(.resting, nil)
        }
        return error
    }

    /// No round is tried any more. Said once.
    func setUncleanable(_ error: LogError) {
        endCleaning(.uncleanable(error), nil)
        context.world.log(
            .error, "log \(log.topicPartition) will not be cleaned until the next restart: \(error)"
        )
    }
}
