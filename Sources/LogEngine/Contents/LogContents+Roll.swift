internal import ApusPrimitives
internal import ApusRecordFormat

extension LogContents {
    /// Whether the append would make the active segment too large, too old, or leave its indexes no
    /// room (Kafka's rules).
    mutating func isRollDue(
        forBytes count: Int, maxTimestamp: Timestamp, lastOffset: Offset, now: Timestamp,
        _ configuration: LogConfiguration
    ) throws(LogError) -> Bool {
        let limit = min(configuration.segmentBytes, Int(Int32.max))
        guard count <= limit else { throw .appendTooLarge(size: count, limit: limit) }
        let active = activeIndex
        if segments[active].relative(lastOffset) == nil { return true }
        let size = segments[active].size
        if size == 0 { return false }
        if size > limit - count { return true }
        if try isOld(active, maxTimestamp: maxTimestamp, now: now, configuration) { return true }
        return try areIndexesFull(active, configuration)
    }

    /// Begins a segment for batches whose offsets go from `firstOffset` to `lastOffset`.
    mutating func roll(
        forOffsetsFrom firstOffset: Offset, to lastOffset: Offset, now: Timestamp,
        _ configuration: LogConfiguration
    ) throws(LogError) {
        // A follower may have to jump further than a segment reaches.
        let isJump = Int32(exactly: lastOffset.distance(from: endOffset)) == nil
        try roll(at: isJump ? firstOffset : endOffset, now: now, configuration)
        guard segments[activeIndex].relative(lastOffset) != nil else {
            throw .offsetsExhausted(lastOffset)
        }
    }

    /// Age counts in the records' own time, from the first batch on; by the clock without
    /// timestamps.
    private mutating func isOld(
        _ index: Int, maxTimestamp: Timestamp, now: Timestamp, _ configuration: LogConfiguration
    ) throws(LogError) -> Bool {
        let allowed = configuration.largestSegmentAge - segments[index].jitter
        let start = try segments[index].ageStart(context) ?? .none
        let age =
            start > .none && maxTimestamp > .none
            ? maxTimestamp.rawValue.subtractingReportingOverflow(start.rawValue).partialValue
            : now.rawValue.subtractingReportingOverflow(segments[index].created.rawValue)
                .partialValue
        return age > allowed
    }

    private mutating func areIndexesFull(
        _ index: Int, _ configuration: LogConfiguration
    ) throws(LogError) -> Bool {
        let (limit, files) = (configuration.segmentIndexBytes, files)
        return try context.reading { () throws(FileError) in
            // One entry of the time index is kept for the roll itself.
            let offsets = try segments[index].offsetIndex.count(files)
            let times = try segments[index].timeIndex.count(files)
            return offsets >= limit / OffsetIndexEntry.size
                || times >= limit / TimeIndexEntry.size - 1
        }
    }

    /// Leaves a segment that this process has had for longer than `segment.ms`, without waiting for
    /// an append. On a full disk that waits for a later call.
    mutating func rollIfAged(now: Timestamp, _ configuration: LogConfiguration) throws(LogError) {
        let active = activeIndex
        guard segments[active].size > 0 else { return }
        // By the clock: records may carry any time, and old ones would roll a segment each time.
        let (age, overflow) = now.rawValue.subtractingReportingOverflow(
            segments[active].created.rawValue)
        if !overflow, age > configuration.largestSegmentAge - segments[active].jitter {
            try succeedsIfRoom { () throws(LogError) in
                try roll(at: endOffset, now: now, configuration)
            }
        }
    }

    /// Leaves the active segment and begins one at `base`. After a throw for want of space the log
    /// is as it was.
    mutating func roll(
        at base: Offset, now: Timestamp, _ configuration: LogConfiguration
    ) throws(LogError) {
        let active = activeIndex
        if segments[active].baseOffset == base {
            // Empty, so there is nothing to leave.
            guard segments[active].size > 0 else { return }
            throw .offsetsExhausted(base)
        }
        releaseSpaceAhead()
        try context.writing { () throws(FileError) in
            try segments[active].appendTimeEntry(files)
            try segments[active].writeIndexes(files)
            if base > producers.snapshotOffset { try writeSnapshot(at: base) }
        }
        try beginSegment(at: base, now: now, configuration)
    }

    /// The last step of a roll, which creates an empty file and writes nothing.
    mutating func beginSegment(
        at base: Offset, now: Timestamp, _ configuration: LogConfiguration
    ) throws(LogError) {
        let next = try context.writing { () throws(FileError) in
            try Segment(
                creatingAt: base, directory: directory, created: now,
                jitter: Self.jitter(configuration, context.world), files: files)
        }
        segments.append(next)
        // A follower's new segment may start after a gap. The gap stays even if the append then fails.
        endOffset = max(endOffset, base)
        hasUnsyncedNames = true
        checkEnd()
    }

    /// Writes the producers' state as of the log's end, unless that was done.
    mutating func takeSnapshot() throws(FileError) {
        if endOffset > producers.snapshotOffset { return try writeSnapshot(at: endOffset) }
        // Else expired producers would come back at the next start, and take the memory of other logs' living ones.
        guard producers.hasShrunk, snapshots.last == endOffset else { return }
        // In one step: nothing else may tell of the other producers any more.
        try files.replace(
            path(LogFileName.name(endOffset, .snapshot)),
            with: ProducerSnapshot.encode(producers.sorted))
        producers.hasShrunk = false
        hasUnsyncedNames = true
    }

    /// Writes the producers' state as of `offset`, which is after all earlier snapshots.
    mutating func writeSnapshot(at offset: Offset) throws(FileError) {
        let path = path(LogFileName.name(offset, .snapshot))
        let file = try files.open(path, .replace)
        do throws(FileError) {
            try file.write(ProducerSnapshot.encode(producers.sorted), at: 0)
        } catch {
            // Nothing else would remove the part that was written.
            if error.isNoSpace, !snapshots.contains(offset) { try? files.remove(path) }
            throw error
        }
        producers.snapshotOffset = offset
        producers.hasShrunk = false
        if snapshots.last != offset { snapshots.append(offset) }
        unsyncedSnapshots.append(offset)
        hasUnsyncedNames = true
    }
}
