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
    private(set) var records: RecordStream
    let positions = StreamPositions()

    init(_ cursor: Cursor, in topic: Topic, _ records: RecordStream) {
        self.cursor = cursor
        self.topic = topic
        var records = records
        records.positions = positions
        self.records = records
    }

    public func makeAsyncIterator() -> RecordStream.Iterator { records.makeAsyncIterator() }

    /// As `RecordStream.onCaughtUp`. Both streams commit the same records.
    public func onCaughtUp(_ action: @escaping @Sendable () async throws -> Void) -> CursorStream {
        var stream = self
        stream.records = records.onCaughtUp(action)
        return stream
    }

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
