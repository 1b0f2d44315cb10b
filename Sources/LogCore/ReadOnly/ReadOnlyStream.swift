/// Reads the records of a `ReadOnlyStore` one after another, blocking on the disk.
///
/// Within a partition records come in the order of their offsets; partitions take turns. At the end `next`
/// returns nil, and later, when the writer has committed more records, the next of them.
public struct ReadOnlyReader: Sendable {
    private var puller: ReadOnlyPuller
    /// What has been pulled and not returned, the next record last.
    private var chunk: [LogRecord] = []

    init(_ puller: ReadOnlyPuller) { self.puller = puller }

    /// The next record; nil if there is none for now.
    ///
    /// - Throws: `offsetOutOfRange` if retention has deleted the records to come, `unknownTopic` if the
    ///   topic has been deleted, `damaged`, `io`.
    public mutating func next() throws -> LogRecord? {
        if chunk.isEmpty { chunk = try puller.pull().reversed() }
        return chunk.popLast()
    }
}

/// The records of a `ReadOnlyStore` as an asynchronous sequence: to their present end (`records`), or for
/// ever (`follow`).
///
/// Records are read on demand, about 256 KiB at a time, on the store's own threads. At the end `follow`
/// checks for more at `ReadOnlyStore.Options.pollInterval`.
///
/// - `records` throws `CancellationError` if its task is cancelled before it has returned every record.
/// - `follow` ends when its task is cancelled. It does not end when the writer closes the store or dies.
/// - Both throw what `ReadOnlyReader.next` throws, and are at their end afterwards.
public struct ReadOnlyStream: AsyncSequence, Sendable {
    /// A committed record.
    public typealias Element = LogRecord
    /// A `LogStoreError`, or the `CancellationError` of `records`.
    public typealias Failure = any Error

    let puller: ReadOnlyPuller
    var caughtUp: (@Sendable () async throws -> Void)?

    /// As `RecordStream.onCaughtUp`.
    public func onCaughtUp(_ action: @escaping @Sendable () async throws -> Void) -> ReadOnlyStream
    {
        ReadOnlyStream(puller: puller, caughtUp: action)
    }

    /// Starts at the stream's beginning.
    public func makeAsyncIterator() -> Iterator { Iterator(puller, caughtUp: caughtUp) }

    /// Goes through the records of a `ReadOnlyStream`.
    public struct Iterator: AsyncIteratorProtocol {
        /// nil at the end of the sequence.
        private var puller: ReadOnlyPuller?
        /// What has been pulled and not returned, the next record last.
        private var chunk: [LogRecord] = []
        private let isEndless: Bool
        /// nil once it has been called. Until then the puller stops at the end.
        private var caughtUp: (@Sendable () async throws -> Void)?

        init(_ puller: ReadOnlyPuller, caughtUp: (@Sendable () async throws -> Void)?) {
            self.puller = puller
            self.caughtUp = caughtUp
            isEndless = !puller.stopsAtEnd
            if caughtUp != nil { self.puller?.setStopsAtEnd(true) }
        }

        /// The next record; nil at the end of the sequence.
        public mutating func next(
            isolation actor: isolated (any Actor)?
        ) async throws -> LogRecord? {
            if Task.isCancelled { chunk = [] }
            while chunk.isEmpty, let before = puller.take() {
                let store = before.source.store
                do {
                    try Task.checkCancellation()
                    let (records, after) = try await store.disk.run {
                        var puller = before
                        let records = try puller.pull()
                        return (records, puller)
                    }
                    if records.isEmpty, before.stopsAtEnd {
                        try await caughtUp.take()?()
                        guard isEndless else { return nil }
                        puller = after
                        puller?.setStopsAtEnd(false)
                        continue
                    }
                    if records.isEmpty { try await Task.sleep(for: store.pollInterval) }
                    (chunk, puller) = (records.reversed(), after)
                } catch is CancellationError where isEndless {
                    return nil
                }
            }
            return chunk.popLast()
        }
    }
}
