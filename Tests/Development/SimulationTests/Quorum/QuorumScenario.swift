import ApusCoordination
import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol

@testable import ApusSimulation

/// Replays a scenario written as text: commands begin with `>`, and what they bring about stands
/// below them, as `#` comments stand where they like.
///
/// | command | effect |
/// |---|---|
/// | `quorum V O` | starts V voters and O observers |
/// | `run MS` | lets time pass |
/// | `until leader` | lets time pass until somebody may decide, 12 s at most |
/// | `propose N` | the controller decides N times |
/// | `kill ID`, `power-off ID`, `lose-disk ID`, `start ID` | one process or machine |
/// | `cut A B`, `heal` | no message goes from A to B; everything works again |
/// | `cut-at-append A B` | as `cut` in both directions, when a leader next appends |
/// | `add ID`, `remove ID` | asks the leader to change the voters |
/// | `snapshot ID` | takes a snapshot and drops the log before it |
/// | `show` | prints every node |
final class QuorumScenario {
    private var cluster = QuorumCluster(seed: 1, voters: 1)
    private var start: MonotonicTime
    private var lines: [String] = []

    private init() { start = cluster.now }

    /// The scenario with what the commands bring about now.
    static func replay(_ text: String) -> String {
        let scenario = QuorumScenario()
        for line in text.split(separator: "\n", omittingEmptySubsequences: false) {
            if line.hasPrefix(">") {
                scenario.lines.append(String(line))
                scenario.perform(line.dropFirst().split(separator: " ").map(String.init))
            } else if line.hasPrefix("#") || line.isEmpty {
                scenario.lines.append(String(line))
            }
        }
        if let violation = scenario.cluster.rules.violation {
            scenario.lines.append("broken: \(violation)")
        }
        while scenario.lines.last?.isEmpty == true { scenario.lines.removeLast() }
        return scenario.lines.joined(separator: "\n") + "\n"
    }

    private func note(_ line: String) {
        let time = cluster.now.milliseconds(since: start)
        lines.append("  \(time) ms: \(line)")
    }

    private func perform(_ words: [String]) {
        let numbers = words.dropFirst().compactMap { Int($0) }
        let id = BrokerID(Int32(numbers.first ?? 0))
        switch words.first {
        case "quorum":
            cluster = QuorumCluster(seed: 1, voters: numbers[0], observers: numbers[1])
            start = cluster.now
            cluster.trace = { [unowned self] in note($0) }
            cluster.startAll()
        case "run": cluster.run(milliseconds: numbers[0])
        case "until": cluster.run(milliseconds: 12_000) { $0.active != nil }
        case "propose": for _ in 0..<numbers[0] { cluster.propose() }
        case "kill": cluster.crash(id, losingPower: false)
        case "power-off": cluster.crash(id, losingPower: true)
        case "lose-disk": cluster.loseDisk(of: id)
        case "start": cluster.start(id)
        case "cut": cluster.network.cuts.insert(.init(from: id, to: BrokerID(Int32(numbers[1]))))
        case "cut-at-append":
            let other = BrokerID(Int32(numbers[1]))
            var isDue = true
            cluster.tampering.effect = { [unowned cluster] effect, _ in
                if isDue, case .append = effect {
                    isDue = false
                    cluster.network.cuts = [.init(from: id, to: other), .init(from: other, to: id)]
                }
                return [.perform(effect)]
            }
        case "heal": cluster.network.heal()
        case "add":
            guard let replica = cluster.nodes[id]?.replica else { return }
            ask(.addVoter(.init(voter: replica, endpoints: QuorumCluster.endpoints(of: id))))
        case "remove":
            guard let voter = cluster.active?.machine?.voters[id] else { return }
            ask(.removeVoter(voter.replica))
        case "snapshot": cluster.takeSnapshot(on: id, trimming: true)
        case "show": for id in cluster.ids { show(id) }
        default: lines.append("  unknown command")
        }
    }

    private func ask(_ request: QuorumRequest) {
        guard let leader = cluster.active?.id else { return lines.append("  no leader") }
        let ticket = cluster.ask(request, of: leader)
        cluster.run(milliseconds: 5000) { $0.outcomes[ticket] != nil }
        note("answered \(cluster.outcomes[ticket]?.name ?? "nothing")")
    }

    private func show(_ id: BrokerID) {
        guard let node = cluster.nodes[id], let machine = node.machine else {
            return lines.append("  \(id): down")
        }
        let voters = machine.voters.voters.map { "\($0.id)" }.joined(separator: " ")
        lines.append(
            "  \(id): \(machine.role.name), epoch \(machine.epoch), log \(node.disk.start.endOffset) "
                + "to \(node.disk.end), committed \(machine.highWatermark ?? Offset.none), voters \(voters)"
        )
    }
}
