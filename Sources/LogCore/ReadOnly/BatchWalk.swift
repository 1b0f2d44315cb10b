internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// Goes through the batches of a partition whose owner appends, rolls, deletes and compacts meanwhile.
///
/// The position is an offset. The place in a file is only a shortcut, and is searched for again whenever
/// the file ends or has changed. A search that finds no batch concludes:
///
/// | found | conclusion |
/// |---|---|
/// | the end of the last segment | nothing more for now |
/// | that end, below the checkpointed recovery point | `damaged` |
/// | invalid bytes below the checkpointed recovery point | `damaged` |
/// | other invalid bytes | nothing more for now: they are being written, or recovery will truncate them |
/// | a gap before a segment that was flushed or compacted | `damaged` if the inventory says that there was none; otherwise go on after it |
/// | a gap that begins below the `SyncMark` | `damaged` |
/// | any other gap | nothing more for now: recovery will remove what follows |
/// | the offset is before the first segment, or after the last batch | `offsetOutOfRange` |
///
/// All but the first need the same finding twice in a row, because a listing may miss a file that is being
/// renamed.
struct BatchWalk: Sendable {
    /// The segments that matter for an offset.
    private struct Candidates: Equatable {
        /// Those that may hold it, to be tried in order.
        var holders: [PartitionOnDisk.SegmentName]
        /// The base offset of the segment after them.
        var following: Offset?

        init(for offset: Offset, among segments: [PartitionOnDisk.SegmentName]) {
            let earlier = segments.prefix { $0.base <= offset }
            following = segments.dropFirst(earlier.count).first?.base
            // The result of a compaction also holds the offsets of the originals that are gone.
            holders = [earlier.last { !$0.isSwap }, earlier.last { $0.isSwap }].compactMap(\.self)
        }
    }

    let partition: PartitionOnDisk
    /// The offset that is wanted next.
    private(set) var next: Offset
    private var segment: SegmentPosition?
    /// `segment` was the last one when it was found.
    private var wasLast = false
    /// The log has been seen to reach its recovery point, so a poll need not read the checkpoint.
    private var isEndChecked = false

    /// How often a search starts again before it gives up on a directory that keeps changing.
    private static let attempts = 1000

    init(_ partition: PartitionOnDisk, from offset: Offset) {
        self.partition = partition
        next = offset
    }

    /// Releases the descriptor and the buffer, until the next call.
    mutating func suspend() { segment?.suspend() }

    /// The next batch, which may begin before `next`; nil if there is none for now.
    ///
    /// - Throws: `FileError`; `offsetOutOfRange`, `damaged`.
    mutating func nextBatch() throws -> RecordBatch? {
        var isAtEnd = false
        if segment?.isSuspended == true {
            let partition = partition
            // Asked before the file is read: a segment never grows once it has a successor.
            isAtEnd = try wasLast && (segment?.name.base == next || !partition.hasSegment(at: next))
            if try segment?.resume(in: partition) == false { segment = nil }
        }
        switch try advance() {
        case .batch(let batch): return batch
        // Spares a reader that polls an idle partition the listing.
        case .end where isAtEnd: return nil
        default: return try search()
        }
    }

    private mutating func advance() throws(FileError) -> BatchReader.Found? {
        while let step = try segment?.next() {
            guard case .batch(let batch) = step else { return step }
            if batch.header.nextOffset <= next { continue }
            next = batch.header.nextOffset
            return step
        }
        return nil
    }

    private func syncedEnd() throws(FileError) -> Offset {
        SyncMark.highest(among: try partition.files.list(partition.directory))
    }

    private mutating func search() throws -> RecordBatch? {
        // From the previous attempt. The checkpoints were read before this attempt began.
        var before: (candidates: Candidates, flushed: Offset, cleaned: Offset, synced: Offset)?
        attempts: for _ in 0..<Self.attempts {
            let candidates = Candidates(for: next, among: try partition.segments())
            wasLast = false
            var invalid: (segment: SegmentPosition, reason: String)?
            var reached = Offset.zero
            for name in candidates.holders {
                segment = try SegmentPosition(name, of: partition, near: next)
                let step = try advance()
                guard let step, let segment else { continue attempts }
                if case .batch(let batch) = step { return batch }
                if case .invalid(let reason) = step { invalid = (segment, reason) }
                reached = max(reached, segment.reached)
            }
            if invalid == nil, candidates.following == nil, reached == next,
                try isEndChecked || max(partition.checkpoint(.recoveryPoint), syncedEnd()) <= next
            {
                isEndChecked = true
                wasLast = segment?.reached == next
                return nil
            }
            guard let seen = before, seen.candidates == candidates else {
                before = (
                    candidates, try partition.checkpoint(.recoveryPoint),
                    try partition.checkpoint(.cleaner), try syncedEnd()
                )
                continue
            }
            segment = nil
            if let (walk, reason) = invalid {
                guard walk.reached < seen.flushed else { return nil }
                throw LogStoreError.damagedPartition(
                    file: partition.path(walk.name, .log), position: walk.position, reason: reason)
            }
            if candidates.following == nil {
                let end = max(reached, try partition.checkpoint(.logStart))
                let known = max(seen.flushed, seen.synced)
                if end < known { throw partition.lost(end..<known) }
                if reached == next { return nil }
            }
            guard let following = candidates.following, let holder = candidates.holders.first else {
                throw try partition.outOfRange(next)
            }
            guard following <= max(seen.flushed, seen.cleaned) else {
                guard reached < min(seen.synced, following) else { return nil }
                throw partition.lost(reached..<following)
            }
            try partition.requireKnownGap(min(reached, next)..<following, after: holder.base)
            next = following
        }
        throw partition.keepsChanging
    }
}

extension PartitionOnDisk {
    fileprivate var keepsChanging: LogStoreError {
        .io(path: directory, reason: "the segments of \(directory) keep changing")
    }

    func outOfRange(_ offset: Offset) throws -> LogStoreError {
        .offsetOutOfRange(
            requested: offset.rawValue, start: try startOffset().rawValue,
            end: try endOffset().rawValue)
    }

    /// The offset after the last whole batch.
    func endOffset() throws -> Offset {
        for _ in 0..<1000 {
            guard let last = try segments().last else { return try checkpoint(.logStart) }
            guard var walk = try SegmentPosition(last, of: self, near: Offset(.max)) else {
                continue
            }
            while case .batch = try walk.next() {}
            return walk.reached
        }
        throw keepsChanging
    }

    /// The first batch that reaches `offset`; nil if there is none.
    func batch(reaching offset: Offset) throws -> RecordBatch? {
        var walk = BatchWalk(self, from: offset)
        do { return try walk.nextBatch() } catch LogStoreError.offsetOutOfRange { return nil }
    }
}
