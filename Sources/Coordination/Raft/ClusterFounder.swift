package import ApusConnections
package import ApusNetworking
package import ApusPrimitives
internal import ApusWireProtocol

/// Carries out what a `FoundingMachine` asks for, until it has decided.
package final class ClusterFounder: Sendable {
    /// How long another controller may take for an answer, in milliseconds.
    private static let patience: Int64 = 2000

    private final class State {
        var machine: FoundingMachine
        var replies: [QuorumTicket: @Sendable (FoundingAnswer) -> Void] = [:]
        var lastTicket: UInt64 = 0
        var done: (@Sendable () -> Void)?
        let timer: Alarm

        init(_ machine: FoundingMachine, on loop: any EventLoop) {
            self.machine = machine
            timer = Alarm(in: Scope(on: loop))
        }
    }

    private let world: World
    private let loop: any EventLoop
    private let links: [PeerLink]
    private let peerLog: RateLimitedLog
    private let bound: LoopBound<State>
    private let decided = Guarded<FoundingMachine.Decision?>(nil)

    private var state: State { bound.value }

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
        let machine = FoundingMachine(
            own, among: others.map(\.controller), isNamed: isNamed, clusterID: clusterID,
            random: world.random, at: loop.now)
        bound = LoopBound(State(machine, on: loop), on: loop)
    }

    /// From any thread, once `start` has called back.
    package var decision: FoundingMachine.Decision? { decided.withLock { $0 } }

    /// Calls `done` when it is decided. From any thread.
    package func start(_ done: @escaping @Sendable () -> Void) {
        loop.execute { [self] in
            // Another controller's question may have set the machine going.
            if decision != nil { return done() }
            state.done = done
            step(.timePassed)
        }
    }

    /// Tells another controller what this one is, unless it is decided meanwhile. From any thread.
    package func answer(_ asker: BrokerID, _ reply: @escaping @Sendable (FoundingAnswer) -> Void) {
        loop.execute { [self] in
            state.lastTicket += 1
            let ticket = QuorumTicket(state.lastTicket)
            state.replies[ticket] = reply
            step(.asked(ticket, by: asker))
            state.replies[ticket] = nil
        }
    }

    private func step(_ event: FoundingMachine.Event) {
        var effects: [FoundingMachine.Effect] = []
        state.machine.step(event, at: loop.now, into: &effects)
        for effect in effects { carryOut(effect) }
        guard let deadline = state.machine.deadline else { return state.timer.cancel() }
        state.timer.set(at: deadline) { [self] in step(.timePassed) }
    }

    private func carryOut(_ effect: FoundingMachine.Effect) {
        switch effect {
        case .ask(let question): ask(question)
        case .answer(let ticket, let candidate): state.replies[ticket]?(.empty(candidate))
        case .waiting(let reason): world.log(.warn, "there is no cluster yet: \(reason)")
        case .decided(let decision):
            decided.withLock { $0 = decision }
            state.done.take()?()
        }
    }

    private func ask(_ question: FoundingMachine.Question) {
        let link = links[question.controller]
        var request = FindClusterRequest()
        request.nodeId = state.machine.id.rawValue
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
