/// Records as an asynchronous sequence: a topic's or a partition's, to their present end
/// (`records`) or for ever (`follow`).
///
///     for try await record in topic.follow(from: .earliest) {
///         handle(record)
///     }
///
/// Records are read when they are asked for, a chunk of at most 256 KiB at a time (or one batch,
/// where that is larger): a slow consumer holds that one chunk and nothing else waits in memory. At
/// the end `follow` waits until an append wakes it; it never polls. The disk is read on the store's
/// own threads.
///
/// - `records` ends only when it has given every record. It throws `CancellationError` when its task
///   is cancelled before that, and `closed` when the store is.
/// - `follow` ends when its task is cancelled, when the store is closed, and when nobody refers to
///   the store any more.
/// - Both throw `unknownTopic` when the topic is deleted, `offsetOutOfRange` when the records to come
///   were deleted meanwhile, `damaged`, `io`.
///
/// After a throw an iterator is at its end. A stream may be iterated several times, each time from its
/// beginning.
public struct RecordStream: AsyncSequence, Sendable {
    public typealias Element = LogRecord
    public typealias Failure = any Error

    let puller: RecordPuller
    let disk: DiskQueue
    /// Where to note what was given; nil where nobody asks.
    var positions: StreamPositions?
    var caughtUp: (@Sendable () async throws -> Void)?

    /// The same stream, which calls `action` once in each iteration: when the loop has handled every record
    /// that could be read at its start, and before it gets a later one.
    ///
    ///     for try await record in topic.follow(from: .earliest).onCaughtUp({ await cache.markReady() }) {
    ///         await cache.apply(record)
    ///     }
    ///
    /// Offsets cannot show that, because transactions and compaction leave some without a record. The loop waits
    /// for `action`, and throws what that throws. It replaces an earlier action.
    public func onCaughtUp(_ action: @escaping @Sendable () async throws -> Void) -> RecordStream {
        var stream = self
        stream.caughtUp = action
        return stream
    }

    public func makeAsyncIterator() -> Iterator {
        positions?.reset()
        return Iterator(
            chunks: Chunks.Iterator(puller: puller, disk: disk, positions: nil, caughtUp: caughtUp),
            positions: positions)
    }

    /// The same records as they are read, several at once: less work for each, for consumers that
    /// handle many.
    public var chunks: Chunks {
        Chunks(puller: puller, disk: disk, positions: positions, caughtUp: caughtUp)
    }

    /// Goes through the records of a `RecordStream`.
    public struct Iterator: AsyncIteratorProtocol {
        private var chunks: Chunks.Iterator
        private let positions: StreamPositions?
        private var chunk: [LogRecord] = []
        private var index = 0

        init(chunks: Chunks.Iterator, positions: StreamPositions?) {
            self.chunks = chunks
            self.positions = positions
        }

        public mutating func next(
            isolation actor: isolated (any Actor)?
        ) async throws -> LogRecord? {
            // A cancelled task gets no more of the chunk: the next pull ends the sequence.
            if index == chunk.count || Task.isCancelled {
                (chunk, index) = ([], 0)
                guard let more = try await chunks.next(isolation: actor) else { return nil }
                chunk = more
            }
            index += 1
            positions?.note(chunk[index - 1])
            return chunk[index - 1]
        }
    }
}

extension RecordStream {
    /// The records of a `RecordStream` in chunks, none of which is empty.
    public struct Chunks: AsyncSequence, Sendable {
        public typealias Element = [LogRecord]
        public typealias Failure = any Error

        let puller: RecordPuller
        let disk: DiskQueue
        let positions: StreamPositions?
        let caughtUp: (@Sendable () async throws -> Void)?

        public func makeAsyncIterator() -> Iterator {
            positions?.reset()
            return Iterator(puller: puller, disk: disk, positions: positions, caughtUp: caughtUp)
        }

        /// Goes through the chunks of a `RecordStream`.
        public struct Iterator: AsyncIteratorProtocol {
            private var puller: RecordPuller
            private let disk: DiskQueue
            private let positions: StreamPositions?
            /// nil where the sequence ends at the present end.
            private var subscription: AppendWatch?
            private var isOver = false
            /// nil once it has been called. Until then the puller stops at the end.
            private var caughtUp: (@Sendable () async throws -> Void)?

            init(
                puller: RecordPuller, disk: DiskQueue, positions: StreamPositions?,
                caughtUp: (@Sendable () async throws -> Void)?
            ) {
                self.caughtUp = caughtUp
                self.puller = puller
                self.disk = disk
                self.positions = positions
                subscription = puller.isEndless ? AppendWatch(puller.partitions) : nil
                if caughtUp != nil { self.puller.setStopsAtEnd(true) }
            }

            public mutating func next(
                isolation actor: isolated (any Actor)?
            ) async throws -> [LogRecord]? {
                while !isOver {
                    // Asked first: a record may be appended, and the store let go, during the pull.
                    let isLast = subscription == nil || puller.isSealed
                    let chunk = try await pull(isolation: actor)
                    if let record = chunk.last {
                        positions?.note(record)
                        return chunk
                    }
                    if !isOver, let action = caughtUp.take() {
                        // The iterator stays at its end if the action throws.
                        isOver = true
                        try await action()
                        isOver = subscription == nil
                        puller.setStopsAtEnd(false)
                        continue
                    }
                    if isLast { isOver = true }
                    if isOver { break }
                    if subscription?.partitions.count == puller.partitionCount {
                        await subscription?.wait()
                    } else {
                        // Partitions were added. Pull again, for appends that did not wake us.
                        subscription = AppendWatch(puller.partitions)
                    }
                }
                return nil
            }

            /// The next chunk, all of one partition; an empty one at the present end, and where
            /// `follow` is over.
            private mutating func pull(
                isolation: isolated (any Actor)?
            ) async throws -> [LogRecord] {
                let before = puller
                do {
                    try Task.checkCancellation()
                    let (chunk, after) = try await disk.run {
                        var puller = before
                        let chunk = try puller.pull()
                        return (chunk, puller)
                    }
                    puller = after
                    return chunk
                } catch {
                    isOver = true
                    if subscription != nil, Self.endsFollowing(error) { return [] }
                    throw error
                }
            }

            /// `follow` has no end of its own that these could be mistaken for.
            private static func endsFollowing(_ error: any Error) -> Bool {
                error is CancellationError || error as? LogStoreError == .closed
            }
        }
    }
}
