internal import ApusPrimitives
internal import ApusRecordFormat

/// Where a truncation ends the log.
struct TruncationPoint: Sendable {
    /// The index of the segment that becomes the active one.
    let segment: Int
    /// The position of the first batch that is removed.
    let position: Int
    /// The offset after the last batch that stays.
    let lastBatchEnd: Offset
    /// The new log end offset. It is above `lastBatchEnd` if compaction has removed the batches between
    /// them.
    let end: Offset
}

/// The disk work that a truncation has left to do.
struct PendingTruncation: Sendable {
    fileprivate let directory: String
    /// Files to remove, newest segment first.
    fileprivate let removed: [String]
    fileprivate let changed: [any File]

    /// Removes and syncs the files. Blocks.
    func execute(_ context: DirectoryContext) throws(LogError) {
        try context.committing { () throws(FileError) in
            try context.files.removeIfPresent(removed)
            for file in changed { try file.synchronize() }
            try context.files.synchronizeDirectory(directory)
        }
    }
}

/// The files of a log that has been emptied.
struct EmptiedLog: Sendable {
    let directory: String
    fileprivate let snapshots: [String]
    /// Newest segment first.
    fileprivate let segments: [String]
    /// The new start and end of the log.
    fileprivate let start: Offset
    fileprivate let created: Timestamp
    fileprivate let jitter: Int64

    /// Removes the files and creates the new active segment. The caller syncs the directory. Blocks.
    func replace(_ context: DirectoryContext) throws(LogError) -> Segment {
        try context.committing { () throws(FileError) in
            // Remove these durably first. A snapshot that came back would be applied to the new log.
            try context.files.removeIfPresent(snapshots)
            try context.files.synchronizeDirectory(directory)
            try context.files.removeIfPresent(segments)
            return try Segment(
                creatingAt: start, directory: directory, created: created, jitter: jitter,
                files: context.files)
        }
    }
}

extension LogContents {
    /// Where to truncate so that no batch reaches `target`; nil if no segment would be left.
    mutating func truncationPoint(at target: Offset) throws(LogError) -> TruncationPoint? {
        guard target > segments[0].baseOffset,
            let index = segmentIndex(for: target.advanced(by: -1))
        else { return nil }
        let place = try segments[index].boundary(before: target, context)
        let end = min(target, place.next ?? target)
        // No checksum covers the base offsets that these come from.
        guard segments[index].baseOffset <= place.end, place.end <= end else {
            throw .corrupt(
                file: segments[index].path(.log), position: place.position,
                reason: "offsets do not ascend")
        }
        return TruncationPoint(
            segment: index, position: place.position, lastBatchEnd: place.end, end: end)
    }

    /// Truncates the log in memory, and its last file. Appends wait until the caller has done the
    /// remaining disk work and reset `isBeingTruncated`.
    ///
    /// Even a failed read takes the directory offline, because the log's end and its producers would no
    /// longer match the files. Recovery then finishes the truncation.
    ///
    /// - Precondition: the recovery point is at most `cut.lastBatchEnd`, in the checkpoint too.
    mutating func truncate(
        at cut: TruncationPoint, now: Timestamp, _ configuration: LogConfiguration
    ) throws(LogError) -> PendingTruncation {
        do throws(LogError) {
            return try apply(cut, now: now, configuration)
        } catch .io(let error) {
            throw context.fail(error)
        } catch .corrupt(let file, let position, let reason) {
            let operation = "read the batch at position \(position) (\(reason))"
            throw context.fail(FileError(operation: operation, path: file, code: FileError.badData))
        }
    }

    private mutating func apply(
        _ cut: TruncationPoint, now: Timestamp, _ configuration: LogConfiguration
    ) throws(LogError) -> PendingTruncation {
        isBeingTruncated = true
        truncationCount += 1
        positions.clear()
        releaseSpaceAhead()
        var removed: [String] = []
        while activeIndex > cut.segment { removed += segments.removeLast().paths }
        removed += forgetSnapshots { $0 > cut.end }
        let last = activeIndex
        try context.committing { () throws(FileError) in
            try segments[last].truncate(to: cut.position, files)
            try segments[last].truncateIndexes(
                below: cut.lastBatchEnd, position: cut.position, files)
        }
        _ = try segments[last].findEnd(context)
        endOffset = cut.end
        recoveryPoint = min(recoveryPoint, cut.lastBatchEnd)
        startOffset = min(startOffset, endOffset)
        epochs.truncate(toEnd: endOffset)
        if let mark = highWatermark, mark > endOffset { highWatermark = endOffset }
        try rebuildProducers(now: now)
        if cut.lastBatchEnd < cut.end { try persistEnd(cut, now: now, configuration) }
        let changed = try context.committing { () throws(FileError) in
            var changed: [any File] = []
            for index in last..<segments.count {
                changed += try segments[index].filesToSynchronize(files)
            }
            return changed
        }
        for index in last..<segments.count { segments[index].noteSync() }
        checkAll()
        return PendingTruncation(directory: directory, removed: removed, changed: changed)
    }

