internal import ApusConnections
internal import ApusCoordination
internal import ApusHealing
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusRequests
internal import Synchronization

/// Reports once a second to the `HealingMachine` on the broker's contact with the controller, and on its followers.
///
/// It runs on a client loop, so that it also notices a quorum loop that stands still.
final class LinkWatch: Sendable {
    private let member: MetadataMember
    private let heartbeats: Heartbeats
    private let healer: Healer
    private let lag: LagCheck
    private let isAsking = Atomic(false)
    private let scope: Scope
    /// It ends when the broker asks to shut down, while the followers are still watched.
    private let contactScope: Scope
    private let survey: LoopBound<PeerSurvey>

    init(_ member: MetadataMember, _ heartbeats: Heartbeats, _ healer: Healer, _ lag: LagCheck) {
        self.member = member
        self.heartbeats = heartbeats
        self.healer = healer
        self.lag = lag
        scope = Scope(on: healer.network.loops[0])
        contactScope = Scope(on: scope.loop)
        let network = member.security.brokers(over: healer.network)
        survey = LoopBound(PeerSurvey(view: healer.view, network: network), on: scope.loop)
    }

    func start() { scope.execute { [self] in tick() } }

    func stopWatchingContact() {
        contactScope.execute { [self] in
            contactScope.end()
            survey.value.close()
        }
    }

    func stop() { scope.execute { [self] in scope.end() } }

    private func tick() {
        scope.schedule(after: HealingLimits.tickMilliseconds) { [self] in
            tick()
            lag.tick()
        }
        guard contactScope.isOpen else { return }
        let verdict = healer.observe(
            .contactTick(hasPeers: healer.view.now.image.brokers.count > 1))
        askQuorum()
        guard verdict.needsContactSurvey else { return }
        // The back-off of writers grows with each disconnection, so the fence should end soon.
        if verdict.isSelfFenced {
            contactScope.schedule(after: HealingLimits.tickMilliseconds / 2) { [self] in askQuorum()
            }
        }
        survey.value.run(contactScope.whileOpen { [self] in healer.observe(.contactSurvey($0)) })
    }

    private func askQuorum() {
        if isAsking.exchange(true, ordering: .relaxed) { return }
        let quorum = member.quorum
        quorum.loop.execute { [self] in
            let (machine, now) = (quorum.machine, quorum.loop.now)
            let later = now.adding(milliseconds: machine.settings.fetchTimeout / 2)
            healer.observe(
                .controller(
                    isKnown: machine.hasLeader(at: now), isHeard: machine.hasLeader(at: later),
                    isAcknowledged: heartbeats.isAcknowledged))
            isAsking.store(false, ordering: .relaxed)
        }
    }
}
