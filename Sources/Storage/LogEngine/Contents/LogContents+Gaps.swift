internal import ApusPrimitives
internal import ApusRecordFormat

/// What a log knows about the records that belong in one of its gaps.
struct GapSurroundings: Sendable {
    /// No segment comes before the gap.
    let isAtStart: Bool
    /// Only the archive has the records before the gap, so the transactions that were open there are unknown.
    let followsArchive: Bool
    /// The offset after the last batch before the gap.
    let floor: Offset
    let epochs: LeaderEpochs
    /// That of the first record after the gap; `.none` if there is none, or it is unknown.
    fileprivate let nextEpoch: LeaderEpoch
    fileprivate let bytesPerOffset: Double

    /// A lost checkpoint is rebuilt without the epochs that began in the gap, so it gives only a lower bound.
    func allows(_ epoch: LeaderEpoch, at offset: Offset) -> Bool {
        epoch >= epochs.epoch(of: offset) && (nextEpoch == .none || epoch <= nextEpoch)
    }

    /// Goes by the log's records or by the gap's first ones, whichever are smaller. An estimate that is too high
    /// can keep a gap open for good, while one that is too low ends at the next check of the room.
    func estimatedSize(of offsets: Range<Offset>, after sample: Range<Offset>, withSize size: Int)
        -> Int
    {
        let sampled = Double(size) / Double(sample.upperBound.distance(from: sample.lowerBound))
        let count = Double(offsets.upperBound.distance(from: offsets.lowerBound))
        return Int(min(count * min(bytesPerOffset, sampled), Double(1 << 50)))
    }
}

/// A segment that is being written for the beginning of a gap.
struct GapPiece: Sendable {
    var segment: CleanedSegment
    /// The part of the gap that it has.
    private(set) var offsets: Range<Offset>
    private(set) var epochs = LeaderEpochs()
    /// The log's count of truncations when the piece was begun.
    let truncationCount: Int

    init(_ segment: CleanedSegment, from start: Offset, truncationCount: Int) {
        self.segment = segment
        self.truncationCount = truncationCount
        offsets = start..<start
    }

    func hasRoom(for header: RecordBatchHeader, limit: Int) -> Bool {
        segment.segment.size + segment.bytesWaiting + header.sizeInBytes
            <= min(limit, Int(Int32.max)) && segment.segment.relative(header.lastOffset) != nil
    }

    mutating func append(
        _ batch: RecordBatch, aborting aborted: AbortedTransaction?, _ files: any FileSystem
    ) throws(FileError) {
        let header = batch.header
        try segment.append(batch, files)
        if let aborted { try segment.append(aborted, files) }
        epochs.find(header.partitionLeaderEpoch, from: max(header.baseOffset, offsets.lowerBound))
        offsets = offsets.lowerBound..<header.nextOffset
    }
}

/// The changes in memory by which a gap is filled. `Log+Refill.swift` changes the files.
extension LogContents {
    mutating func surroundings(
        of gap: Range<Offset>, among gaps: [Range<Offset>]
    ) throws(LogError) -> GapSurroundings {
        let before = segmentIndex(for: gap.lowerBound)
        var floor = Offset.zero
        if let before { floor = try soundEnd(ofSegment: before) }
        let first = segments[0].baseOffset
        let count = gaps.filter { $0.lowerBound >= first }.reduce(endOffset.distance(from: first)) {
            $0 - $1.upperBound.distance(from: $1.lowerBound)
        }
        return GapSurroundings(
            isAtStart: before == nil,
            followsArchive: before == nil && earliestOffset < gap.lowerBound, floor: floor,
            epochs: epochs,
            nextEpoch: gap.upperBound < endOffset ? epochs.epoch(of: gap.upperBound) : .none,
            bytesPerOffset: count > 0 ? Double(sizeInBytes) / Double(count) : 0)
    }

    /// The offset after a segment's last batch; its base offset if its end cannot be read.
    private mutating func soundEnd(ofSegment index: Int) throws(LogError) -> Offset {
        do throws(LogError) {
            return max(try segments[index].findEnd(context), segments[index].baseOffset)
        } catch .corrupt {
            return segments[index].baseOffset
        }
    }

