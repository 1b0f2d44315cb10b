internal import ApusPrimitives
internal import LogCore
internal import Synchronization

/// The `Worker` of one stage of a job. It fulfils the needs of a `StageMachine` with the backend, and runs
/// the `StageRounds` on the stage's thread.
///
/// It is safe to send: one task uses it, and waits while it works on the stage's thread.
final class JobRunner: Worker, @unchecked Sendable {
    let drainsFeed = true
    let stage: JobStage
    let logs: StateLogs?
    /// The output of the last round, until it is committed.
    private(set) var uncommitted: EventOutput?
    private let run: JobRun
    private let start: Watched<JobRun.Start>
    /// One real thread, which a queue of Dispatch is not. Each thread has its own arena in malloc, and
    /// each arena would keep the memory of a whole cache. nil in a simulation.
    private let thread: BackgroundThreads?
    private let isCancelled = Atomic(false)
    private var post = 0
    private var machine: StageMachine
    /// nil until the assignment's partitions are loaded.
    private var rounds: StageRounds?
    /// nil without state.
    private var ledger: ProgressLedger?
    private var needsRound = false

    init(_ stage: JobStage, of run: JobRun, _ logs: StateLogs?, start: Watched<JobRun.Start>) {
        self.stage = stage
        self.run = run
        self.logs = logs
        self.start = start
        thread = run.runtime.executor == nil ? BackgroundThreads() : nil
        machine = StageMachine(
            hasState: logs != nil,
            needsTargets: run.stop.isAtEnd && !stage.isStep && !stage.steps.isEmpty,
            trimMilliseconds: run.runtime.limits.trimMilliseconds)
    }

    private var backend: any EventBackend { run.log.backend }
    private var now: MonotonicTime { run.runtime.now }

    nonisolated(nonsending) func run(on feed: any WorkFeed, until stop: StopPoint, post: Int)
        async throws
    {
        self.post = post
        var loop = WorkLoop(feed, self, until: stop, run.runtime)
        try await loop.run { _ in try await round() }
        if !machine.untrimmed.isEmpty { try await trim(before: machine.untrimmed) }
    }

    private var summary: RoundsSummary {
        guard let rounds else { return RoundsSummary() }
        let merge = rounds.merge
        return RoundsSummary(
            hasFailure: rounds.failure != nil,
            isUnfinished: rounds.isUnfinished || rounds.shares.contains { $0.mayBeDue },
            hasRecords: merge.hasRecords, ordersInputs: merge.waits, needsEnds: merge.needsEnds,
            isAtTargets: merge.isAtTargets, awaited: merge.awaited,
            wakeUpTime: rounds.shares.compactMap(rounds.wakeUpTime).min())
    }

    // MARK: Worker

    var patience: Int64? { machine.patience(summary, at: now) }
    var stamps: [Place: String] { ledger?.stamps ?? [:] }

    func hasWork(in inbox: Inbox) -> Bool { needsRound }
    func isAtTargets(of inbox: Inbox) -> Bool { machine.mayStop(summary) }

    func reset() {
        machine.didLoseAssignment()
        rounds = nil
        ledger = nil
        uncommitted = nil
        // The feed may have said that it waits for other instances.
        stage.job.board.update(post) { post in
            post.partitions = []
            if post.phase == .running { post.phase = .starting }
        }
    }

    nonisolated(nonsending) func prepare(_ inbox: Inbox, _ feed: any WorkFeed) async throws -> Bool
    {
        machine.didReceive(
            deliveries: inbox.deliveries, queueCount: inbox.queues.count,
            hasUncheckedSteps: start.value.hasUncheckedSteps)
        while true {
            let need = machine.need(summary, at: now)
            needsRound = need == .run
            switch need {
            case .resolveFailure: try await resolveFailure()
            case .checkTopics:
                if let logs { try await stage.requireUnchanged(state: logs, backend) }
                machine.didCheckTopics()
            case .load: guard try await load(inbox, feed) else { return false }
            case .receive: return false
            case .fetchTargets:
                let targets = try await feed.ends(of: stage.upstreamPlaces, includingOpen: false)
                rounds?.merge.setTargets(targets)
                machine.didFetchTargets()
            case .fetchEnds: try await fetchEnds(from: feed)
            case .trim(let offsets): try await trim(before: offsets)
            case .run, .wait: return true
            }
        }
    }

