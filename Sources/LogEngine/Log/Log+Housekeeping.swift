package import ApusPrimitives

extension Log {
    /// Deletes what retention no longer keeps. Returns how many segments went: none of a log that
    /// nobody has claimed. Blocks.
    ///
    /// - Parameter byAge: false where another replica decides which records are too old, and says so
    ///   by the log start offset.
    @discardableResult
    package func applyRetention(now: Timestamp, byAge: Bool = true) throws(LogError) -> Int {
        guard isClaimed else { return 0 }
        return try restructure { () throws(LogError) in
            if byAge, let oldest = configuration.oldestKept(at: now) {
                try checkTimes(olderThan: oldest, from: .zero)
            }
            let mark = highWatermark
            let doomed = try withContents { (contents, configuration) throws(LogError) in
                try contents.retire(
                    now: now, byAge: byAge, highWatermark: mark ?? contents.endOffset, configuration
                )
            }
            if doomed > 0 { try deleteOldest(doomed) }
            return doomed
        }
    }

    /// Where the log would start after `applyRetention`; nil if the start would not move. Blocks.
    private func startAfterRetention(now: Timestamp, byAge: Bool) throws(LogError) -> Offset? {
        try restructure { () throws(LogError) in
            if byAge, let oldest = configuration.oldestKept(at: now) {
                try checkTimes(olderThan: oldest, from: .zero)
            }
            return try withContents { (contents, configuration) throws(LogError) -> Offset? in
                let doomed = try contents.countDoomed(
                    now: now, byAge: byAge,
                    highWatermark: contents.highWatermark ?? contents.endOffset, configuration)
                if doomed == 0 { return nil }
                let start = contents.end(ofSegment: doomed - 1)
                return start > contents.startOffset ? start : nil
            }
        }
    }

    /// Deletes segments that lie below the log's start, oldest first.
    private func deleteOldest(_ count: Int) throws(LogError) {
        let (directory, delay, owesSnapshot) = try withContents {
            (contents, configuration) throws(LogError) in
            (
                contents.directory, configuration.fileDeleteDelayMilliseconds,
                contents.owedSnapshot != nil
            )
        }
        let due = context.world.clock.monotonic().adding(milliseconds: delay)
        if LogInventory.covers(topicPartition) { try context.inventory?.withdraw(context) }
        // A segment made for the log to go on in is on disk before the others go.
        try context.synchronizeNames(in: directory)
        for _ in 0..<count {
            // First out of the list, so that a failure in between leaves no segment without files.
            let oldest = try withContents { (contents, _) throws(LogError) in
                contents.removeOldest()
            }
            guard let oldest else { break }
            try context.deleteLater(oldest.paths, due: due)
            // Before the next one goes: were that one's names alone to reach the disk, a crash
            // would leave a hole between the segments.
            try context.synchronizeNames(in: directory)
        }
        try removeSnapshots { $0.finishDeletion() }
        guard owesSnapshot else { return }
        // The older snapshots must be gone for good before the empty one may go.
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

    /// Retention, rolling by age, forgetting of silent producers. Returns whether segments were
    /// deleted, and whether the log is to be flushed, for its age or because segments were left.
    ///
    /// A log that nobody has opened since a clean stop is opened for this once, and again when
    /// retention may have something to do; in between it costs nothing. One that nobody has claimed
    /// is left alone.
    ///
    /// - Parameter willDelete: see `LogDirectory.housekeeping`.
    func runHousekeeping(
        now: Timestamp, expiresByAge: Bool, willDelete: ((Log, Offset) -> Void)? = nil
    ) throws(LogError) -> (isTrimmed: Bool, isFlushDue: Bool) {
        if !isClaimed || isQuiet(at: now) { return (false, false) }
        let wasOpen = isOpen
        if let willDelete, let start = try startAfterRetention(now: now, byAge: expiresByAge) {
            willDelete(self, start)
        }
        let deleted = try applyRetention(now: now, byAge: expiresByAge)
        // A truncation must not find a segment that was made meanwhile.
        let isFlushDue = try restructure { () throws(LogError) in
            try withContents { (contents, configuration) throws(LogError) in
                try contents.rollIfAged(now: now, configuration)
                contents.producers.expire(
                    now: now, after: configuration.producerExpirationMilliseconds)
                return contents.isFlushDue(configuration)
            }
        }
        if !wasOpen, !isFlushDue {
            try closeIfUnchanged { (contents, configuration) throws(LogError) in
                try contents.nextExpiry(now: now, configuration)
            }
        }
        return (deleted > 0, isFlushDue)
    }

    /// Closes files that nobody used since the last call.
    func closeIdleFiles() throws(LogError) {
        guard isOpen else { return }
        try withContents { (contents, _) throws(LogError) in try contents.closeIdleFiles() }
    }
}