    /// The closed segment in which a gap begins, if its end cannot be read.
    mutating func tornSegment(at gap: Range<Offset>) throws(LogError) -> ExpectedSegment? {
        guard let index = segmentIndex(for: gap.lowerBound), index < activeIndex else { return nil }
        do throws(LogError) {
            _ = try segments[index].findEnd(context)
            return nil
        } catch .corrupt {
            return segments[index].expectation(end: end(ofSegment: index), isActive: false)
        }
    }

    /// Whether the piece still belongs in this log. It replaces a segment with the same base offset, which is
    /// empty or torn.
    func admits(_ piece: GapPiece, in gap: Range<Offset>) -> Bool {
        let after = segmentIndex(for: piece.segment.segment.baseOffset).map { $0 + 1 } ?? 0
        return piece.truncationCount == truncationCount
            && gap.lowerBound == piece.offsets.lowerBound
            && piece.offsets.upperBound <= gap.upperBound && startOffset <= gap.upperBound
            && after < segments.count && segments[after].baseOffset == gap.upperBound
    }

    /// Drops the index entries of lost batches from the segment before the piece. Returns the files to sync.
    mutating func trimIndexes(before piece: GapPiece) throws(LogError) -> [any File] {
        let base = piece.segment.segment.baseOffset
        guard let index = segmentIndex(for: base), segments[index].baseOffset < base,
            !segments[index].lacksIndexes,
            case let end = try soundEnd(ofSegment: index), end > segments[index].baseOffset
        else { return [] }
        try context.writing { () throws(FileError) in
            try segments[index].truncateIndexes(below: end, position: segments[index].size, files)
        }
        _ = try soundEnd(ofSegment: index)
        return try context.writing { () throws(FileError) in
            try segments[index].appendTimeEntry(files)
            try segments[index].writeIndexes(files)
            return try segments[index].filesToSynchronize(files)
        }
    }

    /// Adds the epochs that began in the piece, and those that the log forgot with its start.
    mutating func addEpochs(of piece: GapPiece) {
        let all = (epochs.entries + piece.epochs.entries).sorted {
            ($0.epoch, $0.start) < ($1.epoch, $1.start)
        }
        epochs.replace(with: LeaderEpochs(checkpoint: all))
    }

    /// Call this once the piece's files have their final names.
    ///
    /// - Parameter lostStart: the gap before the first segment, if the log has one.
    mutating func insert(_ piece: GapPiece, lostStart: Range<Offset>?, now: Timestamp) {
        let made = piece.segment.segment
        var segment = Segment(
            baseOffset: made.baseOffset, directory: directory, size: made.size,
            recordTimes: .unread(modified: now),
            created: made.created, jitter: made.jitter)
        if piece.segment.hasAborted {
            segment.transactionIndex = IndexFile(
                path: segment.path(.txnindex), count: made.transactionIndex?.knownCount)
        }
        truncationCount += 1
        segments.removeAll { $0.baseOffset == made.baseOffset }
        segments.insert(segment, at: segmentIndex(for: made.baseOffset).map { $0 + 1 } ?? 0)
        // Otherwise the start has been moved up on purpose.
        if startOffset == lostStart?.upperBound { startOffset = piece.offsets.lowerBound }
        positions.clear()
        checkAll()
    }

    /// Replays the producers again if their last replay ran across these offsets, which end a closed segment and
    /// have come back since. It may have missed markers, or the beginnings of transactions. This takes as long as
    /// that replay did.
    mutating func replayProducers(across offsets: Range<Offset>, now: Timestamp) throws(LogError) {
        guard lastReplay.overlaps(offsets),
            let index = segmentIndex(for: offsets.upperBound.advanced(by: -1))
        else { return }
        let base = segments[index].baseOffset
        try removeSnapshots { $0 > base }
        do throws(LogError) {
            try rebuildTransactionIndexes(index + 1..<segments.count, now: now)
        } catch {
            try rebuildProducers(now: now)
            throw error
        }
    }
}
