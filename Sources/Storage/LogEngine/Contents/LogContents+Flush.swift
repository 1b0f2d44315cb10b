internal import ApusPrimitives

extension LogContents {
    /// Whether `flush.messages` asks for a flush after an append. A duplicate has to wait too, if the
    /// original has not been flushed yet.
    func isFlushDue(after result: AppendResult, _ configuration: LogConfiguration) -> Bool {
        if result.duplicate {
            return configuration.flushMessages == 1 && result.lastOffset >= recoveryPoint
        }
        return unflushedRecords >= configuration.flushMessages
    }

    /// Collects the files that may have unsynced changes; nil if there are none. `Log.stageEpochs`
    /// writes the leader epochs.
    ///
    /// At the depth `records`, pending index entries stay in memory, because recovery can rebuild them.
    ///
    /// - Parameters:
    ///   - descriptors: the plan ends after the segment with which it reaches this many files.
    ///     The other segments are left for the next plan.
    ///   - defersEpochs: a commit leaves new leader epochs for a later flush.
    mutating func planFlush(
        _ depth: CommitDepth, descriptors: Int, defersEpochs: Bool
    ) throws(LogError) -> FlushPlan? {
        let shortage = try writeAborted()
        if depth == .everything { try writeIndexesIfRoom() } else { noteSync() }
        let hasNewEpochs = epochs.isDirty(logEnd: endOffset)
        // What one commit has left for a flush, the next ones leave too.
        let isRecordsOnly =
            depth == .records && (rebuildFrom != nil || defersEpochs && hasNewEpochs)
        // The round is about to rename the epochs' file, or a transaction index may be new.
        if !isRecordsOnly, hasNewEpochs || rebuildFrom != nil || shortage != nil {
            hasUnsyncedNames = true
        }
        let isBehind = recoveryPoint < endOffset
        let first = isBehind ? segmentIndex(for: recoveryPoint) ?? 0 : segments.count
        // This includes truncated segments without new records, so that the removed records do not come
        // back.
        let unsynced = segments.indices.filter { $0 >= first || segments[$0].isUnsynced }
        guard !unsynced.isEmpty || hasUnsyncedNames || !unsyncedSnapshots.isEmpty else {
            return nil
        }
        let tail = depth == .records && unsynced == [activeIndex] ? unsyncedTail : nil
        // The journal has all of it.
        if tail?.isEmpty == true { return nil }
        var (plan, segmentCount, snapshotCount) = try context.reading { () throws(FileError) in
            try gather(unsynced, descriptors: descriptors)
        }
        plan.isRecordsOnly = isRecordsOnly
        if let shortage { try plan.goOn(after: shortage) }
        let reread = depth == .records ? try rereadIfClosed(unsynced.prefix(segmentCount)) : nil
        if plan.isWhole, recoveryCeiling == nil {
            plan.place = place(of: endOffset, at: segments[activeIndex].size)
        }
        // A second file is an index that has to be synced too.
        if let tail, plan.files.count == 1 {
            plan.tail = SegmentTail(
                segment: .init(partition: partition, baseOffset: segments[activeIndex].baseOffset),
                file: plan.files[0], range: tail, truncationCount: truncationCount,
                copy: reread ?? tailCopy.content(from: flushedPlace, count: tail.count))
        }
        tailCopy.notePlan(endingAt: plan.place)
        // Keep this last. From here on these files count as synced, so nothing below may throw. Later
        // changes are for the next plan.
        for index in unsynced.prefix(segmentCount) { segments[index].noteSync() }
        unsyncedSnapshots.removeFirst(snapshotCount)
        if !plan.isWhole { return plan }
        hasUnsyncedNames = false
        unflushedRecords = 0
        unflushedSince = nil
        return plan
    }

    /// Writes the pending aborted transactions. Returns the error if room or descriptors are short.
    private mutating func writeAborted() throws(LogError) -> LogError? {
        let first = segmentIndex(for: min(recoveryPoint, rebuildFrom ?? recoveryPoint)) ?? 0
        do throws(FileError) {
            for index in first..<segments.count { try segments[index].writeAborted(files) }
        } catch {
            let refusal = context.refusal(error)
            guard error.isShortage else { throw refusal }
            return refusal
        }
        return nil
    }

    /// Reads the unsynced batches of the planned segments again if the pool may have closed their files. The kernel may
    /// have forgotten a failed write-back since, which no sync of the file would report. Returns those of the last segment.
    ///
    /// A long range is not what a producer waits for. It is left to `LogDirectory.findForgottenFailures`.
    private mutating func rereadIfClosed(_ planned: ArraySlice<Int>) throws(LogError) -> Bytes? {
        let count = context.pool.unsyncedCloseCount
        if count == unsyncedCloseCount { return nil }
        var bytes: Bytes?
        for index in planned where end(ofSegment: index) > recoveryPoint {
            let size = segments[index].size
            var start = index == activeIndex ? unsyncedTail?.lowerBound : nil
            if start == nil, segments[index].baseOffset < recoveryPoint {
                start = try segments[index].locate(recoveryPoint, context)?.position ?? size
            }
            let range = (start ?? 0)..<size
            bytes = nil
            if range.count > Self.longestReread { continue }
            let file = try context.reading { () throws(FileError) in
                try segments[index].opened(context.files)
            }
            do throws(FileError) {
                bytes = try file.readWrittenBatches(in: range)
            } catch {
                throw error.code == FileError.badData ? context.fail(error) : .io(error)
            }
        }
        if planned.last == activeIndex { unsyncedCloseCount = count }
        return bytes
    }

