package import ApusNetworking
package import ApusPrimitives
package import ApusSecurity

/// How this node reaches one listener of the other nodes: the brokers' or the controllers'.
package struct PeerNetwork: Sendable {
    package let sockets: any Network
    /// nil for plain text.
    package let tls: TLSContext?
    /// nil where that listener asks for no login.
    package let credentials: ClientCredentials?
    package let random: any RandomSource
    /// Hears of refused logins.
    package let log: RateLimitedLog
    /// Only on the controllers' network: the ways to a broker with these listeners, the best first.
    package var routesToBroker: @Sendable ([BrokerListener]) -> [Route] = { _ in [] }

    package struct BrokerListener: Sendable {
        package let name: String
        package let endpoint: Endpoint
        /// nil for one that this release does not know.
        package let securityProtocol: SecurityProtocol?

        package init(name: String, endpoint: Endpoint, securityProtocol: SecurityProtocol?) {
            self.name = name
            self.endpoint = endpoint
            self.securityProtocol = securityProtocol
        }
    }

    package struct Route: Sendable {
        package let endpoint: Endpoint
        package let network: PeerNetwork

        package init(endpoint: Endpoint, network: PeerNetwork) {
            self.endpoint = endpoint
            self.network = network
        }
    }

    package var loops: [any EventLoop] { sockets.loops }

    package init(
        sockets: any Network, tls: TLSContext?, credentials: ClientCredentials?,
        random: any RandomSource, log: RateLimitedLog,
        routesToBroker: @escaping @Sendable ([BrokerListener]) -> [Route] = { _ in [] }
    ) {
        self.sockets = sockets
        self.tls = tls
        self.credentials = credentials
        self.random = random
        self.log = log
        self.routesToBroker = routesToBroker
    }
}
