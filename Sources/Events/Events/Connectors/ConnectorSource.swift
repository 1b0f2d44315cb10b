internal import ApusPrimitives

/// Reads something outside the log, such as a database or a file. `EventLog.run(_:as:)` writes what it sends
/// exactly once.
///
///     struct Counter: ConnectorSource {
///         func read(after last: Int?, into feed: ConnectorFeed<Int>) async throws {
///             for number in (last ?? 0) + 1..<1000 {
///                 var output = EventOutput()
///                 try output.append(Int64(number), to: numbers)
///                 try await feed.send(output, upTo: number)
///             }
///         }
///     }
public protocol ConnectorSource: Sendable {
    /// Says how far the source has come. It is stored as JSON.
    associatedtype Position: Codable & Sendable

    /// Sends what comes after a position, until there is no more or its task is cancelled.
    ///
    /// It may be called again in one run, after the earlier call has been cancelled and has returned.
    ///
    /// - Parameter position: that of the last committed records; nil at the first start.
    func read(after position: Position?, into feed: ConnectorFeed<Position>) async throws
}

/// Takes the records of a `ConnectorSource`. One task at a time may send.
public struct ConnectorFeed<Position: Sendable>: Sendable {
    let buffer: SourceBuffer<Position>

    /// Adds records, and the position after them. Both are committed together, a moment later. On a store, the records for
    /// one partition must fit its largest batch.
    ///
    /// It waits while about 4 MiB are waiting for their commit. The output may be empty.
    ///
    /// - Throws: `CancellationError`.
    public func send(_ output: EventOutput, upTo position: Position) async throws {
        try await buffer.add(output, upTo: position)
    }

    /// The newest position whose records are durable. The source may let go of what lies before it.
    public var committed: Position? { buffer.committed }
}

/// What a source has sent and its run has not committed yet. Performs no I/O.
///
/// Bound: the source waits once `capacity` bytes are queued. One commit of that size may be under way besides.
final class SourceBuffer<Position: Sendable>: Sendable {
    /// Whole sends, with the position of the last.
    struct Chunk: Sendable {
        var output: EventOutput
        var position: Position
    }

    private struct State: Sendable {
        var chunks: [Chunk] = []
        var bytes = 0
        var committed: Position?
        /// How the source's call has ended.
        var end: Result<Void, any Error>?
    }

    /// Sends are joined up to this size, so that many small ones need little memory.
    private static var chunkBytes: Int { 64 << 10 }

    private let capacity: Int
    private let state: Watched<State>

    init(after committed: Position?, capacity: Int) {
        self.capacity = capacity
        state = Watched(State(committed: committed))
    }

    var committed: Position? { state.value.committed }

    /// How the source has ended, once all that it has sent is taken.
    var end: Result<Void, any Error>? { state.update { $0.chunks.isEmpty ? $0.end : nil } }

    func add(_ output: EventOutput, upTo position: Position) async throws {
        try Task.checkCancellation()
        try await state.wait { $0.bytes < capacity ? () : nil }
        state.update { state in
            state.bytes += output.bytes
            guard let last = state.chunks.indices.last,
                state.chunks[last].output.bytes + output.bytes <= Self.chunkBytes
            else { return state.chunks.append(Chunk(output: output, position: position)) }
            state.chunks[last].output.merge(output)
            state.chunks[last].position = position
        }
    }

    func finish(_ end: Result<Void, any Error>) { state.update { $0.end = end } }

    func didCommit(_ position: Position) { state.update { $0.committed = position } }

    /// Waits until it is full or the source has ended.
    ///
    /// - Parameter takesAny: whether one chunk is enough.
    func wait(takesAny: Bool) async throws {
        try await state.wait {
            $0.end != nil || $0.bytes >= capacity || takesAny && !$0.chunks.isEmpty ? () : nil
        }
    }

    /// Removes the first chunks, which together have about `capacity` bytes at most.
    func take(atMost limit: Int) -> [Chunk] {
        state.update { state in
            var bytes = 0
            let count = state.chunks.prefix(limit).prefix { chunk in
                defer { bytes += chunk.output.bytes }
                return bytes < capacity
            }.count
            let chunks = Array(state.chunks[..<count])
            state.chunks.removeFirst(count)
            state.bytes -= chunks.reduce(0) { $0 + $1.output.bytes }
            return chunks
        }
    }

    /// Undoes `take`.
    func putBack(_ chunks: [Chunk]) {
        state.update { state in
            state.chunks.insert(contentsOf: chunks, at: 0)
            state.bytes += chunks.reduce(0) { $0 + $1.output.bytes }
        }
    }
}
