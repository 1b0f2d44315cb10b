internal import ApusMetadata
internal import ApusPeers
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// Finds out whether the other brokers' disks work while this broker waits for its own. If they share
/// its storage, or are as full, handing partitions to them would only interrupt the clients.
///
/// A broker that does not respond is not counted. One that does not report a wait, such as Kafka's,
/// counts as working. Used on the quorum's loop only.
final class DiskComparison {
    /// How many other brokers are asked.
    private static let peerLimit = 32
    private static let timeoutMilliseconds: Int64 = 2000

    private let node: BrokerID
    private let view: CurrentView
    private let peers: PeerDirectory
    private var isRunning = false

    /// - Parameter network: the quorum's, whose loop never waits for a partition's disk.
    init(view: CurrentView, network: PeerNetwork) {
        let configuration = view.now.settings
        node = configuration.nodeID
        self.view = view
        peers = PeerDirectory(
            view: view, listener: configuration.interBrokerListenerName, network: network,
            loop: network.loops[0], clientID: "apus-disks-\(configuration.nodeID)")
    }

    /// Calls `done` with whether most of the brokers that respond wait less than half of `seconds`.
    /// Does nothing while an earlier comparison runs.
    func run(against seconds: Int, _ done: @escaping (_ othersWork: Bool) -> Void) {
        if isRunning { return }
        // Fenced brokers too: the metadata may stand still for as long as the disk does.
        let others = view.now.image.brokers.values.filter { $0.id != node }
            .sorted { ($0.isFenced ? 1 : 0, $0.id) < ($1.isFenced ? 1 : 0, $1.id) }
        let links = others.prefix(Self.peerLimit).compactMap { peers.link(to: $0.id) }
        if links.isEmpty { return done(false) }
        isRunning = true
        var request = ApiVersionsRequest.ofThisNode
        request.includeDiskWait = true
        var (open, balance) = (links.count, 0)
        for link in links {
            link.call(request, within: Self.timeoutMilliseconds) { [self] result in
                if let response = try? result.get() {
                    balance += 2 * Int(response.diskWaitSeconds) < seconds ? 1 : -1
                }
                open -= 1
                if open > 0 { return }
                isRunning = false
                done(balance > 0)
            }
        }
    }

    /// Closes the connections. A comparison that runs ends with the responses that it has.
    func close() { peers.close() }
}
