package import ApusCoordination
package import ApusNetworking
package import ApusPrimitives
package import ApusReplication
package import ApusRequests
package import ApusSettings

/// A node's counters, and the listener that shows them.
package struct MetricsService: Sendable {
    package let meters: BrokerMeters
    /// With the port that was taken.
    package let listener: ListenerAddress
    private let endpoint: MetricsEndpoint
    private let certificates: Certificates

    /// Opens the listener, which says that the node is starting until `serve`. Returns nil if
    /// `metrics.listener` is not set.
    package init?(
        _ configuration: BrokerConfiguration, world: World, network: any Network,
        security: NodeSecurity
    ) throws(NetworkError) {
        guard let wanted = configuration.metricsListener else { return nil }
        endpoint = MetricsEndpoint(world: world)
        certificates = security.certificates
        let tls = certificates.context(of: wanted.name, isServer: true)
        let port = try endpoint.listen(on: wanted, network, tls: tls).port
        listener = ListenerAddress(name: wanted.name, host: wanted.host, port: port)
        meters = BrokerMeters(
            listeners: configuration.listeners.map(\.name), network: network, clock: world.clock)
    }

    /// The broker answers requests from here on.
    package func serve(
        node: BrokerID, view: CurrentView, storage: Storage, quorum: QuorumDriver,
        controller: ControllerDriver, coordinators: Coordinators, shares: ShareLeader,
        archives: ArchiveService?, standby: any StandbyAdministration
    ) {
        endpoint.serve(
            ScrapeSource(
                node: node, meters: meters, storage: storage, controller: controller,
                quorum: quorum, view: view, coordinators: coordinators, shares: shares,
                archives: archives, standby: standby,
                readiness: Readiness(node: node, view: view),
                certificates: certificates, processStart: ProcessUsage.start(storage.world)))
    }

    /// The same for a controller without a broker.
    package func serve(
        storage: Storage, quorum: QuorumDriver, controller: ControllerDriver, feed: MetadataFeed
    ) {
        endpoint.serve(
            ControllerScrape(
                storage: storage, quorum: quorum, controller: controller, feed: feed,
                certificates: certificates, processStart: ProcessUsage.start(storage.world)))
    }

    /// From here on, requests are told that the node is stopping.
    package func stop() { endpoint.stop() }
}
