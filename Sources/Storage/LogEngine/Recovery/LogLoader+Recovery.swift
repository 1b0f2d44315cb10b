internal import ApusPrimitives
internal import ApusRecordFormat

/// Recovery after a crash.
extension LogLoader {
    /// The segment that holds the recovery point. If that is its base offset, the previous segment
    /// instead: its records were flushed before the roll, but its last index entries may be torn.
    private func firstToScan(_ contents: LogContents) -> Int {
        guard let index = contents.segmentIndex(for: plan.recoveryPoint) else { return 0 }
        let begins = contents.segments[index].baseOffset == plan.recoveryPoint
        return begins ? max(index - 1, 0) : index
    }

    /// Repairs the indexes and snapshots that recovery may keep. The scan of a segment repairs its batches.
    func repairUnwrittenPages(_ contents: LogContents) throws(LogError) {
        let snapshots = contents.snapshots.filter { $0 >= plan.recoveryPoint }
        let paths =
            contents.segments[firstToScan(contents)...].flatMap(\.paths)
            + snapshots.map { contents.path(LogFileName.name($0, .snapshot)) }
        for path in paths where !path.hasSuffix(".log") { try UnwrittenPages.repair(path, context) }
    }

    /// Checks the segments from the recovery point on, and truncates the log at the first invalid
    /// batch.
    mutating func recover(
        _ contents: inout LogContents, isSynced: Bool, _ scanned: (Int) -> Void
    ) throws(LogError) {
        let first = firstToScan(contents)
        if !isSynced {
            contents.unsyncedSnapshots = contents.snapshots.filter { $0 >= plan.recoveryPoint }
        }
        var index = first
        var end = contents.segments[first].baseOffset
        // The epochs are synced before the records, so the checkpoint is right up to the recovery
        // point. Above it, the checkpoint may name epochs whose records were lost, so there the batches
        // decide.
        var flushed = contents.epochs.entries.isEmpty ? .zero : plan.recoveryPoint
        // Eviction and install sync the epochs below the first segment, and not the recovery point.
        if contents.archive != nil { flushed = max(flushed, contents.segments[0].baseOffset) }
        contents.epochs.truncate(toEnd: flushed)
        if first == contents.activeIndex, flushed == plan.recoveryPoint,
            try contents.segments[first].isComplete(
                endingAt: flushed, indexInterval: configuration.indexIntervalBytes, context)
        {
            if !isSynced { contents.segments[first].markAllUnsynced() }
            try context.reading { () throws(FileError) in
                try contents.segments[first].opened(files).releaseReserved()
            }
            scanned(contents.segments[first].size)
            contents.endOffset = flushed
            return
        }
        let settled = settledEnd
        while index < contents.segments.count {
            if index > first, end != contents.segments[index].baseOffset,
                try !acceptsGap(from: end, toSegment: index, &contents)
            {
                try requireFlushedRecords(from: end, to: contents.segments[index].baseOffset)
                try removeSegments(from: index, &contents)
                break
            }
            if !isSynced { contents.segments[index].markAllUnsynced() }
            var epochs = contents.epochs
            var hasGaps = contents.hasCopiedGaps
            var next: Offset?
            let path = contents.segments[index].path(.log)
            let scan = try contents.segments[index].scanForDamage(
                trusted: plan.recoveryPoint, before: contents.successor(ofSegment: index), context,
                configuration
            ) { [context] (start) throws(LogError) in
                try UnwrittenPages.repair(path, from: start, syncsFirst: !isSynced, context)
            } visit: { header in
                if header.baseOffset >= flushed {
                    epochs.find(header.partitionLeaderEpoch, from: header.baseOffset)
                }
                // A leader's log has gaps only where it has been cleaned.
                if let next, header.baseOffset > next, next >= settled { hasGaps = true }
                next = header.nextOffset
            }
            contents.epochs = epochs
            contents.hasCopiedGaps = hasGaps
            end = scan.nextOffset
            scanned(contents.segments[index].size)
            if let reason = scan.damage {
                try truncateAtDamage(index, scan, reason, &contents)
                break
            }
            try context.writing { () throws(FileError) in
                try contents.segments[index].opened(files).releaseReserved()
                // The time index of a rolled segment must end with its greatest timestamp.
                if index < contents.activeIndex {
                    try contents.segments[index].appendTimeEntry(files)
                    try contents.segments[index].writeIndexes(files)
                }
            }
            try context.indexing { () throws(FileError) in
                try contents.segments[index].writeIndexes(files)
            }
            index += 1
        }
        contents.endOffset = end
        if end < plan.recoveryPoint {
            try requireFlushedRecords(from: end)
            guard configuration.toleratesLoss else {
                let last = contents.segments[contents.activeIndex]
                throw .corrupt(
                    file: last.path(.log), position: last.size,
                    reason: "the log ends at offset \(end), though it had been flushed up to "
                        + "\(plan.recoveryPoint)")
            }
            report(.endsBelowRecoveryPoint(end: end, recoveryPoint: plan.recoveryPoint))
        }
    }

