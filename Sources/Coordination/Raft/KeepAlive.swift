internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives

/// Tells the quorum's leader that a broker is alive while it cannot fetch, usually because of its disk.
/// This keeps the promise of `BrokerSilences.featureName`.
///
/// It sends a Fetch of epoch 0, which every leader rejects at once and without any effect. A heartbeat
/// would not do: it can queue behind responses that wait for a commit.
///
/// Inputs: the quorum's effects, and time. While the broker fetches as usual, the timer never fires.
/// For the quorum's loop only.
final class KeepAlive {
    /// Longer than a leader holds a Fetch (`QuorumSettings.fetchMaxWait`).
    static let idleMilliseconds: Int64 = 650
    /// Its timeout would end the connection, so that of the next real request has to come first.
    private static let timeoutsPerRequest: Int64 = 4

    private let timer: Alarm

    init(in scope: Scope) { timer = Alarm(in: scope) }

    func note(_ effect: QuorumEffect, of quorum: QuorumDriver) {
        switch effect {
        case .send(_, .peer(let peer), _) where peer.id == quorum.activeController?.id:
            restart(quorum)
        case .send, .persist, .leadershipEnded: if !timer.isSet { restart(quorum) }
        default: break
        }
    }

    private func restart(_ quorum: QuorumDriver) {
        if case .leader = quorum.machine.role { return timer.cancel() }
        timer.set(after: Self.idleMilliseconds) { [self] in
            restart(quorum)
            send(quorum)
        }
    }

    private func send(_ quorum: QuorumDriver) {
        let settings = quorum.machine.settings
        // A request that is under way has told the leader already.
        guard let leader = quorum.activeController, leader.id != settings.replica.id,
            quorum.peers.isIdle(towards: leader)
        else { return }
        quorum.peers.send(
            .fetch(.probe(by: settings.replica)), to: .peer(leader), among: [],
            within: Self.timeoutsPerRequest * settings.requestTimeout
        ) { _ in }
    }
}
