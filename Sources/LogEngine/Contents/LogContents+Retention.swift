internal import ApusPrimitives
internal import Synchronization

extension LogContents {
    /// Moves the log's start past the segments that retention no longer keeps. Returns how many
    /// segments can be deleted now.
    mutating func retire(
        now: Timestamp, byAge: Bool, highWatermark: Offset, _ configuration: LogConfiguration
    ) throws(LogError) -> Int {
        var doomed = try countDoomed(
            now: now, byAge: byAge, highWatermark: highWatermark, configuration)
        if doomed == segments.count, try !rollForDeletion(now: now, configuration) { doomed -= 1 }
        if doomed == 0 { return 0 }
        let start = segments[doomed].baseOffset
        context.world.log(
            .info,
            "log \(partition) starts at \(max(startOffset, start)) now: "
                + "\(doomed) segments deleted")
        try advanceStart(to: start)
        return doomed
    }

    /// Begins a segment so that all others can be deleted. Returns false if the disk has no room even for
    /// an empty file.
    ///
    /// On a full disk it leaves out what takes space. The old segment needs no more index entries, and
    /// the producers' snapshot stays an empty file until `writeOwedSnapshot`.
    private mutating func rollForDeletion(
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

    /// How many segments retention no longer keeps: those wholly below the start, and with
    /// `cleanup.policy=delete` those too old or too many. Nothing at or above `highWatermark` goes.
    mutating func countDoomed(
        now: Timestamp, byAge: Bool, highWatermark: Offset, _ configuration: LogConfiguration
    ) throws(LogError) -> Int {
        var doomed = 0
        var excess = Int64.max
        let bySize = configuration.retentionBytes >= 0
        if bySize { excess = Int64(sizeInBytes) - configuration.retentionBytes }
        while doomed < segments.count, end(ofSegment: doomed) <= highWatermark {
            let size = Int64(segments[doomed].size)
            let isLast = doomed == activeIndex
            // An empty active segment is where the log goes on.
            if isLast, size == 0 { break }
            // A follower's active segment never expires, so it goes once the start has passed it.
            // On a full disk no append can close the active segment, so the same holds there.
            var isDoomed =
                end(ofSegment: doomed) <= startOffset
                && (!isLast || !byAge || context.isFull.load(ordering: .relaxed))
            if configuration.cleanup.contains(.delete) {
                isDoomed = isDoomed || (bySize && excess >= size)
                if !isDoomed, byAge { isDoomed = try isExpired(doomed, now: now, configuration) }
            }
            if !isDoomed { break }
            excess -= size
            doomed += 1
        }
        return doomed
    }

    private mutating func isExpired(
        _ index: Int, now: Timestamp, _ configuration: LogConfiguration
    ) throws(LogError) -> Bool {
        guard let oldest = configuration.oldestKept(at: now) else { return false }
        guard try latestTimestamp(ofSegment: index, now: now) < oldest else {
            try warnOfFuture(inSegment: index, now: now, oldest: oldest)
            return false
        }
        // Records are not to go because of a bit that flipped in an index.
        try segments[index].confirmLatestMark(context)
        return try latestTimestamp(ofSegment: index, now: now) < oldest
    }

    /// Says, once a day, which segment retention has to keep although its file is old: it holds a
    /// record from the future.
    private mutating func warnOfFuture(
        inSegment index: Int, now: Timestamp, oldest: Timestamp
    ) throws(LogError) {
        let clock = context.world.clock.monotonic()
        if let due = futureWarningDue, clock < due { return }
        guard try latestTimestamp(ofSegment: index, now: now) > now,
            try modified(ofSegment: index, now: now) < oldest
        else { return }
        // Not for a bit that flipped in an index, which this corrects.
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

    /// The earliest time at which retention may find a segment too old, or has to say that it
    /// cannot delete it, if nothing is appended.
    mutating func nextExpiry(
        now: Timestamp, _ configuration: LogConfiguration
    ) throws(LogError) -> Timestamp {
        let kept = configuration.retentionMilliseconds
        guard kept >= 0, configuration.cleanup.contains(.delete) else { return Timestamp(.max) }
        // Segments go oldest first.
        let latest = try latestTimestamp(ofSegment: 0, now: now)
        let expiry = latest.later(by: kept)
        if latest <= now { return expiry }
        let warning = try modified(ofSegment: 0, now: now).later(by: kept)
        return min(expiry, max(warning, now.later(by: Self.day)))
    }

    /// Takes the oldest segment out of the log if it lies wholly below the log's start. Its files
    /// are for the caller to move away.
    mutating func removeOldest() -> Segment? {
        guard segments.count > 1, segments[1].baseOffset <= startOffset else { return nil }
        return segments.removeFirst()
    }

    /// Takes note that the segments that went are gone on disk, too. Returns the paths of snapshots
    /// that nobody needs any more.
    mutating func finishDeletion() -> [String] {
        let first = segments[0].baseOffset
        // Not the start: records of this segment may lie below it and not be on disk. Not before:
        // a segment that came back would count as flushed.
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

    /// Moves the log's start up; what lies below can no longer be read, and its segments go with
    /// the next retention. Nothing happens when the log starts there or later already.
    mutating func advanceStart(to offset: Offset) throws(LogError) {
        guard offset <= endOffset else {
            throw .offsetOutOfRange(requested: offset, start: startOffset, end: endOffset)
        }
        guard offset > startOffset else { return }
        startOffset = offset
        epochs.truncate(toStart: offset)
    }
}