    nonisolated(nonsending) func didCommit(_ output: EventOutput, ends: [Place: Int64]) async throws
    {
        uncommitted = nil
        guard let rounds else { return }
        var counts = exchange(&rounds.context.effects.counts, with: JobBoard.Counts())
        counts.commits = 1
        stage.job.board.update(post, adding: counts) { post in
            if rounds.shares.isEmpty { return }
            post.partitions = rounds.shares.map { ($0.number, $0.turn > 0 ? $0.turn : nil) }
        }
        if !start.value.hasCommitted { start.update { $0.hasCommitted = true } }
        let ofSteps = rounds.merge.inputs.filter { stage.job.inputs[$0.number].isOfStep }
        let written = Set(output.parts.map(\.topic))
        let movesEnds = !written.isDisjoint(with: stage.ordinaryInputs)
        machine.didCommit(
            parcels: Dictionary(ofSteps.map { ($0.queue.place, $0.queue.position) }) { $1 },
            movesTargets: !written.isDisjoint(with: stage.upstreamInputs), movesEnds: movesEnds)
        if movesEnds { rounds.merge.forgetEnds() }
        guard let logs else { return }
        for part in output.parts where part.topic == logs.topic {
            guard let share = rounds.shares.first(where: { $0.number == part.partition }) else {
                continue
            }
            try await logs.didCommit(
                part.records, to: share.log, next: ends[Place(part.topic, share.number)])
        }
    }

    // MARK: Needs

    /// Prepares a codec that was not prepared, which a handler cannot wait for. Throws any other failure.
    private nonisolated(nonsending) func resolveFailure() async throws {
        guard let failure = rounds?.failure else { return }
        guard let remedy = (failure.error as? EventLogError)?.codecRemedy else {
            throw StepFailure(error: translating(failure.error), subject: failure.subject)
        }
        try await backend.persist {
            do { try await remedy() } catch {
                stage.job.board.update(post) { ($0.phase, $0.reason) = (.waiting, "\(error)") }
                throw error
            }
            return true
        }
        publish(.running)
        rounds?.failure = nil
    }

    /// Returns false if the instance has some of a partition number's inputs and not the others, or has
    /// lost a partition meanwhile.
    private nonisolated(nonsending) func load(_ inbox: Inbox, _ feed: any WorkFeed) async throws
        -> Bool
    {
        let numbers = Set(inbox.queues.map(\.place.partition)).sorted()
        guard try logs == nil || hasAllInputs(of: numbers, in: inbox) else { return false }
        publish(.restoring)
        rounds = nil
        let loader = StageLoader(stage: stage, run: run)
        var loaded: [(number: Int, log: LogPartition)] = []
        if let logs {
            ledger = try await ProgressLedger(stage, of: run, logs, inbox)
            for number in numbers { loaded.append((number, try await logs.load(number))) }
        }
        let former = stage.isStep || loaded.isEmpty ? nil : try await loader.formerShape()
        let built = Unsent(inbox)
        let made = try await onThread { [loaded] runner in
            Unsent(try runner.makeRounds(loaded, built.value, loader, former))
        }.value
        if let ledger {
            let stored = try await onThread { [loaded] _ in try loader.progress(in: loaded) }
            let offsets = try await ledger.reconcile(stored, feed)
            let backlogs = try await ledger.compactedBacklogs()
            guard try await feed.begin(inbox.assignment, at: offsets) else { return false }
            inbox.add(Arrival(assignment: inbox.assignment, positions: offsets, records: []))
            made.merge.watchTables(upTo: backlogs)
        }
        rounds = made
        if let count = machine.didLoad() { warnOfLoads(count) }
        start.update { $0.uncheckedSteps.removeAll { $0 == stage.job.name } }
        stage.job.board.update(post) { $0.partitions = numbers.map { ($0, nil) } }
        publish(.running)
        return true
    }

    /// Throws if an input has a partition that the state does not have.
    private func hasAllInputs(of numbers: [Int], in inbox: Inbox) throws -> Bool {
        if let queue = inbox.queues.first(where: { $0.place.partition >= stage.partitions }) {
            throw stage.isStaged || stage.mayGrow
                ? JobStage.Outdated() : stage.grownError(of: queue.place.topic)
        }
        if inbox.queues.count == numbers.count * stage.job.inputs.count { return true }
        // Another instance has the others, and would write the same partition of the state.
        publish(
            .waiting, "it has only some inputs of a partition; do other programs use its group?")
        return false
    }

    private func warnOfLoads(_ count: Int) {
        run.warnings.warn(
            .rebalances,
            "the job \(stage.job.name) has loaded its state \(count) times without "
                + "a commit; do other instances keep starting and stopping? Each time, all of them load again"
        )
    }