    /// Reads the epochs of batches that come before the checkpoint's first entry. They exist if deleted
    /// records came back, because the new log start offset had not been written.
    func readEarlierEpochs(_ contents: inout LogContents) throws(LogError) {
        let start = contents.startOffset
        let known = contents.epochs.entries.first?.start ?? contents.endOffset
        guard start < known, let first = contents.segmentIndex(for: start) else { return }
        var epochs = LeaderEpochs()
        for index in first..<contents.segments.count
        where contents.segments[index].baseOffset < known {
            _ = try contents.segments[index].walk(from: 0, context) { (found, _) throws(LogError) in
                let header = found.header
                if header.lastOffset >= start {
                    epochs.assign(header.partitionLeaderEpoch, from: max(header.baseOffset, start))
                }
                return header.nextOffset < known
            }
        }
        for entry in contents.epochs.entries { epochs.assign(entry.epoch, from: entry.start) }
        contents.epochs = epochs
    }

    /// The size of the segments from `recoveryPoint` on; zero if they cannot be listed.
    static func bytesToRecover(
        in directory: String, from recoveryPoint: Offset, _ files: any FileSystem
    ) -> Int {
        guard let names = try? files.list(directory) else { return 0 }
        // Names are sorted, so segments are in the order of their offsets.
        let segments = names.compactMap { (name) -> (base: Offset, name: String)? in
            guard case .live(let base, .log) = LogFileName(name) else { return nil }
            return (base, name)
        }
        let first = segments.lastIndex { $0.base <= recoveryPoint } ?? 0
        return segments.dropFirst(first).reduce(0) { sum, segment in
            sum + ((try? files.attributes(directory + "/" + segment.name))?.size ?? 0)
        }
    }

    private mutating func truncateAtDamage(
        _ index: Int, _ scan: SegmentScan, _ reason: String, _ contents: inout LogContents
    ) throws(LogError) {
        let path = contents.segments[index].path(.log)
        guard scan.nextOffset >= syncedEnd else {
            throw .corrupt(file: path, position: scan.end, reason: reason)
        }
        if plan.isRecoveryPointLost,
            let next = try wholeBatch(after: scan.end, ofSegment: index, contents)
        {
            flushedUpTo = next
            throw .corrupt(
                file: path, position: scan.end,
                reason: "\(reason), and whole batches follow from offset \(next) on")
        }
        try refuseOldFormat(contents.segments[index], at: scan.end)
        let lost = contents.segments[index].size - scan.end
        let isPartial = try contents.segments[index].ends(withinBatchAt: scan.end, context)
        try context.committing { () throws(FileError) in
            try contents.segments[index].truncate(to: scan.end, files)
        }
        try context.indexing { () throws(FileError) in
            try contents.segments[index].writeIndexes(files)
        }
        report(
            .cut(file: path, position: scan.end, bytes: lost, reason: reason, isPartial: isPartial))
        try removeSegments(from: index + 1, &contents)
    }

    /// The base offset of the first whole batch after the damage; nil if there is none.
    private func wholeBatch(
        after position: Int, ofSegment index: Int, _ contents: LogContents
    ) throws(LogError) -> Offset? {
        let path = contents.segments[index].path(.log)
        let step = try context.reading { () throws(FileError) in
            var reader = try BatchReader(path, from: position, files: files)
            return try reader.next()
        }
        if case .damage(let damage) = step, let next = damage.nextOffset { return next }
        return contents.segments[(index + 1)...].first { $0.size > 0 }?.baseOffset
    }

    /// Throws if the bytes are a message of an older format, which must not be truncated as damage.
    private func refuseOldFormat(_ segment: Segment, at position: Int) throws(LogError) {
        let path = segment.path(.log)
        let format = try context.reading { () throws(FileError) in
            try OldMessage.format(
                in: try files.open(path, .read), at: position, end: segment.size)
        }
        guard let format else { return }
        throw .corrupt(file: path, position: position, reason: OldMessage.refusal(of: format))
    }

    private mutating func removeSegments(
        from index: Int, _ contents: inout LogContents
    ) throws(LogError) {
        while contents.segments.count > index {
            let segment = contents.segments.removeLast()
            try context.committing { () throws(FileError) in
                try files.removeIfPresent(segment.paths)
            }
            report(.removedSegment(file: segment.path(.log), bytes: segment.size))
        }
        contents.hasUnsyncedNames = true
    }
}
