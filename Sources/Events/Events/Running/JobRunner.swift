internal import ApusPrimitives
internal import LogCore
internal import Synchronization

/// The `Worker` of one stage of a job. It fulfils the needs of a `StageMachine` with the backend, and runs
/// the `StageRounds` on the stage's threads.
///
/// It is safe to send: one task uses it, and waits while the threads work, each on its own rounds.
final class JobRunner: Worker, @unchecked Sendable {
    let drainsFeed = true
    let stage: JobStage
    let logs: StateLogs?
    /// The output of the last round, until it is committed.
    private(set) var uncommitted: EventOutput?
    private let run: JobRun
    private let start: Watched<JobRun.Start>
    private let threads: StageThreads
    private let cancellation = RoundCancellation()
    private var post = 0
    private var machine: StageMachine
    /// nil until the assignment's partitions are loaded.
    private var rounds: AssignedRounds?
    /// nil without state.
    private var ledger: ProgressLedger?
    private var needsRound = false

    init(_ stage: JobStage, of run: JobRun, _ logs: StateLogs?, start: Watched<JobRun.Start>) {
        self.stage = stage
        self.run = run
        self.logs = logs
        self.start = start
        threads = StageThreads(for: stage, run.runtime)
        machine = StageMachine(
            hasState: logs != nil,
            needsTargets: run.stop.isAtEnd
                && (stage.isStep ? stage.job.closesWindowsAtEnd : !stage.steps.isEmpty),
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

    private var summary: RoundsSummary { rounds?.summary ?? RoundsSummary() }

    // MARK: Worker

    var patience: Int64? { machine.patience(summary, at: now) }
    var waitsForTransactions: Bool { stage.job.closesWindowsAtEnd }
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
            case .load: guard try await loadWhileAssigned(inbox, feed) else { return false }
            case .receive: return false
            case .fetchTargets: try await fetchTargets(from: feed)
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
        var counts = rounds.takeCounts()
        counts.commits = 1
        let partitions = rounds.partitions
        stage.job.board.update(post, adding: counts) { post in
            if partitions.isEmpty { return }
            post.partitions = partitions.map { ($0.number, $0.turn > 0 ? $0.turn : nil) }
        }
        if !start.value.hasCommitted { start.update { $0.hasCommitted = true } }
        let ofSteps = rounds.inputs.filter { stage.job.inputs[$0.number].isOfStep }
        let written = Set(output.parts.map(\.topic))
        let movesEnds = !written.isDisjoint(with: stage.ordinaryInputs)
        machine.didCommit(
            parcels: Dictionary(ofSteps.map { ($0.queue.place, $0.queue.position) }) { $1 },
            movesTargets: !written.isDisjoint(with: stage.upstreamInputs), movesEnds: movesEnds)
        if movesEnds { for one in rounds.all { one.merge.forgetEnds() } }
        guard let logs else { return }
        for part in output.parts where part.topic == logs.topic {
            guard let owned = partitions.first(where: { $0.number == part.partition }) else {
                continue
            }
            try await logs.didCommit(
                part.records, to: owned.log, next: ends[Place(part.topic, owned.number)])
        }
    }

    // MARK: Needs

    /// Prepares a codec that was not prepared, which a handler cannot wait for. Throws any other failure.
    private nonisolated(nonsending) func resolveFailure() async throws {
        guard let failed = rounds?.failed, let failure = failed.failure else { return }
        guard let remedy = (failure.error as? EventLogError)?.codecRemedy else {
            throw CallFailure(error: translated(failure.error), subject: failure.subject)
        }
        try await backend.persist {
            do { try await remedy() } catch {
                stage.job.board.update(post) { ($0.phase, $0.reason) = (.waiting, "\(error)") }
                throw error
            }
            return true
        }
        publish(.running)
        failed.failure = nil
    }

    /// Like `load`, but refuses a state only if the partitions are still this instance's. Otherwise the
    /// next owner may be writing, and the load may have ended in the middle of its transaction.
    private nonisolated(nonsending) func loadWhileAssigned(_ inbox: Inbox, _ feed: any WorkFeed)
        async throws -> Bool
    {
        do {
            return try await load(inbox, feed)
        } catch let error as EventLogError where error.kind == .offsetOutOfRange {
            guard feed.hold(assignment: inbox.assignment) else { return false }
            feed.release()
            throw error
        }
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
        let (stored, made) = try await translating {
            try await threads.run { [loaded] in
                let stored = try loader.progress(in: loaded)
                return Unsent((stored, try self.makeRounds(loaded, built.value, loader, former)))
            }
        }.value
        if let ledger {
            let offsets = try await ledger.reconcile(stored, feed)
            let backlogs = try await ledger.compactedBacklogs()
            guard try await feed.begin(inbox.assignment, at: offsets) else { return false }
            inbox.add(Arrival(assignment: inbox.assignment, positions: offsets, records: []))
            for one in made.all { one.merge.watchTables(upTo: backlogs) }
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
    ) throws -> AssignedRounds {
        let numbers = Set(inbox.queues.map(\.place.partition)).sorted()
        let count = max(min(stage.job.threads, numbers.count), 1)
        let all = try (0..<count).map { thread in
            let own = Set(stride(from: thread, to: numbers.count, by: count).map { numbers[$0] })
            let context = JobContext(
                stage.job, isStaged: stage.isStaged, outputPartitions: stage.outputPartitions,
                run.warnings)
            context.recordLimits = run.recordLimits(for: stage)
            if !logs.isEmpty, stage.partitions > 1, stage.job.inputs.count > 1 {
                context.placement = PlacementCheck(
                    stage.job, partitions: stage.partitions, run.warnings)
            }
            let partitions = try logs.filter { own.contains($0.number) }.map {
                try loader.partition($0.number, in: $0.log, for: context)
            }
            if let former {
                for owned in partitions { try loader.adoptShape(in: owned, former: former) }
            }
            let queues = inbox.queues.filter { own.contains($0.place.partition) }
            return try StageRounds(
                stage, of: run, context, partitions, queues, among: count, cancellation)
        }
        return AssignedRounds(all: all)
    }

    private nonisolated(nonsending) func fetchTargets(from feed: any WorkFeed) async throws {
        let places = stage.isStep ? rounds?.watchedPlaces ?? [] : stage.upstreamPlaces
        let time = run.runtime.wallTime
        let targets = try await feed.ends(of: places, includingOpen: waitsForTransactions)
        for one in rounds?.all ?? [] {
            if stage.isStep {
                one.closingOffsets = targets
            } else {
                one.merge.setTargets(targets, wallTime: time)
            }
        }
        machine.didFetchTargets()
    }

    private nonisolated(nonsending) func fetchEnds(from feed: any WorkFeed) async throws {
        let began = now
        if let rounds {
            // An open transaction holds up other partitions only if it could change their results.
            let includingOpen = rounds.all[0].merge.hasMeetingSources || stage.job.quietAfter != nil
            let ends = try await feed.ends(of: rounds.watchedPlaces, includingOpen: includingOpen)
            rounds.setEnds(ends, askedAt: began)
        }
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
        let handledBefore = rounds.handledCount
        let all = Unsent(rounds.all)
        let outputs = try await withTaskCancellationHandler {
            try await translating {
                try await threads.runEach(of: all.value.count) { number in
                    try all.value[number].round()
                }
            }
        } onCancel: {
            cancellation.isSet.store(true, ordering: .relaxed)
        }
        var output = outputs.reduce(into: EventOutput()) { $0.append(contentsOf: $1) }
        try await run.createFallbackDeadLetters(for: output, of: stage)
        await ledger?.seal(&output)
        uncommitted = output
        if stage.isStep { run.noteOutputOfStep(output) }
        for table in rounds.all.flatMap({ $0.merge.takeIncompleteTables() }) {
            warnOfCompaction(in: table)
        }
        let hasMoved = rounds.handledCount > handledBefore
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

    private nonisolated(nonsending) func translating<Success>(
        _ body: nonisolated(nonsending) () async throws -> Success
    ) async throws -> Success {
        do { return try await body() } catch { throw translated(error) }
    }

    private func translated(_ error: any Error) -> any Error {
        guard let error = error as? DecodeError else { return error }
        return EventLogError(
            .decodingFailed, "the state of the job \(stage.job.name) is damaged: \(error)")
    }
}

/// Takes a value to the stage's threads and back. It is safe to send: the task waits meanwhile.
private struct Unsent<Value>: @unchecked Sendable {
    let value: Value

    init(_ value: Value) { self.value = value }
}