    private static let longestReread = 4 << 20

    private func place(of offset: Offset, at position: Int) -> FlushedPlace {
        FlushedPlace(
            offset: offset, segment: segments[activeIndex].baseOffset, position: position,
            cutCount: truncationCount + undoneWriteCount)
    }

    /// The active segment's bytes from the recovery point on. nil unless appends to that segment are all
    /// that has happened since the last flush.
    private var unsyncedTail: Range<Int>? {
        guard let flushed = flushedPlace, flushed == place(of: recoveryPoint, at: flushed.position),
            recoveryCeiling == nil, !hasUnsyncedNames, unsyncedSnapshots.isEmpty,
            // An entry names a partition, and a copy does not have that name yet.
            !directory.hasSuffix("-future")
        else { return nil }
        return flushed.position..<segments[activeIndex].size
    }

    /// See `Flushable`. The segment counts as unsynced afterwards, so the next flush syncs it.
    mutating func admitToJournal(_ tail: SegmentTail) -> Bool {
        guard recoveryCeiling == nil, truncationCount == tail.truncationCount,
            segments[activeIndex].baseOffset == tail.segment.baseOffset
        else { return false }
        segments[activeIndex].markUnsynced()
        tailCopy.noteJournaled()
        return true
    }

    /// Opens the files of the `unsynced` segments and their snapshots, oldest first, until the plan is
    /// full. Returns how many of each it holds.
    private mutating func gather(
        _ unsynced: [Int], descriptors: Int
    ) throws(FileError) -> (plan: FlushPlan, segments: Int, snapshots: Int) {
        var open: [any File] = []
        var end = endOffset
        var segmentCount = 0
        for index in unsynced {
            // Allow for one snapshot per segment.
            if segmentCount > 0, open.count + segmentCount >= descriptors {
                end = segments[index].baseOffset
                break
            }
            open += try segments[index].filesToSynchronize(files)
            segmentCount += 1
        }
        let snapshots = unsyncedSnapshots.prefix { $0 <= end }
        for offset in snapshots {
            let path = path(LogFileName.name(offset, .snapshot))
            guard try files.attributes(path) != nil else { continue }
            open.append(try files.open(path, .readWrite).holding())
        }
        let plan = FlushPlan(
            end: end, isWhole: segmentCount == unsynced.count, truncationCount: truncationCount,
            files: open,
            directory: hasUnsyncedNames ? directory : nil)
        return (plan, segmentCount, snapshots.count)
    }

    /// Writes the pending index entries. A full disk does not fail the flush, because recovery can
    /// rebuild them.
    mutating func writeIndexesIfRoom() throws(LogError) {
        try context.writingIfRoom("index entries of log \(partition)") { () throws(FileError) in
            for index in segments.indices { try segments[index].writeIndexesIfPending(files) }
        }
    }

    /// Raises the recovery point after a plan has run.
    mutating func finish(_ plan: FlushPlan) {
        // A truncation may have replaced the synced records meanwhile.
        guard plan.truncationCount == truncationCount else { return }
        let reached = min(plan.end, endOffset, recoveryCeiling ?? plan.end)
        if plan.isRecordsOnly {
            rebuildFrom = min(recoveryPoint, rebuildFrom ?? recoveryPoint)
        } else if plan.isWhole {
            rebuildFrom = nil
        }
        recoveryPoint = max(recoveryPoint, reached)
        flushedPlace = plan.place
        moveSyncMark()
    }

    /// - Parameter plan: the plan that has run; nil if there was nothing to sync.
    func commitProgress(after plan: FlushPlan?) -> CommitProgress {
        // After a truncation, the segments left for the next plan may be below the recovery point.
        let left = plan.flatMap { $0.isWhole ? nil : $0.end } ?? recoveryPoint
        return CommitProgress(
            flushedEnd: min(left, recoveryPoint), start: startOffset,
            end: min(endOffset, recoveryCeiling ?? endOffset))
    }

    /// Closes the files that were not used since the last call, and frees reserved blocks and the tail's copy.
    mutating func closeIdleFiles() throws(LogError) {
        if spaceAhead?.isStalled == true { releaseSpaceAhead() }
        tailCopy = TailCopy()
        try context.writing { () throws(FileError) in
            for index in segments.indices { try segments[index].closeIfIdle(files) }
        }
    }

    /// Whether housekeeping has to flush the log.
    func isFlushDue(_ configuration: LogConfiguration) -> Bool {
        // Rolled segments are flushed, so that recovery has little to scan.
        if recoveryPoint < segments[activeIndex].baseOffset || rebuildFrom != nil { return true }
        guard let since = unflushedSince else { return false }
        let due = since.adding(milliseconds: configuration.flushMilliseconds)
        return context.world.clock.monotonic() >= due
    }
}
