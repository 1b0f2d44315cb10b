internal import ApusAdministration
internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives

/// `apus broker decommission`: takes a broker out of the cluster, step by step.
///
/// It keeps no state. Each step looks at the cluster first, so a second run goes on where the first one ended.
///
/// The broker is unregistered only once it is fenced and has no replicas.
struct BrokerDecommission: ClusterCommand {
    static let help = """
        usage: apus broker decommission ID

        Removes a broker, running or gone: cordons it, moves its replicas to the other
        brokers, hands its vote to a controller that has none, and unregisters it once
        you have stopped it. Shows progress and the time left. If you interrupt the
        command, the moves go on; run it again to finish.

          $ apus broker decommission 3

        """

    static let options: [Option] = []

    private static let cordon = "cordoned.log.dirs"
    private static let pollMilliseconds: Int64 = 500
    /// Between two lines of progress.
    private static let reportMilliseconds: Int64 = 5000

    private let broker: BrokerID

    init(_ options: Options) throws(UsageError) { broker = try options.node() }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        // First, so that nothing has changed if the replicas do not fit elsewhere.
        var drain = Drain(of: broker)
        try await drain.refresh(session)
        let isRegistered = try await registration(session) != nil
        let isVoter = try await votes(session)
        guard !drain.held.isEmpty || isRegistered || isVoter else {
            report("done", "broker \(broker) is not part of the cluster", session)
            return .success
        }
        if isVoter { _ = try await successor(session) }
        if isRegistered {
            try await session.admin.alter(.broker(broker), [.set(name: Self.cordon, value: "*")])
            report("cordoned", "broker \(broker) gets no new replicas", session)
        }
        guard try await finish(&drain, session) else { return interrupted(session) }
        report("drained", "broker \(broker) has no replicas left", session)
        try await handOverVote(session)
        guard try await waitForStop(session) else { return interrupted(session) }
        // With `controller.quorum.auto.join.enable` it has taken a vote again while it ran.
        try await handOverVote(session)
        // The wait may have been long. Somebody may have lifted the cordon and given it a replica.
        guard try await finish(&drain, session) else { return interrupted(session) }
        if try await registration(session) != nil {
            // Else a new broker with this id would get no replicas. Only a registered one's settings can change.
            try await session.admin.alter(.broker(broker), [.reset(name: Self.cordon)])
            try await session.admin.unregister(broker)
        }
        report("done", "broker \(broker) is decommissioned", session)
        return .success
    }

    private func registration(_ session: ClusterSession) async throws -> BrokerDescription? {
        try await session.admin.brokers().first { $0.id == broker }
    }

    private func votes(_ session: ClusterSession) async throws -> Bool {
        try await session.admin.quorum().voters.contains { $0.id == broker }
    }

    /// Adds the successor first, so that the quorum is never smaller than it will be.
    private func handOverVote(_ session: ClusterSession) async throws {
        guard try await votes(session) else { return }
        if let successor = try await successor(session) {
            try await session.admin.addVoter(successor)
            report("voteAdded", "node \(successor.id) is now a voter", session)
        }
        try await session.admin.removeVoter(broker)
        report("voteRemoved", "node \(broker) is no longer a voter", session)
    }

    /// The controller that gets the broker's vote; nil if the quorum can do without. Throws if the vote cannot go.
    private func successor(_ session: ClusterSession) async throws -> ControllerAddress? {
        let quorum = try await session.admin.quorum()
        let voters = quorum.voters
        if voters.count > 1, voters.contains(where: { $0.id == broker && $0.directoryID == .zero })
        {
            throw ClientError.invalid(
                "node \(broker) votes in a static quorum, whose voters cannot be removed; run "
                    + "apus feature upgrade kraft.version=1 first")
        }
        // An even number of voters survives no more failures than one voter less.
        if voters.count.isMultiple(of: 2) { return nil }
        let brokers = try await session.admin.brokers()
        for controller in await session.admin.observingControllers(of: quorum) {
            guard let other = brokers.first(where: { $0.id == controller.id }) else {
                return controller
            }
            if other.isFenced { continue }
            // A cordoned broker may be waiting for its own stop.
            let settings = try await session.admin.settings(of: .broker(other.id))
            if !settings.contains(where: { $0.name == Self.cordon && $0.value == "*" }) {
                return controller
            }
        }
        if voters.count > 3 { return nil }
        throw ClientError.invalid(
            voters.count == 1
                ? "node \(broker) is the only voter; add another one first with apus quorum add"
                : "node \(broker) is one of three voters, and no controller was found to take its "
                    + "vote; add one with apus quorum add, or run apus quorum remove \(broker) to "
                    + "accept a quorum that stops if either other voter fails")
    }

    /// Returns false if it was interrupted.
    private func finish(_ drain: inout Drain, _ session: ClusterSession) async throws -> Bool {
        var estimate = CopyEstimate()
        var lastReport: MonotonicTime?
        repeat {
            try await drain.refresh(session)
            if drain.held.isEmpty { return true }
            try await drain.start(session)
            let now = session.cluster.clock.monotonic()
            let millisecondsLeft = estimate.milliseconds(for: drain.bytesLeft, at: now)
            if lastReport.map({ now.milliseconds(since: $0) >= Self.reportMilliseconds }) ?? true {
                lastReport = now
                report(drain, drain.absentTargets.isEmpty ? millisecondsLeft : nil, session)
                for target in drain.absentTargets {
                    session.note(
                        "moves are waiting for broker \(target), which is down; start it, or run "
                            + "apus partition reassign --cancel --execute to have others chosen")
                }
            }
        } while await pause(session)
        return false
    }

    private func waitForStop(_ session: ClusterSession) async throws -> Bool {
        var hasAsked = false
        while try await registration(session)?.isFenced == false {
            if !exchange(&hasAsked, with: true) {
                report("waitingForStop", "stop broker \(broker) now; waiting for that", session)
            }
            guard await pause(session) else { return false }
        }
        return true
    }

    /// Returns false if the command was interrupted. `--timeout` starts again, as moves may take hours.
    private func pause(_ session: ClusterSession) async -> Bool {
        await session.cluster.pause(milliseconds: Self.pollMilliseconds)
        session.restartTimeout()
        return !session.shell.stop.isMade
    }

    private func interrupted(_ session: ClusterSession) -> ExitCode {
        session.note(
            "interrupted; broker \(broker) stays cordoned, and the same command finishes the job")
        return .failed
    }

    // MARK: Output

    private func report(_ drain: Drain, _ millisecondsLeft: Int64?, _ session: ClusterSession) {
        let time = millisecondsLeft.map { ", about \(TimeSpan.text(milliseconds: $0 + 1000))" }
        report(
            "draining",
            "\(drain.held.count.counted("partition")) and "
                + "\(Cell.bytes(drain.bytesLeft).shown(isHuman: true)) left to move\(time ?? "")",
            session
        ) {
            $0.add("partitions", Int64(drain.held.count))
            $0.add("bytesLeft", drain.bytesLeft)
            $0.add("millisecondsLeft", millisecondsLeft)
        }
    }

    private func report(
        _ step: String, _ sentence: String, _ session: ClusterSession,
        _ more: (inout JSONObject) -> Void = { _ in }
    ) {
        if session.usesJSON {
            var object = JSONObject(session.output)
            object.add("broker", Int64(broker.rawValue))
            object.add("step", step)
            more(&object)
            object.end()
        } else {
            session.output.write(line: sentence)
        }
        session.output.flush()
    }
}
