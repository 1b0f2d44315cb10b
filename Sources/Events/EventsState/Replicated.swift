public import ApusEvents
internal import ApusPrimitives
internal import Synchronization

extension EventLog {
    /// Starts an instance of a replicated state, and returns when it has all commands that were committed before the call.
    ///
    /// The state lives in the topics `NAME-commands` and `NAME-snapshots`, which are created unless they exist. If the cluster
    /// cannot keep them through a power cut or the loss of a broker, a warning says so.
    ///
    /// - Parameter initial: the state before the first command. It is ignored once a snapshot exists.
    /// - Throws: `decodingFailed` if a later version of the program has written what this one cannot read, and `lostHistory`.
    public func replicate<State: ReplicatedState>(
        _ initial: State, as name: String,
        options: ReplicatedStateOptions = ReplicatedStateOptions()
    ) async throws -> Replicated<State> {
        try options.check()
        let topics = try StateTopics(name: name, log: self)
        try CBOR.requireRoundTrip(of: try CBOR.encoding(initial), as: State.self)
        try await topics.prepare()
        let replicated = Replicated(Instance(initial, topics: topics, options: options))
        do {
            try await replicated.instance.progress.wait {
                $0.hasLoaded || $0.failure != nil ? () : nil
            }
            try await replicated.instance.catchUp()
            return replicated
        } catch {
            await replicated.stop()
            throw error
        }
    }
}

/// One instance of a replicated state. Any number of tasks may share it.
///
///     let seats = try await log.replicate(Seats(), as: "seats")
///     let isMine = try await seats.submit(Booking(seat: 7, name: "ann"))
///     let taken = try await seats.read { $0.holders.count }
///
/// It follows the log until it is closed or no longer referred to. It waits out outages. It stops for good if it meets a command
/// that it cannot decode (`decodingFailed`), differs from another instance (`diverged`), or finds that the log has lost what it has
/// applied (`lostHistory`). All its calls then throw that error.
public final class Replicated<State: ReplicatedState>: Sendable {
    let instance: Instance<State>
    private let snapshotter: Snapshotter<State>
    private let running: Task<Void, any Error>

    fileprivate init(_ instance: Instance<State>) {
        let snapshotter = Snapshotter(instance)
        self.instance = instance
        self.snapshotter = snapshotter
        running = instance.runtime.task {
            await withThrowingTaskGroup { group in
                group.addTask { try await instance.runSender() }
                group.addTask { try await instance.runClock() }
                group.addTask { try await snapshotter.run() }
                group.addTask { try await snapshotter.watchTopic() }
                group.addTask {
                    var follower = Follower(instance, snapshotter)
                    try await follower.run()
                }
                // Each of them ends only by throwing.
                if case .failure(let error)? = await group.nextResult() {
                    let closed = EventLogError(.closed, "\(instance.topics.name) has been closed")
                    instance.stop(Task.isCancelled ? closed : error as? EventLogError ?? closed)
                }
                group.cancelAll()
            }
        }
    }

    deinit { running.cancel() }

    /// Applies a command once, in all instances, and returns its result. Commands of one actor keep their order.
    ///
    /// - Parameter lease: if it has ended when the command's turn comes, the command is not applied, and this throws `fenced`.
    /// - Throws: `outcomeUnknown` if the command may have been applied, or may still be. After any other error it never is.
    @discardableResult
    public nonisolated(nonsending) func submit(_ command: State.Command, under lease: Lease? = nil)
        async throws -> State.Output
    {
        guard case .applied(let output) = try await send(command, id: nil, lease) else {
            preconditionFailure("a command without an id is applied or fails")
        }
        return output
    }

