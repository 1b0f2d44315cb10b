internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat
public import LogCore

extension ReplicatedPartition {
    /// The committed records of a partition, as an asynchronous sequence. Records of open and aborted
    /// transactions are left out.
    ///
    /// Records are read when they are asked for, 256 KiB or one batch at a time, so a slow reader holds no more
    /// than that. At the end of the partition the sequence waits for the next commit.
    ///
    /// - It ends when its task is cancelled or the node is stopped.
    /// - It throws `offsetOutOfRange` if the next record was deleted, `unknownPartition` if the topic was,
    ///   `noReplica`, `storage` and `failed`. After a throw the iterator is at its end.
    ///
    /// The position is resolved when the first record is asked for. `offset(of:)` resolves it earlier.
    public struct Records: AsyncSequence, Sendable {
        public typealias Element = LogRecord
        public typealias Failure = any Error

        let partition: ReplicatedPartition
        let position: ReadPosition

        public func makeAsyncIterator() -> Iterator {
            Iterator(partition: partition, position: position)
        }

        /// Goes through the records.
        public struct Iterator: AsyncIteratorProtocol {
            private let partition: ReplicatedPartition
            /// Where the next batch starts; nil at the end.
            private var position: ReadPosition?
            private var batches = FetchedBatches()
            /// Those of one batch that are still to be returned.
            private var records: ArraySlice<LogRecord> = []

            init(partition: ReplicatedPartition, position: ReadPosition) {
                self.partition = partition
                self.position = position
            }

            public mutating func next(
                isolation actor: isolated (any Actor)?
            ) async throws -> LogRecord? {
                while let position, !Task.isCancelled {
                    if let record = records.popFirst() { return record }
                    do {
                        try await advance(from: position, isolation: actor)
                    } catch {
                        let code = (error as? NodeError)?.code
                        // Retention moved the start between finding and reading it.
                        if position == .earliest, code == .offsetOutOfRange { continue }
                        self.position = nil
                        if !(error is CancellationError), code != .stopped { throw error }
                    }
                }
                return nil
            }

            /// Decodes the next batch, and fetches first if there is none.
            private mutating func advance(
                from position: ReadPosition, isolation: isolated (any Actor)?
            ) async throws {
                var offset = try await partition.offset(of: position)
                if try !decodeBatch(&offset) {
                    batches = try await partition.read(from: offset)
                    let before = offset
                    if try decodeBatch(&offset), offset == before {
                        throw NodeError(
                            .storage, "no batch of \(partition.name) reaches offset \(offset)")
                    }
                }
                self.position = .offset(offset)
            }

            /// Returns false if no batch is left.
            private mutating func decodeBatch(_ offset: inout Int64) throws(NodeError) -> Bool {
                do throws(BatchError) {
                    guard let (batch, isVisible) = try batches.next() else { return false }
                    if isVisible {
                        records = try LogRecord.records(
                            of: batch, from: offset, partition: partition.index)[...]
                    }
                    offset = Swift.max(offset, batch.header.nextOffset.rawValue)
                    return true
                } catch {
                    let problem = error.isLibraryFailure ? "cannot be read" : "is damaged"
                    throw NodeError(
                        .storage, "\(partition.name) \(problem) at offset \(offset): \(error)")
                }
            }
        }
    }
}

/// The batches of one fetch. The last one may be incomplete, and is then left out.
struct FetchedBatches: Sendable {
    private var batches: RecordBatches
    private var aborted: AbortedTransactions

    init(_ bytes: Bytes = .empty, aborted: AbortedTransactions = AbortedTransactions([])) {
        batches = RecordBatches(bytes)
        self.aborted = aborted
    }

    /// The next batch, with its checksum verified, and whether a reader of committed records sees it.
    mutating func next() throws(BatchError) -> (RecordBatch, isVisible: Bool)? {
        guard let batch = try batches.next() else { return nil }
        try batch.validate(from: .log)
        return (batch, try aborted.admits(batch))
    }
}
