internal import ApusPrimitives
internal import LogCore
internal import Synchronization

/// The `Worker` of one stage of a job. It does all that a round needs from the backend, and runs the
/// `StageRounds` on the stage's thread.
///
/// It is safe to send: one task uses it, and waits while it works on the stage's thread.
final class JobRunner: Worker, @unchecked Sendable {
    /// A merge that has waited this long gets new ends, and the wait is reported.
    private static let longWaitMilliseconds: Int64 = 10_000
    /// So many loads of the state without a commit are reported.
    private static let wastedLoadLimit = 10

    let drainsFeed = true
    let stage: JobStage
    let logs: StateLogs?
    /// The output of the last round, until it is committed.
    private(set) var uncommitted: EventOutput?
    private let run: JobRun
    private let hasCommitted: Watched<Bool>
    /// One real thread, which a queue of Dispatch is not. Each thread has its own arena in malloc, and
    /// each arena would keep the memory of a whole cache. nil in a simulation.
    private let thread: BackgroundThreads?
    private let isCancelled = Atomic(false)
    private var stop = StopPoint.cancelled
    private var post = 0
    /// nil until the epoch's partitions are loaded.
    private var epoch: Epoch?
    private var loadsSinceCommit = 0
    private var nextTrim: MonotonicTime
    /// How far the job has read its steps' topics, where that is not deleted yet.
    private var untrimmed: [Place: Int64] = [:]

    private struct Epoch {
        let rounds: StageRounds
        let inbox: Inbox
        let laneCount: Int
        /// The inbox's count of deliveries when the topics were last checked, and the ends last asked for.
        var checked = -1
        var vouched = -1
        var hasTargets = false
        /// Since when the merge has waited without handling a record.
        var waitingSince: MonotonicTime?
    }

    /// - Parameter hasCommitted: is set by the first commit.
    init(_ stage: JobStage, of run: JobRun, _ logs: StateLogs?, hasCommitted: Watched<Bool>) {
        (self.stage, self.run, self.logs, self.hasCommitted) = (stage, run, logs, hasCommitted)
        thread = run.runtime.executor == nil ? BackgroundThreads() : nil
        // At the first commit, because a run may be shorter than the time between two deletions.
        nextTrim = run.runtime.now
    }

    private var backend: any EventBackend { run.log.backend }
    private var now: MonotonicTime { run.runtime.now }

    nonisolated(nonsending) func run(on feed: any WorkFeed, until stop: StopPoint, post: Int)
        async throws
    {
        (self.stop, self.post) = (stop, post)
        var loop = WorkLoop(feed, self, until: stop, run.runtime)
        try await loop.run { _ in try await round() }
        try await trim()
    }

    // MARK: Worker

    var patience: Int64? {
        guard let epoch else { return nil }
        if needsAnotherRound { return 0 }
        let times = [
            wakeUpTime, untrimmed.isEmpty ? nil : nextTrim,
            epoch.waitingSince.map { _ in now.adding(milliseconds: 1000) },
        ]
        return times.compactMap(\.self).min().map {
            min(max($0.milliseconds(since: now), 20), 60_000)
        }
    }

    private var needsAnotherRound: Bool {
        guard let rounds = epoch?.rounds else { return false }
        return rounds.isUnfinished || rounds.merge.needsEnds || rounds.failure != nil
            || rounds.shares.contains { $0.mayBeDue }
    }

    private var wakeUpTime: MonotonicTime? {
        epoch.flatMap { $0.rounds.shares.compactMap($0.rounds.wakeUpTime).min() }
    }

    func hasWork(in inbox: Inbox) -> Bool {
        needsAnotherRound || epoch?.rounds.merge.hasRecords == true || epoch?.waitingSince != nil
            || wakeUpTime.map { $0 <= now } == true
    }

    func isAtTargets(of inbox: Inbox) -> Bool {
        !needsAnotherRound && epoch?.rounds.merge.isAtTargets == true
    }

    func reset() {
        (epoch, uncommitted) = (nil, nil)
        // The feed may have said that it waits for other instances.
        stage.job.board.update(post) { post in
            post.partitions = []
            if post.phase == .running { post.phase = .starting }
        }
    }

