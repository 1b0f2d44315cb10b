internal import ApusJSONText
internal import ApusPrimitives
internal import LogCore

/// Runs a source while this instance owns its `SourceTopic`, and commits what it sends. Used by one task.
///
/// States: *standing by*, without the partition; *reading*, with a `Reading`.
///
/// Inputs: the feed's assignments, and the source's sends. Effects: transactions, each with records, the position after
/// them, and the group's offset, which makes a cluster refuse an owner that has been replaced.
///
/// Each assignment begins by reading the stored position, also the one after a failed commit. If this reading has
/// written it, the reading goes on undisturbed. Otherwise the source starts again from there. So a rebalance or a broker's
/// restart interrupts nothing, and a log that has lost its end is never continued.
final class SourceRun<Source: ConnectorSource> {
    private typealias Buffer = SourceBuffer<Source.Position>

    /// One call of the source's `read`.
    private struct Reading {
        let id: String
        let buffer: Buffer
        let task: Task<Void, any Error>
        /// The token of the stored position.
        var token: String
        /// The attempts to commit so far.
        var attempts = 0
        /// What the last attempt held, if its outcome is not known.
        var inDoubt: [Buffer.Chunk] = []

        var attemptToken: String { "\(id)-\(attempts)" }
    }

    /// The least time from one commit to the next, unless the buffer is full.
    private static var commitMilliseconds: Int64 { 100 }

    private let source: Source
    private let topic: SourceTopic
    private let feed: any WorkFeed
    private let hooks: ConnectorHooks
    private let runtime: EventRuntime
    private var outputs: SourceOutputs
    private var reading: Reading?
    /// The assignment that `reading` is right for.
    private var assignment: Int?
    /// The most chunks of a commit.
    private var commitLimit = Int.max
    private var commits: CommitWatch
    private var nextCommit: MonotonicTime

    init(_ source: Source, _ topic: SourceTopic, _ feed: any WorkFeed, _ hooks: ConnectorHooks) {
        self.source = source
        self.topic = topic
        self.feed = feed
        self.hooks = hooks
        runtime = topic.backend.runtime
        outputs = SourceOutputs(topic, warn: hooks.warn)
        commits = CommitWatch(hooks)
        nextCommit = runtime.now
    }

    nonisolated(nonsending) func run() async throws {
        do {
            var goesOn = true
            while goesOn {
                do { goesOn = try await step() } catch let error as EventLogError
                    where error.kind == .unavailable
                {
                    commits.willCommit()
                    assignment = nil
                    try await runtime.sleep(milliseconds: 200)
                }
            }
            try reading?.buffer.end?.get()
        } catch {
            await stopReading()
            throw error
        }
    }

    /// Returns false when the source has ended, and all is committed.
    private nonisolated(nonsending) func step() async throws -> Bool {
        let isReading = reading != nil && assignment != nil
        let arrival = try await feed.next(within: isReading ? 0 : assignment == nil ? 10 : 1000)
        if arrival.assignment != assignment { assignment = nil }
        guard let positions = arrival.positions else {
            assignment = nil
            return true
        }
        if assignment == nil {
            let isOwner = positions[topic.place] != nil
            if isOwner { try await takeOver() } else { await stopReading() }
            assignment = arrival.assignment
            hooks.didAssign(isOwner)
        }
        guard let buffer = reading?.buffer else { return true }
        if buffer.end != nil { return false }
        if try await waitForCommit(buffer), feed.hold(assignment: arrival.assignment) {
            defer { feed.release() }
            try await commit(buffer.take(atMost: commitLimit), positions)
        }
        return true
    }

    private nonisolated(nonsending) func takeOver() async throws {
        let stored = try await topic.read()
        try await outputs.load(stored)
        if let current = reading {
            reading?.inDoubt = []
            if stored.token == current.token { return current.buffer.putBack(current.inDoubt) }
            if stored.token == current.attemptToken { return didCommit(current.inDoubt) }
            if stored.token.isEmpty {
                hooks.warn(
                    "\(topic.name) has lost the source's position, so the source starts from its beginning"
                )
            }
            await stopReading()
        }
        let position: Source.Position?
        do { position = try stored.position.map(PositionCoding.decode) } catch {
            throw EventLogError(
                .decodingFailed, "the position in \(topic.name) does not fit this source: \(error)",
                cause: error)
        }
        let buffer = Buffer(after: position, capacity: runtime.limits.roundBytes)
        let task = runtime.task { [source] in
            do {
                try await source.read(after: position, into: ConnectorFeed(buffer: buffer))
                buffer.finish(.success(()))
            } catch {
                buffer.finish(.failure(error))
            }
        }
        reading = Reading(
            id: "\(UUID128.random(runtime.world.random))", buffer: buffer, task: task,
            token: stored.token)
    }

    private nonisolated(nonsending) func stopReading() async {
        guard let task = reading.take()?.task else { return }
        task.cancel()
        _ = await task.result
    }

    /// Returns whether a commit is due. It does not wait long, because a rebalance waits for the feed's next call.
    private nonisolated(nonsending) func waitForCommit(_ buffer: Buffer) async throws -> Bool {
        let early = nextCommit.milliseconds(since: runtime.now)
        return try await withThrowingTaskGroup { [runtime] group in
            group.addTask {
                try await buffer.wait(takesAny: early <= 0)
                return true
            }
            group.addTask {
                try await runtime.sleep(milliseconds: early > 0 ? early : 500)
                return false
            }
            defer { group.cancelAll() }
            return try await group.next() == true
        }
    }

    private nonisolated(nonsending) func commit(_ chunks: [Buffer.Chunk], _ offsets: [Place: Int64])
        async throws
    {
        guard let last = chunks.last else { return }
        var output = EventOutput()
        for chunk in chunks { output.merge(chunk.output) }
        // From here on, an error leaves it to the next assignment to find out what has become of the chunks.
        reading?.attempts += 1
        reading?.inDoubt = chunks
        try await outputs.note(&output)
        commits.willCommit()
        do {
            topic.add(
                position: try PositionCoding.encode(last.position),
                token: reading?.attemptToken ?? "", to: &output)
        } catch {
            throw EventLogError(
                .encodingFailed, "a position for \(topic.name): \(error)", cause: error)
        }
        nextCommit = runtime.now.adding(milliseconds: Self.commitMilliseconds)
        do {
            if try await feed.commit(output, positions: offsets, stamps: [:]) != nil {
                return didCommit(chunks)
            }
            assignment = nil
        } catch let error as EventLogError {
            // A store takes only one batch for each partition.
            guard case .appendTooLarge? = error.cause as? LogStoreError, chunks.count > 1 else {
                throw error
            }
            commitLimit = chunks.count / 2
            assignment = nil
        }
    }

    private func didCommit(_ chunks: [Buffer.Chunk]) {
        guard let current = reading, let last = chunks.last else { return }
        reading?.token = current.attemptToken
        reading?.inDoubt = []
        current.buffer.didCommit(last.position)
        commits.didCommit(
            records: chunks.flatMap(\.output.parts).reduce(0) { $0 + $1.records.count })
    }
}
