package import ApusPrimitives

/// Truncation at both ends. Its disk work runs outside the lock that reads take. Appends wait until it
/// has finished.
extension Log {
    /// Moves the log start offset up (DeleteRecords). The next housekeeping deletes the segments below
    /// it. The next checkpoint makes it durable, or `storeStarts` does.
    package func advanceLogStart(to offset: Offset) throws(LogError) {
        try withContents { (contents, _) throws(LogError) in
            let before = contents.earliestOffset
            try contents.advanceStart(to: offset)
            if contents.earliestOffset > before {
                contents.storedStart = contents.storedStart ?? before
            }
            // Otherwise a refill would bring deleted records back.
            if !gaps.isEmpty { acceptGaps(below: offset) }
        }
    }

    /// Removes everything from `offset` on, including a batch that spans it. The truncation and the new
    /// log end offset are on disk when this returns. Blocks.
    ///
    /// At the log end offset it removes only the leader epochs that start there. This node led in them
    /// and wrote nothing, so the current leader does not know them.
    ///
    /// A log that would end with lost records ends before them instead, so that it fetches them again.
    package func truncate(to offset: Offset) throws(LogError) {
        let now = context.world.clock.wall()
        try restructure { () throws(LogError) in
            guard try offset < logEndOffset else {
                try withContents { (contents, _) throws(LogError) in
                    contents.epochs.truncate(toEnd: offset)
                }
                // A full disk may have refused the last step of an earlier attempt.
                return try checkpoints.logStart.lower(topicPartition, to: logEndOffset, context)
            }
            let gap = gaps.first { $0.lowerBound < offset && offset <= $0.upperBound }
            let target = max(gap?.lowerBound ?? offset, .zero)
            let cut = try withContents { (contents, _) throws(LogError) in
                try contents.truncationPoint(at: target)
            }
            guard let cut else { return try restart(at: target, now: now) }
            let lowersStart = try cut.end < logStartOffset
            try lowerCheckpoints(flushedUpTo: cut.lastBatchEnd, end: cut.end) {
                () throws(LogError) in
                let rest = try withContents { (contents, configuration) throws(LogError) in
                    try contents.truncate(at: cut, now: now, configuration)
                }
                try rest.execute(context)
                if lowersStart {
                    state.withLock { $0.shortenedEnd = cut.end }
                    try withdrawInventory()
                }
                try writeEpochsIfRoom()
            }
            // Lowering this earlier would bring deleted records back. Not lowering it would empty the
            // log after a crash, because it would end below its start.
            try checkpoints.logStart.lower(topicPartition, to: cut.end, context)
            state.withLock { $0.shortenedEnd = nil }
        }
    }

    /// Empties the log and continues at `offset`. A follower does this if its leader's log starts after
    /// its own end. Blocks.
    package func truncateFully(startingAt offset: Offset) throws(LogError) {
        let now = context.world.clock.wall()
        try restructure { () throws(LogError) in try restart(at: offset, now: now) }
    }

    private func restart(at offset: Offset, now: Timestamp) throws(LogError) {
        let lowersStart = try offset < logStartOffset
        try lowerCheckpointsToZero { () throws(LogError) in
            // The next start drops all records below this checkpoint. So it comes after everything else that
            // a full disk can refuse.
            let old = try checkpoints.logStart.set(topicPartition, to: offset, context) {
                () throws(LogError) in
                try withContents { (contents, configuration) throws(LogError) in
                    contents.forgetRecords(startingAt: offset, now: now, configuration)
                }
            }
            let fresh = try old.replace(context)
            try withContents { (contents, _) throws(LogError) in contents.segments = [fresh] }
            state.withLock { $0.shortenedEnd = nil }
            if lowersStart { try withdrawInventory() }
            try writeEpochsIfRoom()
            try context.synchronizeNames(in: old.directory)
        }
    }

    /// Removes the inventory, which has the log's old start, until the next checkpoint.
    func withdrawInventory() throws(LogError) {
        if LogInventory.covers(topicPartition) {
            try context.inventory?.withdraw(topicPartition, context)
        }
    }

    /// Like `lowerCheckpoints`, for emptying the log. If that is refused, the log gets its recovery point and its
    /// high watermark back, without which retention could not make room.
    func lowerCheckpointsToZero(before empty: () throws(LogError) -> Void) throws(LogError) {
        let (count, point, mark) = try withContents { (contents, _) throws(LogError) in
            (contents.truncationCount, contents.recoveryPoint, contents.highWatermark)
        }
        do throws(LogError) {
            try lowerCheckpoints(flushedUpTo: .zero, end: .zero, before: empty)
        } catch {
            try? withContents { (contents, _) throws(LogError) in
                guard contents.truncationCount == count else { return }
                contents.recoveryPoint = max(contents.recoveryPoint, point)
                if contents.highWatermark == .zero, let mark { contents.highWatermark = mark }
            }
            throw error
        }
    }

    /// Lowers the recovery point, the cleaner offset and the high watermark, in memory and in the
    /// checkpoints, and then truncates. No flush can raise the recovery point meanwhile, because after
    /// a crash the removed part must not count as flushed.
    func lowerCheckpoints(
        flushedUpTo point: Offset, end: Offset, before cut: () throws(LogError) -> Void
    ) throws(LogError) {
        if try end < logStartOffset { try removeStartMark() }
        try withContents { (contents, _) throws(LogError) in
            try contents.removeSyncMarks()
            contents.markedUpTo = min(contents.markedUpTo, point)
            contents.recoveryCeiling = point
            contents.recoveryPoint = min(contents.recoveryPoint, point)
            if let mark = contents.highWatermark { contents.highWatermark = min(mark, end) }
        }
        // This also runs if a full disk rejects a checkpoint.
        defer {
            state.withLock { state in
                state.contents?.recoveryCeiling = nil
                state.contents?.isBeingTruncated = false
            }
        }
        try releaseJournal()
        try checkpoints.recoveryPoint.lower(topicPartition, to: point, context)
        try checkpoints.cleaner.lower(topicPartition, to: end, context)
        // The records that replace the truncated ones are not replicated yet.
        try checkpoints.highWatermark.lower(topicPartition, to: end, context)
        try cut()
        forgetGaps(from: end)
    }

    /// Like `writeEpochs`, but a full disk does not fail the truncation. Opening drops the stale
    /// entries, and the next flush writes the file.
    private func writeEpochsIfRoom() throws(LogError) {
        do throws(LogError) {
            try writeEpochs()
        } catch .io(let error) {
            context.world.log(
                .warn, "cannot checkpoint the leader epochs of log \(topicPartition) yet: \(error)")
        }
    }
}
