internal import ApusConnections
internal import ApusHealing
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// Times how long the quicker of two other brokers takes to send `HealingLimits.echoBytes` back. A sample goes first, and if that is
/// quick, the rest is not sent.
///
/// Kafka's brokers respond without the bytes. For the network's first loop only.
final class LinkEcho {
    private static let timeoutMilliseconds: Int64 = 30_000

    private let view: CurrentView
    private let peers: PeerDirectory
    private let loops: [any EventLoop]
    private var slowFrameCount = 0
    private var round = 0
    /// The links on which the echo has not failed.
    private var open: [PeerLink] = []
    var wait = ProbeWait()

    /// - Parameter loops: those that receive from clients and leaders.
    init(view: CurrentView, network: PeerNetwork, loops: [any EventLoop]) {
        let settings = view.now.settings
        self.view = view
        self.loops = loops
        peers = PeerDirectory(
            view: view, listener: settings.interBrokerListenerName, network: network,
            loop: network.loops[0], clientID: "apus-survey-\(settings.nodeID)")
    }

    /// Whether the loops have received parts of slow frames since the last call.
    func takeSlowFrames() -> Bool {
        let count = loops.reduce(0) { $0 &+ $1.slowFrameCount }
        return exchange(&slowFrameCount, with: count) != count
    }

    func start() {
        open = view.now.otherBrokers.prefix(2).compactMap(peers.link(to:))
        if open.isEmpty { return }
        round += 1
        wait.begin(at: peers.loop.now)
        for link in open { send(HealingLimits.echoSampleBytes, on: link) }
    }

    private func send(_ count: Int, on link: PeerLink) {
        var request = ApiVersionsRequest.ofThisNode
        request.echo = Bytes([UInt8](repeating: 0, count: count))
        link.call(request, within: Self.timeoutMilliseconds) {
            [self, round, start = peers.loop.now] result in
            guard round == self.round, wait.isRunning else { return }
            if case .failure = result {
                open.removeAll { $0 === link }
                if !open.isEmpty { return }
            } else if count == HealingLimits.echoSampleBytes,
                peers.loop.now.milliseconds(since: start) >= HealingLimits.echoSampleMilliseconds
            {
                return send(HealingLimits.echoBytes - count, on: link)
            }
            wait.end(at: peers.loop.now)
            // The slower echo would only take bandwidth.
            close()
        }
    }

    func close() { peers.close() }
}