    nonisolated(nonsending) func prepare(_ inbox: Inbox, _ feed: any WorkFeed) async throws -> Bool
    {
        if let failure = epoch?.rounds.failure { try await resolve(failure) }
        if let logs, epoch?.checked != inbox.deliveries || epoch?.laneCount != inbox.lanes.count {
            try await stage.requireUnchanged(state: logs, backend)
        }
        if epoch?.laneCount != inbox.lanes.count, try await !load(inbox) { return false }
        epoch?.checked = inbox.deliveries
        guard let merge = epoch?.rounds.merge else { return false }
        if stop.isAtEnd, !stage.steps.isEmpty, epoch?.hasTargets == false {
            merge.setTargets(try await feed.ends(of: stage.upstreamPlaces, includingOpen: false))
            epoch?.hasTargets = true
        }
        if wantsEnds {
            let began = now
            // An open transaction holds up other partitions only if it could change their results.
            let includingOpen = merge.hasMeetingSources || stage.job.quietAfter != nil
            merge.setEnds(
                try await feed.ends(of: merge.watchedPlaces, includingOpen: includingOpen))
            epoch?.rounds.endsTime = began
            epoch?.vouched = inbox.deliveries
        }
        if now >= nextTrim { try await trim() }
        return true
    }

    nonisolated(nonsending) func didCommit(_ output: EventOutput, ends: [Place: Int64]) async throws
    {
        (uncommitted, loadsSinceCommit) = (nil, 0)
        guard let rounds = epoch?.rounds else { return }
        var counts = exchange(&rounds.context.effects.counts, with: JobBoard.Counts())
        counts.commits = 1
        stage.job.board.update(post, adding: counts) { post in
            if rounds.shares.isEmpty { return }
            post.partitions = rounds.shares.map { ($0.number, $0.turn > 0 ? $0.turn : nil) }
        }
        if !hasCommitted.value { hasCommitted.update { $0 = true } }
        for input in rounds.merge.inputs where stage.job.inputs[input.number].isOfStep {
            untrimmed[input.lane.place] = input.lane.position
        }
        // The job's own output has moved the ends of these inputs.
        let written = Set(output.parts.map(\.topic))
        if !written.isDisjoint(with: stage.upstreamInputs) { epoch?.hasTargets = false }
        if !written.isDisjoint(with: stage.ordinaryInputs) {
            rounds.merge.forgetEnds()
            epoch?.vouched = -1
        }
        guard let logs else { return }
        for part in output.parts where part.topic == logs.topic {
            guard let share = rounds.shares.first(where: { $0.number == part.partition }) else {
                continue
            }
            try await logs.didCommit(
                part.records, to: share.log, next: ends[Place(part.topic, share.number)])
        }
    }

    // MARK: Before a round

    /// Prepares a codec that was not prepared, which a handler cannot wait for. Throws any other failure.
    private nonisolated(nonsending) func resolve(_ failure: StepFailure) async throws {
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
        epoch?.rounds.failure = nil
    }

    /// Returns false if the instance has some of a partition number's inputs and not the others, or has
    /// lost a partition meanwhile.
    private nonisolated(nonsending) func load(_ inbox: Inbox) async throws -> Bool {
        let numbers = Set(inbox.lanes.map(\.place.partition)).sorted()
        if logs != nil,
            let lane = inbox.lanes.first(where: { $0.place.partition >= stage.partitions })
        {
            throw stage.isStaged || stage.mayGrow
                ? JobStage.Outdated() : stage.grownError(of: lane.place.topic)
        }
        // Another instance has the others, and would write the same partition of the state.
        if logs != nil, inbox.lanes.count != numbers.count * stage.job.inputs.count {
            let reason = "it has only some inputs of a partition; do other programs use its group?"
            publish(.waiting, reason)
            return false
        }
        publish(.restoring)
        let (loader, lanes) = (StageLoader(stage: stage, run: run), inbox.lanes.count)
        var loaded: [(number: Int, log: LogPartition)] = []
        for number in numbers {
            if let logs { loaded.append((number, try await logs.load(number))) }
        }
        let former = stage.isStep || loaded.isEmpty ? nil : try await loader.formerShape()
        epoch = nil
        let built = Unsent(inbox)
        let rounds = try await onThread { [loaded] runner in
            Unsent(try runner.makeRounds(loaded, built.value, loader, former))
        }.value
        let new = Set(rounds.shares.filter(\.isNew).map(\.number))
        guard try await loader.requireNothingLost(in: new, of: logs) else { return false }
        epoch = Epoch(rounds: rounds, inbox: inbox, laneCount: lanes)
        if !loaded.isEmpty { noteLoad() }
        stage.job.board.update(post) { $0.partitions = numbers.map { ($0, nil) } }
        publish(.running)
        return true
    }

