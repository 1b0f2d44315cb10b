internal import ApusPrimitives
internal import ApusRecordFormat
internal import Synchronization

/// Lets a handler wait between two attempts without holding up a rebalance or a shutdown.
package struct RetryWait: Sendable {
    fileprivate let cluster: Cluster
    fileprivate let stopping: Promise<Void>

    /// Returns false as soon as the record's partition is given up.
    package func pause(milliseconds: Int64) async throws -> Bool {
        let end = cluster.clock.monotonic().adding(milliseconds: milliseconds)
        return try await cluster.timers.wait(for: stopping, until: end) == nil
    }
}

/// Calls a handler for the records of a group's member: feeds them into a `WorkSchedule`, and carries
/// out its effects. The member goes on asking for records, however long the handlers take.
///
/// Handlers run in unstructured tasks, because they outlast the cancellation of the call and are
/// cancelled by partition. `run` returns only when all of them have ended.
final class Processor: Sendable {
    /// Returns false if the record is not finished. What it throws ends the call.
    typealias Handler = @Sendable (RawRecord, RetryWait) async throws -> Bool
    /// The earliest time at which a record may be handled, given the present time.
    typealias DueTime = @Sendable (RawRecord, Timestamp) -> Timestamp
    private typealias Schedule = WorkSchedule<RawRecord>

    private struct Running {
        let task: Task<Void, Never>
        /// Ends a pause between attempts.
        let stopping: Promise<Void>
    }

    private struct State {
        var schedule: Schedule
        var consumer: KafkaConsumer?
        var running: [Schedule.Ticket: Running] = [:]
        /// Wakes `keepTime`.
        var alarm = Promise<Void>()
        var failure: (any Error)?
        var isEnding = false
        /// Succeeds once no record is left.
        var emptied: Promise<Void>?
    }

    private let kafka: Kafka
    private let order: ProcessingOrder
    private let grace: Duration
    private let dueTime: DueTime
    private let handler: Handler
    private let state: Mutex<State>

    private var cluster: Cluster { kafka.cluster }

    /// - Parameter grace: how long running handlers may go on when the call ends.
    init(
        _ kafka: Kafka, concurrency: Int, order: ProcessingOrder, grace: Duration,
        dueTime: @escaping DueTime = { _, _ in Timestamp(.min) }, handler: @escaping Handler
    ) throws {
        try Self.check(concurrency: concurrency)
        (self.kafka, self.order, self.grace) = (kafka, order, grace)
        (self.dueTime, self.handler) = (dueTime, handler)
        let limits = Schedule.Limits(concurrency: concurrency, window: max(16 * concurrency, 2000))
        state = Mutex(State(schedule: Schedule(limits)))
    }

    static func check(concurrency: Int) throws {
        guard (1...1_000_000).contains(concurrency) else {
            throw KafkaError(.invalidArgument, "concurrency must be from 1 to 1000000")
        }
    }

    /// - Parameters:
    ///   - steps: those of the handler's codecs. The consumer runs them.
    ///   - own: only `assigned` and `dataLost` are called.
    func run(
        _ topics: [String], group: String, until end: ReadEnd = .never, _ given: ConsumerSettings,
        preparing steps: (key: CodecPreparation?, value: CodecPreparation?),
        hooks own: ConsumerHooks
    ) async throws {
        var (key, value) = (RecordCodec<KafkaBytes?>.bytes, RecordCodec<KafkaBytes?>.bytes)
        (key.preparation, value.preparation) = steps
        var settings = given
        settings.commitMode = .marked
        let hooks = ConsumerHooks(
            assigned: { change in
                await own.assigned?(change)
                self.assign(change)
            },
            revoked: { await self.giveUp($0.partitions.map(\.base), cancelling: false) },
            lost: { await self.giveUp($0.partitions.map(\.base), cancelling: true) },
            dataLost: own.dataLost)
        defer { state.withLock { $0.consumer = nil } }
        try await kafka.consume(
            .topics(topics), key: key, value: value, group: group, until: end, settings: settings,
            hooks: hooks
        ) { records in
            let end = await withThrowingTaskGroup(of: Void.self) { group in
                group.addTask { try await self.feed(records) }
                group.addTask { try await self.keepTime() }
                defer { group.cancelAll() }
                return await group.nextResult()
            }
            // In a new task, because this one may be cancelled.
            await cluster.task { await self.shutDown() }.value
            if let failure = state.withLock({ $0.failure }) { throw failure }
            try Task.checkCancellation()
            do { try end?.get() } catch { throw KafkaError.wrapping(error) }
        }
    }

    // MARK: Partitions

    private func assign(_ change: PartitionChange) {
        state.withLock { state in
            state.consumer = change.consumer
            if !state.isEnding { state.schedule.assign(change.partitions.map(\.base)) }
        }
    }

    /// Starts nothing more in these partitions, and waits for their running handlers.
    private func giveUp(_ partitions: [TopicPartition], cancelling: Bool) async {
        let tasks = stop(partitions)
        if cancelling { for task in tasks { task.cancel() } }
        for task in tasks { await task.value }
        state.withLock { $0.schedule.remove(partitions) }
    }

