/// Reading backwards. Like every reader, these calls see committed records only: they pass over
/// transaction markers, aborted records and the gaps that compaction leaves.
extension LogPartition {
    /// The newest record; nil if the partition has none.
    ///
    /// - Throws: `damaged`, `io`.
    public func lastRecord() throws -> LogRecord? { try lastRecords(1).first }

    /// The newest `count` records, newest first; fewer if the partition has no more.
    ///
    /// - Parameter offset: only records below it. The offset of one page's last record gives the next page.
    /// - Throws: `damaged`, `io`.
    public func lastRecords(_ count: Int, before offset: Int64? = nil) throws -> [LogRecord] {
        var puller = BackwardPuller(core, before: offset, expected: count)
        var records: [LogRecord] = []
        while records.count < count {
            let chunk = try puller.pull()
            if chunk.isEmpty { break }
            records += chunk.suffix(count - records.count).reversed()
        }
        return records
    }

    /// All records, newest first, for a thread that may block.
    ///
    /// - Parameter offset: only records below it; nil for the end as it is when the first is asked for.
    public func reverseReader(before offset: Int64? = nil) -> ReverseLogReader {
        ReverseLogReader(puller: BackwardPuller(core, before: offset))
    }

    /// All records, newest first, as an asynchronous sequence.
    ///
    /// - Parameter offset: only records below it; nil for the end as it is when the first is asked for.
    public func reversedRecords(before offset: Int64? = nil) -> ReverseRecordStream {
        ReverseRecordStream(puller: BackwardPuller(core, before: offset), disk: topic.store.disk)
    }

    /// As the form that blocks.
    public func lastRecord() async throws -> LogRecord? { try await lastRecords(1).first }

    /// As the form that blocks.
    public func lastRecords(_ count: Int, before offset: Int64? = nil) async throws -> [LogRecord] {
        try await topic.store.disk.run { try self.lastRecords(count, before: offset) }
    }
}

/// Reads a partition's records newest first, blocking on the disk. See `LogPartition.reverseReader`.
///
/// It ends at the partition's start, also if retention moves that meanwhile. It holds at most three
/// chunks of 256 KiB, or three batches.
public struct ReverseLogReader: Sendable {
    private var puller: BackwardPuller
    /// What has been pulled and not returned, the next record last.
    private var chunk: [LogRecord] = []

    init(puller: BackwardPuller) { self.puller = puller }

    /// The record before the last one returned; nil at the start of the partition.
    ///
    /// - Throws: `closed`, `unknownTopic` if the topic was deleted, `damaged`, `io`.
    public mutating func next() throws -> LogRecord? {
        if chunk.isEmpty { chunk = try puller.pull() }
        return chunk.popLast()
    }
}

/// A partition's records newest first, read on the store's own threads. See
/// `LogPartition.reversedRecords`.
///
/// It behaves as `ReverseLogReader` does, and throws `CancellationError` if its task is cancelled. After
/// a throw an iterator is at its end.
public struct ReverseRecordStream: AsyncSequence, Sendable {
    public typealias Element = LogRecord
    public typealias Failure = any Error

    let puller: BackwardPuller
    let disk: DiskQueue

    /// Starts at the newest record.
    public func makeAsyncIterator() -> Iterator { Iterator(puller, disk) }

    /// Goes through the records of a `ReverseRecordStream`.
    public struct Iterator: AsyncIteratorProtocol {
        /// nil after a throw.
        private var puller: BackwardPuller?
        private let disk: DiskQueue
        private var chunk: [LogRecord] = []

        init(_ puller: BackwardPuller, _ disk: DiskQueue) {
            self.puller = puller
            self.disk = disk
        }

        /// The record before the last one returned; nil at the start of the partition.
        public mutating func next(
            isolation actor: isolated (any Actor)?
        ) async throws -> LogRecord? {
            if Task.isCancelled { chunk = [] }
            if chunk.isEmpty, let before = puller.take() {
                try Task.checkCancellation()
                (chunk, puller) = try await disk.run {
                    var puller = before
                    let chunk = try puller.pull()
                    return (chunk, puller)
                }
            }
            return chunk.popLast()
        }
    }
}
