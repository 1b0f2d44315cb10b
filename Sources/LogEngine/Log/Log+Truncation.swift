package import ApusPrimitives

/// Cutting a log at either end. What a truncation does to the disk it does outside the lock that
/// reads take; appends wait until it is through.
extension Log {
    /// Makes `offset` the first that can be read (DeleteRecords). Segments wholly below go with the
    /// next housekeeping; the offset is durable with the next checkpoints.
    package func advanceLogStart(to offset: Offset) throws(LogError) {
        try withContents { (contents, _) throws(LogError) in
            try contents.advanceStart(to: offset)
        }
    }

    /// Cuts off everything from `offset` on; a batch that spans it goes too. On return the cut is
    /// on disk, and so is where the log ends. Blocks.
    ///
    /// At the log's end no record goes, but leader epochs that began there do: this node led in them and
    /// wrote nothing, and the present leader knows nothing of them.
    package func truncate(to offset: Offset) throws(LogError) {
        let now = context.world.clock.wall()
        try restructure { () throws(LogError) in
            guard try offset < logEndOffset else {
                return try withContents { (contents, _) throws(LogError) in
                    contents.epochs.truncate(toEnd: offset)
                }
            }
            let target = max(offset, .zero)
            let cut = try withContents { (contents, _) throws(LogError) in
                try contents.cut(at: target)
            }
            guard let cut else { return try restart(at: target, now: now) }
            try lowerCheckpoints(flushedUpTo: cut.lastBatchEnd, end: cut.end) {
                () throws(LogError) in
                let rest = try withContents { (contents, configuration) throws(LogError) in
                    try contents.truncate(at: cut, now: now, configuration)
                }
                try rest.carryOut(context)
                try writeEpochsIfRoom()
            }
            // Not before the cut: records that had been deleted would come back. Not left out: a
            // log that ends below its start would be emptied after a crash.
            try checkpoints.logStart.lower(topicPartition, to: cut.end, context)
        }
    }

    /// Empties the log, which goes on at `offset`: for a follower whose leader starts after it.
    /// Blocks.
    package func truncateFully(startingAt offset: Offset) throws(LogError) {
        let now = context.world.clock.wall()
        try restructure { () throws(LogError) in try restart(at: offset, now: now) }
    }

    private func restart(at offset: Offset, now: Timestamp) throws(LogError) {
        // Whatever a crash leaves of the old records, the log goes on here.
        try checkpoints.logStart.set(topicPartition, context) { () throws(LogError) in offset }
        try lowerCheckpoints(flushedUpTo: .zero, end: .zero) { () throws(LogError) in
            let old = try withContents { (contents, configuration) throws(LogError) in
                contents.forgetRecords(startingAt: offset, now: now, configuration)
            }
            let fresh = try old.replace(context)
            try withContents { (contents, _) throws(LogError) in contents.segments = [fresh] }
            try writeEpochsIfRoom()
            try context.synchronizeNames(in: old.directory)
        }
    }

    /// Lowers what is known to be on disk, to be clean and to be replicated, in memory and in the
    /// checkpoints, and keeps flushes from raising it until `cut` is through: a crash meanwhile
    /// must not find the cut part called flushed.
    private func lowerCheckpoints(
        flushedUpTo point: Offset, end: Offset, before cut: () throws(LogError) -> Void
    ) throws(LogError) {
        try withContents { (contents, _) throws(LogError) in
            contents.recoveryCeiling = point
            contents.recoveryPoint = min(contents.recoveryPoint, point)
            if let mark = contents.highWatermark { contents.highWatermark = min(mark, end) }
        }
        // Also when a checkpoint is refused for want of room.
        defer {
            state.withLock { state in
                state.contents?.recoveryCeiling = nil
                state.contents?.isBeingCut = false
            }
        }
        try checkpoints.recoveryPoint.lower(topicPartition, to: point, context)
        try checkpoints.cleaner.lower(topicPartition, to: end, context)
        // What takes the place of the cut records is not replicated because they were.
        try checkpoints.highWatermark.lower(topicPartition, to: end, context)
        try cut()
    }

    /// As `writeEpochs`, after a cut that stands whether the disk has room or not: what the file
    /// says too much is dropped when the log is opened, and the next flush needs it written.
    private func writeEpochsIfRoom() throws(LogError) {
        do throws(LogError) {
            try writeEpochs()
        } catch .io(let error) {
            context.world.log(
                .warn, "cannot checkpoint the leader epochs of log \(topicPartition) yet: \(error)")
        }
    }
}
