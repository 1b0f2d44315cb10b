internal import ApusClient
package import ApusPrimitives

/// Takes a broker out of the cluster, step by step.
///
/// It keeps no state. Each step looks at the cluster first, so a second run goes on where the first one ended.
///
/// The broker is unregistered only once it is fenced and has no replicas.
package struct Decommission {
    package enum Step {
        case cordoned
        /// Comes twice a second.
        case draining(Drain)
        case drained
        case voteAdded(BrokerID)
        case voteRemoved
    }

    package enum Ending { case notInCluster, interrupted, done }

    private static let cordon = "cordoned.log.dirs"
    private static let pollMilliseconds: Int64 = 500

    private let broker: BrokerID
    private let session: any AdminSession
    private let isInterrupted: () -> Bool
    private let report: (Step) -> Void

    package init(
        of broker: BrokerID, in session: any AdminSession, isInterrupted: @escaping () -> Bool,
        report: @escaping (Step) -> Void
    ) {
        self.broker = broker
        self.session = session
        self.isInterrupted = isInterrupted
        self.report = report
    }

    /// - Parameter askToStop: is called if the broker still runs when it has neither replicas nor a vote.
    package func run(askToStop: () async throws -> Void) async throws -> Ending {
        // First, so that nothing has changed if the replicas do not fit elsewhere.
        var drain = Drain(of: broker)
        try await drain.refresh(session)
        let isRegistered = try await registration() != nil
        let isVoter = try await votes()
        guard !drain.held.isEmpty || isRegistered || isVoter else { return .notInCluster }
        if isVoter { _ = try await successor() }
        if isRegistered {
            try await session.admin.alter(.broker(broker), [.set(name: Self.cordon, value: "*")])
            report(.cordoned)
        }
        guard try await finish(&drain) else { return .interrupted }
        report(.drained)
        try await handOverVote()
        guard try await waitForStop(askToStop) else { return .interrupted }
        // With `controller.quorum.auto.join.enable` it has taken a vote again while it ran.
        try await handOverVote()
        // The wait may have been long. Somebody may have lifted the cordon and given it a replica.
        guard try await finish(&drain) else { return .interrupted }
        if try await registration() != nil {
            // Else a new broker with this id would get no replicas. Only a registered one's settings can change.
            try await session.admin.alter(.broker(broker), [.reset(name: Self.cordon)])
            try await session.admin.unregister(broker)
        }
        return .done
    }

    private func registration() async throws -> BrokerDescription? {
        try await session.admin.brokers().first { $0.id == broker }
    }

    private func votes() async throws -> Bool {
        try await session.admin.quorum().voters.contains { $0.id == broker }
    }

    /// Adds the successor first, so that the quorum is never smaller than it will be.
    private func handOverVote() async throws {
        guard try await votes() else { return }
        if let successor = try await successor() {
            try await session.admin.addVoter(successor)
            report(.voteAdded(successor.id))
        }
        try await session.admin.removeVoter(broker)
        report(.voteRemoved)
    }

    /// The controller that gets the broker's vote; nil if the quorum can do without. Throws if the vote cannot go.
    private func successor() async throws -> ControllerAddress? {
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
    private func finish(_ drain: inout Drain) async throws -> Bool {
        repeat {
            try await drain.refresh(session)
            if drain.held.isEmpty { return true }
            try await drain.start(session)
            report(.draining(drain))
        } while await pause()
        return false
    }

    private func waitForStop(_ askToStop: () async throws -> Void) async throws -> Bool {
        var hasAsked = false
        while try await registration()?.isFenced == false {
            if !exchange(&hasAsked, with: true) { try await askToStop() }
            guard await pause() else { return false }
        }
        return true
    }

    /// Returns false if it was interrupted. The time limit starts again, as moves may take hours.
    private func pause() async -> Bool {
        await session.cluster.pause(milliseconds: Self.pollMilliseconds)
        session.restartTimeout()
        return !isInterrupted()
    }
}
