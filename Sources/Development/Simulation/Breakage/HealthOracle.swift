internal import ApusHealth
internal import ApusPrimitives

/// The second oracle: the health check names a node exactly when clients suffer or a copy is missing.
///
/// It finds *harm* without asking a server. Clients suffer if a write, or a reading from the start, takes a second. A copy
/// is missing if a node is down, or its disk lacks a record that was acknowledged 2 s ago.
///
/// - Once harm has lasted for `noticing`, each health check names a node that is to blame, up to `catchingUp`
///   before its end. `BreakageTerms.naming` may demand more or less.
/// - A node that is to blame may be named until `BreakageTerms.clearing` after the last harm. With `mayBeNamed`, the
///   fault itself counts as harm for this rule.
/// - No other node is named for longer than `confusion`.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class HealthOracle: @unchecked Sendable {
    /// Nodes of which the health check may name any, and their latest stretch of harm.
    private struct Party {
        let nodes: [Int]
        var harm: (what: String, start: MonotonicTime, end: MonotonicTime)?
        /// The first check during that stretch that should have named one of them.
        var miss: (time: MonotonicTime, problems: [String])?

        mutating func note(_ what: String, from start: MonotonicTime, to end: MonotonicTime) {
            let earlier = harm.flatMap {
                start.milliseconds(since: $0.end) <= HealthOracle.longestBreak ? $0.start : nil
            }
            harm = (what, min(start, earlier ?? start), end)
        }
    }

    /// For how long clients have suffered in all.
    private(set) var sufferingMilliseconds: Int64 = 0
    private let trial: BreakageTrial
    private let start: MonotonicTime
    private var suspects: Party
    private var stopped: Party
    private var lastSuffering = MonotonicTime(nanoseconds: 0)
    /// Since when each node has been named without a reason.
    private var wronglyNamed: [Int: MonotonicTime] = [:]

    // All in milliseconds.
    private static let (clientInterval, interval): (Int64, Int64) = (100, 1000)
    private static let (longestWait, longestLag): (Int64, Int64) = (1000, 2000)
    /// Harm that pauses no longer than this goes on.
    private static let longestBreak: Int64 = 2000
    private static let noticing = WatchedCluster.promise
    /// A node whose trouble is over needs a moment to catch up, and is not named meanwhile.
    private static let catchingUp: Int64 = 2000
    /// While a link goes down or a controller is elected, it may be unclear which node is at fault.
    private static let confusion: Int64 = 10_000

    private var cluster: WatchedCluster { trial.cluster }
    private var now: MonotonicTime { cluster.scene.agenda.now }

    init(_ trial: BreakageTrial) {
        self.trial = trial
        start = trial.cluster.scene.agenda.now
        suspects = Party(nodes: trial.suspects)
        stopped = Party(nodes: trial.stoppedNode.map { [$0.id] } ?? [])
        watchClients()
        watchDisks()
        if !cluster.brokers.contains(where: { $0 === trial.victim }) { watchReturn(wasUp: true) }
    }

    // MARK: Harm

    func lacksCopy(_ broker: SimulatedNode) -> Bool {
        // What was acknowledged before the breakage has had its time.
        let before = max(now.adding(milliseconds: -Self.longestLag), start)
        return !trial.topic.offsets(missingOn: broker, acknowledgedBefore: before).isEmpty
    }

    private func watchClients() {
        if let since = trial.clients.waitingSince,
            now.milliseconds(since: since) >= Self.longestWait
        {
            suspects.note("clients have suffered", from: since, to: now)
            sufferingMilliseconds += now.milliseconds(since: max(since, lastSuffering))
            lastSuffering = now
        }
        cluster.scene.agenda.after(milliseconds: Self.clientInterval) { [weak self] in
            self?.watchClients()
        }
    }

    private func watchDisks() {
        if trial.terms.naming == .always, trial.repairTime == nil {
            suspects.note("the fault has lasted", from: now, to: now)
        }
        for node in cluster.nodes {
            let isBroker = cluster.brokers.contains { $0 === node }
            guard !node.isUp || isBroker && lacksCopy(node) else { continue }
            let what = "the copy of node \(node.id) has been missing"
            if node === trial.stoppedNode {
                stopped.note(what, from: now, to: now)
            } else {
                suspects.note(what, from: now, to: now)
            }
        }
        cluster.scene.agenda.after(milliseconds: Self.interval) { [weak self] in
            self?.watchDisks()
        }
    }

    /// A dedicated controller is whole as soon as it is back, and no in-sync set remembers its absence.
    private func watchReturn(wasUp: Bool) {
        let isUp = trial.victim.isUp
        if isUp, !wasUp { suspects.harm?.start = now }
        cluster.scene.agenda.after(milliseconds: Self.clientInterval) { [weak self] in
            self?.watchReturn(wasUp: isUp)
        }
    }

    // MARK: The health check

    /// Runs the health check, judges what it finds, and returns its problems.
    func problems() throws(Violation) -> [Finding] {
        let asked = now
        let problems = try cluster.problems()
        try require(
            !trial.terms.isHarmless || problems.isEmpty,
            "a false alarm: \(problems.map(\.sentence))")
        if trial.terms.naming != .optional {
            try requireNamed(&suspects, in: problems, asked: asked)
        }
        try requireNamed(&stopped, in: problems, asked: asked)
        let blames = problems.filter { !isLostVote($0) && !isOfWitness($0) }
        for node in cluster.nodes.map(\.id) {
            guard let finding = blames.first(where: { $0.names(node) }),
                !mayName(node, at: asked)
            else {
                wronglyNamed[node] = nil
                continue
            }
            let since = wronglyNamed[node] ?? now
            wronglyNamed[node] = since
            try require(
                now.milliseconds(since: since) <= Self.confusion,
                "node \(node) does no harm, and is named for \(Self.confusion) ms: \(finding.sentence)"
            )
        }
        return problems
    }

    /// A voter that has forgotten its votes gets them back from the operator only.
    func isLostVote(_ finding: Finding) -> Bool {
        finding.label == "no vote" && finding.names(trial.victim.id)
    }

    private func isOfWitness(_ finding: Finding) -> Bool {
        trial.terms.mayNameWitness && !finding.names(trial.victim.id)
            && finding.sentence.contains("cannot reach broker \(trial.victim.id);")
    }

    private func requireNamed(
        _ party: inout Party, in problems: [Finding], asked: MonotonicTime
    ) throws(Violation) {
        let nodes = party.nodes
        // Without a quorum, nobody knows which of the dedicated controllers are missing.
        let hasBroker = cluster.brokers.contains { nodes.contains($0.id) }
        let isNamed = problems.contains {
            nodes.contains(where: $0.names) || !hasBroker && $0.label == "no controller"
        }
        guard let harm = party.harm else { return }
        if party.miss?.time ?? now < harm.start { party.miss = nil }
        if party.miss == nil, !isNamed, asked.milliseconds(since: harm.start) >= Self.noticing {
            party.miss = (now, problems.map(\.sentence))
        }
        guard let miss = party.miss else { return }
        try require(
            harm.end.milliseconds(since: miss.time) <= Self.catchingUp,
            "\(harm.what) for \(miss.time.milliseconds(since: harm.start)) ms, and the health check names "
                + "none of \(nodes): \(miss.problems)")
    }

    private func mayName(_ node: Int, at time: MonotonicTime) -> Bool {
        guard let party = [suspects, stopped].first(where: { $0.nodes.contains(node) }) else {
            return false
        }
        let fault = trial.terms.mayBeNamed ? trial.repairTime ?? time : nil
        return [party.harm?.end, fault].contains {
            $0.map { time.milliseconds(since: $0) <= trial.terms.clearing } ?? false
        }
    }
}

extension Finding {
    func names(_ node: Int) -> Bool {
        subject == "Broker \(node)" || subject == "Controller \(node)"
    }
}
