internal import ApusPrimitives
internal import Synchronization

extension LogContents {
    /// Moves the log's start past the segments that retention no longer keeps. Returns how many
    /// segments can be deleted now.
    mutating func advanceStartByRetention(
        now: ClusterTime, byAge: Bool, highWatermark: Offset, _ configuration: LogConfiguration
    ) throws(LogError) -> Int {
        var deletable = try countDeletable(
            now: now, byAge: byAge, highWatermark: highWatermark, configuration)
        if let start = try startOfKeptGaps(inSegments: deletable) {
            try advanceStart(to: start)
            return segmentIndex(for: start) ?? 0
        }
        if deletable == segments.count, try !rollForDeletion(now: now.stamp, configuration) {
            deletable -= 1
        }
        if deletable == 0 { return 0 }
        let start = segments[deletable].baseOffset
        context.world.log(
            .info,
            "log \(partition) starts at \(max(startOffset, start)) now: "
                + "\(deletable) segments deleted")
        // An interrupted eviction may have left segments below the start. The archive still has theirs.
        if start > startOffset { try advanceStart(to: start) }
        return deletable
    }

    /// Where the log has to start if these segments, which retention would delete, end with a gap
    /// (`OffsetGap`). A group may wait before it, and would be reset although it has missed no record.
    /// So a gap goes only together with the record after it.
    mutating func startOfKeptGaps(inSegments count: Int) throws(LogError) -> Offset? {
        guard count > 0, end(ofSegment: count - 1) > startOffset else { return nil }
        return try startOfGaps(endingSegments: count).map { max($0, startOffset) }
    }

    /// Rolls the active segment so that all older ones can be deleted. Returns false if the disk has no
    /// room even for an empty file.
    ///
    /// On a full disk it skips the steps that need space. The old segment gets no more index entries,
    /// and the producer snapshot stays an empty file until `writeOwedSnapshot`.
    mutating func rollForDeletion(
        now: Timestamp, _ configuration: LogConfiguration
    ) throws(LogError) -> Bool {
        let isRolled = try succeedsIfRoom { () throws(LogError) in
            try roll(at: endOffset, now: now, configuration)
        }
        if isRolled { return true }
        let isBegun = try succeedsIfRoom { () throws(LogError) in
            try beginSegment(at: endOffset, now: now, configuration)
        }
        guard isBegun, endOffset > producers.snapshotOffset else { return isBegun }
        owedSnapshot = endOffset
        // Without this file, recovery would take an older snapshot for the newest one.
        try context.writingIfRoom("producers of log \(partition)") { () throws(FileError) in
            _ = try files.open(path(LogFileName.name(endOffset, .snapshot)), .replace)
        }
        return true
    }

    /// How many of the oldest segments can be deleted:
    ///
    /// - those that end at or below the log start offset;
    /// - with `cleanup.policy=delete`, those beyond `retention.ms` or `retention.bytes`.
    ///
    /// A segment with records at or above `highWatermark` always stays. One before a gap goes only with the next.
    ///
    /// - Parameter isEviction: the archive keeps the records, so ages count from `evictionTime`.
    mutating func countDeletable(
        now: ClusterTime, byAge: Bool, isEviction: Bool = false, highWatermark: Offset,
        _ configuration: LogConfiguration
    ) throws(LogError) -> Int {
        var deletable = 0
        var excess = Int64.max
        let bySize = configuration.retentionBytes >= 0
        if bySize { excess = Int64(sizeInBytes) - configuration.retentionBytes }
        while deletable < segments.count, end(ofSegment: deletable) <= highWatermark {
            let size = Int64(segments[deletable].size)
            let isLast = deletable == activeIndex
            // The log needs an active segment.
            if isLast, size == 0 { break }
            // A follower's active segment never expires, so it goes once the start has passed it.
            // On a full disk no append can close the active segment, so the same holds there.
            var isDeletable =
                end(ofSegment: deletable) <= startOffset
                && (!isLast || !byAge || context.isFull.load(ordering: .relaxed))
            if configuration.cleanup.contains(.delete) {
                isDeletable = isDeletable || (bySize && excess >= size)
                if !isDeletable, byAge, let oldest = configuration.oldestKept(at: now) {
                    isDeletable =
                        try isEviction
                        ? evictionTime(ofSegment: deletable, now: now.stamp) < oldest
                        : isExpired(deletable, now: now.stamp, oldest: oldest, configuration)
                }
            }
            if !isDeletable { break }
            excess -= size
            deletable += 1
        }
        // The log would start after a gap whose records may be too young to go, and its followers with it.
        if deletable > 0, !isEviction, case let start = end(ofSegment: deletable - 1),
            start > startOffset,
            context.inventory?.gaps(of: partition).contains(where: { $0.upperBound == start })
                == true
        {
            deletable -= 1
        }
        return deletable
    }

