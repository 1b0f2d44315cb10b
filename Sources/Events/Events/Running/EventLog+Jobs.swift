internal import ApusPrimitives
internal import LogCore

extension EventLog {
    /// Runs a job. Its output, its state and its positions commit together, so each input record takes
    /// effect exactly once.
    ///
    /// On a cluster, instances that run the same job share its partitions, and the state moves with them.
    /// On a store, one runs it and the others wait for it to end. A new job begins at the earliest records.
    ///
    /// - Parameter stop: `.end` includes what the job appends to its own inputs.
    /// - Throws: the error of a handler, or an `EventLogError`, such as `partitionsDiffer`. Outages of
    ///   a cluster are waited out once the job has started. Whatever the error, a later call goes on
    ///   without losing or repeating anything.
    public func run(_ job: StreamJob, until stop: StopPoint = .cancelled) async throws {
        job.board.failure = nil
        let post = job.board.add(job.name)
        defer { job.board.remove(post) }
        do {
            try job.validate()
            try await JobRun(job, in: self, until: stop, post: post).run()
        } catch let failure as CallFailure {
            var reason =
                "the job \(job.name) stops at \(failure.subject): \("\(failure.error)".printable)"
            if job.deadLetters == nil, (failure.error as? EventLogError)?.kind == .decodingFailed {
                reason += "; to get past input that cannot be decoded, set job.deadLetters"
            }
            job.board.failure = reason
            backend.reportStall(reason)
            throw failure.error
        } catch {
            if !(error is CancellationError) { job.board.failure = "\(error)" }
            throw error
        }
    }

    /// How many offsets a job and its re-key steps have not committed yet, in all their inputs.
    public func lag(of job: StreamJob) async throws -> Int64 {
        try await backend.requireReachable(for: job.name)
        var sum: Int64 = 0
        for stage in job.stages {
            for input in stage.inputs {
                do {
                    let (start, id) = (
                        stage.starts[input.topic], try await backend.describe(input.topic).id
                    )
                    sum += try await lag(
                        of: stage.name, in: input.topic,
                        from: start?.topicID == id ? start?.offsets ?? [] : [])
                } catch let error as EventLogError
                    where error.kind == .unknownTopic && input.isOfStep
                {
                    continue  // it has never run
                }
            }
        }
        return sum
    }
}

/// One call of `run`: the job's stages, side by side.
///
/// The steps start when the last stage has committed, because only that stage knows whether the job's
/// shape may follow the stored one. They end when it does.
final class JobRun: Sendable {
    /// How far the stages have come with starting.
    struct Start: Sendable {
        var hasCommitted = false
        /// The steps that have yet to load their state, and to check it against their inputs.
        var uncheckedSteps: [String] = []

        var hasUncheckedSteps: Bool { hasCommitted && !uncheckedSteps.isEmpty }
    }

    let job: StreamJob
    let log: EventLog
    let shape: JobShape
    let ownTopics: [String]
    let warnings: JobWarnings
    /// The backend's, with each stage's share of the memory.
    let runtime: EventRuntime
    /// The most bytes of a record, by topic, as far as they are known.
    let recordLimits = Watched<[String: Int]>([:])
    let firstEnds = OutputWatch.FirstEnds([:])
    let stop: StopPoint
    private let post: Int
    private let hasStarted = Watched(false)
    /// Whether a step has appended to an input, whose end is then past the stop point.
    private let hasMovedEnds = Watched(false)
    /// When a local copy of the state has failed within the last hour.
    private let copyFailures = Watched<[MonotonicTime]>([])

    private static let copyFailuresPerHour = 5
    /// What a batch adds to the estimated size of its one record.
    private static let batchOverhead = 64

