package import ApusPrimitives
package import ApusRecordFormat

/// A region of a segment file. It starts with the batch that holds `startOffset`, and may end inside a
/// later batch.
package struct LogSlice: Sendable {
    /// nil when there is nothing to read.
    package let region: FileRegion?
    /// The offset that was asked for.
    package let startOffset: Offset
    package let logStartOffset: Offset
    package let logEndOffset: Offset
    /// See `Log.lastStableOffset`.
    package let lastStableOffset: Offset
    /// The slice stops at `maxBytes` or at the end of its segment, and more records follow.
    package let isTruncatedByLimit: Bool
    package var trust = SliceTrust()

    package var count: Int { region?.count ?? 0 }
    package var payload: Payload? { region.map { .file($0) } }
}

/// A slice below the last stable offset, with the transactions that a reader has to skip.
package struct CommittedSlice: Sendable {
    package let slice: LogSlice
    /// In the order of their markers. Some may start after the slice.
    package let aborted: [AbortedTransaction]

    package init(slice: LogSlice, aborted: [AbortedTransaction]) {
        self.slice = slice
        self.aborted = aborted
    }
}

/// How much of a slice may be sent without a check (`TrustedRanges`).
package struct SliceTrust: Sendable {
    /// Trusted bytes at the start of the slice: all of it, or whole batches.
    package var byteCount = 0
    /// That holds only after this part of the file has been probed (`Log.noteProbe`).
    package var probe: Range<Int>?
    /// The base offset of the slice's segment.
    var segment = Offset.none
}

extension LogSlice {
    /// Reads the headers of the slice's whole batches in order, until `visit` returns false. Stops before a
    /// header that is damaged.
    package func forEachHeader(_ visit: (RecordBatchHeader) -> Bool) throws(LogError) {
        guard let region else { return }
        var scanner = BatchScanner(
            file: region.file, from: region.position, to: region.position + region.count,
            firstChunk: 1024)
        do throws(FileError) {
            while case .batch(let header) = try scanner.peek(), visit(header) {
                scanner.pass(header)
            }
        } catch {
            throw .io(error)
        }
    }

    /// The first bytes of the slice. An empty result does not count as truncated: nothing more can be
    /// read for now.
    package func prefix(_ count: Int) -> LogSlice {
        let kept = region.flatMap {
            count > 0 ? FileRegion(file: $0.file, position: $0.position, count: count) : nil
        }
        return LogSlice(
            region: kept, startOffset: startOffset, logStartOffset: logStartOffset,
            logEndOffset: logEndOffset, lastStableOffset: lastStableOffset,
            isTruncatedByLimit: count > 0, trust: trust)
    }

    /// Archived batches from `offset` on, which have been checked, with this slice's bounds of the log.
    package func holding(_ batches: Bytes, from offset: Offset, hasMore: Bool) -> LogSlice {
        let region = FileRegion(file: HeldBytes(batches), position: 0, count: batches.count)
        return LogSlice(
            region: batches.isEmpty ? nil : region, startOffset: offset,
            logStartOffset: logStartOffset, logEndOffset: logEndOffset,
            lastStableOffset: lastStableOffset, isTruncatedByLimit: hasMore,
            trust: SliceTrust(byteCount: batches.count))
    }

    /// The same, with another log start offset.
    package func claimingStart(_ start: Offset) -> LogSlice {
        LogSlice(
            region: region, startOffset: startOffset, logStartOffset: start,
            logEndOffset: logEndOffset, lastStableOffset: lastStableOffset,
            isTruncatedByLimit: isTruncatedByLimit, trust: trust)
    }
}
