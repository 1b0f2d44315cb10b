internal import ApusCoordination
internal import ApusNetworking
internal import ApusPrimitives

/// Connections to other brokers, by their ids, at the addresses that the metadata has now.
///
/// `@unchecked Sendable`: what changes is touched on `loop` only.
final class PeerDirectory: @unchecked Sendable {
    let loop: any EventLoop
    private let view: CurrentView
    private let listener: String
    private let network: PeerNetwork
    private let clientID: String
    private var links: [BrokerID: PeerLink] = [:]

    /// - Parameter listener: by whose name brokers know each other's addresses.
    init(
        view: CurrentView, listener: String, network: PeerNetwork, loop: any EventLoop,
        clientID: String
    ) {
        self.view = view
        self.listener = listener
        self.network = network
        self.loop = loop
        self.clientID = clientID
    }

    /// The connection to a broker; nil where it has no address.
    func link(to broker: BrokerID) -> PeerLink? {
        let endpoints = view.now.image.broker(broker)?.endpoints
        guard let known = endpoints?.first(where: { $0.name == listener }) else { return nil }
        let address = Endpoint(host: known.host, port: known.port)
        if let link = links[broker], link.endpoint == address { return link }
        links[broker]?.close()
        // A marker that came late could end the next transaction of a client without KIP-890.
        let link = PeerLink(
            to: address, network: network, loop: loop, clientID: clientID, resetsAtClose: true)
        links[broker] = link
        return link
    }

    /// As `link(to:)`; nil too where the broker is fenced, and so leads nothing.
    func link(toLeader broker: BrokerID) -> PeerLink? { mayLead(broker) ? link(to: broker) : nil }

    /// Fails what waits for brokers that are fenced or taken out: one that is frozen or cut off would never
    /// answer, and others lead its partitions now. From any thread, after a new view.
    func giveUpFenced() {
        loop.execute { [self] in
            for broker in links.keys.sorted() where !mayLead(broker) {
                links.removeValue(forKey: broker)?.close()
            }
        }
    }

    private func mayLead(_ broker: BrokerID) -> Bool {
        view.now.image.broker(broker)?.isFenced == false
    }

    func close() {
        let all = links.sorted { $0.key < $1.key }.map(\.value)
        links = [:]
        for link in all { link.close() }
    }
}
