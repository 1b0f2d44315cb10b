internal import ApusCodecs
internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives
internal import LogCore

/// A configured sink, as the log runs any sink: it converts and transforms records for its task.
///
/// It is safe to send: the log makes one call at a time, and `run` waits for the last before it closes the task.
final class PlannedSink: ConnectorSink, @unchecked Sendable {
    private static let watchMilliseconds: Int64 = 2000

    private let plan: ConnectorPlan
    private let task: any SinkTask
    private let context: AttemptContext
    private var hasPartitions = false
    private var hasRecords = false
    private var idleFlushes = 0

    private init(_ plan: ConnectorPlan, _ task: any SinkTask, _ context: AttemptContext) {
        self.plan = plan
        self.task = task
        self.context = context
    }

    /// Reads those of its topics that exist. When they change, it starts again with a new task.
    static func run(_ settings: ConnectSettings, _ run: ConnectorRun, until stop: StopPoint)
        async throws
    {
        var hasChanged = true
        while hasChanged {
            let plan = try ConnectorPlan.valid(settings, host: run.host)
            guard case .sink(let task, let wanted)? = plan.role, let group = plan.name?.sinkGroup
            else { return }
            let existing: @Sendable () async throws -> [String] = {
                try await run.log.topics().filter {
                    wanted.includes($0) && !run.host.isOwnTopic($0)
                }
            }
            let topics = try await existing()
            let missing = wanted.names.filter { !topics.contains($0) }
            if !missing.isEmpty || topics.isEmpty {
                run.inform(
                    "waiting for \(missing.isEmpty ? "a topic that matches" : missing.joined(separator: ", "))"
                )
            }
            let sink = PlannedSink(
                plan, task, try await AttemptContext(plan, run, group: group, sources: topics))
            var hooks = sink.context.hooks
            hooks.startsAtEnd = wanted.startsAtEnd
            hooks.targetKeepsOffsets = task.keepsOffsets
            hooks.willFlushLast = { sink.task.expectLastFlush() }
            defer { sink.context.endCommitWait() }
            do {
                hasChanged = try await sink.read(topics, as: group, until: stop, hooks, existing)
            } catch {
                await task.close()
                throw error
            }
            await task.close()
        }
    }

    /// Returns true once the topics have changed, and false at the stop point.
    private func read(
        _ topics: [String], as group: String, until stop: StopPoint, _ hooks: ConnectorHooks,
        _ existing: @escaping @Sendable () async throws -> [String]
    ) async throws -> Bool {
        if topics.isEmpty {
            // So that a wrong address or password shows at once.
            _ = try await open([])
            context.noteConnected()
            if stop == .end { return false }
        }
        return try await withThrowingTaskGroup { [context] tasks in
            tasks.addTask { () -> Bool in
                while true {
                    try await context.host.runtime.sleep(milliseconds: Self.watchMilliseconds)
                    if let now = try? await existing(), now != topics { return true }
                }
            }
            if !topics.isEmpty {
                tasks.addTask {
                    let raw = topics.map {
                        EventTopic<RecordBytes?, RecordBytes?>(
                            $0, key: .recordBytes, value: .recordBytes)
                    }
                    try await context.run.log.run(
                        self, from: raw, as: group, nil, until: stop, hooks)
                    return false
                }
            }
            defer { tasks.cancelAll() }
            return try await tasks.next() == true
        }
    }

    func open(_ partitions: [EventPartition]) async throws -> [EventPartition: Int64] {
        let kept = try await ConnectorWaits.during("its target to respond") {
            try await task.open(partitions, context)
        }
        hasPartitions = !partitions.isEmpty
        if hasPartitions { context.run.noteRunning(isWorking: false) }
        return kept
    }

    func write(_ batch: EventBatch<RecordBytes?, RecordBytes?>, of partition: EventPartition)
        async throws
    {
        var records: [ConnectRecord] = []
        var bad: [AttemptContext.BadRecord] = []
        var rejection: RejectedEvent?
        var next: Int64?
        hasRecords = true
        for event in batch {
            var stage = "VALUE_CONVERTER"
            do {
                var record: ConnectRecord
                do {
                    record = try plan.conversion.decode(event.raw, of: partition)
                } catch is ConverterNeed {
                    record = try await ConnectorWaits.during("its converter's registry") {
                        try await RecordConversion.fulfilling {
                            try plan.conversion.decode(event.raw, of: partition)
                        }
                    }
                }
                stage = "TRANSFORMATION"
                if try plan.transforms.apply(to: &record) { records.append(record) }
            } catch let error as ConnectError where error.kind == .record {
                guard context.toleratesErrors else {
                    rejection = RejectedEvent(event, because: error)
                    break
                }
                if error.description.hasPrefix("its key") { stage = "KEY_CONVERTER" }
                if error.description.hasPrefix("its header") { stage = "HEADER_CONVERTER" }
                bad.append((ConnectRecord.Origin(partition, event.raw), error.description, stage))
            }
            next = event.offset + 1
        }
        if !bad.isEmpty { try await context.setAside(bad) }
        if let next {
            try await ConnectorWaits.during("its target to take records") {
                try await task.write(records, of: partition, upTo: next)
            }
        }
        if let rejection { throw rejection }
    }

    func flush() async throws -> [EventPartition: Int64] {
        let durable = try await ConnectorWaits.during("its target to store records") {
            try await task.flush()
        }
        // An outage may show only with the next write, so a sink that has records to repeat must get past them.
        idleFlushes = hasRecords ? 0 : idleFlushes + 1
        if hasPartitions, exchange(&hasRecords, with: false) || idleFlushes == 2 {
            context.noteConnected()
        }
        return durable
    }
}