    private func noteLoad() {
        defer { loadsSinceCommit += 1 }
        guard loadsSinceCommit >= Self.wastedLoadLimit else { return }
        run.warnings.warn(
            .rebalances,
            "the job \(stage.job.name) has loaded its state \(loadsSinceCommit) times without "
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

    /// A merge that waits keeps its ends. New ones could be ahead again each time that it has caught up.
    private var wantsEnds: Bool {
        guard let epoch else { return false }
        let (rounds, merge) = (epoch.rounds, epoch.rounds.merge)
        if merge.awaited != nil {
            return now > rounds.endsTime.adding(milliseconds: Self.longWaitMilliseconds)
        }
        return merge.needsEnds
            || (merge.waits && epoch.vouched != epoch.inbox.deliveries && merge.hasRecords)
            || wakeUpTime.map { $0 <= now && $0 > rounds.endsTime } == true
    }

    /// Deletes the parcels that the stage has committed. If that fails, they only take space.
    private nonisolated(nonsending) func trim() async throws {
        if untrimmed.isEmpty { return }
        nextTrim = now.adding(milliseconds: run.runtime.limits.trimMilliseconds)
        do {
            try await backend.trim(before: untrimmed)
        } catch let error as EventLogError {
            if error.kind == .unavailable { return }
            run.warnings.warn(
                .trimming,
                "the job \(stage.job.name) cannot trim its steps' topics, which grow: \(error)")
        }
        untrimmed = [:]
    }

    private func publish(_ phase: JobStatus.Phase, _ reason: String? = nil) {
        stage.job.board.update(post) { ($0.phase, $0.reason) = (phase, reason) }
        if let reason { run.warnings.warn(.waiting, "the job \(stage.job.name) waits: \(reason)") }
    }

    // MARK: A round

    private nonisolated(nonsending) func round() async throws -> EventOutput {
        guard let rounds = epoch?.rounds else { return EventOutput() }
        let handledBefore = rounds.context.effects.counts.handled
        let output = try await withTaskCancellationHandler {
            try await onThread { runner in
                try runner.epoch?.rounds.round { runner.isCancelled.load(ordering: .relaxed) }
            }
        } onCancel: {
            isCancelled.store(true, ordering: .relaxed)
        }
        uncommitted = output
        if stage.isStep, let output { run.noteOutputOfStep(output) }
        noteWait(
            for: rounds.merge.awaited,
            hasMoved: rounds.context.effects.counts.handled > handledBefore)
        return output ?? EventOutput()
    }

    private func noteWait(for awaited: String?, hasMoved: Bool) {
        let before = epoch?.waitingSince
        epoch?.waitingSince = awaited == nil ? nil : hasMoved ? now : before ?? now
        guard let before, now.milliseconds(since: before) >= Self.longWaitMilliseconds else {
            return
        }
        if let awaited, !hasMoved {
            publish(.waiting, "its next record may come from \(awaited)")
        } else {
            publish(.running)
        }
    }

    private nonisolated(nonsending) func onThread<Success: Sendable>(
        _ body: @escaping @Sendable (JobRunner) throws -> Success
    ) async throws -> Success {
        do {
            guard let thread else { return try body(self) }
            return try await withCheckedThrowingContinuation { caller in
                // This lane has one thread, at normal priority.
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
