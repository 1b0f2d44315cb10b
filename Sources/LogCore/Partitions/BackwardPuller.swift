internal import ApusLogEngine

/// Reads a partition from its end towards its start, chunk by chunk. Blocks on the disk.
///
/// Batches can only be walked forwards, so it reads a window of offsets forwards and then moves the
/// window back. The window doubles while one read covers it, and shrinks if three reads do not.
struct BackwardPuller: Sendable {
    private static let readsPerWindow = 3

    private let partition: PartitionCore
    /// Everything from here on has been returned.
    private var upper: Int64
    private var window: Int64

    /// - Parameters:
    ///   - before: the offset below which to begin; the end that the first pull finds is a limit too.
    ///   - expected: how many records the caller is likely to want.
    init(_ partition: PartitionCore, before: Int64?, expected: Int = 16) {
        self.partition = partition
        upper = before ?? .max
        // One more, because the last offset may be a transaction's marker.
        window = Int64(min(max(expected, 1), 1024)) + 1
    }

    /// The records before those of the last pull, oldest first; none at the start of the partition.
    mutating func pull() throws(LogStoreError) -> [LogRecord] {
        partition.transactions.awaitEnds()
        while true {
            upper = min(upper, try partition.stableEnd)
            let start = try partition.startOffset
            guard upper > start else { return [] }
            window = min(window, upper - start)
            let lower = upper - window
            var (records, next, reads): ([LogRecord], Int64, Int) = ([], lower, 0)
            while next < upper, reads < Self.readsPerWindow {
                let chunk = try partition.readRetained(from: next, maxRecords: Int(upper - next))
                records += chunk.records.prefix { $0.offset < upper }
                next = chunk.next == next ? upper : chunk.next
                reads += 1
            }
            if next < upper {
                window = max(window / 4, 1)
                continue
            }
            upper = lower
            if reads == 1, window <= .max / 2 { window *= 2 }
            if !records.isEmpty { return records }
        }
    }
}
