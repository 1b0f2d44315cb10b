internal import ApusConnections
internal import ApusHealing
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// Has two other brokers send a full packet back every few seconds.
///
/// A link that drops only large packets passes every heartbeat, and nothing arrives of the requests that it stops. So a late
/// pulse is the only sign of it. Like a slow frame, that is just a reason for a `LinkEcho`.
///
/// For the network's first loop only.
final class LinkPulse {
    private static let timeoutMilliseconds: Int64 = 5000

    private let view: CurrentView
    private let peers: PeerDirectory
    /// Since the last pulse was sent.
    private var ticks = 0
    private var round = 0
    /// The peers that may yet return the pulse; 0 once one has.
    private var awaitedCount = 0

    init(view: CurrentView, network: PeerNetwork) {
        let settings = view.now.settings
        self.view = view
        peers = PeerDirectory(
            view: view, listener: settings.interBrokerListenerName, network: network,
            loop: network.loops[0], clientID: "apus-survey-\(settings.nodeID)")
    }

    var isLate: Bool { awaitedCount > 0 && ticks >= HealingLimits.undecidedSeconds }

    /// Returns whether it has sent a pulse.
    func tick() -> Bool {
        ticks += 1
        guard awaitedCount == 0, ticks >= HealingLimits.pulseTicks else { return false }
        let links = view.now.otherBrokers.prefix(2).compactMap(peers.link(toLeader:))
        var request = ApiVersionsRequest.ofThisNode
        request.echo = Bytes([UInt8](repeating: 0, count: HealingLimits.pulseBytes))
        ticks = 0
        round += 1
        awaitedCount = links.count
        for link in links {
            link.call(request, within: Self.timeoutMilliseconds) { [self, round] result in
                guard round == self.round, awaitedCount > 0 else { return }
                if case .success = result { awaitedCount = 0 } else { awaitedCount -= 1 }
            }
        }
        return true
    }

    func close() { peers.close() }
}
