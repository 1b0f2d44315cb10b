package import ApusNetworking
package import ApusPeers
package import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol
internal import Synchronization

/// Carries out what a `FoundingMachine` asks for, until it has decided.
///
/// `@unchecked Sendable`: what changes is touched on the network's one loop only, but for the decision.
package final class ClusterFounder: @unchecked Sendable {
    /// How long another controller may take for an answer, in milliseconds.
    private static let patience: Int64 = 2000

    private let world: World
    private let loop: any EventLoop
    private let links: [PeerLink]
    private let peerLog: RateLimitedLog
    private var machine: FoundingMachine
    private var replies: [QuorumTicket: @Sendable (FoundingAnswer) -> Void] = [:]
    private var lastTicket: UInt64 = 0
    private var timer: TimerToken?
    private var done: (@Sendable () -> Void)?
    private let decided = Mutex<FoundingMachine.Decision?>(nil)

    package init(
        _ own: FoundingCandidate, among others: [(controller: NamedController, endpoint: Endpoint)],
        isNamed: Bool, clusterID: String?,
        network: PeerNetwork, world: World
    ) {
        self.world = world
        loop = network.loops[0]
        peerLog = RateLimitedLog(world.log)
        links = others.map {
            PeerLink(to: $0.endpoint, network: network, clientID: "apus-quorum")
        }
        machine = FoundingMachine(
            own, among: others.map(\.controller), isNamed: isNamed, clusterID: clusterID,
            random: world.random, at: loop.now)
    }

    /// From any thread, once `start` has called back.
    package var decision: FoundingMachine.Decision? { decided.withLock { $0 } }

    /// Calls `done` when it is decided. From any thread.
    package func start(_ done: @escaping @Sendable () -> Void) {
        loop.execute { [self] in
            self.done = done
            step(.timePassed)
        }
    }

    /// Tells another controller what this one is, unless it is decided meanwhile. From any thread.
    package func answer(_ asker: BrokerID, _ reply: @escaping @Sendable (FoundingAnswer) -> Void) {
        loop.execute { [self] in
            lastTicket += 1
            let ticket = QuorumTicket(lastTicket)
            replies[ticket] = reply
            step(.asked(ticket, by: asker))
            replies[ticket] = nil
        }
    }

    private func step(_ event: FoundingMachine.Event) {
        var effects: [FoundingMachine.Effect] = []
        machine.step(event, at: loop.now, into: &effects)
        for effect in effects { carryOut(effect) }
        if let timer { loop.cancel(timer) }
        timer = machine.deadline.map { deadline in
            loop.schedule(at: deadline) { [weak self] in self?.step(.timePassed) }
        }
    }

    private func carryOut(_ effect: FoundingMachine.Effect) {
        switch effect {
        case .ask(let question): ask(question)
        case .answer(let ticket, let candidate): replies[ticket]?(.empty(candidate))
        case .waiting(let reason): world.log(.warn, "there is no cluster yet: \(reason)")
        case .decided(let decision):
            decided.withLock { $0 = decision }
            done?()
            done = nil
        }
    }

    private func ask(_ question: FoundingMachine.Question) {
        let link = links[question.controller]
        var request = FindClusterRequest()
        request.nodeId = machine.id.rawValue
        link.call(request, within: Self.patience) { [self] result in
            switch result {
            case .success(let response):
                if let answer = response.foundingAnswer {
                    return step(.answered(question, answer))
                }
            case .failure(.unsupported):
                peerLog.write(
                    .warn, at: loop.now,
                    "\(link.endpoint) does not say which cluster it belongs to: start this node once with "
                        + "--format CLUSTER-ID")
            case .failure: break
            }
            step(.unanswered(question))
        }
    }
}