    /// Returns the tasks of the partitions' running handlers.
    private func stop(_ partitions: [TopicPartition]) -> [Task<Void, Never>] {
        let meant = Set(partitions)
        let running = state.withLock { state in
            state.schedule.stop(partitions)
            return state.running.filter { meant.contains($0.key.partition) }
                .sorted { $0.key < $1.key }.map(\.value)
        }
        for one in running { one.stopping.succeed() }
        return running.map(\.task)
    }

    private func shutDown() async {
        let tasks = stop(
            state.withLock { state in
                state.isEnding = true
                return state.schedule.assigned
            })
        let deadline = cluster.clock.monotonic().adding(grace)
        let limit = cluster.task { [self] in
            try? await cluster.timers.sleep(until: deadline)
            for task in tasks { task.cancel() }
        }
        for task in tasks { await task.value }
        limit.cancel()
        await limit.value
    }

    /// Ends `run` with this error, unless there is an earlier one.
    func fail(_ error: any Error) {
        let alarm = state.withLock { state in
            state.failure = state.failure ?? KafkaError.wrapping(error)
            state.isEnding = true
            state.schedule.stop(state.schedule.assigned)
            return state.alarm
        }
        alarm.succeed()
    }

    // MARK: Records

    /// Returns when the member is at its end, and all records are finished.
    private func feed(_ records: ConsumerRecords<KafkaBytes?, KafkaBytes?>) async throws {
        let interval = min(records.consumer.driver.settings.maxPollInterval / 4, .seconds(1))
        while true {
            // Read first: a revocation empties the schedule too, and its records may come back.
            let wasEmpty = state.withLock { $0.schedule.isEmpty }
            if let batch = try await records.nextBatch(within: nil) {
                add(batch)
                continue
            }
            if wasEmpty { return }
            let emptied = Promise<Void>()
            step { state, _ in state.emptied = emptied }
            // A member that stopped asking would lose its partitions.
            try await cluster.timers.wait(
                for: emptied, until: cluster.clock.monotonic().adding(interval))
        }
    }

    private func add(_ batch: ConsumerBatch<KafkaBytes?, KafkaBytes?>) {
        let now = cluster.clock.wall()
        var isAnyHeld = false
        step { state, effects in
            for raw in batch.records {
                let due = dueTime(raw, now)
                isAnyHeld = isAnyHeld || due > now
                state.schedule.add(
                    raw, to: raw.batch.partition, lane: order.lane(of: raw.rawKey),
                    size: raw.size, due: due, now: now, into: &effects)
            }
        }
        if isAnyHeld { state.withLock { $0.alarm }.succeed() }
    }

    /// Releases held records when they are due. Returns when the service has failed.
    private func keepTime() async throws {
        while true {
            let (alarm, now) = (Promise<Void>(), cluster.clock.wall())
            var (due, hasFailed): (Timestamp?, Bool) = (nil, false)
            step { state, effects in
                state.alarm = alarm
                state.schedule.advance(to: now, into: &effects)
                (due, hasFailed) = (state.schedule.nextDue, state.failure != nil)
            }
            if hasFailed { return }
            let wait = due.map { $0.rawValue - now.rawValue } ?? .max
            try await cluster.timers.wait(
                for: alarm, until: cluster.clock.monotonic().adding(milliseconds: wait))
        }
    }

    /// The effects run under the lock, so that the consumer gets them in order.
    private func step(_ input: (inout State, inout [Schedule.Effect]) -> Void) {
        let emptied: Promise<Void>? = state.withLock { state in
            var effects: [Schedule.Effect] = []
            input(&state, &effects)
            for effect in effects {
                switch effect {
                case .start(let ticket, let record): state.running[ticket] = start(ticket, record)
                case .commit(let last): state.consumer?.markDone(last)
                case .pause(let partition): state.consumer?.pause([KafkaPartition(partition)])
                case .resume(let partition): state.consumer?.resume([KafkaPartition(partition)])
                }
            }
            return state.emptied != nil && state.schedule.isEmpty ? state.emptied.take() : nil
        }
        emptied?.succeed()
    }

    private func start(_ ticket: Schedule.Ticket, _ record: RawRecord) -> Running {
        let stopping = Promise<Void>()
        let task = cluster.task { [self] in
            var isFinished = false
            do {
                isFinished = try await handler(
                    record, RetryWait(cluster: cluster, stopping: stopping))
            } catch {
                if !Task.isCancelled { fail(error) }
            }
            // The handler has cancelled its own task. Its partition would never go on.
            if Task.isCancelled, stopping.outcome == nil { fail(CancellationError()) }
            step { state, effects in
                state.running[ticket] = nil
                state.schedule.end(
                    ticket, isFinished: isFinished, now: cluster.clock.wall(), into: &effects)
            }
        }
        return Running(task: task, stopping: stopping)
    }
}
