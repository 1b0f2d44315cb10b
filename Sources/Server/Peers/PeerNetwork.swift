internal import ApusCoordination
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity

/// How this node reaches one listener of the other nodes: the brokers' or the controllers'.
struct PeerNetwork: Sendable {
    let sockets: any Network
    /// nil for plain text.
    let tls: TLSContext?
    /// nil where that listener asks for no login.
    let credentials: ClientCredentials?
    let random: any RandomSource
    /// Hears of refused logins.
    let log: RateLimitedLog
    /// Only on the controllers' network: the ways from a controller to a broker, the best first.
    var routesToBroker: @Sendable (BrokerImage) -> [Route] = { _ in [] }

    struct Route: Sendable {
        let endpoint: Endpoint
        let network: PeerNetwork
    }

    var loops: [any EventLoop] { sockets.loops }
}
