extension PartitionHistory {
    /// What a reading of a partition gave, from `start` to `end`. Each offset has a record or lies in a gap.
    struct Log {
        var start = 0
        var records: [RecordMark] = []
        /// The offsets of empty batches, in ascending order.
        var gaps: [Range<Int>] = []
        /// Of its batches.
        var byteCount = 0

        var end: Int { gaps.reduce(start + records.count) { $0 + $1.count } }

        /// The records with their offsets.
        var entries: [(offset: Int, mark: RecordMark)] {
            var (next, coming) = (start, gaps[...])
            return records.map { mark in
                while let gap = coming.first, gap.lowerBound == next {
                    next = coming.removeFirst().upperBound
                }
                next += 1
                return (next - 1, mark)
            }
        }

        /// - Parameter next: begins where this one ends.
        mutating func append(_ next: Log) {
            records += next.records
            gaps += next.gaps
            byteCount += next.byteCount
        }

        subscript(offset: Int) -> RecordMark? {
            var index = offset - start
            for gap in gaps where gap.lowerBound <= offset {
                if gap.contains(offset) { return nil }
                index -= gap.count
            }
            return records.indices.contains(index) ? records[index] : nil
        }
    }
}
