internal import ApusConnections
internal import ApusHealing
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// Times how long the quicker of two other brokers takes to send `HealingLimits.echoBytes` back.
///
/// Kafka's brokers respond without the bytes. For the network's first loop only.
final class LinkEcho {
    /// The requests on one connection, in order.
    private enum Stage {
        /// The clock starts again after it, because a login takes many round trips.
        case greeting
        case roundTrip
        /// If it is quick, the rest is not sent.
        case sample
        case rest

        var byteCount: Int {
            switch self {
            case .greeting, .roundTrip: 1
            case .sample: HealingLimits.echoSampleBytes
            case .rest: HealingLimits.echoBytes - HealingLimits.echoSampleBytes
            }
        }
    }

    private static let timeoutMilliseconds: Int64 = 30_000

    private let view: CurrentView
    private let peers: PeerDirectory
    private let loops: [any EventLoop]
    private var slowFrameCount = 0
    private var round = 0
    /// The links on which the echo has not failed.
    private var open: [PeerLink] = []
    private var hasConnected = false
    private var isThorough = false
    private(set) var roundTripMilliseconds: Int64?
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

    /// - Parameter isThorough: the sample does not count, because a link may allow short bursts.
    func start(isThorough: Bool) {
        self.isThorough = isThorough
        open = view.now.otherBrokers.prefix(2).compactMap(peers.link(to:))
        if open.isEmpty { return }
        round += 1
        wait.begin(at: peers.loop.now)
        roundTripMilliseconds = nil
        hasConnected = false
        for link in open { send(.greeting, on: link) }
    }

    private func send(_ stage: Stage, on link: PeerLink) {
        var request = ApiVersionsRequest.ofThisNode
        request.echo = Bytes([UInt8](repeating: 0, count: stage.byteCount))
        link.call(request, within: Self.timeoutMilliseconds) {
            [self, round, start = peers.loop.now] result in
            guard round == self.round, wait.isRunning else { return }
            let now = peers.loop.now
            let elapsed = now.milliseconds(since: start)
            switch stage {
            case _ where (try? result.get()) == nil:
                open.removeAll { $0 === link }
                if !open.isEmpty { return }
                roundTripMilliseconds = nil
            case .greeting:
                if !exchange(&hasConnected, with: true) { wait.excuse(at: now) }
                return send(.roundTrip, on: link)
            case .roundTrip:
                roundTripMilliseconds = roundTripMilliseconds ?? elapsed
                return send(.sample, on: link)
            case .sample where isThorough || elapsed >= HealingLimits.echoSampleMilliseconds:
                return send(.rest, on: link)
            case .sample, .rest: break
            }
            wait.end(at: now)
            // The slower echo would only take bandwidth.
            close()
        }
    }

    func close() { peers.close() }
}
