internal import ApusHealth
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// Takes a broken cluster through its breakage and its recovery, and checks the promise.
///
/// The promise: with any one node broken, writes go on within 15 s, no committed record is lost, and the health
/// check tells the truth (`HealthOracle`). `BreakageTerms` has the exceptions.
struct BreakageJudgement {
    private let trial: BreakageTrial
    private let health: HealthOracle
    private let start: MonotonicTime

    private var cluster: WatchedCluster { trial.cluster }
    private var clients: BreakageClients { trial.clients }
    private var terms: BreakageTerms { trial.terms }
    private var now: MonotonicTime { cluster.scene.agenda.now }

    /// Milliseconds between two health checks.
    private static let surveyInterval: Int64 = 2000
    /// Milliseconds for which a cluster is watched once it should have settled fully, or mostly.
    private static let (shortWatch, longWatch): (Int64, Int64) = (3000, 20_000)

    /// Create it when the breakage begins.
    init(_ trial: BreakageTrial) {
        self.trial = trial
        health = HealthOracle(trial)
        start = trial.cluster.scene.agenda.now
    }

    /// Checks the cluster while the breakage lasts, repairs it, and waits until writes go on.
    func endure() throws(Violation) -> BreakageOutcome {
        if !terms.destroysRecords { clients.keepReading(to: trial.topic.end) }
        if terms.duration > 0 { try checkBrokenCluster() }
        var outcome = BreakageOutcome(tolerance: terms.tolerance)
        outcome.repair = now.milliseconds(since: start)
        trial.repair()
        cluster.avoided = []
        let limit = terms.writes == .mayStop ? WatchedCluster.patience : WatchedCluster.promise
        (clients.limit, clients.limitStart) = ({ _ in limit }, now)
        try clients.writeOnce()
        outcome.end = now.milliseconds(since: start)
        (outcome.waits, outcome.lostCount) = (clients.longestWaits, trial.lostCount)
        return outcome
    }

    private func checkBrokenCluster() throws(Violation) {
        // One broker has to be left to ask.
        let broken = (trial.stoppedNode.map { [$0.id] } ?? []) + trial.suspects
        cluster.avoided = Array(broken.prefix(2))
        clients.limit = { [writes = terms.writes] timings in
            let promise = WatchedCluster.promise
            return switch writes {
            case .mayStop: nil
            case .goOnAfterTimeout where timings.socket > promise: promise + timings.socket
            case .goOn, .goOnAfterTimeout: promise
            }
        }
        try watch(for: terms.duration)
        if terms.writes == .mayStop { return }
        try clients.drain()
        switch terms.settling {
        case .fully: try checkSettledFully()
        case .mostly: try checkSettledMostly()
        case .never: break
        }
    }

    /// Lets the producers write, and runs the health check now and then.
    private func watch(for duration: Int64) throws(Violation) {
        let end = now.adding(milliseconds: duration)
        clients.startWriting()
        while now < end {
            try cluster.scene.drive(until: min(now.adding(milliseconds: Self.surveyInterval), end))
            _ = try health.problems()
        }
    }

    private func checkSettledFully() throws(Violation) {
        // As the controller does every five minutes. It must not give the partition to a node that cannot lead it.
        _ = try cluster.call(
            cluster.anyBroker, ElectLeadersRequest.with { $0.topicPartitions = nil }, version: 2)
        clients.limit = { _ in Self.shortWatch }
        try watch(for: Self.shortWatch)
        try clients.drain()
        try cluster.until { () throws(Violation) in try wrongFinding() }
    }

    private func checkSettledMostly() throws(Violation) {
        let (before, begin) = (health.sufferingMilliseconds, now)
        try watch(for: Self.longWatch)
        let (suffered, watched) = (
            health.sufferingMilliseconds - before, now.milliseconds(since: begin)
        )
        try require(
            4 * suffered <= watched, "clients still suffer for \(suffered) ms of \(watched)")
        try clients.drain()
    }

    /// The health check must blame no other node than the suspects, and one of them if a replica is out of sync.
    private func wrongFinding() throws(Violation) -> String? {
        let blaming = try health.problems().filter { !$0.subject.isEmpty }
        if let other = blaming.first(where: { !trial.suspects.contains(where: $0.names) }) {
            return other.sentence
        }
        let isInSync = trial.topic.partition?.isr.count == cluster.brokers.count
        return blaming.isEmpty && !isInSync ? "a replica is out of sync, and no node is named" : nil
    }

    // MARK: After the repair

    func checkRecovery() throws(Violation) {
        let (topic, victim) = (trial.topic, trial.victim)
        try cluster.until(within: terms.clearing) { () throws(Violation) in
            try unexplainedProblem()
        }
        for broker in cluster.brokers where broker.isUp { try topic.requireRecords(on: broker) }
        // Whatever the victim has, the others must not lose anything by following it.
        if victim.isUp, trial.target.hasReplica { try topic.elect(victim) }
        try topic.write()
        for broker in cluster.brokers where broker.isUp {
            try topic.requireRecords(on: broker)
            try topic.requireCommittedRecords(on: broker)
        }
        try cluster.until { () throws(Violation) in try unexplainedProblem() }
        if terms.destroysRecords { cluster.scene.judge.take(.destroyedCopies) }
        try cluster.scene.requireLegalGaps(on: cluster.brokers.filter(\.isUp)) { _ in
            terms.destroysRecords
        }
    }

    /// The health check must name a victim that is down, and must not blame another node. With a victim that is up, it
    /// must find nothing wrong, and every disk must have every record.
    private func unexplainedProblem() throws(Violation) -> String? {
        let (problems, victim) = (try health.problems(), trial.victim)
        if victim.isUp {
            return problems.first { !health.isLostVote($0) }?.sentence
                ?? cluster.brokers.first(where: health.lacksCopy).map {
                    "the disk of node \($0.id) lacks acknowledged records"
                }
        }
        if let other = problems.first(where: { !$0.subject.isEmpty && !$0.names(victim.id) }) {
            return other.sentence
        }
        let isNamed = problems.contains { $0.names(victim.id) }
        return isNamed && victim.isDown ? nil : "node \(victim.id) is neither up nor reported down"
    }
}
