public import LogCore
internal import Synchronization

extension EventLog {
    /// Reads a topic's committed records for as long as `body` runs. No position is stored.
    ///
    /// `start` is resolved before `body` runs, so `.latest` misses nothing that `body` appends.
    public nonisolated(nonsending) func read<Key, Value, Success>(
        _ topic: EventTopic<Key, Value>, from start: ReadPosition = .earliest,
        until stop: StopPoint = .cancelled,
        _ body: nonisolated(nonsending) (EventReader<Key, Value>) async throws -> Success
    ) async throws -> Success {
        let offsets = start == .earliest ? [] : try await backend.offsets(of: topic.name, at: start)
        return try await lend(topic, .offsets(offsets), stop, body)
    }

    /// Reads a topic under a name, and goes on where that name stopped. The name is a cursor on a
    /// store, and a consumer group on a cluster.
    ///
    /// Each record is handled at least once. It is done when the loop asks for the next one. What is
    /// done is committed every few seconds, and when `body` returns, throws or is cancelled.
    ///
    /// Calls with the same name share the partitions on a cluster. On a store, one reads them all and
    /// the others wait for it to end.
    ///
    /// - Parameter start: where a new name begins. It is stored for all partitions before `body` runs.
    public nonisolated(nonsending) func consume<Key, Value, Success>(
        _ topic: EventTopic<Key, Value>, as name: String,
        startingAt start: ReadPosition = .earliest, until stop: StopPoint = .cancelled,
        _ body: nonisolated(nonsending) (EventReader<Key, Value>) async throws -> Success
    ) async throws -> Success {
        try await lend(topic, .named(try Self.checked(name), otherwise: start), stop, body)
    }

    private nonisolated(nonsending) func lend<Key, Value, Success>(
        _ topic: EventTopic<Key, Value>, _ start: ReadRequest.Start, _ stop: StopPoint,
        _ body: nonisolated(nonsending) (EventReader<Key, Value>) async throws -> Success
    ) async throws -> Success {
        var result: Success?
        let request = ReadRequest(
            topic: topic.name, start: start, stop: stop, passesTruncations: true)
        let name: String? = if case .named(let name, _) = start { name } else { nil }
        let source = CatchUpWatch.Source(backend: backend, topic: topic.name, name: name)
        try await backend.read(request, for: topic.codecs) { feed in
            let progress = ReadProgress(feed, source)
            defer { progress.end() }
            result = try await body(EventReader(progress: progress, codecs: topic.codecs))
        }
        guard let result else { preconditionFailure("a feed ended without running its body") }
        return result
    }
}

/// The events of `read` or `consume`, one at a time or in batches. One task at a time may iterate, and
/// a new loop goes on where the last one stopped.
///
/// Once its task is cancelled, the loop gets no further event and throws `CancellationError`.
public struct EventReader<Key, Value>: AsyncSequence, Sendable {
    @usableFromInline let progress: ReadProgress
    @usableFromInline let codecs: Codecs<Key, Value>

    /// Makes the reader call `action` once, and returns it. The call comes when its loop has handled every event
    /// that could be read at the loop's start. On a cluster that may take a second longer.
    ///
    ///     for try await event in events.onCaughtUp({ await cache.markReady() }) {
    ///         try await cache.apply(event)
    ///     }
    ///
    /// The loop waits for `action`, and throws what that throws. If instances of a consumer share the partitions,
    /// each also waits until the others have committed that far. With `until: .end` it is called at the end at
    /// the latest. It replaces an earlier action.
    public func onCaughtUp(_ action: @escaping @Sendable () async throws -> Void) -> EventReader {
        progress.watch(with: action)
        return self
    }

