package import ApusPrimitives

/// Periodic work on all logs, checkpoints, and the clean stop.
extension LogDirectory {
    /// The failure that took the directory offline; nil while it is online.
    package var failure: FileError? { context.failure }
    package var isOffline: Bool { context.isOffline }

    /// Whether the checkpoints show committed records for a partition that has no log here.
    package func missesRecords(of partition: TopicPartition) -> Bool {
        log(partition) == nil
            && [checkpoints.highWatermark, checkpoints.recoveryPoint].contains {
                $0[partition] ?? .zero > .zero
            }
    }

    /// Whether new checkpoints would forget that a log, or the end of one, is missing.
    private var showsLoss: Bool {
        losses.values.contains { $0.end != nil }
            || checkpoints.recoveryPoint.partitions.contains(where: missesRecords)
    }

    /// Applies retention, rolls and flushes by age, and removes the files that are due. It blocks, so
    /// call it from a background thread, every few minutes.
    ///
    /// - Parameter expiresByAge: whether this replica decides which of a partition's records are too
    ///   old.
    /// - Returns: the partitions that have lost segments.
    @discardableResult
    package func housekeeping(
        now: ClusterTime, expiresByAge: (TopicPartition) -> Bool = { _ in true }
    ) -> [TopicPartition] {
        housekeeping(now: now, expiresByAge: expiresByAge, willDelete: nil)
    }

    /// - Parameter willDelete: called with the offset below which retention is about to delete a log's
    ///   records. No lock is held meanwhile.
    package func housekeeping(
        now: ClusterTime, expiresByAge: (TopicPartition) -> Bool,
        willDelete: ((Log, Offset) -> Void)?
    ) -> [TopicPartition] {
        let logs = logs
        var due: [Log] = []
        var trimmed: [TopicPartition] = []
        for log in logs {
            attempt(log) { () throws(LogError) in
                let outcome = try log.runHousekeeping(
                    now: now, expiresByAge: expiresByAge(log.topicPartition), willDelete: willDelete
                )
                if outcome.isFlushDue { due.append(log) }
                if outcome.isTrimmed { trimmed.append(log.topicPartition) }
            }
        }
        for (log, error) in Log.flush(due) { logFailure(error, of: log) }
        // A failure takes the directory offline, which is logged.
        if !isOffline { try? commits.journal?.housekeeping() }
        if !isOffline { try? findForgottenFailures() }
        for log in logs { attempt(log) { () throws(LogError) in try log.closeIdleFiles() } }
        runDeferredDeletions(now: context.world.clock.monotonic())
        return trimmed
    }

    /// Syncs the whole file system if a file with unsynced writes has been closed. Only that call is sure to report
    /// its failed write-back. No round waits for it.
    private func findForgottenFailures() throws(LogError) {
        guard context.pool.takeLostTrack() else { return }
        try context.committing { () throws(FileError) in try context.syncs.synchronizeVolume() }
    }

    private func attempt(_ log: Log, _ work: () throws(LogError) -> Void) {
        if isOffline { return }
        do throws(LogError) { try work() } catch { logFailure(error, of: log) }
        context.noteUpkeepStep()
    }

    private func logFailure(_ error: LogError, of log: Log) {
        // Deleted meanwhile.
        if case .closed = error { return }
        context.world.log(.warn, "housekeeping of log \(log.topicPartition): \(error)")
    }

    /// Removes files and directories whose delay is over. It pauses between large files, unless the disk is full.
    package func runDeferredDeletions(now: MonotonicTime) {
        context.removals.run(now: now, world: context.world) { isFull }
    }

    /// Stops writing behind, and lets removals go on without pauses. Call it before waiting for housekeeping to end.
    package func endBackgroundWork() {
        context.pageCache?.writeBehind.stop()
        context.removals.endPauses()
    }

    /// Writes the checkpoints of recovery points, log start offsets and high watermarks, each durably
    /// and only if it has changed. It does nothing after `close`.
    package func writeCheckpoints() throws(LogError) {
        try changes.withLock { (_) throws(LogError) in
            guard isLocked else { return }
            try replaceCheckpoints()
        }
    }

    /// As `writeCheckpoints`, for the high watermarks alone.
    package func writeHighWatermarks() throws(LogError) {
        try changes.withLock { (_) throws(LogError) in
            guard isLocked else { return }
            try context.requireOnline()
            try checkpoints.highWatermark.replace(context) { gather { $0.highWatermark } }
        }
    }

    /// - Precondition: `changes` is held.
    private func replaceCheckpoints() throws(LogError) {
        try context.requireOnline()
        try checkpoints.recoveryPoint.replace(context) { gather { $0.recoveryPoint } }
        try checkpointStarts()
        try checkpoints.highWatermark.replace(context) { gather { $0.highWatermark } }
        // The cleaner writes this one.
        try checkpoints.cleaner.replaceIfLost(context)
    }

    func gather(
        _ value: ((recoveryPoint: Offset?, start: Offset?, highWatermark: Offset)) -> Offset?
    ) -> [TopicPartition: Offset] {
        var offsets: [TopicPartition: Offset] = [:]
        for log in logs(where: { _ in true }) {
            if let values = log.checkpointValues(), let offset = value(values) {
                offsets[log.topicPartition] = offset
            }
        }
        return offsets
    }

    /// Flushes all logs, removes the journal, writes the checkpoints, and then writes the clean-shutdown marker. After an
    /// error, or if a log is damaged or interrupted, there is no marker and the next owner recovers.
    ///
    /// The directory's lock is released in any case. A second call does nothing.
    ///
    /// - Parameters:
    ///   - brokerEpoch: for the next registration (KIP-966); -1 for none.
    ///   - keepsLosses: nobody has learned of what is missing, so the next owner must find it again.
    package func close(brokerEpoch: BrokerEpoch = .none, keepsLosses: Bool = false) throws(LogError)
    {
        // Under `changes`, so that a log that is deleted meanwhile does not fail the close.
        try changes.withLock { (_) throws(LogError) in
            guard isLocked else { return }
            endBackgroundWork()
            let all = logs
            defer {
                commits.journal?.abandon()
                for log in all { log.shut() }
                state.withLock { state in
                    state.logs = [:]
                    state.lock = nil
                }
            }
            try context.requireOnline()
            // A later append would be unsynced when the marker is written.
            for log in all { log.endAppends() }
            commits.setServing(false)
            // Logs that were never opened have nothing to write.
            var open: [Log] = []
            for log in all where log.isOpen {
                do throws(LogError) {
                    try log.prepareToClose()
                    open.append(log)
                } catch { try log.interrupt(ifToBlameFor: error) }
            }
            for (log, error) in Log.flush(open) { try log.interrupt(ifToBlameFor: error) }
            try commits.journal?.close()
            if !(keepsLosses && showsLoss) { try replaceCheckpoints() }
            for log in open where context.refusesLoss { try log.removeSyncMarks() }
            // With the marker the next owner would trust the damaged files.
            if all.contains(where: { !$0.isSound }) { return }
            try hooks.willMarkClean(context, open)
            try context.writing { () throws(FileError) in
                try context.files.replaceDurably(
                    path + "/" + Self.markerName,
                    with: Bytes("{\"version\":0,\"brokerEpoch\":\(brokerEpoch)}"), directory: path)
            }
        }
    }
}
