package import ApusConnections
internal import ApusMetadata
package import ApusNetworking
package import ApusPrimitives

/// Connections to other brokers, by their ids, at the addresses that the metadata has now.
///
/// Its methods are for `loop` only, unless they say otherwise.
package final class PeerDirectory: Sendable {
    private final class Links {
        var byBroker: [BrokerID: PeerLink] = [:] { didSet { recent = nil } }
        /// The last link that was asked for, and the number of the view that has its address.
        var recent: (broker: BrokerID, view: UInt64, link: PeerLink)?
    }

    package let loop: any EventLoop
    private let view: CurrentView
    private let listener: String
    private let network: PeerNetwork
    private let clientID: String
    private let resetsAtClose: Bool
    private let links: LoopBound<Links>

    /// - Parameters:
    ///   - listener: the name of the listener at which brokers reach each other.
    ///   - resetsAtClose: no request arrives long after it has failed. A late marker could end the next
    ///     transaction of a client without KIP-890.
    package init(
        view: CurrentView, listener: String, network: PeerNetwork, loop: any EventLoop,
        clientID: String, resetsAtClose: Bool = true
    ) {
        self.view = view
        self.listener = listener
        self.network = network
        self.loop = loop
        self.clientID = clientID
        self.resetsAtClose = resetsAtClose
        links = LoopBound(Links(), on: loop)
    }

    /// The connection to a broker; nil if it has no address.
    package func link(to broker: BrokerID) -> PeerLink? {
        let (links, (cluster, number)) = (links.value, view.numbered)
        if let recent = links.recent, recent.broker == broker, recent.view == number {
            return recent.link
        }
        guard let address = cluster.image.address(of: broker, on: listener) else { return nil }
        if let link = links.byBroker[broker], link.endpoint == address {
            links.recent = (broker, number, link)
            return link
        }
        let link = PeerLink(
            to: address, network: network, loop: loop, clientID: clientID,
            resetsAtClose: resetsAtClose)
        links.byBroker.updateValue(link, forKey: broker)?.close()
        return link
    }

    /// As `link(to:)`; nil too where the broker is fenced, and so leads nothing.
    package func link(toLeader broker: BrokerID) -> PeerLink? {
        mayLead(broker) ? link(to: broker) : nil
    }

    /// Fails what waits for brokers that are fenced or taken out: one that is frozen or cut off would never
    /// answer, and others lead its partitions now. From any thread, after a new view.
    package func giveUpFenced() {
        links.execute { [self] links in
            for broker in links.byBroker.keys.sorted() where !mayLead(broker) {
                links.byBroker.removeValue(forKey: broker)?.close()
            }
        }
    }

    private func mayLead(_ broker: BrokerID) -> Bool {
        view.now.image.broker(broker)?.isFenced == false
    }

    package func close() {
        let all = exchange(&links.value.byBroker, with: [:])
        for (_, link) in all.sorted(by: { $0.key < $1.key }) { link.close() }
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