    /// Begins a loop.
    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(reader: self) }

    /// The iterator of an `EventReader`.
    public struct AsyncIterator: AsyncIteratorProtocol {
        @usableFromInline let reader: EventReader

        /// Waits for the next event; nil at the stop point.
        @inlinable public mutating func next(isolation actor: isolated (any Actor)?) async throws
            -> Event<
                Key, Value
            >?
        {
            while true {
                try Task.checkCancellation()
                if let raw = reader.progress.takeOne() {
                    return Event(raw: raw, codecs: reader.codecs)
                }
                guard try await reader.progress.refill(isPaced: true) else { return nil }
            }
        }
    }

    /// The same events in batches, which costs less for each. A batch is never empty.
    public var batches: Batches { Batches(reader: self) }

    /// The events of an `EventReader` in batches.
    public struct Batches: AsyncSequence, AsyncIteratorProtocol, Sendable {
        fileprivate let reader: EventReader

        /// Begins a loop.
        public func makeAsyncIterator() -> Batches { self }

        /// Waits for the next batch; nil at the stop point.
        public mutating func next(isolation actor: isolated (any Actor)?) async throws
            -> EventBatch<Key, Value>?
        {
            while true {
                try Task.checkCancellation()
                let records = reader.progress.takeAll()
                if !records.isEmpty { return EventBatch(records: records, codecs: reader.codecs) }
                guard try await reader.progress.refill(isPaced: false) else { return nil }
            }
        }
    }

    /// Commits every event that the loop has been given, including the current one, and waits until
    /// that is durable. In `read` it does nothing.
    public func commit() async throws { try await progress.commit() }
}

/// How far a loop has come in the records that its feed has delivered.
///
/// Invariant: `done <= given <= records.count`.
@usableFromInline final class ReadProgress: Sendable {
    private struct State {
        var records: [LogRecord] = []
        var given = 0
        var done = 0
        /// nil once the scope has ended.
        var feed: (any RecordFeed)?
        var pace = Pace()
        var watch: CatchUpWatch?

        func markDone() {
            feed?.markDone(records[..<done].reduce(into: [:]) { $0[$1.partition] = $1.offset + 1 })
        }

        func requireFeed() throws -> any RecordFeed {
            guard let feed else { throw EventLogError(.closed, "the reader's scope has ended") }
            return feed
        }
    }

    private let state: Mutex<State>
    private let runtime: EventRuntime
    private let source: CatchUpWatch.Source

    init(_ feed: any RecordFeed, _ source: CatchUpWatch.Source) {
        self.source = source
        runtime = source.backend.runtime
        state = Mutex(State(feed: feed))
    }

    func watch(with action: @escaping @Sendable () async throws -> Void) {
        let watch = CatchUpWatch(source, action)
        state.withLock { $0.watch = watch }
    }

    @usableFromInline func takeOne() -> LogRecord? {
        state.withLock { state in
            state.done = state.given
            if state.given == state.records.count { return nil }
            state.given += 1
            return state.records[state.done]
        }
    }

    func takeAll() -> [LogRecord] {
        state.withLock { state in
            (state.done, state.given) = (state.given, state.records.count)
            return state.done == 0 ? state.records : Array(state.records[state.done...])
        }
    }

    /// Returns false at the stop point.
    @usableFromInline nonisolated(nonsending) func refill(isPaced: Bool) async throws -> Bool {
        let (feed, limit, watch) = try state.withLock { state in
            state.pace.didFinish(state.records.count, at: runtime.now)
            // The action may commit or throw before the feed is asked again.
            if state.watch != nil { state.markDone() }
            (state.records, state.given, state.done) = ([], 0, 0)
            return (try state.requireFeed(), isPaced ? state.pace.limit : nil, state.watch)
        }
        try await watch?.check(feed)
        guard let records = try await feed.next(limit: limit) else {
            try await watch?.finish()
            return false
        }
        state.withLock { state in
            state.records = records
            state.pace.begin(at: runtime.now)
        }
        return true
    }

    func commit() async throws {
        let feed = try state.withLock { state in
            state.done = state.given
            state.markDone()
            return try state.requireFeed()
        }
        try await feed.commit()
    }

    func end() {
        state.withLock { state in
            state.markDone()
            state = State()
        }
    }
}
