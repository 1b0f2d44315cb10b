package import ApusLogEngine
package import ApusPrimitives
internal import ApusRecordFormat

/// What a fetch asks of an archive. The fields mean what they do in `Log.read`.
package struct ArchiveRead: Sendable {
    package var offset: Offset
    package var maxBytes: Int
    package var upTo: Offset?
    package var minOneBatch = true
    /// Also gathers the aborted transactions. The caller sets `upTo` to the last stable offset.
    package var isCommitted = false

    package init(from offset: Offset, maxBytes: Int) {
        self.offset = offset
        self.maxBytes = maxBytes
    }
}

/// Whole batches of an archive, from the first that reaches the offset that was asked for. There may be
/// fewer than would fit.
package struct ArchiveSlice: Sendable {
    package let records: Bytes
    /// The offset that was asked for.
    package let offset: Offset
    /// The offset after the last batch; `offset` without one.
    package let end: Offset
    /// Those that overlap the slice and have their markers in the archive, in the order of the markers.
    package fileprivate(set) var aborted: [AbortedTransaction] = []
    /// The end of the head under which it was read.
    fileprivate let archiveEnd: Offset

    /// Adds the aborted transactions whose markers are only in the log.
    ///
    /// Returns nil if the log has evicted records beyond the slice's head. Read again with a newer head then.
    package func addingAborts(of log: Log) throws(LogError) -> ArchiveSlice? {
        if records.isEmpty { return self }
        var slice = self
        slice.aborted += try log.abortedTransactions(from: offset, upTo: end).filter {
            $0.lastOffset >= archiveEnd
        }
        // Checked afterwards, because an eviction may run meanwhile.
        return try log.firstStoredOffset > archiveEnd ? nil : slice
    }
}

/// Finds the batches of a read, and then their aborted transactions piece by piece.
struct SliceQuery: ArchiveQuery {
    private let read: ArchiveRead
    private var slice: ArchiveSlice?
    /// The markers below this offset have been searched.
    private var searched: Offset

    init(_ read: ArchiveRead) {
        self.read = read
        searched = read.offset
    }

    mutating func run(_ parts: inout ArchiveParts) throws(Interruption) -> ArchiveSlice {
        parts.wantedBytes = read.maxBytes
        var found: ArchiveSlice
        if let slice { found = slice } else { found = try batches(&parts) }
        guard read.isCommitted, !found.records.isEmpty else { return found }
        slice = nil
        defer { slice = found }
        let end = found.end
        while let piece = try parts.piece(after: searched, where: { $0.lowestAborted ?? end < end })
        {
            let aborted = try parts.aborted(in: piece)
            let first = aborted.indices.firstWhere { aborted[$0].lastOffset >= read.offset }
            for transaction in aborted[first...] {
                if transaction.firstOffset < end { found.aborted.append(transaction) }
                // No transaction that began below this was open any more.
                if transaction.lastStableOffset >= end { return found }
            }
            searched = piece.end
            parts.release()
        }
        return found
    }

    private func batches(_ parts: inout ArchiveParts) throws(Interruption) -> ArchiveSlice {
        let (head, offset) = (parts.head, read.offset)
        guard offset >= head.start else {
            throw .failed(
                .log(.offsetOutOfRange(requested: offset, start: head.start, end: head.end)))
        }
        let bound = read.upTo ?? head.end
        let nothing = ArchiveSlice(
            records: .empty, offset: offset, end: offset, archiveEnd: head.end)
        guard offset < bound, read.maxBytes > 0 || read.minOneBatch,
            let piece = try parts.piece(after: offset)
        else { return nothing }
        let index = try parts.index(of: piece)
        var walk = PieceWalk(piece, index, mark: index.markNumber(for: offset))
        var header = try walk.peek(&parts)
        while header.nextOffset <= offset {
            walk.pass(header)
            header = try walk.peek(&parts)
        }
        guard header.nextOffset <= bound, header.sizeInBytes <= read.maxBytes || read.minOneBatch
        else { return nothing }

        // Further batches come along only as far as the first one's range goes, so nothing is copied. A crowded
        // cache may not keep the range in which that batch ends, so then a copy is the lesser cost.
        let start = walk.position
        var range = parts.range(at: start, of: piece, index)
        if parts.isCrowded {
            // From the batch's start on, so that each range begins where the last one ends.
            _ = try walk.bytes(at: start, count: header.sizeInBytes, &parts)
            range = walk.window.range
        }
        let stop = start + min(read.maxBytes, range.upperBound - start)
        var end = header.nextOffset
        walk.pass(header)
        while walk.position + RecordBatchHeader.size <= stop {
            header = try walk.peek(&parts)
            guard walk.position + header.sizeInBytes <= stop, header.nextOffset <= bound else {
                break
            }
            end = max(end, header.nextOffset)
            walk.pass(header)
        }
        let records = try walk.bytes(at: start, count: walk.position - start, &parts)
        // A slow consumer must not keep a whole range in memory for a small part of it.
        return ArchiveSlice(
            records: records.count < range.count / 8 ? records.detached : records, offset: offset,
            end: end, archiveEnd: head.end)
    }
}

/// Loads a range that follows the one that holds an offset.
struct ReadAhead: ArchiveQuery {
    let offset: Offset
    /// 1 for the next range.
    let distance: Int

    func run(_ parts: inout ArchiveParts) throws(Interruption) {
        guard offset >= parts.head.start, var piece = try parts.piece(after: offset) else { return }
        var index = try parts.index(of: piece)
        var position = index.marks[index.markNumber(for: offset)].position
        for _ in 0..<distance {
            position = parts.range(at: position, of: piece, index).upperBound
            if position < piece.size { continue }
            guard let next = try parts.piece(after: piece.end) else { return }
            (piece, index, position) = (next, try parts.index(of: next), 0)
        }
        _ = try parts.bytes(in: parts.range(at: position, of: piece, index), of: piece, index)
    }
}
