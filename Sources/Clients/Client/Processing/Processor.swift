internal import ApusPrimitives
internal import ApusRecordFormat
internal import Synchronization

/// Runs one call of `Kafka.process`: feeds a consumer's records into a `WorkSchedule`, and carries
/// out its effects.
///
/// Handlers run in unstructured tasks, because they outlast the cancellation of the call and are
/// cancelled by partition. `run` returns only when all of them have ended.
final class Processor: Sendable {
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
        /// `outageTimeout`, in milliseconds.
        var outageLimit = Int64.max
    }

    private let kafka: Kafka
    private let plan: RetryPlan
    private let order: ProcessingOrder
    private let handler: @Sendable (RawRecord) async throws -> Void
    private let state: Mutex<State>

    private var cluster: Cluster { kafka.cluster }
    private var copies: FailedRecords { FailedRecords(kafka: kafka, plan: plan) }

    init(
        _ kafka: Kafka, _ plan: RetryPlan, concurrency: Int, order: ProcessingOrder,
        handler: @escaping @Sendable (RawRecord) async throws -> Void
    ) throws {
        try Self.check(concurrency: concurrency)
        guard plan.targets.isEmpty || kafka.settings.producer.acks != .none else {
            throw KafkaError(.invalidSettings, "retry topics and dead letters need acks=1 or all")
        }
        (self.kafka, self.plan, self.order, self.handler) = (kafka, plan, order, handler)
        let limits = Schedule.Limits(concurrency: concurrency, window: max(16 * concurrency, 2000))
        state = Mutex(State(schedule: Schedule(limits)))
    }

    static func check(concurrency: Int) throws {
        guard (1...1_000_000).contains(concurrency) else {
            throw KafkaError(.invalidArgument, "concurrency must be from 1 to 1000000")
        }
    }

    /// - Parameter steps: those of the handler's codecs. The consumer runs them.
    func run(
        _ given: ConsumerSettings,
        preparing steps: (key: CodecPreparation?, value: CodecPreparation?)
    ) async throws {
        var (key, value) = (RecordCodec<KafkaBytes?>.bytes, RecordCodec<KafkaBytes?>.bytes)
        (key.preparation, value.preparation) = steps
        try await copies.createTopics()
        state.withLock { $0.outageLimit = given.outageLimit }
        var settings = given
        settings.commitMode = .marked
        let hooks = ConsumerHooks(
            assigned: { await self.assign($0, skipsOldRecords: given.start != .earliest) },
            revoked: { await self.giveUp($0.partitions.map(\.base), cancelling: false) },
            lost: { await self.giveUp($0.partitions.map(\.base), cancelling: true) })
        defer { state.withLock { $0.consumer = nil } }
        try await kafka.consume(
            .topics(plan.stages.map(\.topic)), key: key, value: value, group: plan.group,
            settings: settings, hooks: hooks
        ) { records in
            let end = await withThrowingTaskGroup(of: Void.self) { group in
                group.addTask { for try await batch in records.batches { self.add(batch) } }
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

    private func assign(_ change: PartitionChange, skipsOldRecords: Bool) async {
        let retries = change.partitions.filter { $0.topic.exact != plan.stages[0].topic.exact }
        do {
            // Wherever the group starts in the source, it must not skip its own retries.
            if skipsOldRecords, !retries.isEmpty {
                let committed = try await kafka.admin.committedOffsets(of: plan.group)
                for partition in retries where committed[partition] == nil {
                    try? change.consumer.seek(partition, to: .earliest)
                }
            }
        } catch {
            return fail(error)
        }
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
        let deadline = cluster.clock.monotonic().adding(kafka.settings.closeTimeout)
        let limit = cluster.task { [self] in
            try? await cluster.timers.sleep(until: deadline)
            for task in tasks { task.cancel() }
        }
        for task in tasks { await task.value }
        limit.cancel()
        await limit.value
    }

    private func fail(_ error: any Error) {
        let alarm = state.withLock { state in
            state.failure = state.failure ?? KafkaError.wrapping(error)
            state.isEnding = true
            state.schedule.stop(state.schedule.assigned)
            return state.alarm
        }
        alarm.succeed()
    }

    // MARK: Records

    private func add(_ batch: ConsumerBatch<KafkaBytes?, KafkaBytes?>) {
        let now = cluster.clock.wall()
        var isAnyHeld = false
        step { state, effects in
            for raw in batch.records {
                let due = plan.dueTime(of: raw, now: now)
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
        state.withLock { state in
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
        }
    }

    private func start(_ ticket: Schedule.Ticket, _ record: RawRecord) -> Running {
        let stopping = Promise<Void>()
        let task = cluster.task { [self] in
            var isFinished = false
            do { isFinished = try await handle(record, until: stopping) } catch {
                if !Task.isCancelled { fail(error) }
            }
            step { state, effects in
                state.running[ticket] = nil
                state.schedule.end(
                    ticket, isFinished: isFinished, now: cluster.clock.wall(), into: &effects)
            }
        }
        return Running(task: task, stopping: stopping)
    }

    /// Returns false if the partition is given up before the record is finished.
    private func handle(_ record: RawRecord, until stopping: Promise<Void>) async throws -> Bool {
        if plan.isForeign(record) { return true }
        var failures = 0
        while true {
            do {
                try await handler(record)
                // A cancelled handler may have returned before its work was complete.
                return !Task.isCancelled
            } catch {
                // A handler that was cancelled says nothing about its record.
                try Task.checkCancellation()
                failures += 1
                cluster.events.post(
                    .handlerFailed, .warning,
                    "offset \(record.place.offset) of \(record.batch.partition): \(error)")
                let stage = plan.stages[plan.stage(of: record)]
                guard !RetryPlan.isFatal(error), let pause = stage.pause(afterFailures: failures)
                else { return try await copy(record, after: error, until: stopping) }
                let next = cluster.clock.monotonic().adding(milliseconds: pause)
                if try await cluster.timers.wait(for: stopping, until: next) != nil { return false }
            }
        }
    }

    /// Waits out an outage of the next topic. Returns false if the partition is given up meanwhile.
    private func copy(_ record: RawRecord, after error: any Error, until stopping: Promise<Void>)
        async throws -> Bool
    {
        if plan.copy(of: record, error: error, now: cluster.clock.wall()) == nil { throw error }
        let end = cluster.clock.monotonic().adding(milliseconds: state.withLock { $0.outageLimit })
        while true {
            do {
                try await copies.write(record, error: error)
                return true
            } catch let failure as KafkaError
                where failure.isOutage && cluster.clock.monotonic() < end
            {
                let next = cluster.clock.monotonic().adding(milliseconds: 1000)
                if try await cluster.timers.wait(for: stopping, until: next) != nil { return false }
            }
        }
    }
}
