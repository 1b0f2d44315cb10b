internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// Milliseconds; nil for never.
package struct ControllerIntervals: Sendable {
    /// How long a broker is taken for alive after a heartbeat.
    package let session: Int64
    /// Between two looks at partitions that their first replica does not lead.
    package let rebalance: Int64?
    /// Between two records that say nothing.
    let noOp: Int64?

    package init(session: Int64, rebalance: Int64?, noOp: Int64?) {
        self.session = session
        self.rebalance = rebalance
        self.noOp = noOp
    }
}

/// What the active controller does without being asked:
/// - Partitions go back to their first replicas, every so often (`auto.leader.rebalance.enable`).
/// - Partitions that have lost all replicas in sync get another leader, where their topics accept the loss of records
///   (`unclean.leader.election.enable`). That waits for as long as a broker's session: one that is back by then saves them.
/// - Partitions without an in-sync or eligible replica get the one with the best log (`ComparedElections`).
/// - Internal topics get more replicas when there are more brokers.
/// - Records without content are written, where the operator wants them (`metadata.max.idle.interval.ms`).
/// - The metadata gets the `min.insync.replicas` that eligible leader replicas need.
///
/// Inputs: `start` and `stop`, as the controller becomes active and ceases to be; `look`, when records call for it; time.
/// Effects: decisions. One that comes too late is refused by the controller.
///
/// `@unchecked Sendable`: what changes is touched on `loop` only.
final class ClusterUpkeep: @unchecked Sendable {
    /// Partitions that change their leader in one look.
    private static let rebalanceLimit = 1000

    weak var controller: ControllerDriver?
    /// Set before the controller starts; nil on a node that can have no peers.
    var elections: ComparedElections?
    private let loop: any EventLoop
    private let log: any LogSink
    private let intervals: ControllerIntervals
    private var rebalanceTimer: TimerToken?
    private var noOpTimer: TimerToken?
    private var willLook = false

    init(loop: any EventLoop, log: any LogSink, _ intervals: ControllerIntervals) {
        self.loop = loop
        self.log = log
        self.intervals = intervals
    }

    func start() {
        scheduleRebalance()
        scheduleNoOp()
        look()
    }

    func stop() {
        if let rebalanceTimer { loop.cancel(rebalanceTimer) }
        rebalanceTimer = nil
        if let noOpTimer { loop.cancel(noOpTimer) }
        noOpTimer = nil
    }

    /// Something may be to be done: soon, but not within the decision that is under way.
    func look() {
        if willLook { return }
        willLook = true
        loop.execute { [weak self] in
            self?.willLook = false
            self?.controller?.submit(
                { machine, _ in machine.recordMinimumInSync() }, answer: { _ in })
            self?.growInternalTopics()
            self?.awaitUncleanElection()
            self?.elections?.check()
        }
    }

    /// Names the leaders of an unclean election, and passes any other request on as it is. Calls `done`
    /// once, on any thread.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func prepare<Request: ControllerRequest>(
        _ request: Request, _ done: @escaping @Sendable (Result<Request, Refusal>) -> Void
    ) {
        guard let election = request as? ElectLeadersRequest, election.isUnclean, let elections
        else { return done(.success(request)) }
        elections.nameLeaders(in: election) { done($0.map { $0 as? Request ?? request }) }
    }

    /// A broker alone leads all it has.
    private func scheduleRebalance() {
        guard let interval = intervals.rebalance else { return }
        let time = loop.now.adding(milliseconds: interval)
        rebalanceTimer = loop.schedule(at: time) { [weak self] in
            self?.controller?.submit(
                { machine, _ -> Decision<ElectLeadersResponse> in
                    var request = ElectLeadersRequest()
                    request.topicPartitions = nil
                    return machine.image.brokers.count < 2
                        ? Decision(ElectLeadersResponse())
                        : machine.electLeaders(request, limit: Self.rebalanceLimit)
                }, answer: { _ in })
            self?.scheduleRebalance()
        }
    }

    private func scheduleNoOp() {
        guard let interval = intervals.noOp else { return }
        let time = loop.now.adding(milliseconds: interval)
        noOpTimer = loop.schedule(at: time) { [weak self] in
            self?.controller?.submit(
                { _, _ in Decision((), records: [.noOp(NoOpRecord())]) }, answer: { _ in })
            self?.scheduleNoOp()
        }
    }

    private func growInternalTopics() {
        controller?.submit(
            { machine, _ in machine.growInternalTopics() },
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
            answer: { [weak self] result in
                guard let self, let found = try? result.get(), !found.isEmpty else { return }
                loop.execute { [self] in
                    _ = loop.schedule(at: loop.now.adding(milliseconds: intervals.session)) {
                        [weak self] in
                        self?.elections?.electUncleanly(found)
                    }
                }
            })
    }
}
