internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// Milliseconds; nil for never.
package struct ControllerIntervals: Sendable {
    /// How long a broker is taken for alive after a heartbeat.
    package let session: Int64
    /// How long a broker may be silent before it leaves the in-sync sets (`BrokerSilences`).
    let silence: Int64?
    /// Between two checks for partitions that their first replica does not lead.
    package let rebalance: Int64?
    /// Between two records that say nothing.
    let noOp: Int64?

    package init(session: Int64, silence: Int64?, rebalance: Int64?, noOp: Int64?) {
        self.session = session
        self.silence = silence
        self.rebalance = rebalance
        self.noOp = noOp
    }
}

/// What the active controller does without being asked:
/// - Partitions go back to their first replicas, every so often (`auto.leader.rebalance.enable`).
/// - Partitions that have lost all replicas in sync get another leader, where their topics accept the loss of records
///   (`unclean.leader.election.enable`). That waits for as long as a broker's session: one that is back by then saves them.
/// - Partitions without an in-sync or eligible replica get the one with the best log (`ComparedElections`).
/// - Topics get more replicas when there are more brokers, and a minimum once they have three in sync.
/// - Internal topics become as durable as the synced topics that depend on them.
/// - Replicas move to even out the brokers, where the operator wants that (`BalanceDriver`).
/// - Records without content are written, where the operator wants them (`metadata.max.idle.interval.ms`).
/// - The metadata gets the `min.insync.replicas` that eligible leader replicas need.
///
/// One value serves one leadership, on the quorum's loop. Inputs: `start`; `scheduleCheck`, when records call for it;
/// time. Effects: decisions.
final class ClusterUpkeep {
    /// nil on a node that can have no peers.
    let balancer: BalanceDriver?

    private weak var controller: ControllerDriver?
    private let leadership: Scope
    /// nil on a node that can have no peers.
    private let elections: ComparedElections?
    private let log: any LogSink
    private let intervals: ControllerIntervals
    private var isCheckScheduled = false

    init(
        for controller: ControllerDriver, in leadership: Scope, elections: ComparedElections?,
        balancer: BalanceDriver?, log: any LogSink, _ intervals: ControllerIntervals
    ) {
        self.balancer = balancer
        self.controller = controller
        self.leadership = leadership
        self.elections = elections
        self.log = log
        self.intervals = intervals
    }

    func start() {
        submit(every: intervals.rebalance) {
            $0.electPreferredLeaders(mayHandOver: $1.mayHandOver)
        }
        submit(every: intervals.noOp) { _, _ in Decision((), records: [.noOp(NoOpRecord())]) }
        scheduleCheck()
    }

    /// Checks for work after the decision that is under way.
    func scheduleCheck() {
        if exchange(&isCheckScheduled, with: true) { return }
        let check = leadership.signal { [self] in
            isCheckScheduled = false
            controller?.submit({ machine, _ in machine.recordMinimumInSync() }, answer: { _ in })
            growTopics()
            controller?.updateDurability()
            awaitUncleanElection()
            elections?.check()
            balancer?.wake()
        }
        check()
    }

    private func submit<Response: Sendable>(
        every interval: Int64?,
        _ decide: @escaping @Sendable (ControllerMachine, DecisionContext) -> Decision<Response>
    ) {
        guard let interval else { return }
        leadership.schedule(after: interval) { [self] in
            controller?.submit(isPlanned: true, decide, answer: { _ in })
            submit(every: interval, decide)
        }
    }

    private func growTopics() {
        controller?.submit(
            { machine, _ in machine.growTopics() },
            answer: { [log] result in
                for topic in (try? result.get()) ?? [] {
                    log(
                        .info,
                        "adding replicas to topic \(topic) because more brokers are available")
                }
            })
    }

    private func awaitUncleanElection() {
        controller?.submit(
            { machine, _ in Decision(machine.partitionsForUncleanElection) },
            answer: leadership.callback { [self] result in
                guard let found = try? result.get(), !found.isEmpty else { return }
                leadership.schedule(after: intervals.session) { [elections] in
                    elections?.electUncleanly(found)
                }
            })
    }
}