    /// Blocks.
    ///
    /// - Parameter former: nil if the stage does not keep the job's shape.
    private func makeRounds(
        _ logs: [(number: Int, log: LogPartition)], _ inbox: Inbox, _ loader: StageLoader,
        _ former: JobShape?
    ) throws -> StageRounds {
        let context = JobContext(stage.job, isStaged: stage.isStaged, run.warnings)
        context.recordLimits = run.recordLimits(for: stage)
        if !logs.isEmpty, stage.partitions > 1, stage.job.inputs.count > 1 {
            context.placement = PlacementCheck(
                stage.job, partitions: stage.partitions, run.warnings)
        }
        let shares = try logs.map { try loader.share($0.number, in: $0.log, for: context) }
        if let former { for share in shares { try loader.adoptShape(in: share, former: former) } }
        return try StageRounds(stage, of: run, context, shares, inbox)
    }

    private nonisolated(nonsending) func fetchEnds(from feed: any WorkFeed) async throws {
        let began = now
        if let merge = rounds?.merge {
            // An open transaction holds up other partitions only if it could change their results.
            let includingOpen = merge.hasMeetingSources || stage.job.quietAfter != nil
            merge.setEnds(
                try await feed.ends(of: merge.watchedPlaces, includingOpen: includingOpen))
        }
        rounds?.endsTime = began
        machine.didFetchEnds(askedAt: began)
    }

    /// Deletes the parcels that the stage has committed. If that fails, they only take space.
    private nonisolated(nonsending) func trim(before offsets: [Place: Int64]) async throws {
        do {
            try await backend.trim(before: offsets)
        } catch let error as EventLogError {
            if error.kind == .unavailable { return machine.didTrim(isDone: false, at: now) }
            run.warnings.warn(
                .trimming,
                "the job \(stage.job.name) cannot trim its steps' topics, which grow: \(error)")
        }
        machine.didTrim(isDone: true, at: now)
    }

    private func publish(_ phase: JobStatus.Phase, _ reason: String? = nil) {
        stage.job.board.update(post) { ($0.phase, $0.reason) = (phase, reason) }
        if let reason { run.warnings.warn(.waiting, "the job \(stage.job.name) waits: \(reason)") }
    }

    // MARK: A round

    private nonisolated(nonsending) func round() async throws -> EventOutput {
        guard let rounds else { return EventOutput() }
        let handledBefore = rounds.context.effects.counts.handled
        var output = try await withTaskCancellationHandler {
            try await onThread { runner in
                try runner.rounds?.round { runner.isCancelled.load(ordering: .relaxed) }
                    ?? EventOutput()
            }
        } onCancel: {
            isCancelled.store(true, ordering: .relaxed)
        }
        await ledger?.seal(&output)
        uncommitted = output
        if stage.isStep { run.noteOutputOfStep(output) }
        for table in rounds.merge.takeIncompleteTables() { warnOfCompaction(in: table) }
        let hasMoved = rounds.context.effects.counts.handled > handledBefore
        switch machine.didRun(summary, hasMoved: hasMoved, at: now) {
        case .waiting(let awaited): publish(.waiting, "its next record may come from \(awaited)")
        case .running: publish(.running)
        case nil: break
        }
        return output
    }

    private func warnOfCompaction(in table: String) {
        run.warnings.warn(
            .progress(table),
            "the job \(run.job.name) catches up with the table \(table), which lacks the older values "
                + "that compaction has removed, so records of that time may find no value or an earlier one"
        )
    }

    private nonisolated(nonsending) func onThread<Success: Sendable>(
        _ body: @escaping @Sendable (JobRunner) throws -> Success
    ) async throws -> Success {
        do {
            guard let thread else { return try body(self) }
            return try await withCheckedThrowingContinuation { caller in
                // Work of this kind gets one thread, at normal priority.
                let isTaken = thread.submit(to: .publication) {
                    caller.resume(with: Result { try body(self) })
                }
                if isTaken { return }
                caller.resume(
                    throwing: EventLogError(.failed, "\(stage.job.name) cannot start a thread"))
            }
        } catch {
            throw translating(error)
        }
    }

    private func translating(_ error: any Error) -> any Error {
        guard let error = error as? DecodeError else { return error }
        return EventLogError(
            .decodingFailed, "the state of the job \(stage.job.name) is damaged: \(error)")
    }
}

/// Takes a value to the stage's thread and back. It is safe to send: the task waits meanwhile.
private struct Unsent<Value>: @unchecked Sendable {
    let value: Value

    init(_ value: Value) { self.value = value }
}