    /// Records the log end offset in the files. Otherwise the log would end at its last batch after a
    /// restart, and offsets would be used twice.
    private mutating func persistEnd(
        _ cut: TruncationPoint, now: Timestamp, _ configuration: LogConfiguration
    ) throws(LogError) {
        do throws(LogError) {
            let isHeld = try appendEmptyBatch(
                from: cut.lastBatchEnd, to: cut.end, inSegment: activeIndex, configuration)
            if !isHeld { try roll(at: cut.end, now: now, configuration) }
        } catch .io(let error) {
            context.world.log(
                .warn,
                "log \(partition) may end at \(cut.lastBatchEnd), not at \(cut.end), when it is "
                    + "opened again: \(error)")
        }
    }

    /// Appends an empty batch that covers `start..<end` to a segment that ends at `start`. Compaction
    /// leaves such batches too.
    ///
    /// Returns false if the offsets do not fit in the segment. After `io` the segment is unchanged.
    mutating func appendEmptyBatch(
        from start: Offset, to end: Offset, inSegment index: Int, _ configuration: LogConfiguration
    ) throws(LogError) -> Bool {
        let last = end.advanced(by: -1)
        let position = segments[index].size
        guard segments[index].relative(last) != nil,
            position <= Int(Int32.max) - RecordBatchHeader.size,
            // Nothing is compressed, so nothing can fail.
            let bytes = try? RecordBatchBuilder(
                baseOffset: start, leaderEpoch: epochs.epoch(of: start)
            ).build(lastOffset: last),
            let header = try? RecordBatchHeader(reading: bytes)
        else { return false }
        do throws(FileError) {
            try segments[index].write(bytes, context.files)
        } catch {
            guard error.isNoSpace else { throw context.fail(error) }
            try context.committing { () throws(FileError) in
                try segments[index].truncate(to: position, files)
            }
            throw .io(error)
        }
        try context.writingIfRoom("index entries of log \(partition)") { () throws(FileError) in
            try segments[index].note(
                header, at: position, interval: configuration.indexIntervalBytes, context.files)
        }
        return true
    }

    /// Drops all records, so that the log is empty at `start`. Appends wait until the caller has stored
    /// the result of `EmptiedLog.replace` in `segments`, and reset `isBeingTruncated`.
    ///
    /// - Precondition: the recovery point has been lowered, in the checkpoint too, or the `.log` files are gone.
    mutating func forgetRecords(
        startingAt start: Offset, now: Timestamp, _ configuration: LogConfiguration
    ) -> EmptiedLog {
        isBeingTruncated = true
        truncationCount += 1
        positions.clear()
        releaseSpaceAhead()
        let emptied = EmptiedLog(
            directory: directory, snapshots: forgetSnapshots { _ in true },
            segments: segments.reversed().flatMap(\.paths), start: start, created: now,
            jitter: Self.jitter(configuration, context.world))
        // An empty segment can be read without a file.
        segments = [
            Segment(
                baseOffset: start, directory: directory, size: 0, recordTimes: .asInHeaders,
                created: now, jitter: emptied.jitter)
        ]
        startOffset = start
        endOffset = start
        recoveryPoint = start
        if highWatermark != nil { highWatermark = start }
        producers.removeAll()
        producers.snapshotOffset = start
        epochs.clear()
        checkAll()
        return emptied
    }

    /// Forgets the snapshots whose offset satisfies `isGone`. Returns the paths of their files,
    /// which the caller removes.
    mutating func forgetSnapshots(where isGone: (Offset) -> Bool) -> [String] {
        let gone = snapshots.filter(isGone).map { path(LogFileName.name($0, .snapshot)) }
        if gone.isEmpty { return [] }
        // A snapshot that a crash brought back could describe other records.
        hasUnsyncedNames = true
        snapshots.removeAll(where: isGone)
        unsyncedSnapshots.removeAll(where: isGone)
        if producers.snapshotOffset > snapshots.last ?? .none {
            producers.snapshotOffset = snapshots.last ?? .none
        }
        return gone
    }

    /// Like `forgetSnapshots`, and removes the files. Only for a log that is being opened.
    mutating func removeSnapshots(where isGone: (Offset) -> Bool) throws(LogError) {
        let gone = forgetSnapshots(where: isGone)
        try context.committing { () throws(FileError) in try files.removeIfPresent(gone) }
    }
}
