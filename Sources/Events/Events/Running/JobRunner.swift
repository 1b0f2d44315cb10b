internal import ApusPrimitives
internal import LogCore

/// Runs a job's handlers over an inbox, in the order of the records' timestamps.
///
/// A round ends when a partition's next record has not arrived, because it may be the earliest. It also
/// ends when it is large or has taken long. Timers fire before the next record, in this round or the
/// next, so results do not depend on where rounds end.
///
/// It is safe to send: one task uses it, and waits while it works on the job's thread.
final class JobRunner: Worker, @unchecked Sendable {
    /// Of output and changes to the state.
    private static let roundBytes = 4 << 20
    private static let roundTime = Duration.milliseconds(200)
    /// Of all partitions together.
    private static let cacheBytes = 32 << 20

    let mergesByTime = true
    private let job: StreamJob
    /// In the order of the job's inputs.
    private let facts: [TopicFacts]
    private let logs: StateLogs?
    /// One real thread, which a queue of Dispatch is not. Each thread has its own arena in malloc, and
    /// each arena would keep the memory of a whole cache.
    private let thread = BackgroundThreads()
    private let context: JobContext
    private var shares: [Int: JobShare] = [:]
    private var began = ContinuousClock.now
    private var steps = 0
    private var isRoundOver = false

    init(
        _ job: StreamJob, inputs: [TopicFacts], _ logs: StateLogs?,
        warn: @escaping @Sendable (String) -> Void
    ) {
        (self.job, facts, self.logs) = (job, inputs, logs)
        context = JobContext(job, warn: warn)
    }

    var hasWork: Bool { shares.values.contains { $0.mayBeDue } }

    func reset() { shares = [:] }

    nonisolated(nonsending) func prepare(_ places: [Place]) async throws {
        guard let logs else { return }
        for place in places where shares[place.partition] == nil {
            let number = place.partition
            guard number < facts[0].partitions else {
                throw EventLogError(
                    .partitionsDiffer,
                    "\(place.topic) has got more partitions than the state of the job \(job.name) has"
                )
            }
            let log = try await logs.load(number)
            try await onThread {
                $0.shares[number] = try JobShare($0.job, number: number, log: log)
            }
        }
    }

    nonisolated(nonsending) func round(_ inbox: inout Inbox) async throws -> EventOutput {
        let output: EventOutput
        (inbox, output) = try await onThread { [inbox] runner in
            var inbox = inbox
            let output = try runner.work(on: &inbox)
            return (inbox, output)
        }
        return output
    }

    nonisolated(nonsending) func didCommit(_ output: EventOutput, ends: [Place: Int64]) async throws
    {
        guard let logs else { return }
        for part in output.parts {
            guard let number = part.partition, let log = shares[number]?.log else { continue }
            try await logs.didCommit(part.records, to: log, next: ends[Place(part.topic, number)])
        }
    }

    private nonisolated(nonsending) func onThread<Success: Sendable>(
        _ body: @escaping @Sendable (JobRunner) throws -> Success
    ) async throws -> Success {
        do {
            return try await withCheckedThrowingContinuation { caller in
                // This lane has one thread, at normal priority.
                let isTaken = thread.submit(to: .publication) {
                    caller.resume(with: Result { try body(self) })
                }
                if isTaken { return }
                caller.resume(throwing: EventLogError(.failed, "\(job.name) cannot start a thread"))
            }
        } catch let error as DecodeError {
            throw EventLogError(
                .decodingFailed, "the state of the job \(job.name) is damaged: \(error)")
        }
    }

    // MARK: On the job's thread

    private func work(on inbox: inout Inbox) throws -> EventOutput {
        if shares.values.reduce(0, { $0 + $1.state.cachedBytes }) > Self.cacheBytes {
            for share in shares.values { share.state.trim() }
        }
        (began, steps, isRoundOver) = (.now, 0, false)
        context.beginRound(at: LogStore.now)
        for share in shares.values { try fireTimers(of: share) }
        if !inbox.lanes.contains(where: \.isWaiting) { try merge(&inbox.lanes) }
        var output = exchange(&context.output, with: EventOutput())
        guard let logs else { return output }
        try StateLogs.requireAbsent(of: job.name, from: output.parts.map(\.topic))
        for (number, share) in shares {
            for timers in share.timers { try timers.save() }
            let changes = share.state.takeChanges()
            if !changes.isEmpty { output.append(changes, to: Place(logs.topic, number)) }
        }
        return output
    }

    /// A lane, with what the job knows of it.
    private struct Source {
        let lane: Int
        let input: Int
        let share: JobShare?
        /// The state has the records before this offset already.
        let known: Int64
    }

    /// Tables first, and then in the job's order: that decides among equal timestamps.
    private func sources(of lanes: [Inbox.Lane]) throws -> [Source] {
        let order = job.inputs.indices.sorted { job.inputs[$0].isTable && !job.inputs[$1].isTable }
        return try order.flatMap { input in
            let topic = job.inputs[input].topic
            return try lanes.indices.filter { lanes[$0].place.topic == topic }.map { lane in
                let share = shares[lanes[lane].place.partition]
                let known = try share?.position(in: topic, id: facts[input].id) ?? 0
                return Source(lane: lane, input: input, share: share, known: known)
            }
        }
    }

    private func merge(_ lanes: inout [Inbox.Lane]) throws {
        let sources = try sources(of: lanes)
        var handled = sources.map(\.known)
        var heads = MinHeap<Timed>()
        for (number, source) in sources.enumerated() {
            if let time = lanes[source.lane].nextTime {
                heads.insert(turn(of: number, at: time))
            }
        }
        while !isRoundOver, let head = heads.min {
            let source = sources[head.number]
            let record = lanes[source.lane].take()
            if record.offset >= source.known {
                try handle(record, from: source)
                handled[head.number] = record.offset + 1
            }
            if let time = lanes[source.lane].nextTime {
                heads.replaceMin(with: turn(of: head.number, at: time))
            } else if lanes[source.lane].isWaiting {
                break
            } else {
                heads.removeMin()
            }
        }
        for (source, next) in zip(sources, handled) where next > source.known {
            try source.share?.setPosition(
                in: job.inputs[source.input].topic, id: facts[source.input].id, to: next)
        }
    }

    /// A record from the future goes first. Otherwise it would hold back the rest of its partition,
    /// while the other inputs move stream time past those records.
    private func turn(of source: Int, at time: Int64) -> Timed {
        Timed(time: time > context.horizon ? .min : time, number: source)
    }

    private func handle(_ record: LogRecord, from source: Source) throws {
        context.share = source.share
        context.begin(record, of: job.inputs[source.input].topic)
        for handler in job.inputs[source.input].handlers {
            context.timestamp = record.timestamp.asEventTime
            try handler(record, context)
        }
        countStep(in: source.share)
        if let share = source.share { try fireTimers(of: share) }
    }

    private func fireTimers(of share: JobShare) throws {
        while !isRoundOver, let index = share.timers.firstIndex(where: { $0.mayBeDue }) {
            guard let (due, key) = try share.timers[index].takeDue() else { continue }
            context.share = share
            try job.clocked[index].expire(key, due, context)
            countStep(in: share)
        }
    }

    private func countStep(in share: JobShare?) {
        steps += 1
        if context.output.bytes + (share?.state.changedBytes ?? 0) >= Self.roundBytes {
            isRoundOver = true
        }
        guard steps % 64 == 0 else { return }
        let cached = shares.values.reduce(0) { $0 + $1.state.cachedBytes }
        if cached > Self.cacheBytes || .now - began > Self.roundTime { isRoundOver = true }
    }
}
