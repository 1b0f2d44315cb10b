internal import ApusAudit
internal import ApusCoordination
internal import ApusMetrics
package import ApusNetworking
package import ApusPrimitives
internal import ApusReplication
internal import ApusRequests
package import ApusSettings

/// A node of a cluster as its process sees it: a broker, or a controller by itself.
package protocol RunningNode: Sendable {
    var clusterID: String { get }
    var nodeID: BrokerID { get }
    /// Where it listens, with the ports that were taken.
    var listeners: [ListenerAddress] { get }
    /// Returns false when the next start will have to recover. Blocks.
    func stop() -> Bool
}

extension Broker: RunningNode {}

/// A controller without a broker: a voter of the metadata quorum. Holds no partition.
package final class ControllerNode: RunningNode {
    package let clusterID: String
    package let nodeID: BrokerID
    package let listeners: [ListenerAddress]
    private let network: any Network
    private let storage: Storage
    private let member: MetadataMember
    private let metrics: MetricsService?
    /// Where metrics are shown, with the port that was taken; nil where they are not.
    package var metricsListener: ListenerAddress? { metrics?.listener }

    /// Returns when it answers other nodes. There may be no leader yet.
    ///
    /// - Parameter failed: called, from any thread, when the metadata log is lost to this node.
    package init(
        _ configuration: BrokerConfiguration, world: World, network: any Network,
        interruption: StartInterruption = StartInterruption(),
        failed: @escaping @Sendable (String) -> Void
    ) throws(StartError) {
        self.network = network
        let security = try NodeSecurity.load(configuration, world, network)
        metrics = try MetricsService.open(
            configuration, world: world, network: network, security: security)
        (storage, clusterID) = try Storage.open(
            configuration, world, network, security, interruption)
        nodeID = configuration.nodeID
        do throws(StartError) {
            member = try MetadataMember(
                configuration, storage, clusterID: clusterID, network: network, security: security,
                failed: failed)
        } catch {
            _ = storage.close()
            throw error
        }
        listeners = member.listeners
        member.start()
        metrics?.serve(
            storage: storage, quorum: member.quorum, controller: member.controller,
            feed: member.feed)
    }

    package func stop() -> Bool {
        member.security.auditTrail?.endPeriod()
        metrics?.stop()
        network.shutdown(drainMilliseconds: 0)
        member.stop()
        return member.quorum.log.reserve.lend { storage.close() }
    }
}