    private mutating func isExpired(
        _ index: Int, now: Timestamp, oldest: Timestamp, _ configuration: LogConfiguration
    ) throws(LogError) -> Bool {
        guard try latestTimestamp(ofSegment: index, now: now) < oldest else {
            try warnOfFuture(inSegment: index, now: now, oldest: oldest)
            return false
        }
        if configuration.agesFromArrival,
            try arrival(ofSegment: index, before: oldest, now: now) >= oldest
        {
            return false
        }
        // Do not delete records because of a flipped bit in the time index.
        try segments[index].confirmLatestMark(context)
        return try latestTimestamp(ofSegment: index, now: now) < oldest
    }

    /// Warns once a day if a timestamp in the future keeps retention from deleting an old file.
    private mutating func warnOfFuture(
        inSegment index: Int, now: Timestamp, oldest: Timestamp
    ) throws(LogError) {
        let clock = context.world.clock.monotonic()
        if let due = futureWarningDue, clock < due { return }
        guard try latestTimestamp(ofSegment: index, now: now) > now,
            try modified(ofSegment: index, now: now) < oldest
        else { return }
        // The timestamp may come from a flipped bit in the index. This corrects that.
        try segments[index].confirmLatestMark(context)
        let latest = try latestTimestamp(ofSegment: index, now: now)
        if latest <= now { return }
        futureWarningDue = clock.adding(milliseconds: Self.day)
        let days = (latest.rawValue &- now.rawValue) / Self.day
        context.world.log(
            .warn,
            "log \(partition): retention is held back by segment \(segments[index].baseOffset), "
                + "which has a record of the time \(latest), \(days) days from now: delete the "
                + "records below offset \(end(ofSegment: index)) to let it go on, and see "
                + "message.timestamp.after.max.ms")
    }

    private static let day: Int64 = 86_400_000

    /// The earliest time at which retention may delete a segment or warn about one, if nothing is
    /// appended.
    mutating func nextExpiry(
        now: Timestamp, _ configuration: LogConfiguration
    ) throws(LogError) -> Timestamp {
        let kept = configuration.retentionMilliseconds
        guard kept >= 0, configuration.cleanup.contains(.delete) else { return Timestamp(.max) }
        // Segments are deleted oldest first.
        let latest = try latestTimestamp(ofSegment: 0, now: now)
        let arrived = try configuration.agesFromArrival ? arrival(ofSegment: 0, now: now) : latest
        let expiry = max(latest, arrived, configuration.retentionStart).later(by: kept)
        if latest <= now { return expiry }
        let warning = try modified(ofSegment: 0, now: now).later(by: kept)
        return min(expiry, max(warning, now.later(by: Self.day)))
    }

    /// Removes the oldest segment from the log if it is wholly below the log start offset. The caller
    /// deletes its files.
    mutating func removeOldest() -> Segment? {
        guard segments.count > 1, segments[1].baseOffset <= startOffset else { return nil }
        isDeletingOldest = true
        return segments.removeFirst()
    }

    /// Call this once the deletion of segments is durable. Returns the paths of the snapshots that are
    /// no longer needed.
    mutating func finishDeletion() -> [String] {
        isDeletingOldest = false
        let first = segments[0].baseOffset
        // Use the base offset, because records below the log start offset may be unflushed. Do it only
        // now, because a segment that a crash brought back would count as flushed.
        recoveryPoint = max(recoveryPoint, first)
        checkAll()
        return forgetSnapshots { $0 < first }
    }

    /// Writes the snapshot that `rollForDeletion` has left empty. If the log has grown meanwhile, it
    /// returns the file's path for removal. A crash before the next snapshot then forgets the producers
    /// whose batches were all deleted.
    mutating func writeOwedSnapshot() throws(LogError) -> [String] {
        guard let offset = owedSnapshot.take() else { return [] }
        guard offset == endOffset else { return [path(LogFileName.name(offset, .snapshot))] }
        try context.writingIfRoom("producers of log \(partition)") { () throws(FileError) in
            try takeSnapshot()
        }
        return []
    }

    /// Moves the log start offset up to `offset`, unless it is there or higher already. The next
    /// retention deletes the segments below it.
    mutating func advanceStart(to offset: Offset) throws(LogError) {
        guard offset <= endOffset else {
            throw .offsetOutOfRange(requested: offset, start: startOffset, end: endOffset)
        }
        guard offset > earliestOffset else { return }
        startOffset = max(startOffset, offset)
        if offset > archiveStart { archive?.start = offset }
        epochs.truncate(toStart: offset)
    }
}
