internal import ApusConnections
internal import ApusCoordination
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusRequests
internal import ApusSettings
internal import ApusWireProtocol
internal import Synchronization

/// Sends writers elsewhere while other brokers may lead this one's partitions without its knowing.
///
/// Clients ask for metadata on the connections that they have, so an error would not move them. The broker closes all
/// connections when it fences itself, and afterwards each one that writes (`Liveness.isSelfFenced`). Reads go on,
/// but a consumer that waits for new records is disconnected too, unless this is the last survivor.
///
/// It does so while it is *stalled* (`WorkWatch`) or *cut off*. Cut off means that it has had no controller for as long
/// as the controller waits for a silent broker, and that either no other broker responds, or one that has a controller
/// responds twice in a row. If the others have none either, nobody can have been elected. A broker that misses its
/// controller because it waits for its own disk, or pauses, is not cut off while its heartbeats get responses.
///
/// The check runs on a client loop, so that it also notices a quorum loop that stands still. It counts ticks.
final class SelfFencing: Sendable {
    private final class State {
        let survey: PeerSurvey
        var ticksWithoutController = 0
        /// Surveys in a row in which another broker had a controller.
        var leftBehindCount = 0

        init(_ survey: PeerSurvey) { self.survey = survey }
    }

    private static let tickMilliseconds: Int64 = 1000

    private let member: MetadataMember
    private let heartbeats: Heartbeats
    private let view: CurrentView
    private let network: any Network
    private let log: any LogSink
    private let isEnabled: Bool
    private let patienceTicks: Int
    /// Set by the quorum's loop, and cleared by each tick.
    private let sawController = Atomic(true)
    private let isAsking = Atomic(false)
    private let scope: Scope
    private let bound: LoopBound<State>

    private var state: State { bound.value }

    init(
        _ member: MetadataMember, _ heartbeats: Heartbeats, _ view: CurrentView,
        _ network: any Network, log: any LogSink
    ) {
        self.heartbeats = heartbeats
        (self.member, self.view, self.network, self.log) = (member, view, network, log)
        let configuration = view.now.settings
        isEnabled = configuration.layers.values.bool("broker.self.fencing.enable")
        patienceTicks = configuration.cutOffSeconds
        scope = Scope(on: network.loops[0])
        let survey = PeerSurvey(view: view, network: member.security.brokers(over: network))
        bound = LoopBound(State(survey), on: scope.loop)
    }

    func start() { scope.execute { [self] in tick() } }

    func stop() {
        scope.execute { [self] in
            scope.end()
            state.survey.close()
        }
    }

    /// From any thread.
    func set(_ doubt: Liveness.Doubt, _ holds: Bool) {
        guard isEnabled, view.liveness.set(doubt, holds) else { return }
        guard holds else { return log(.info, "this broker takes writers again") }
        let isStalled = doubt == .stalled || doubt == .fenced
        let reason = "this broker is \(isStalled ? "stalled" : "cut off from its cluster")"
        log(.warn, "\(reason): it disconnects writers, so that they find the new leaders")
        network.closeConnections(of: Set(view.now.settings.listeners.map(\.name)), reason)
    }

    private func setLink(_ doubt: Liveness.Doubt?) {
        // The new one first, so that the broker stays fenced in between.
        if let doubt { set(doubt, true) }
        for other in [Liveness.Doubt.cutOff, .alone] where other != doubt { set(other, false) }
    }

    private func tick() {
        scope.schedule(after: Self.tickMilliseconds) { [self] in tick() }
        let hasController = sawController.exchange(false, ordering: .relaxed)
        askQuorum()
        if hasController || view.now.image.brokers.count < 2 {
            (state.ticksWithoutController, state.leftBehindCount) = (0, 0)
            return setLink(nil)
        }
        view.liveness.hasController.store(false, ordering: .relaxed)
        state.ticksWithoutController += 1
        // The quorum has taken some time to notice, and so will the survey.
        guard isEnabled, state.ticksWithoutController >= patienceTicks - 1 else { return }
        state.survey.run { [self] outcome in
            guard scope.isOpen, state.ticksWithoutController > 0,
                !sawController.load(ordering: .relaxed)
            else { return }
            state.leftBehindCount =
                outcome.peers.contains(where: \.hasController) ? state.leftBehindCount + 1 : 0
            let isLeftBehind = state.leftBehindCount > (view.liveness.isSelfFenced ? 0 : 1)
            let isCutOff = outcome.peers.isEmpty || isLeftBehind
            setLink(outcome.allRefused ? .alone : isCutOff ? .cutOff : nil)
        }
    }

    private func askQuorum() {
        if isAsking.exchange(true, ordering: .relaxed) { return }
        let quorum = member.quorum
        quorum.loop.execute { [self] in
            let hasLeader = quorum.machine.hasLeader(at: quorum.loop.now)
            let isOnlyLate = view.liveness.hasWaitedLately && heartbeats.isAcknowledged
            sawController.store(hasLeader || isOnlyLate, ordering: .relaxed)
            view.liveness.hasController.store(hasLeader, ordering: .relaxed)
            isAsking.store(false, ordering: .relaxed)
        }
    }
}