    init(_ job: StreamJob, in log: EventLog, until stop: StopPoint, post: Int) {
        (self.job, self.log, self.stop, self.post) = (job, log, stop, post)
        (shape, ownTopics, warnings) = (JobShape(job), job.ownTopics, JobWarnings(log.backend))
        var runtime = log.backend.runtime
        runtime.limits.cacheBytes /= job.stages.count * job.memoryDivisor
        runtime.limits.inboxBytes /= job.stages.count * job.memoryDivisor
        self.runtime = runtime
    }

    func run() async throws {
        while true {
            do {
                try await runStages()
                guard hasMovedEnds.update({ exchange(&$0, with: false) }) else { return }
                continue
            } catch is JobStage.Outdated {
            } catch let error as EventLogError where error.kind == .unavailable && hasStarted.value
            {}
            try await runtime.sleep(milliseconds: 200)
        }
    }

    /// Reports a finding about the job's progress.
    func warn(_ warning: ProgressWarning, _ message: String) {
        runtime.onProgressWarning(warning)
        warnings.warn(.progress(message), log.rewording(message))
    }

    /// The inputs of all stages, except those that steps write.
    private var ordinaryInputs: [String] {
        job.stages.flatMap(\.inputs).filter { !$0.isOfStep }.map(\.topic)
    }

    /// Is called before the commit, which may let the last stage reach its stop point.
    func noteOutputOfStep(_ output: EventOutput) {
        guard stop.isAtEnd else { return }
        let inputs = ordinaryInputs
        if output.parts.contains(where: { inputs.contains($0.topic) }) {
            hasMovedEnds.update { $0 = true }
        }
    }

    /// Creates the topic for records from the future, if a round has one for it. Few jobs ever need it.
    func createFallbackDeadLetters(for output: EventOutput, of stage: JobStage) async throws {
        let topic = job.fallbackDeadLetters
        guard stage.job.deadLetters == nil, output.parts.contains(where: { $0.topic == topic })
        else { return }
        try await log.ensureSideTopic(topic, partitions: stage.partitions, sources: ordinaryInputs)
    }

    private func runStages() async throws {
        var last = try await JobStage(job, isStep: false, log.backend)
        try await last.createTopics(in: log)
        var runners: [JobRunner] = []
        let start = Watched(Start(uncheckedSteps: last.all.dropFirst().map(\.job.name)))
        do {
            for stage in last.all {
                let logs =
                    stage.hasState
                    ? try await StateLogs(
                        job: stage.job.name, partitions: stage.partitions, in: log) : nil
                runners.append(JobRunner(stage, of: self, logs, start: start))
                try await findRecordLimits(of: stage)
            }
            try await StartCheck(self, runners).perform()
            try await run(runners, start)
        } catch {
            let cause = (error as? CallFailure)?.error ?? error
            // A store that cannot be opened has been emptied already, if that could help.
            let hasCopyFailed =
                log.backend.store == nil && runners.count == last.all.count
                && CopyStore.isFailure(cause)
            for runner in runners { await runner.logs?.close(hasFailed: hasCopyFailed) }
            guard hasCopyFailed, noteFailedCopy() else { throw error }
            warnings.warn(
                .failedCopy,
                "the job \(job.name) reads its state from the cluster again, because its local copy "
                    + "has failed: \(cause)")
            throw JobStage.Outdated()
        }
        for runner in runners { await runner.logs?.close() }
    }

    /// Returns false if copies fail so often that a new one is unlikely to help.
    private func noteFailedCopy() -> Bool {
        let now = runtime.now
        return copyFailures.update { times in
            times = times.filter { now.milliseconds(since: $0) < 3_600_000 } + [now]
            return times.count <= Self.copyFailuresPerHour
        }
    }

    private func run(_ runners: [JobRunner], _ start: Watched<Start>) async throws {
        if runners.count == 1 { return try await work(runners[0], until: stop, post: post) }
        try await withThrowingTaskGroup { group in
            group.addTask { try await self.work(runners[0], until: self.stop, post: self.post) }
            for runner in runners.dropFirst() {
                group.addTask {
                    try await start.wait { $0.hasCommitted ? () : nil }
                    let post = self.job.board.add(runner.stage.job.name)
                    defer { self.job.board.remove(post) }
                    try await self.work(runner, until: .cancelled, post: post)
                }
            }
            // A step ends only with an error.
            try await group.next()
            group.cancelAll()
        }
    }

