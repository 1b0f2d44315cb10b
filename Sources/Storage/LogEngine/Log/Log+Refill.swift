package import ApusPrimitives
internal import ApusRecordFormat

/// Takes gaps out of a log's loss: by filling them (`GapFill`), or by giving them up.
///
/// A piece joins the log in these steps. `S` is a sync of the directory.
///
/// | step | after a crash |
/// |---|---|
/// | 1. write and sync the `.cleaned` files | they are removed, and the gap is found again |
/// | 2. write the leader epochs, and lower the cleaner offset | the same |
/// | 3. rename the indexes; S | indexes without a segment are removed, and the gap is found again |
/// | 4. rename the `.log` file; S | the piece is there, and the rest of the gap is found again |
///
/// The inventory needs no write: it still says that the log had these records.
extension Log {
    /// Whether compaction may have removed records.
    package var isCompacted: Bool { configuration.cleanup.contains(.compact) || cleanedUpTo != nil }

    /// Gives up the lost records below `end`, because they were deleted, an archive has them, or no replica does.
    package func acceptGaps(below end: Offset = Offset(.max)) {
        context.inventory?.update(topicPartition) { entry, loss in
            if let gap = loss.start, gap.lowerBound < end {
                entry?.start = min(end, gap.upperBound)
            }
            if let gap = loss.middle.last(where: { $0.lowerBound < end }) {
                entry?.gaplessFrom = min(end, gap.upperBound)
            }
            loss.keepGaps(in: end..<Offset(.max))
        }
    }

    /// Stops missing what retention has deleted since.
    package func forgetDeletedGaps() {
        if let inventory = context.inventory { _ = updateInventory(inventory) }
    }

    /// Truncates the segments that were found torn at the opening, so that readers get from their whole batches to
    /// whatever follows. Call it before a gap is filled or given up. Blocks.
    package func dropTornEnds() throws(LogError) {
        try restructure { () throws(LogError) in
            for gap in gaps {
                let torn = try withContents { (contents, _) throws(LogError) in
                    try contents.tornSegment(at: gap)
                }
                guard let torn else { continue }
                // Its indexes have to be rebuilt.
                context.suspect(topicPartition)
                try dropLostRecords(of: torn)
            }
        }
    }

    /// For a log that has been truncated to `end`.
    func forgetGaps(from end: Offset) {
        if gaps.isEmpty { return }
        context.inventory?.update(topicPartition) { _, loss in loss.keepGaps(in: .zero..<end) }
    }

    func surroundings(of gap: Range<Offset>) throws(LogError) -> GapSurroundings {
        try withContents { (contents, _) throws(LogError) in
            try contents.surroundings(of: gap, among: gaps)
        }
    }

    /// Creates the files of a piece whose first batch has this header. Returns nil while a cleaning round, whose
    /// files may have the same names, is still running.
    func createPiece(from start: Offset, for header: RecordBatchHeader) throws(LogError)
        -> GapPiece?
    {
        try restructure { () throws(LogError) -> GapPiece? in
            if isBeingCleaned { return nil }
            let (model, truncationCount) = try withContents { (contents, _) throws(LogError) in
                (contents.segments[0], contents.truncationCount)
            }
            let isNear = Int32(exactly: header.lastOffset.distance(from: start)) != nil
            let segment = try context.writing { () throws(FileError) in
                try CleanedSegment(
                    at: isNear ? min(start, header.baseOffset) : header.baseOffset, like: model,
                    indexInterval: configuration.indexIntervalBytes, isTransactional: false,
                    // Not through the pool, which reopens files by their paths.
                    files: context.unpooledFiles)
            }
            return GapPiece(segment, from: start, truncationCount: truncationCount)
        }
    }

    /// Makes a synced piece part of the log. Returns false, and changes nothing, if it no longer fits.
    func install(_ piece: GapPiece) throws(LogError) -> Bool {
        try restructure { () throws(LogError) in
            guard let gap = gaps.first, try admits(piece, in: gap) else { return false }
            try releaseJournal(below: gap.upperBound)
            let trimmed = try withContents { (contents, _) throws(LogError) in
                contents.addEpochs(of: piece)
                return try contents.trimIndexes(before: piece)
            }
            try context.committing { () throws(FileError) in
                for file in trimmed { try file.synchronize() }
            }
            try writeEpochs()
            // The source may not have cleaned these records yet.
            try checkpoints.cleaner.lower(topicPartition, to: gap.lowerBound, context)
            try rename(piece.segment)
            let now = context.world.clock.wall()
            try withContents { (contents, _) throws(LogError) in
                contents.insert(piece, lostStart: loss?.start, now: now)
                context.inventory?.update(topicPartition) { _, loss in
                    // What is left of a gap at the start now lies between two segments.
                    if let start = loss.start.take() { loss.middle.insert(start, at: 0) }
                    loss.keepGaps(in: piece.offsets.upperBound..<Offset(.max))
                }
                guard piece.offsets.upperBound == gap.upperBound else { return }
                try contents.replayProducers(across: piece.offsets, now: now)
            }
            resumeCleaning()
            // Transaction indexes after the gap may be waiting to be rebuilt.
            context.suspect(topicPartition)
            return true
        }
    }

    private func admits(_ piece: GapPiece, in gap: Range<Offset>) throws(LogError) -> Bool {
        let fits = try withContents { (contents, _) throws(LogError) in
            contents.admits(piece, in: gap)
        }
        guard fits else { return false }
        // If the log has been opened again, the files are gone.
        return try context.reading { () throws(FileError) in
            try context.files.attributes(piece.segment.segment.path(.log)) != nil
        }
    }

    private func rename(_ cleaned: CleanedSegment) throws(LogError) {
        let (files, made) = (context.files, cleaned.segment)
        let live = { (kind: LogFileName.Kind) in
            made.directory + "/" + LogFileName.name(made.baseOffset, kind)
        }
        try context.committing { () throws(FileError) in
            if !cleaned.hasAborted { try files.removeIfPresent([live(.txnindex)]) }
            for kind in [LogFileName.Kind.index, .timeindex]
                + (cleaned.hasAborted ? [.txnindex] : [])
            {
                try files.rename(made.path(kind), to: live(kind))
            }
            try files.synchronizeDirectory(made.directory)
            try files.rename(made.path(.log), to: live(.log))
            try files.synchronizeDirectory(made.directory)
        }
    }
}
