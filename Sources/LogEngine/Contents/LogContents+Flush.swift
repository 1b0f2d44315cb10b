internal import ApusPrimitives

extension LogContents {
    /// Whether `flush.messages` asks for a flush after an append. A repeated batch whose first
    /// append is still being flushed has to wait for that, too.
    func isFlushDue(after result: AppendResult, _ configuration: LogConfiguration) -> Bool {
        if result.duplicate {
            return configuration.flushMessages == 1 && result.lastOffset >= recoveryPoint
        }
        return unflushedRecords >= configuration.flushMessages
    }

    /// Gathers what is not known to be on disk; nil when there is nothing. The leader epochs are
    /// written by `Log.stageEpochs`.
    ///
    /// Down to the records only, index entries stay in memory until enough wait to be worth their
    /// own sync: who recovers makes them again.
    ///
    /// - Parameter descriptors: with about so many files the plan is full. It then ends with a
    ///   segment, and those after it are left for the next plan.
    mutating func planFlush(
        _ depth: CommitDepth, descriptors: Int
    ) throws(LogError) -> FlushPlan? {
        // Below the recovery point nothing brings aborted transactions back. A full disk fails the
        // flush.
        try context.writing { () throws(FileError) in
            for index in (segmentIndex(for: recoveryPoint) ?? 0)..<segments.count {
                try segments[index].writeAborted(files)
            }
        }
        if depth == .everything { try writeIndexesIfRoom() }
        // The round is about to rename the epochs' file.
        if epochs.isDirty(logEnd: endOffset) { hasUnsyncedNames = true }
        let isBehind = recoveryPoint < endOffset
        let first = isBehind ? segmentIndex(for: recoveryPoint) ?? 0 : segments.count
        // Also where no record is missing: what was cut off must not come back.
        let unsynced = segments.indices.filter { $0 >= first || segments[$0].isUnsynced }
        guard !unsynced.isEmpty || hasUnsyncedNames || !unsyncedSnapshots.isEmpty else {
            return nil
        }
        let (plan, segmentCount, snapshotCount) = try context.reading { () throws(FileError) in
            try gather(unsynced, descriptors: descriptors)
        }
        // What arrives while the plan is carried out is for the next one. Keep this last: from here
        // on what was handed out counts as synced, so nothing below may throw.
        for index in unsynced.prefix(segmentCount) { segments[index].noteSync() }
        unsyncedSnapshots.removeFirst(snapshotCount)
        if !plan.isWhole { return plan }
        hasUnsyncedNames = false
        unflushedRecords = 0
        unflushedSince = nil
        return plan
    }

    /// Opens the files of the segments `unsynced` and the snapshots before their ends, in the order
    /// of the log, until the plan is full. Returns how many of each are in it.
    private mutating func gather(
        _ unsynced: [Int], descriptors: Int
    ) throws(FileError) -> (plan: FlushPlan, segments: Int, snapshots: Int) {
        var open: [any File] = []
        var end = endOffset
        var segmentCount = 0
        for index in unsynced {
            // Each segment may bring a snapshot.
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
            end: end, isWhole: segmentCount == unsynced.count, cutCount: cutCount, files: open,
            directory: hasUnsyncedNames ? directory : nil)
        return (plan, segmentCount, snapshots.count)
    }

    /// Writes index entries that wait in memory. A full disk does not stop a flush: recovery makes
    /// again what is missing.
    mutating func writeIndexesIfRoom() throws(LogError) {
        try context.writingIfRoom("index entries of log \(partition)") { () throws(FileError) in
            for index in segments.indices { try segments[index].writeIndexesIfPending(files) }
        }
    }

    /// Takes note that a plan was carried out.
    mutating func finish(_ plan: FlushPlan) {
        // What was synced may have been cut meanwhile, and other records be in its place.
        guard plan.cutCount == cutCount else { return }
        let reached = min(plan.end, endOffset, recoveryCeiling ?? plan.end)
        recoveryPoint = max(recoveryPoint, reached)
    }

    /// - Parameter plan: what was carried out; nil where nothing had to be.
    func commitProgress(after plan: FlushPlan?) -> CommitProgress {
        // What a plan leaves for the next one may lie below the recovery point: a cut changed it.
        let left = plan.flatMap { $0.isWhole ? nil : $0.end } ?? recoveryPoint
        return CommitProgress(
            flushedEnd: min(left, recoveryPoint), start: startOffset,
            end: min(endOffset, recoveryCeiling ?? endOffset))
    }

    /// Lets go of descriptors that have not been used since the last call, and of reserved blocks.
    mutating func closeIdleFiles() throws(LogError) {
        if spaceAhead?.isStalled == true { releaseSpaceAhead() }
        try context.writing { () throws(FileError) in
            for index in segments.indices { try segments[index].closeIfIdle(files) }
        }
    }

    /// Whether housekeeping has to flush the log.
    func isFlushDue(_ configuration: LogConfiguration) -> Bool {
        // Segments that were left are flushed, so that recovery has little to scan.
        if recoveryPoint < segments[activeIndex].baseOffset { return true }
        guard let since = unflushedSince else { return false }
        let due = since.adding(milliseconds: configuration.flushMilliseconds)
        return context.world.clock.monotonic() >= due
    }
}
