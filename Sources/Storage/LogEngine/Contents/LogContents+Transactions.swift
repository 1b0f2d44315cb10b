internal import ApusPrimitives

extension LogContents {
    /// See `Log.lastStableOffset`.
    var lastStableOffset: Offset {
        var mark = min(highWatermark ?? endOffset, endOffset)
        if stableLimit < mark { mark = min(mark, max(stableLimit, earliestOffset)) }
        let first =
            highWatermark == nil
            ? producers.transactions.firstOpenOffset : producers.transactions.firstUnstableOffset
        guard let unstable = first else { return mark }
        // A transaction does not hold readers back below the log start offset.
        return min(mark, max(unstable, earliestOffset))
    }

    var producerSummary: ProducerSummary {
        let oldest = producers.transactions.oldestProducer ?? .none
        return ProducerSummary(
            count: producers.entries.count, lastStableOffset: lastStableOffset,
            silentSince: producers.entries[oldest]?.lastSeen)
    }

    /// See `Log.abortedTransactions`.
    mutating func abortedTransactions(
        from first: Offset, upTo end: Offset
    ) throws(LogError) -> [AbortedTransaction] {
        guard first < end, let begin = segmentIndex(for: max(first, segments[0].baseOffset)) else {
            return []
        }
        var found: [AbortedTransaction] = []
        for index in begin..<segments.count {
            let isComplete = try segments[index].collectAborted(
                from: first, upTo: end, into: &found, context)
            if isComplete { break }
        }
        return found
    }

    /// See `Log.readCommitted`.
    mutating func readCommitted(
        from offset: Offset, upTo bound: Offset?, maxBytes: Int, minOneBatch: Bool, withTrust: Bool
    ) throws(LogError) -> CommittedSlice {
        let stable = min(bound ?? endOffset, lastStableOffset)
        let (slice, segment) = try locateSlice(
            from: offset, upTo: stable, maxBytes: maxBytes, minOneBatch: minOneBatch,
            withTrust: withTrust)
        guard let region = slice.region, let segment,
            // Most logs have no aborted transaction, and skip the search for the slice's end.
            segments[segment...].contains(where: { $0.transactionIndex != nil })
        else {
            return CommittedSlice(slice: slice, aborted: [])
        }
        var end = stable
        if slice.isTruncatedByLimit {
            let next = try segments[segment].offsetBound(
                ofPosition: region.position + region.count, context)
            end = min(stable, next ?? self.end(ofSegment: segment))
        }
        return CommittedSlice(
            slice: slice, aborted: try abortedTransactions(from: offset, upTo: end))
    }
}
