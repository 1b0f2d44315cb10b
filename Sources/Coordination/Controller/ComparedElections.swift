internal import ApusConnections
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// Runs the elections outside the in-sync and eligible sets. Each compares the replicas' logs first.
///
/// - One that nobody asked for waits until every replica has responded, however long that takes. It goes
///   on without those that are down only if a live one is certain to have all records (`LogComparison`).
/// - An unclean one, by command or by setting, waits `patience` for the live replicas. Then it takes
///   the best of those that responded.
///
/// Inputs: `check`, when the metadata has changed; unclean elections; responses of brokers; time.
/// Effects: decisions. The controller checks each against the current metadata, so a late one is harmless.
/// Used on the quorum's loop only.
final class ComparedElections {
    /// Between two surveys, in milliseconds.
    private static let surveyBackoff = Backoff(10...1000)
    /// How long an unclean election asks a live replica again, in milliseconds.
    private static let patience: Int64 = 10_000

    private weak var controller: ControllerDriver?
    private let survey: LogEndSurvey
    private let log: any LogSink
    /// Outlasts each leadership, because a request for an election needs its response in any case.
    private let scope: Scope
    /// Pending elections are being surveyed, or will be after a pause.
    private var isChecking = false
    private var needsAnotherCheck = false
    private var backoff = surveyBackoff
    /// The partitions in the last warning about absent replicas.
    private var reportedWaiting: [TopicPartition] = []

    init(controller: ControllerDriver, survey: LogEndSurvey, log: any LogSink) {
        self.controller = controller
        self.survey = survey
        self.log = log
        scope = Scope(on: survey.network.loops[0])
    }

    // MARK: Elections that nobody asked for

    func check() {
        needsAnotherCheck = isChecking
        if isChecking { return }
        isChecking = true
        decide {
            Decision($0.pendingElections)
        } then: { [self] result in
            guard let pending = try? result.get() else {
                return endCheck(retrying: controller?.isActive == true)
            }
            report(waiting: pending.waiting)
            let all = pending.ready + pending.partial
            if all.isEmpty { return endCheck(retrying: false) }
            survey.run(all) { [self] in electBest(after: $0, ready: pending.ready.map(\.id)) }
        }
    }

    /// - Parameter ready: the partitions whose replicas are all live.
    private func electBest(after comparisons: [LogComparison], ready: [TopicPartition]) {
        decide {
            $0.electBest(after: comparisons)
        } then: { [self] result in
            let elected = Set((try? result.get()) ?? [])
            let certain = Set(comparisons.filter { $0.withAllRecords != nil }.map(\.id))
            let (clean, unclean) = (elected.intersection(certain), elected.subtracting(certain))
            if !clean.isEmpty {
                log(
                    .info,
                    "a replica that has every acknowledged record on disk leads: "
                        + clean.sorted().firstFew)
            }
            if !unclean.isEmpty {
                log(
                    .warn,
                    "no replica was known to have all records, so the one with the best log leads: "
                        + unclean.sorted().firstFew)
            }
            let silent = comparisons.filter { !$0.isComplete }.map(\.id)
            // Once, just before the delay stops growing.
            var next = backoff
            _ = next.next()
            if !silent.isEmpty, next.isAtLimit, !backoff.isAtLimit {
                warn("a live replica does not report where its log ends", silent)
            }
            // Live replicas that have responded without certainty would say the same again.
            endCheck(retrying: !elected.isSuperset(of: ready + silent + certain))
        }
    }

    private func endCheck(retrying: Bool) {
        guard retrying else {
            (isChecking, backoff) = (false, Self.surveyBackoff)
            if needsAnotherCheck { check() }
            return
        }
        scope.schedule(after: backoff.next()) { [self] in
            isChecking = false
            check()
        }
    }

    private func report(waiting: [TopicPartition]) {
        if waiting == reportedWaiting { return }
        reportedWaiting = waiting
        if !waiting.isEmpty { warn("a replica that is down may have the most records", waiting) }
    }

    private func warn(_ reason: String, _ partitions: [TopicPartition]) {
        log(
            .warn,
            "partitions have no leader because \(reason): \(partitions.firstFew). To go on without "
                + "it, see apus partition elect --unclean")
    }

    // MARK: Unclean elections

    /// For `unclean.leader.election.enable`.
    func electUncleanly(_ candidates: [LeaderlessPartition]) {
        compareLive {
            $0.comparisons(of: candidates)
        } then: { [self] result in
            guard let compared = try? result.get(), !compared.isEmpty else { return }
            let surveyed = compared.map(\.partition)
            decide {
                $0.electUncleanly(surveyed, after: compared)
            } then: { [log] result in
                guard let elected = try? result.get(), !elected.isEmpty else { return }
                log(
                    .warn,
                    "\(elected.count) partitions are led by replicas that were out of sync, as "
                        + "unclean.leader.election.enable says: records may be lost: "
                        + elected.firstFew)
            }
        }
    }

    /// Names the best live replica for each partition for which the request names none.
    func nameLeaders(
        in request: ElectLeadersRequest,
        _ done: @escaping (Result<ElectLeadersRequest, Refusal>) -> Void
    ) {
        compareLive {
            $0.comparisons(for: request)
        } then: { result in
            done(
                result.map { comparisons in
                    if comparisons.isEmpty { return request }
                    var (named, leaders) = (request, request.namedLeaders ?? [:])
                    for comparison in comparisons { leaders[comparison.id] = comparison.best }
                    named.namedLeaders = leaders
                    return named
                })
        }
    }

    private func compareLive(
        _ find: @escaping @Sendable (ControllerMachine) -> [LogComparison],
        then done: @escaping (Result<[LogComparison], Refusal>) -> Void
    ) {
        decide {
            Decision(find($0))
        } then: { [self] result in
            guard case .success(let all) = result else { return done(result) }
            // An only live replica has nothing to be compared with.
            let alone = all.filter { $0.brokers.count == 1 }
            let deadline = scope.loop.now.adding(milliseconds: Self.patience)
            complete(all.filter { $0.brokers.count > 1 }, by: deadline) {
                done(.success(alone + $0))
            }
        }
    }

    private func complete(
        _ comparisons: [LogComparison], by deadline: MonotonicTime,
        backoff: Backoff = surveyBackoff, _ done: @escaping ([LogComparison]) -> Void
    ) {
        survey.run(comparisons) { [self] comparisons in
            var backoff = backoff
            let next = scope.loop.now.adding(milliseconds: backoff.next())
            if next >= deadline || comparisons.allSatisfy(\.isComplete) { return done(comparisons) }
            scope.schedule(at: next) { [self] in
                complete(comparisons, by: deadline, backoff: backoff, done)
            }
        }
    }

    /// Submits a decision, and goes on with its result on the loop.
    private func decide<Response: Sendable>(
        _ decide: @escaping @Sendable (ControllerMachine) -> Decision<Response>,
        then next: @escaping (Result<Response, Refusal>) -> Void
    ) {
        controller?.submit(
            { machine, _ in decide(machine) },
            answer: scope.callback(next))
    }
}
