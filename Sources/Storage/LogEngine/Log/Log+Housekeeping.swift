package import ApusPrimitives

extension Log {
    /// Deletes the segments that retention no longer keeps, and returns their number. It deletes
    /// nothing from an unclaimed log. Blocks.
    ///
    /// - Parameter byAge: false if another replica decides which records are too old, and passes on its
    ///   log start offset.
    @discardableResult
    package func applyRetention(now: ClusterTime, byAge: Bool = true) throws(LogError) -> Int {
        guard isClaimed else { return 0 }
        return try restructure { () throws(LogError) in
            if byAge, let oldest = configuration.oldestKept(at: now) {
                try checkTimes(olderThan: oldest, from: .zero)
            }
            let mark = highWatermark
            let deletable = try withContents { (contents, configuration) throws(LogError) in
                try contents.advanceStartByRetention(
                    now: now, byAge: byAge, highWatermark: mark ?? contents.endOffset, configuration
                )
            }
            if deletable > 0 { try deleteOldest(deletable) }
            return deletable
        }
    }

    /// Where the log would start after `applyRetention` with these settings; nil if the start would not move.
    /// Blocks.
    package func startAfterRetention(
        _ configuration: LogConfiguration, now: ClusterTime, byAge: Bool
    ) throws(LogError) -> Offset? {
        try restructure { () throws(LogError) in
            if byAge, let oldest = configuration.oldestKept(at: now) {
                try checkTimes(olderThan: oldest, from: .zero)
            }
            return try withContents { (contents, _) throws(LogError) -> Offset? in
                let deletable = try contents.countDeletable(
                    now: now, byAge: byAge,
                    highWatermark: contents.highWatermark ?? contents.endOffset, configuration)
                if deletable == 0 { return nil }
                let start =
                    try contents.startOfKeptGaps(inSegments: deletable)
                    ?? contents.end(ofSegment: deletable - 1)
                return start > contents.startOffset ? start : nil
            }
        }
    }

    /// Deletes segments below the log start offset, oldest first.
    func deleteOldest(_ count: Int) throws(LogError) {
        let (directory, delay, owesSnapshot, firstKept) = try withContents {
            (contents, configuration) throws(LogError) in
            (
                contents.directory, configuration.fileDeleteDelayMilliseconds,
                contents.owedSnapshot != nil, contents.end(ofSegment: count - 1)
            )
        }
        try releaseJournal(below: firstKept)
        let due = context.world.clock.monotonic().adding(milliseconds: delay)
        try withdrawInventory()
        // A new active segment must be on disk before the others are deleted.
        try context.synchronizeNames(in: directory)
        for _ in 0..<count {
            // Remove it from the list first, so that a failure leaves no segment without files.
            let oldest = try withContents { (contents, _) throws(LogError) in
                contents.removeOldest()
            }
            guard let oldest else { break }
            if oldest.transactionIndex != nil {
                // Otherwise a power cut could bring the records back without their aborts.
                try context.deleteLater([oldest.path(.log)], due: due)
                try context.synchronizeNames(in: directory)
            }
            try context.deleteLater(oldest.paths, due: due)
            // Sync before the next deletion. If only that one reached the disk, a crash would leave a
            // hole between segments.
            try context.synchronizeNames(in: directory)
        }
        try removeSnapshots { $0.finishDeletion() }
        guard owesSnapshot else { return }
        // The older snapshots must be gone from the disk before the empty one may be removed.
        try context.synchronizeNames(in: directory)
        context.removals.runAll(world: context.world)
        try removeSnapshots { (contents) throws(LogError) in try contents.writeOwedSnapshot() }
    }

    /// Removes the files of the snapshots that `forget` returns.
    private func removeSnapshots(
        _ forget: (inout LogContents) throws(LogError) -> [String]
    ) throws(LogError) {
        let paths = try withContents { (contents, _) throws(LogError) in try forget(&contents) }
        try context.committing { () throws(FileError) in try context.files.removeIfPresent(paths) }
    }

    /// Applies retention, rolls by age and expires producers. Returns whether segments were deleted,
    /// and whether the log should be flushed.
    ///
    /// A log that is unused since a clean stop is opened once for this, and again when retention may be
    /// due. An unclaimed log is left alone.
    ///
    /// - Parameter willDelete: see `LogDirectory.housekeeping`.
    func runHousekeeping(
        now: ClusterTime, expiresByAge: Bool, willDelete: ((Log, Offset) -> Void)? = nil
    ) throws(LogError) -> (isTrimmed: Bool, isFlushDue: Bool) {
        if !isClaimed || isQuiet(at: now.earliest) { return (false, false) }
        let wasOpen = isOpen
        if let willDelete,
            let start = try startAfterRetention(configuration, now: now, byAge: expiresByAge)
        {
            willDelete(self, start)
        }
        let deleted = try applyRetention(now: now, byAge: expiresByAge)
        if state.withLock({ $0.contents?.archive != nil }) { try storeArchiveFile() }
        // Under `restructuring`, so that no segment appears in the middle of a truncation.
        let isFlushDue = try restructure { () throws(LogError) in
            try withContents { (contents, configuration) throws(LogError) in
                try contents.rollIfAged(now: now.stamp, configuration)
                contents.producers.expire(
                    now: now, after: configuration.producerExpirationMilliseconds)
                return contents.isFlushDue(configuration)
            }
        }
        if !wasOpen, !isFlushDue {
            try closeIfUnchanged { (contents, configuration) throws(LogError) in
                try contents.nextExpiry(now: now.stamp, configuration)
            }
        }
        return (deleted > 0, isFlushDue)
    }

    /// Closes the files that were not used since the last call.
    func closeIdleFiles() throws(LogError) {
        guard isOpen else { return }
        try withContents { (contents, _) throws(LogError) in try contents.closeIdleFiles() }
    }
}
