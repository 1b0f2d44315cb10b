internal import ApusClient
internal import ApusPrimitives
internal import ApusSchemas

/// Follows the topic, and publishes what it has read. For any thread.
///
/// States: *loading*, with no snapshot; *following*; *stale*, when the last catch-up failed or the
/// topic is being read again. A stale log still has its snapshot.
final class SchemaLog: Sendable {
    /// A class, so that a request takes it with one retain.
    final class Snapshot: Sendable {
        let replica: LogReplica
        let state: RegistryState

        init(_ replica: LogReplica) { (self.replica, state) = (replica, replica.state) }
    }

    private struct Waiter {
        let position: Int64
        let deadline: MonotonicTime
        let continuation: CheckedContinuation<Snapshot?, Never>
    }

    private struct Shared {
        var snapshot: Snapshot?
        /// Whether the snapshot is of the present reading.
        var isFollowing = false
        /// Why the snapshot is missing or may be behind.
        var problem: String? = "it is loading its schemas"
        var waiters: [Waiter] = []
        /// They share the next catch-up.
        var askers: [CheckedContinuation<Void, Never>] = []
        var isStopped = false
        var topicID: String?
    }

    let topic: SchemasTopic
    /// Yields when the topic has been read again, and may lack the highest id of a context.
    let losses = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
    private let meters: RegistryMeters
    private let clock: any Clock
    private let shared = Guarded(Shared())
    private let asked = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))

    init(_ topic: SchemasTopic, meters: RegistryMeters, clock: any Clock) {
        (self.topic, self.meters, self.clock) = (topic, meters, clock)
    }

    /// nil while loading.
    var snapshot: Snapshot? { shared.withLock { $0.snapshot } }
    var topicID: String? { shared.withLock { $0.topicID } }
    /// nil while following.
    var problem: String? { shared.withLock { $0.problem } }

    /// Runs until it is cancelled, or the topic turns out to be unusable.
    ///
    /// - Parameter loaded: called once, when there is a first snapshot.
    func run(loaded: @escaping @Sendable () -> Void) async -> UnusableTopic? {
        await withTaskGroup { tasks in
            tasks.addTask { await self.serveCatchUps() }
            tasks.addTask { await self.keepTime() }
            let failure = await follow(loaded)
            tasks.cancelAll()
            shared.withLock { ($0.isStopped, $0.problem) = (true, "it is stopping") }
            releaseWaiters()
            for asker in shared.withLock({ exchange(&$0.askers, with: []) }) { asker.resume() }
            return failure
        }
    }

    // MARK: Waiting

    /// Returns when the snapshot has everything that was committed before the call, or else when there
    /// is a `problem`. Concurrent calls share one request.
    func catchUp() async {
        await withCheckedContinuation { (asker: CheckedContinuation<Void, Never>) in
            let isQueued = shared.withLock { shared in
                if !shared.isStopped { shared.askers.append(asker) }
                return !shared.isStopped
            }
            if isQueued { asked.continuation.yield() } else { asker.resume() }
        }
    }

    /// Waits until the snapshot has reached `position`.
    func read(to position: Int64) async throws -> Snapshot {
        let deadline = clock.monotonic().adding(milliseconds: topic.settings.operationMilliseconds)
        let snapshot = await withCheckedContinuation {
            (continuation: CheckedContinuation<Snapshot?, Never>) in
            let waiter = Waiter(position: position, deadline: deadline, continuation: continuation)
            shared.withLock { $0.waiters.append(waiter) }
            releaseWaiters()
        }
        guard let snapshot else {
            throw KafkaError(
                .timedOut, "the committed records of \(topic.name) did not reach offset \(position)"
            )
        }
        return snapshot
    }

    private func releaseWaiters() {
        let now = clock.monotonic()
        let (due, snapshot): ([Waiter], Snapshot?) = shared.withLock { shared in
            let snapshot = shared.isFollowing ? shared.snapshot : nil
            let (position, isStopped) = (snapshot?.replica.position ?? -1, shared.isStopped)
            let isDue: (Waiter) -> Bool = {
                isStopped || $0.position <= position || $0.deadline <= now
            }
            let due = shared.waiters.filter(isDue)
            if !due.isEmpty { shared.waiters.removeAll(where: isDue) }
            return (due, snapshot)
        }
        for waiter in due {
            let hasArrived = waiter.position <= snapshot?.replica.position ?? -1
            waiter.continuation.resume(returning: hasArrived ? snapshot : nil)
        }
    }

    private func serveCatchUps() async {
        for await _ in asked.stream {
            var askers = shared.withLock { exchange(&$0.askers, with: []) }
            if askers.isEmpty, problem == nil { continue }
            meters.add(.catchUps)
            do {
                _ = try await read(to: try await topic.end())
                report(nil)
            } catch {
                report("\(error)")
                askers += shared.withLock { exchange(&$0.askers, with: []) }
            }
            for asker in askers { asker.resume() }
        }
    }

    /// Ends overdue waits, and finds out when an outage is over.
    private func keepTime() async {
        while !Task.isCancelled {
            await topic.kafka.cluster.pause(milliseconds: 500)
            releaseWaiters()
            if shared.withLock({ $0.isFollowing && $0.problem != nil }) {
                asked.continuation.yield()
            }
        }
    }

    /// Logs a problem when it changes.
    private func report(_ problem: String?) {
        if Task.isCancelled { return }
        let old = shared.withLock { exchange(&$0.problem, with: problem) }
        if old == problem { return }
        if let problem {
            topic.log(.warn, "cannot read \(topic.name), and keeps trying: \(problem)")
        } else {
            topic.log(.info, "is up to date with \(topic.name)")
        }
    }

    // MARK: Reading

    private func follow(_ loaded: @Sendable () -> Void) async -> UnusableTopic? {
        var backoff = Backoff(50...2000)
        while !Task.isCancelled {
            let previous = snapshot?.replica
            do {
                // A topic that has gone is not created again: its ids are still in use.
                let id = try await topic.prepare(
                    mayCreate: previous == nil && !topic.settings.isReadOnly)
                shared.withLock { $0.topicID = id }
                try await replay(into: previous?.restarted ?? LogReplica()) {
                    backoff.reset()
                    if let previous { reportLosses(since: previous.state) } else { loaded() }
                }
            } catch let error as UnusableTopic where snapshot == nil || error.isFinal {
                return error
            } catch {
                // An instance that has loaded waits for a repair: it may be the last to know some ids.
                shared.withLock { $0.isFollowing = false }
                report("\(error)")
            }
            await topic.kafka.cluster.pause(milliseconds: backoff.next())
        }
        return nil
    }

    private func reportLosses(since old: RegistryState) {
        guard let state = snapshot?.state else { return }
        let lost = old.ids.keys.filter { state.ids[$0]?.schema.guid != old.ids[$0]?.schema.guid }
        if !lost.isEmpty {
            let names = lost.suffix(100).flatMap { id in
                (old.ids[id]?.versions ?? []).prefix(1).map {
                    "\(id.number) (\($0.subject.description.abridged), version \($0.number))"
                }
            }
            topic.log(
                .error,
                "\(topic.name) has lost \(lost.count) of its schemas. Their records cannot be read "
                    + "until you import them with their ids: \(names.joined(separator: ", "))")
        }
        let highest = state.highestIDs.keys.map { SchemaID(state.highestIDs[$0] ?? 0, near: $0) }
        if highest.contains(where: { state.ids[$0] == nil }) { losses.continuation.yield() }
    }

    /// Reads the topic from its start, and goes on until that fails.
    private func replay(into empty: LogReplica, loaded: () -> Void) async throws {
        var settings = ConsumerSettings()
        settings.reportsProgress = true
        settings.fetchMaxWait = .seconds(2)
        settings.readAheadBytes = 1 << 20
        var end: Int64? = try await topic.end()
        var replica = empty
        let starts = [topic.partition: ReadStart.earliest]
        let codec = RecordCodec<KafkaBytes?>.bytes
        try await topic.kafka.read(starts, key: codec, value: codec, settings: settings) {
            records in
            while let batch = try await records.nextBatch(within: nil) {
                for record in batch {
                    try advance(&replica, to: record.offset)
                    let stored = StoredRecord(
                        key: record.rawKey?.bytes ?? .empty, value: record.rawValue?.bytes)
                    let skipped = replica.replay(
                        stored, at: record.offset, ignoresMisplaced: topic.settings.ignoresMisplaced
                    )
                    if let skipped { note(skipped, at: record.offset) }
                }
                guard let position = records.consumer.positions[topic.partition]?.offset else {
                    continue
                }
                try advance(&replica, to: position)
                if position < end ?? 0 { continue }
                try publish(replica)
                if end.take() != nil {
                    report(nil)
                    loaded()
                }
            }
        }
    }

    private func advance(_ replica: inout LogReplica, to position: Int64) throws {
        guard position >= replica.position else {
            let message =
                "\(topic.name) has lost the records from offset \(position) to \(replica.position), "
                + "and is read again"
            topic.log(.error, message)
            throw KafkaError(.offsetOutOfRange, message)
        }
        replica.position = position
    }

    private func publish(_ replica: LogReplica) throws {
        if let obstacle = replica.state.obstacle {
            throw UnusableTopic(
                description: "cannot take over the topic \(topic.name): \(obstacle)", isFinal: true)
        }
        let snapshot = Snapshot(replica)
        // The old one is freed outside the lock.
        _ = shared.withLock { shared in
            shared.isFollowing = true
            return exchange(&shared.snapshot, with: snapshot)
        }
        releaseWaiters()
    }

    private func note(_ skipped: SkippedRecord, at offset: Int64) {
        if case .idConflict = skipped { meters.add(.idConflicts) } else { meters.add(.unreadable) }
        topic.log(.warn, "skipped the record at offset \(offset) of \(topic.name): \(skipped)")
    }
}
