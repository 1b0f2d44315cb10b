internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// One member's share session with one node, on a connection of its own. It has one request under way at a time.
///
/// States: *idle* until the member has an assignment; *working*; *leaving*, when its next request closes the session;
/// *dead*. While it works it may reopen the session, drop the connection, or move to a second connection while the
/// first is still open.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class ShareSession: LinkOwner, @unchecked Sendable {
    private enum Phase { case idle, working, leaving, dead }
    /// By partition.
    typealias Acknowledgements = [Int: [ShareHistory.Acknowledgement]]

    let memberID: String
    unowned let member: ShareMember
    let habits: ShareHabits
    let node: SimulatedNode
    var random: SeededRandom
    /// Of the next request.
    var epoch: Int32 = 0
    /// The partitions that the broker has in the session.
    var partitions: [Int] = []
    /// By partition and offset, what it has not acknowledged yet.
    var held: [[Int64: Delivery]]
    /// The last response had an error, so it waits before the next request.
    var isHeldBack = false
    /// The broker had a reason not to know the session or its epoch when it handled the last request.
    private(set) var mayBeGone = false
    private var phase = Phase.idle
    /// The last one is in use.
    private var links: [ClientLink] = []
    private var retired: ClientLink?
    /// Ends the request in flight without a response. A link that is stopped does not.
    private var abandon: (() -> Void)?
    /// Rises whenever the broker gets a reason to end the session.
    private var generation = 0
    /// When a request last got no response.
    private var lastLoss: MonotonicTime?

    init(
        _ memberID: String, of member: ShareMember, _ habits: ShareHabits, with node: SimulatedNode,
        seed: UInt64
    ) {
        (self.memberID, self.member, self.habits, self.node) = (memberID, member, habits, node)
        random = SeededRandom(seed: seed)
        held = member.ledger.histories.map { _ in [:] }
    }

    var ledger: ShareLedger { member.ledger }
    var scene: ClusterScene { member.scene }

    func start() {
        guard phase == .idle else { return }
        phase = .working
        stepLater()
    }

    func stop() {
        phase = .dead
        forgetSession()
        for link in links { link.stop() }
        abandon.take()?()
    }

    /// A member that dies keeps its connection for a while, as a process that hangs does.
    func end(isOrderly: Bool) {
        phase = isOrderly && phase == .working ? .leaving : .dead
        member.link.later(500...4000) { [self] in stop() }
    }

    func linkOpened() {}
    func linkLost() { forgetSession() }

    func forgetSession() {
        generation += 1
        (epoch, partitions) = (0, [])
    }

    /// A request that got no response may still reach the broker, and act on the next session.
    private var isInDoubt: Bool {
        guard let lastLoss else { return false }
        let before = scene.agenda.now.adding(milliseconds: -ShareLedger.settling)
        return lastLoss > before || node.hasPaused(since: max(lastLoss, before))
    }

    // MARK: Steps

    private func stepLater(_ pause: ClosedRange<Int64>? = nil) {
        let usual = member.isSteady ? 0...20 : habits.pace
        member.link.later(pause ?? usual) { [self] in step() }
    }

    private func step() {
        if phase == .dead { return }
        let wanted = phase == .leaving ? [] : member.partitions(at: node)
        if wanted.isEmpty, epoch == 0 {
            return phase == .leaving ? stop() : stepLater(100...300)
        }
        if links.isEmpty { connect() }
        guard links.last?.isOpen == true else {
            member.refreshLeaders()
            return stepLater(20...200)
        }
        if wanted.isEmpty { return close() }
        if !member.isSteady, hasMishap() { return }
        if epoch == 0 {
            retired.take()?.stop()
            return fetch(wanted, acknowledging: [:])
        }
        let acknowledgements = decide(mayRenew: habits.version >= 2)
        let mayFetch = acknowledgements.keys.allSatisfy(wanted.contains)
        if acknowledgements.isEmpty || (mayFetch && random.chance(2)) {
            fetch(wanted, acknowledging: acknowledgements)
        } else {
            acknowledge(acknowledgements)
        }
    }

    private func connect() {
        let link = ClientLink(
            memberID, to: self.node.endpoint, network: scene.clients, judge: scene.judge)
        links.append(link)
        link.start(for: self)
    }

    /// Returns whether the step is over.
    private func hasMishap() -> Bool {
        guard let link = links.last else { return false }
        switch random.below(100) {
        case 0, 1:
            // It works for longer than its locks last.
            stepLater(500...ledger.rules.lockDuration * 3 / 2)
            return true
        case 2, 3:
            (epoch, partitions) = (0, [])
            return false
        case 4 where ledger.rules.dropsRequests, 5 where ledger.rules.dropsRequests:
            member.link.later(0...8) { link.drop("the member gives up") }
            return false
        case 6: link.drop("the member gives up")
        case 7..<12:
            forgetSession()
            retired.take()?.stop()
            link.disown()
            // Otherwise the old connection ends as the next session is opened.
            if random.chance(3) {
                member.link.later(0...600) { link.stop() }
            } else {
                retired = link
            }
            connect()
        default: return false
        }
        stepLater()
        return true
    }

    private func close() {
        let acknowledgements = decide(mayRenew: false)
        generation += 1
        epoch = -1
        if random.chance(2) {
            fetch([], acknowledging: acknowledgements)
        } else {
            acknowledge(acknowledgements)
        }
        held = held.map { _ in [:] }
    }

    /// Takes the records that it has something to say about.
    private func decide(mayRenew: Bool) -> Acknowledgements {
        let isSteady = member.isSteady
        let renews = mayRenew && !isSteady && random.chance(6)
        let choices: [AcknowledgeType?] =
            isSteady || random.chance(2)
            ? [.accept] : [.accept, .accept, .accept, .release, .reject, renews ? .renew : nil]
        var found: Acknowledgements = [:]
        for history in ledger.histories {
            var choice: AcknowledgeType?
            let deliveries = held[history.partition].values.sorted { $0.offset < $1.offset }
            for (index, delivery) in deliveries.enumerated() {
                if index == 0 || random.chance(4) { choice = choices[random.below(choices.count)] }
                // Some records are never processed successfully.
                let isPoison = delivery.offset % 61 == 7 && choice == .accept
                guard let type = delivery.isControl ? .gap : isPoison ? .release : choice else {
                    continue
                }
                found[history.partition, default: []].append(
                    history.acknowledge(delivery, as: type))
                if type != .renew { held[history.partition][delivery.offset] = nil }
            }
        }
        return found
    }

    // MARK: Requests

    /// Sends a request of the session, and takes the next step after its response.
    ///
    /// - Parameter done: gets the response, or nil, and by partition what is known of the request.
    func send<Request: RequestMessage>(
        _ request: Request, done: @escaping (Request.Response?, [ShareExchange]) -> Void
    ) {
        guard let link = links.last else { return }
        let (generation, wasInDoubt, run) = (generation, isInDoubt, node.runs)
        var exchanges = ledger.histories.map { history in
            let found = ledger.term(of: node, in: history.partition)
            return ShareExchange(
                member: memberID, sent: scene.agenda.now, leader: found?.term,
                term: found?.isSettled == true ? found?.term : nil
            ) { [weak self] in
                !wasInDoubt && self?.generation == generation && self?.links.last?.isWhole == true
            }
        }
        abandon = { done(nil, exchanges) }
        link.call(request, version: habits.version, patience: Self.patience, mayAskOthers: true) {
            [self] result in
            abandon = nil
            for index in exchanges.indices
            where ledger.term(of: node, in: index)?.term != exchanges[index].term {
                exchanges[index].term = nil
            }
            let response = try? result.get()
            if response == nil { lastLoss = scene.agenda.now }
            // After the last request comes 0, which opens the next session.
            epoch += 1
            if epoch == 0 || response == nil { forgetSession() }
            // A broker that stops drops its sessions before its connections.
            mayBeGone = wasInDoubt || !node.isUp || node.runs != run
            isHeldBack = false
            done(response, exchanges)
            stepLater(isHeldBack ? 100...300 : nil)
        }
    }

    /// Milliseconds after which it gives up on a request.
    private static let patience: Int64 = 8000
}
