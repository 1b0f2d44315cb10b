internal import ApusMetadata
package import ApusNetworking
package import ApusPeers
package import ApusPrimitives

/// Connections to other brokers, by their ids, at the addresses that the metadata has now.
///
/// `@unchecked Sendable`: what changes is touched on `loop` only.
package final class PeerDirectory: @unchecked Sendable {
    package let loop: any EventLoop
    private let view: CurrentView
    private let listener: String
    private let network: PeerNetwork
    private let clientID: String
    private var links: [BrokerID: PeerLink] = [:]

    /// - Parameter listener: by whose name brokers know each other's addresses.
    package init(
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
    package func link(to broker: BrokerID) -> PeerLink? {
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
    package func link(toLeader broker: BrokerID) -> PeerLink? {
        mayLead(broker) ? link(to: broker) : nil
    }

    /// Fails what waits for brokers that are fenced or taken out: one that is frozen or cut off would never
    /// answer, and others lead its partitions now. From any thread, after a new view.
    package func giveUpFenced() {
        loop.execute { [self] in
            for broker in links.keys.sorted() where !mayLead(broker) {
                links.removeValue(forKey: broker)?.close()
            }
        }
    }

    private func mayLead(_ broker: BrokerID) -> Bool {
        view.now.image.broker(broker)?.isFenced == false
    }

    package func close() {
        let all = links.sorted { $0.key < $1.key }.map(\.value)
        links = [:]
        for link in all { link.close() }
    }
}

extension MetadataImage {
    /// Where a broker's other nodes reach it; nil where it is not registered or has no such listener.
    package func address(of broker: BrokerID, on listener: String) -> Endpoint? {
        brokers[broker]?.endpoints.first { $0.name == listener }.map {
            Endpoint(host: $0.host, port: $0.port)
        }
    }
}