    /// Like `submit`, but safe to repeat after any error or crash. If a command with this id has been applied, this returns the
    /// result of that one, and applies nothing.
    @discardableResult
    public nonisolated(nonsending) func submit(
        _ command: State.Command, id: CommandID, under lease: Lease? = nil
    ) async throws -> State.Output where State.Output: Codable {
        switch try await send(command, id: id, lease) {
        case .applied(let output): return output
        case .remembered(let result):
            do { return try CBOR.decode(State.Output.self, from: Bytes(result)) } catch {
                throw EventLogError(
                    .decodingFailed,
                    "the command \(id.name.printable) was applied earlier, but its result cannot be decoded: "
                        + CBOR.reason(of: error), isOutcomeUnknown: true, cause: error)
            }
        default: preconditionFailure("a command is applied, is remembered or fails")
        }
    }

    /// The same for a state whose commands have no result.
    public nonisolated(nonsending) func submit(
        _ command: State.Command, id: CommandID, under lease: Lease? = nil
    ) async throws where State.Output == Void {
        _ = try await send(command, id: id, lease)
    }

    private nonisolated(nonsending) func send(
        _ command: State.Command, id: CommandID?, _ lease: Lease?
    )
        async throws -> Outcome<State.Output>
    {
        let bytes = try CBOR.encoding(command)
        guard bytes.count <= CommandBatch.sizeLimit else {
            throw EventLogError(
                .tooLarge,
                "a command has \(bytes.count) bytes, and the limit is \(CommandBatch.sizeLimit >> 10) KiB"
            )
        }
        // One that cannot be decoded would stop every instance.
        _ = try CBOR.requireDecodable(bytes, as: State.Command.self)
        let identity = try id.map {
            Entry.Identity(name: try Name(checking: $0.name, of: "an id"), time: $0.createdAt)
        }
        return try await instance.call(.command(id: identity, fence: lease?.fence), command: bytes)
    }

    /// Calls `body` with a state that has every command which was applied anywhere before this call. Reads that wait at the same
    /// time share one write to the log.
    ///
    /// No command is applied while `body` runs. It should be short, and must not call this instance.
    public nonisolated(nonsending) func read<Value: Sendable>(_ body: (State) throws -> Value)
        async throws -> Value
    {
        try await instance.call(nil)
        return try instance.inspect(body)
    }

    /// Like `read`, but at once, with the commands that this instance has so far. After a pause, or while it is cut off, that can be
    /// any number too few. It always has those that it has submitted itself.
    public func readStale<Value: Sendable>(_ body: (State) throws -> Value) throws -> Value {
        try instance.inspect(body)
    }

    /// A copy of what this instance has, even after it has stopped, when that may be wrong. If the topics are lost, it is what
    /// `EventLog.recover` can be given.
    public var lastState: State { instance.machine.withLock { $0.state } }

    /// What `body` makes of the state now, and again after commands have been applied. It is stale as `readStale` is, and a slow loop
    /// gets only the newest. It throws when the instance stops, and ends when that is closed.
    public func changes<Value: Sendable>(_ body: @escaping @Sendable (State) throws -> Value)
        -> AsyncThrowingStream<Value, any Error>
    {
        let seen = Watched(-1)
        return AsyncThrowingStream { [self] in
            let last = seen.value
            let progress = try await instance.progress.wait {
                $0.changes > last || $0.failure != nil ? $0 : nil
            }
            if progress.failure?.kind == .closed { return nil }
            seen.update { $0 = progress.changes }
            return .some(try instance.inspect(body))
        }
    }

    /// Finishes a snapshot that this instance is writing, for at most `timeout`, and stops it. Waiting calls throw.
    public func close() async {
        await withTaskGroup { [instance, snapshotter, running] group in
            group.addTask { try? await snapshotter.waitUntilIdle() }
            group.addTask { try? await instance.runtime.sleep(milliseconds: instance.timeout) }
            group.addTask { _ = try? await instance.progress.wait { $0.failure } }
            await group.next()
            running.cancel()
            group.cancelAll()
        }
        await stop()
    }

    fileprivate func stop() async {
        running.cancel()
        _ = await running.result
    }
}