    private func work(_ runner: JobRunner, until stop: StopPoint, post: Int) async throws {
        let stage = runner.stage.job
        var request = WorkRequest(
            topics: stage.inputs.map(\.topic), name: stage.name, instance: log.instance)
        request.job = (job.name, runner.stage.ordinaryInputs)
        request.stateDirectory = log.stateDirectory
        request.stopsAtEnd = stop.isAtEnd
        for (topic, start) in stage.starts {
            for place in start.offsets.indices.map({ Place(topic, $0) }) {
                request.firstOffsets[place] = runner.stage.firstOffset(in: place)
            }
        }
        request.claim = runner.logs.map { logs in
            WorkRequest.StateClaim(stateTopic: logs.topic, shape: shape.stored) { [shape] running in
                _ = try shape.following(try JobShape(stored: running))
            } steps: { [isStep = runner.stage.isStep] running in
                isStep ? [] : try JobShape(stored: running).steps
            } onWait: { reason in
                stage.board.update(post) {
                    ($0.phase, $0.reason) = (reason == nil ? .starting : .waiting, reason)
                }
            }
        }
        do {
            try await log.backend.work(request, preparing: stage.preparations) { feed in
                hasStarted.update { $0 = true }
                try await runner.run(on: feed, until: stop, post: post)
            }
        } catch let error as EventLogError where error.kind == .tooLarge {
            guard let output = runner.uncommitted, try await learnRecordLimits(from: output) else {
                throw error
            }
            throw JobStage.Outdated()
        }
    }

    // MARK: Records that are too large

    // A handler gets an error for a record or a value that its topic would not take. So the record can be
    // named or skipped, and the others commit.

    private func findRecordLimits(of stage: JobStage) async throws {
        let name = stage.job.name
        let own = (stage.hasState ? [StateLogs.topic(of: name)] : []) + (stage.isStep ? [name] : [])
        for topic in own + stage.job.sideTopics where recordLimits.value[topic] == nil {
            guard let limit = try await log.backend.recordLimit(of: topic),
                !limit.isAfterCompression
            else { continue }
            recordLimits.update { $0[topic] = limit.bytes - Self.batchOverhead }
        }
    }

    /// Finds the limits of other topics when a commit has been refused. Returns whether one is new.
    private func learnRecordLimits(from output: EventOutput) async throws -> Bool {
        let before = recordLimits.value
        for part in output.parts {
            let largest = part.records.map(\.approximateSize).max() ?? 0
            guard let limit = try await log.backend.recordLimit(of: part.topic),
                largest + Self.batchOverhead > limit.bytes
            else { continue }
            // With compression, only the size that has failed is known to be too much.
            let bytes =
                limit.isAfterCompression
                ? largest - Self.batchOverhead : limit.bytes - Self.batchOverhead
            recordLimits.update { $0[part.topic] = min($0[part.topic] ?? .max, bytes) }
        }
        return recordLimits.value != before
    }

    /// The limits as a stage's handlers need them. A re-keyed record must fit the step's topic in a
    /// parcel, and the states in which it may have to wait.
    func recordLimits(for stage: JobStage) -> [String: Int] {
        var limits = recordLimits.value
        guard stage.isStep else { return limits }
        let reader = job.stages.first { $0.steps.contains { $0.name == stage.job.name } }
        let both = [
            limits[stage.job.name], reader.flatMap { limits[StateLogs.topic(of: $0.name)] },
        ]
        limits[stage.job.name] = both.compactMap(\.self).min().map { $0 - Parcel.overhead }
        return limits
    }
}
