internal import ApusPrimitives
internal import ApusRecordFormat

extension LogContents {
    /// Fills the producer table from a snapshot, and from the batch headers after it.
    ///
    /// It uses the newest snapshot below the high watermark. A snapshot omits finished transactions,
    /// and those hold back the last stable offset until their markers are replicated.
    mutating func rebuildProducers(now: Timestamp) throws(LogError) {
        let bound = min(highWatermark ?? endOffset, endOffset)
        let start = try loadProducers(atMost: bound, now: now)
        try replayProducers(from: start, to: segments.count, rebuilding: 0..<0, now: now)
        producers.snapshotOffset = snapshots.last ?? .none
    }

    /// Rebuilds the transaction indexes of the segments in `range`. Afterwards the producer table is as
    /// of the end of that range.
    mutating func rebuildTransactionIndexes(
        _ range: Range<Int>, now: Timestamp
    ) throws(LogError) {
        let base = segments[range.lowerBound].baseOffset
        let start = try loadProducers(atMost: min(highWatermark ?? base, base), now: now)
        try replayProducers(from: start, to: range.upperBound, rebuilding: range, now: now)
        producers.snapshotOffset = snapshots.last ?? .none
    }

    /// Fills the producer table from the newest readable snapshot at or below `bound`, and returns its
    /// offset. Without one it returns the first base offset, because batches below the log start offset
    /// also count for their producers.
    private mutating func loadProducers(
        atMost bound: Offset, now: Timestamp
    ) throws(LogError) -> Offset {
        producers.removeAll()
        // The first segment's snapshot is the only record of the deleted batches. They were replicated,
        // because retention stops at the high watermark, even if its checkpoint is older.
        let bound = max(bound, segments[0].baseOffset)
        while let newest = snapshots.last(where: { $0 <= bound }) {
            if let entries = try readSnapshot(newest) {
                producers.restore(entries, now: now)
                lastReplay = min(newest, endOffset)..<endOffset
                return max(newest, segments[0].baseOffset)
            }
            try removeSnapshots { $0 == newest }
        }
        lastReplay = .zero..<endOffset
        return segments[0].baseOffset
    }

    /// nil if the file is damaged.
    func readSnapshot(_ offset: Offset) throws(LogError) -> [(ProducerID, ProducerEntry)]? {
        let path = path(LogFileName.name(offset, .snapshot))
        let bytes = try context.reading { () throws(FileError) in
            try files.readAll(path, limit: ProducerSnapshot.sizeLimit)
        }
        do {
            return try ProducerSnapshot.decode(bytes)
        } catch {
            // A crash may leave a partial snapshot. Nothing is lost, because the batches are replayed
            // instead.
            context.world.log(.warn, "producer snapshot \(path) is not used: \(error)")
            return nil
        }
    }

    /// Replays the batches from `start` through segment `end - 1` into the producer table. It also
    /// rebuilds the transaction indexes of the segments in `rebuilt`, and the snapshots between them.
    private mutating func replayProducers(
        from start: Offset, to end: Int, rebuilding rebuilt: Range<Int>, now: Timestamp
    ) throws(LogError) {
        guard let first = segmentIndex(for: start) else { return }
        let files = files
        for index in first..<max(first, end) {
            if rebuilt.contains(index), index > rebuilt.lowerBound {
                let base = segments[index].baseOffset
                try context.writingIfRoom("producers of log \(partition) as of \(base)") {
                    () throws(FileError) in
                    try writeSnapshot(at: base)
                }
            }
            var aborted = segments[index].freshTransactionIndex()
            try replayProducers(ofSegment: index, from: start, now: now) {
                (transaction) throws(FileError) in
                guard rebuilt.contains(index) else { return }
                aborted.append(transaction)
                if aborted.isPendingFull { try aborted.writePending(files) }
            }
            if rebuilt.contains(index) {
                try context.writing { () throws(FileError) in
                    try segments[index].adopt(aborted, files)
                }
            }
        }
    }

    private mutating func replayProducers(
        ofSegment index: Int, from start: Offset, now: Timestamp,
        onAbort: (AbortedTransaction) throws(FileError) -> Void
    ) throws(LogError) {
        let from = max(start, segments[index].baseOffset)
        guard from < self.end(ofSegment: index),
            let begin = try segments[index].locate(from, context)
        else { return }
        let segment = segments[index]
        _ = try segments[index].walk(from: begin.position, context) {
            (found, file) throws(LogError) in
            guard found.header.hasProducerID else { return true }
            guard found.header.attributes.isControl else {
                producers.note(found.header, now: now)
                return true
            }
            let batch = try segment.load(found, from: file, context)
            let aborted = producers.noteEnd(
                found.header, try? TransactionMarker(in: batch), highWatermark: highWatermark,
                now: now)
            if let aborted {
                try context.writing { () throws(FileError) in try onAbort(aborted) }
            }
            return true
        }
    }
}
