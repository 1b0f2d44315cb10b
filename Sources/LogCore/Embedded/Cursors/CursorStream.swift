internal import Synchronization

/// The records that a cursor has not passed, as an asynchronous sequence, and the way to move the
/// cursor past them.
///
///     let billing = orders.follow(try store.cursor(named: "billing"))
///     for try await record in billing {
///         try await charge(record)
///         try await billing.commit()
///     }
///
/// It ends and throws as `RecordStream` does. Each iteration begins where the cursor is then. One loop
/// at a time goes over a stream; tasks that share the work each follow partitions of their own.
public struct CursorStream: AsyncSequence, Sendable {
    public typealias Element = LogRecord
    public typealias Failure = any Error

    let cursor: Cursor
    let topic: Topic
    let records: RecordStream
    let positions = StreamPositions()

    init(_ cursor: Cursor, in topic: Topic, _ records: RecordStream) {
        self.cursor = cursor
        self.topic = topic
        var records = records
        records.positions = positions
        self.records = records
    }

    public func makeAsyncIterator() -> RecordStream.Iterator { records.makeAsyncIterator() }

    /// The same records, several at once. A chunk counts as given as a whole.
    public var chunks: RecordStream.Chunks { records.chunks }

    /// Says that every record which the stream has given, the last one included, has been handled: in
    /// all partitions, in one step.
    ///
    /// The new positions are on disk when this returns, and the records before them too. Without a
    /// record since the last commit it does nothing.
    ///
    /// - Throws: as `Cursor.commit(after:in:)`. The same records are committed by the next call.
    public func commit() async throws {
        let given = positions.given
        if given.isEmpty { return }
        try await topic.store.disk.run { try cursor.commit(given, in: topic) }
        positions.forget(given)
    }
}

/// How far a stream has come in each partition, as far as that is not committed: the offset after the
/// last record that it gave.
///
/// Bound: one offset a partition.
final class StreamPositions: Sendable {
    private let offsets = Mutex<[Int: Int64]>([:])

    var given: [Int: Int64] { offsets.withLock { $0 } }

    func note(_ record: LogRecord) {
        offsets.withLock { $0[record.partition] = record.offset + 1 }
    }

    /// For a new iteration, which begins at the cursor again.
    func reset() { offsets.withLock { $0 = [:] } }

    /// Drops the offsets that were committed, unless the stream has gone on in that partition.
    func forget(_ committed: [Int: Int64]) {
        offsets.withLock { offsets in
            for (partition, offset) in committed where offsets[partition] == offset {
                offsets[partition] = nil
            }
        }
    }
}
