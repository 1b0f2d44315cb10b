internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusRequests
internal import ApusSettings

/// Counting and showing what was counted, where `metrics.listener` asks for it.
struct MetricsService: Sendable {
    let meters: BrokerMeters
    /// With the port that was taken.
    let listener: ListenerAddress
    private let endpoint: MetricsEndpoint

    /// Opens the listener, which says that the broker is starting until `serve`; nil where none is
    /// wanted.
    static func open(
        _ configuration: BrokerConfiguration, world: World, network: any Network,
        security: NodeSecurity
    ) throws(StartError) -> MetricsService? {
        guard let wanted = configuration.metricsListener else { return nil }
        let endpoint = MetricsEndpoint(world: world)
        do throws(NetworkError) {
            let port = try endpoint.listen(
                on: wanted, network,
                tls: security.certificates.context(of: wanted.name, isServer: true)
            ).port
            return MetricsService(
                meters: BrokerMeters(
                    listeners: configuration.listeners.map(\.name), network: network,
                    clock: world.clock),
                listener: ListenerAddress(name: wanted.name, host: wanted.host, port: port),
                endpoint: endpoint)
        } catch {
            throw StartError(error)
        }
    }

    /// The broker answers requests from here on.
    func serve(
        node: BrokerID, view: CurrentView, storage: Storage, member: MetadataMember,
        coordinators: Coordinators
    ) {
        endpoint.serve(
            ScrapeSource(
                node: node, meters: meters, view: view, storage: storage, member: member,
                coordinators: coordinators))
    }

    /// The same of a controller without a broker.
    func serve(_ member: MetadataMember, _ storage: Storage) {
        endpoint.serve(ControllerScrape(member, storage))
    }

    /// The node stops: what is asked from here on is told so.
    func stop() { endpoint.stop() }
}
