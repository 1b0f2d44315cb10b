internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// Walks the batches of a piece, which may straddle the ranges that are loaded.
struct PieceWalk {
    let piece: ArchiveEntry
    let index: PieceIndex
    /// Where the next batch begins.
    private(set) var position: Int
    /// The range that was used last.
    private(set) var window: (range: Range<Int>, bytes: Bytes) = (0..<0, .empty)

    /// Starts at a mark of the index.
    init(_ piece: ArchiveEntry, _ index: PieceIndex, mark: Int) {
        self.piece = piece
        self.index = index
        position = index.marks[mark].position
    }

    /// The header at `position`.
    mutating func peek(_ parts: inout ArchiveParts) throws(Interruption) -> RecordBatchHeader {
        let bytes = try bytes(at: position, count: RecordBatchHeader.size, &parts)
        let header: RecordBatchHeader
        do throws(BatchError) { header = try RecordBatchHeader(reading: bytes) } catch {
            throw damage(error.description, parts)
        }
        guard header.baseOffset >= piece.start, header.nextOffset <= piece.end else {
            throw damage("its offsets are not those of the piece", parts)
        }
        return header
    }

    mutating func pass(_ header: RecordBatchHeader) { position += header.sizeInBytes }

    /// Visits the offset and timestamp of each record in the batch at `position`.
    mutating func forEachTime(
        _ header: RecordBatchHeader, _ parts: inout ArchiveParts,
        _ visit: (Offset, Timestamp) -> Void
    ) throws(Interruption) {
        let bytes = try bytes(at: position, count: header.sizeInBytes, &parts)
        do throws(BatchError) { try RecordBatch(atFrontOf: bytes).forEachTime(visit) } catch {
            if error.isLibraryFailure { throw .failed(.log(.invalidBatch(error))) }
            throw damage(error.description, parts)
        }
    }

    /// They are copied only if they straddle ranges. The window is then the last of those.
    mutating func bytes(at start: Int, count: Int, _ parts: inout ArchiveParts) throws(Interruption)
        -> Bytes
    {
        let end = start + count
        guard end <= piece.size else { throw damage("it runs past the last batch", parts) }
        var (next, chunks) = (start, [Bytes]())
        while true {
            if !window.range.contains(next) {
                let range = parts.range(at: next, of: piece, index)
                window = (range, try parts.bytes(in: range, of: piece, index))
            }
            let (base, stop) = (window.range.lowerBound, min(end, window.range.upperBound))
            let chunk = window.bytes.slice(next - base..<stop - base)
            if chunk.count == count { return chunk }
            chunks.append(chunk)
            next = stop
            if next == end { break }
        }
        var writer = ByteWriter(capacity: count)
        for chunk in chunks { writer.write(raw: chunk) }
        return writer.finish()
    }

    private func damage(_ reason: String, _ parts: ArchiveParts) -> Interruption {
        parts.damage(in: piece.name, "the batch at position \(position): \(reason)")
    }
}
