internal import ApusPrimitives
internal import ApusRecordFormat

/// Where a log is to be cut.
struct LogCut: Sendable {
    /// The number of the segment that becomes the last one.
    let segment: Int
    /// Where in its file the first batch begins that goes.
    let position: Int
    /// The offset after the last batch that stays.
    let lastBatchEnd: Offset
    /// Where the log goes on. Compaction may have taken the batches between the two.
    let end: Offset
}

/// What a truncation has left to do on disk.
struct UnfinishedCut: Sendable {
    fileprivate let directory: String
    /// Files to remove, newest segment first.
    fileprivate let removed: [String]
    fileprivate let changed: [any File]

    /// Removes and syncs the files. Blocks.
    func carryOut(_ context: DirectoryContext) throws(LogError) {
        try context.committing { () throws(FileError) in
            try context.files.removeIfPresent(removed)
            for file in changed { try file.synchronize() }
            try context.files.synchronizeDirectory(directory)
        }
    }
}

/// The files of a log that was emptied.
struct EmptiedLog: Sendable {
    let directory: String
    fileprivate let snapshots: [String]
    /// Newest segment first.
    fileprivate let segments: [String]
    /// Where the log goes on.
    fileprivate let start: Offset
    fileprivate let created: Timestamp
    fileprivate let jitter: Int64

    /// Removes the files and makes the segment in which the log goes on, whose name is not on disk
    /// yet. Blocks.
    func replace(_ context: DirectoryContext) throws(LogError) -> Segment {
        try context.committing { () throws(FileError) in
            // For good, before the records go: a snapshot that came back would be taken for the new
            // log's.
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
    /// Where to cut the log so that nothing from `target` on stays, nor a batch that spans it; nil
    /// where no segment would be left.
    mutating func cut(at target: Offset) throws(LogError) -> LogCut? {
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
        return LogCut(segment: index, position: place.position, lastBatchEnd: place.end, end: end)
    }

    /// Cuts the log in memory, and its last file. Appends wait until somebody has done the rest and
    /// resets `isBeingCut`.
    ///
    /// The caller has lowered the recovery point, on disk too, to at most `cut.lastBatchEnd`.
    ///
    /// Even a read that fails takes the directory offline: the log's end and its producers would no longer
    /// match its files. Recovery finishes the truncation.
    mutating func truncate(
        at cut: LogCut, now: Timestamp, _ configuration: LogConfiguration
    ) throws(LogError) -> UnfinishedCut {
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
        _ cut: LogCut, now: Timestamp, _ configuration: LogConfiguration
    ) throws(LogError) -> UnfinishedCut {
        isBeingCut = true
        cutCount += 1
        positions.clear()
        releaseSpaceAhead()
        var removed: [String] = []
        while activeIndex > cut.segment { removed += segments.removeLast().paths }
        removed += forgetSnapshots { $0 > cut.end }
        let last = activeIndex
        try context.committing { () throws(FileError) in
            try segments[last].cut(to: cut.position, files)
            try segments[last].truncateIndexes(
                below: cut.lastBatchEnd, position: cut.position, files)
        }
        _ = try segments[last].measureTail(context)
        endOffset = cut.end
        recoveryPoint = min(recoveryPoint, cut.lastBatchEnd)
        startOffset = min(startOffset, endOffset)
        epochs.truncate(toEnd: endOffset)
        if let mark = highWatermark, mark > endOffset { highWatermark = endOffset }
        try rebuildProducers(now: now)
        if cut.lastBatchEnd < cut.end { try keepEnd(cut, now: now, configuration) }
        let changed = try context.committing { () throws(FileError) in
            var changed: [any File] = []
            for index in last..<segments.count {
                changed += try segments[index].filesToSynchronize(files)
            }
            return changed
        }
        for index in last..<segments.count { segments[index].noteSync() }
        checkAll()
        return UnfinishedCut(directory: directory, removed: removed, changed: changed)
    }

    /// Has the files say where the log ends. By its last batch alone it would end before, after the
    /// next start, and offsets would be given out a second time.
    private mutating func keepEnd(
        _ cut: LogCut, now: Timestamp, _ configuration: LogConfiguration
    ) throws(LogError) {
        do throws(LogError) {
            let isHeld = try holdOffsets(
                from: cut.lastBatchEnd, to: cut.end, inSegment: activeIndex, configuration)
            if !isHeld { try roll(at: cut.end, now: now, configuration) }
        } catch .io(let error) {
            context.world.log(
                .warn,
                "log \(partition) may end at \(cut.lastBatchEnd), not at \(cut.end), when it is "
                    + "opened again: \(error)")
        }
    }

    /// Appends a batch without records, which holds the offsets from `start` to below `end`, to a
    /// segment that ends at `start`: what compaction leaves of batches whose offsets are needed.
    ///
    /// Returns false where the offsets are further than a segment reaches. After a throw of `io`
    /// the segment is as it was.
    mutating func holdOffsets(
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
            try segments[index].write(bytes, files)
        } catch {
            guard error.isNoSpace else { throw context.fail(error) }
            try context.committing { () throws(FileError) in
                try segments[index].cut(to: position, files)
            }
            throw .io(error)
        }
        try context.writingIfRoom("index entries of log \(partition)") { () throws(FileError) in
            try segments[index].note(
                header, at: position, interval: configuration.indexIntervalBytes, files)
        }
        return true
    }

    /// Forgets all records; the log is empty and goes on at `start`. Appends wait until `segments`
    /// has what `EmptiedLog.replace` returns, and somebody resets `isBeingCut`.
    ///
    /// The caller has lowered the recovery point, on disk too.
    mutating func forgetRecords(
        startingAt start: Offset, now: Timestamp, _ configuration: LogConfiguration
    ) -> EmptiedLog {
        isBeingCut = true
        cutCount += 1
        positions.clear()
        releaseSpaceAhead()
        let emptied = EmptiedLog(
            directory: directory, snapshots: forgetSnapshots { _ in true },
            segments: segments.reversed().flatMap(\.paths), start: start, created: now,
            jitter: Self.jitter(configuration, context.world))
        // It has no file yet, and needs none to be read: it is empty.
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
        // One that came back with a crash could say what was true of other records.
        hasUnsyncedNames = true
        snapshots.removeAll(where: isGone)
        unsyncedSnapshots.removeAll(where: isGone)
        if producers.snapshotOffset > snapshots.last ?? .none {
            producers.snapshotOffset = snapshots.last ?? .none
        }
        return gone
    }

    /// As `forgetSnapshots`, and removes the files: for a log that is being opened.
    mutating func removeSnapshots(where isGone: (Offset) -> Bool) throws(LogError) {
        let gone = forgetSnapshots(where: isGone)
        try context.committing { () throws(FileError) in try files.removeIfPresent(gone) }
    }
}
