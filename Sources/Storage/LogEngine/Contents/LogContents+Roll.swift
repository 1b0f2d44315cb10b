internal import ApusPrimitives
internal import ApusRecordFormat

extension LogContents {
    /// Whether the append would make the active segment too large or too old, or fill its indexes.
    /// These are Kafka's rules. An empty segment takes an append of any size.
    mutating func isRollDue(
        forBytes count: Int, maxTimestamp: Timestamp, lastOffset: Offset, now: Timestamp,
        _ configuration: LogConfiguration
    ) throws(LogError) -> Bool {
        let limit = configuration.largestSegmentSize
        let active = activeIndex
        if segments[active].relative(lastOffset) == nil { return true }
        let size = segments[active].size
        if size == 0 { return false }
        if size > limit - count { return true }
        if try isOld(active, maxTimestamp: maxTimestamp, now: now, configuration) { return true }
        return try areIndexesFull(active, configuration)
    }

    /// Rolls a new segment for batches with the offsets from `firstOffset` to `lastOffset`.
    mutating func roll(
        forOffsetsFrom firstOffset: Offset, to lastOffset: Offset, now: Timestamp,
        _ configuration: LogConfiguration
    ) throws(LogError) {
        // A follower may have to skip more offsets than one segment can hold.
        let isJump = Int32(exactly: lastOffset.distance(from: endOffset)) == nil
        try roll(at: isJump ? firstOffset : endOffset, now: now, configuration)
        guard segments[activeIndex].relative(lastOffset) != nil else {
            throw .offsetsExhausted(lastOffset)
        }
    }

    /// A segment's age is the time between its first batch and the new one. Without timestamps, the
    /// clock is used.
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
        let limit = configuration.segmentIndexBytes
        do throws(FileError) {
            // One entry of the time index is kept for the roll itself.
            let offsets = try segments[index].offsetIndex.count(context.files)
            let times = try segments[index].timeIndex.count(context.files)
            return offsets >= limit / OffsetIndexEntry.size
                || times >= limit / TimeIndexEntry.size - 1
        } catch {
            throw context.failedRead(error)
        }
    }

    /// Rolls a segment that this process has had for longer than `segment.ms`, without waiting for an
    /// append. On a full disk it does nothing.
    mutating func rollIfAged(now: Timestamp, _ configuration: LogConfiguration) throws(LogError) {
        let active = activeIndex
        guard segments[active].size > 0 else { return }
        // Use the clock. With old timestamps in the records, every call would roll.
        let (age, overflow) = now.rawValue.subtractingReportingOverflow(
            segments[active].created.rawValue)
        if !overflow, age > configuration.largestSegmentAge - segments[active].jitter {
            try succeedsIfRoom { () throws(LogError) in
                try roll(at: endOffset, now: now, configuration)
            }
        }
    }

    /// Closes the active segment and starts one at `base`. If the disk is full, the log is unchanged.
    mutating func roll(
        at base: Offset, now: Timestamp, _ configuration: LogConfiguration
    ) throws(LogError) {
        let active = activeIndex
        if segments[active].baseOffset == base {
            // The active segment is empty and starts there already.
            guard segments[active].size > 0 else { return }
            throw .offsetsExhausted(base)
        }
        releaseSpaceAhead()
        try context.writing { () throws(FileError) in
            try segments[active].appendTimeEntry(files)
            try segments[active].writeIndexes(files)
            if base > producers.snapshotOffset { try writeSnapshot(at: base) }
        }
        writeRestBehind(configuration)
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

    /// Writes a producer snapshot at the log end offset, unless a current one exists.
    mutating func takeSnapshot() throws(FileError) {
        if endOffset > producers.snapshotOffset { return try writeSnapshot(at: endOffset) }
        // Rewrite it, or expired producers would come back at the next start and use up the memory for
        // active ones.
        guard producers.hasShrunk, snapshots.last == endOffset else { return }
        // Replace it atomically, because it may be the only record of the other producers.
        try files.replace(
            path(LogFileName.name(endOffset, .snapshot)),
            with: ProducerSnapshot.encode(producers.sorted))
        producers.hasShrunk = false
        hasUnsyncedNames = true
    }

    /// Writes a producer snapshot at `offset`, which must be above all earlier snapshots.
    mutating func writeSnapshot(at offset: Offset) throws(FileError) {
        let path = path(LogFileName.name(offset, .snapshot))
        let file = try files.open(path, .replace)
        do throws(FileError) {
            try file.write(ProducerSnapshot.encode(producers.sorted), at: 0)
        } catch {
            // Nothing else would remove the partial file.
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
