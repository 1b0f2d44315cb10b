package import LogCore

/// What a reader of committed records must find in a partition: a plain list and three offsets.
package struct PartitionModel: Sendable {
    package let index: Int
    /// The committed records that compaction has left, ascending. Includes those below `start`, and
    /// those that an open transaction holds back.
    package var committed: [LogRecord] = []
    package var start: Int64 = 0
    package var end: Int64 = 0
    /// The first offset of the oldest open transaction.
    package var openTransaction: Int64?
    /// Offsets at which a batch, or the records left in it, begin or end.
    package var edges: Set<Int64> = []

    package init(index: Int) { self.index = index }

    /// Where readers stop.
    package var stableEnd: Int64 { openTransaction ?? end }

    /// What a reader gets from `offset` on.
    package func records(from offset: Int64 = 0) -> ArraySlice<LogRecord> {
        let last = place(of: stableEnd)
        return committed[min(place(of: max(offset, start)), last)..<last]
    }

    /// What a reader gets below `offset`.
    package func records(before offset: Int64) -> ArraySlice<LogRecord> {
        let first = place(of: start)
        return committed[first..<max(first, place(of: min(offset, stableEnd)))]
    }

    /// Whether a reader at `offset` has lost records to retention.
    package func hasLostRecords(from offset: Int64) -> Bool { place(of: offset) < place(of: start) }

    /// Every offset that reading can start at. In a partition with more than `limit`, the edges and their
    /// neighbours.
    package func offsets(limit: Int) -> [Int64] {
        if stableEnd - start <= limit { return Array(start...stableEnd) }
        let near = edges.union([start, stableEnd]).flatMap { [$0 - 1, $0, $0 + 1] }
        return Set(near).filter((start...stableEnd).contains).sorted()
    }

    /// How many committed records lie below `offset`.
    private func place(of offset: Int64) -> Int {
        var (low, high) = (0, committed.count)
        while low < high {
            let middle = (low + high) / 2
            if committed[middle].offset < offset { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
