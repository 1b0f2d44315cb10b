internal import ApusPrimitives

extension LogContents {
    /// An entry by which the next start finds the same gaps again.
    func inventoryEntry(gaplessFrom: Offset, _ loss: LogLoss) -> LogInventory.Entry {
        let loss = loss.isAccepted ? LogLoss() : loss
        return LogInventory.Entry(
            start: loss.start?.lowerBound ?? startOffset, gaplessFrom: min(gaplessFrom, endOffset),
            fingerprint: loss.middle.isEmpty ? fingerprint : LogInventory.Entry.noFingerprint,
            epoch: epochs.epoch(of: checkpointedEnd.advanced(by: -1)))
    }

    var transactionIndexes: [LogInventory.TransactionIndex] {
        segments.compactMap { segment in
            let size = segment.lacksAborted ? .max : segment.transactionIndex?.storedBytes ?? 0
            guard size > 0 else { return nil }
            return .init(segment: segment.baseOffset, segmentSize: segment.size, size: size)
        }
    }

    /// The segments that have fewer aborted transactions than they had.
    func segmentsLackingAborted(_ expected: [LogInventory.TransactionIndex]) -> [Int] {
        expected.compactMap { old in
            guard let index = index(ofSegmentAt: old.segment),
                segments[index].size == old.segmentSize,
                segments[index].transactionIndex?.storedBytes ?? 0 < old.size
            else { return nil }
            return index
        }
    }

    /// Marks `segmentsLackingAborted`. Returns whether there are any.
    ///
    /// - Parameter doubtful: segments that are marked unless they have a transaction index.
    mutating func markMissingAborted(
        _ expected: [LogInventory.TransactionIndex], doubtful: Set<Offset>
    ) -> Bool {
        for index in segmentsLackingAborted(expected) { segments[index].markAbortedMissing() }
        for index in segments.indices
        where doubtful.contains(segments[index].baseOffset)
            && segments[index].transactionIndex == nil
        { segments[index].markAbortedMissing() }
        return segments.contains(where: \.lacksAborted)
    }

    var fingerprint: Int64 {
        LogInventory.Entry.fingerprint(of: segments.map { ($0.baseOffset, $0.size) })
    }

    /// Reads the end of each closed segment that reaches past `start`. If the end cannot be read, a gap begins after
    /// the whole batches.
    mutating func gapsBetweenSegments(
        from start: Offset
    ) throws(LogError) -> [Range<Offset>] {
        var gaps: [Range<Offset>] = []
        for index in 0..<activeIndex where end(ofSegment: index) > start {
            let (base, next) = (segments[index].baseOffset, end(ofSegment: index))
            // A follower's offsets may jump further than a segment reaches.
            if next.distance(from: base) > Int64(Int32.max) { continue }
            var end = base
            do throws(LogError) {
                end = max(try segments[index].findEnd(context), base)
            } catch .corrupt {
                let whole = try context.reading { () throws(FileError) in
                    try WholeBatches(at: base, in: directory, files)
                }
                // A segment with stray bytes after its last batch is copied again.
                if whole.offsets.upperBound < next { end = whole.offsets.upperBound }
            }
            if end < next { gaps.append(max(end, start)..<next) }
        }
        return gaps
    }
}
