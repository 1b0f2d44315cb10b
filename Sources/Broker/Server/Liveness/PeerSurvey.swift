internal import ApusConnections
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

    private let node: BrokerID
    private let view: CurrentView
    private let peers: PeerDirectory
    private var isRunning = false

    init(view: CurrentView, network: PeerNetwork) {
        let configuration = view.now.settings
        node = configuration.nodeID
        self.view = view
        peers = PeerDirectory(
            view: view, listener: configuration.interBrokerListenerName, network: network,
            loop: network.loops[0], clientID: "apus-survey-\(configuration.nodeID)")
    }

    /// Calls `done` with the responses that came in time, and whether all brokers refused the connection. Does
    /// nothing while an earlier survey runs.
    func run(_ done: @escaping (_ responses: [ApiVersionsResponse], _ allRefused: Bool) -> Void) {
        if isRunning { return }
        // Fenced brokers too: the metadata may stand still for as long as the trouble lasts.
        let others = view.now.image.brokers.values.filter { $0.id != node }
            .sorted { ($0.isFenced ? 1 : 0, $0.id) < ($1.isFenced ? 1 : 0, $1.id) }
        let links = others.prefix(Self.peerLimit).compactMap { peers.link(to: $0.id) }
        if links.isEmpty { return done([], true) }
        isRunning = true
        var request = ApiVersionsRequest.ofThisNode
        request.includeDiskWait = true
        var (open, refusals) = (links.count, 0)
        var responses: [ApiVersionsResponse] = []
        for link in links {
            link.call(request, within: Self.timeoutMilliseconds) { [self] result in
                if let response = try? result.get() { responses.append(response) }
                if case .failure(.refused) = result { refusals += 1 }
                open -= 1
                if open > 0 { return }
                isRunning = false
                done(responses, refusals == links.count)
            }
        }
    }

    /// Closes the connections. A survey that runs ends with the responses that it has.
    func close() { peers.close() }
}
