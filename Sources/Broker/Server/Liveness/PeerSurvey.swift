internal import ApusConnections
internal import ApusHealing
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// Asks the other brokers how they are, before this one gives up its partitions or its writers. If they share its
/// trouble, that would only interrupt the clients.
///
/// Kafka's brokers respond, and report neither a wait nor a controller. For the network's first loop only.
final class PeerSurvey {
    /// How many other brokers are asked.
    private static let peerLimit = 32
    private static let timeoutMilliseconds: Int64 = 2000

    private let view: CurrentView
    private let peers: PeerDirectory
    private var isRunning = false

    init(view: CurrentView, network: PeerNetwork) {
        let configuration = view.now.settings
        self.view = view
        peers = PeerDirectory(
            view: view, listener: configuration.interBrokerListenerName, network: network,
            loop: network.loops[0], clientID: "apus-survey-\(configuration.nodeID)")
    }

    private var links: [(BrokerID, PeerLink)] {
        view.now.otherBrokers.prefix(Self.peerLimit).compactMap { id in
            peers.link(to: id).map { (id, $0) }
        }
    }

    /// Opens the connections ahead of a survey. On a crowded link, that alone could take all of its time.
    func connect() { for (_, link) in links { link.probe() } }

    /// Does nothing while an earlier survey runs.
    ///
    /// - Parameter wantsEchoes: the peers are to time their links, for a later survey.
    func run(wantsEchoes: Bool = false, _ done: @escaping (PeerReports) -> Void) {
        if isRunning { return }
        let links = links
        if links.isEmpty { return done(PeerReports()) }
        isRunning = true
        var request = ApiVersionsRequest.ofThisNode
        request.includeDiskWait = true
        if wantsEchoes { request.echo = .empty }
        var outcome = PeerReports()
        for (id, link) in links {
            link.call(request, within: Self.timeoutMilliseconds) { [self] result in
                switch result {
                case .success(let response):
                    outcome.peers.append(
                        (
                            id, Int(response.diskWaitSeconds), response.meanWaitMilliseconds,
                            response.hasController
                        ))
                    outcome.echoes[id] = response.echoMilliseconds
                    outcome.allRefused = false
                case .failure(.refused): outcome.silent.append(id)
                case .failure:
                    outcome.silent.append(id)
                    outcome.allRefused = false
                }
                if outcome.peers.count + outcome.silent.count < links.count { return }
                isRunning = false
                done(outcome)
            }
        }
    }

    /// Closes the connections. A survey that runs ends with the responses that it has.
    func close() { peers.close() }
}

extension ClusterView {
    /// Fenced brokers come last. They are included because the metadata may stand still for as long as a trouble lasts.
    var otherBrokers: [BrokerID] {
        image.brokers.values.filter { $0.id != settings.nodeID }
            .sorted { ($0.isFenced ? 1 : 0, $0.id) < ($1.isFenced ? 1 : 0, $1.id) }.map(\.id)
    }
}
