package import ApusMetadata
package import ApusNetworking
package import ApusPrimitives
package import ApusWireProtocol

/// What a broker's replicas need of the cluster: its newest metadata, and a way to the controller.
///
/// Callable from any thread. A completion is called once, on any thread.
package protocol ClusterControl: Sendable {
    /// A loop that no client's request holds up.
    var loop: any EventLoop { get }
    /// May be ahead of the image that the replicas were last reconciled with.
    var newestImage: MetadataImage { get }

    /// nil if the broker is not registered.
    func life(of broker: BrokerID) -> BrokerIncarnation?
    /// Proposes in-sync sets.
    func send(
        _ request: AlterPartitionRequest,
        _ completion: @escaping @Sendable (Result<AlterPartitionResponse, Refusal>) -> Void)
    /// Reports in which log directories replicas are.
    func send(
        _ request: AssignReplicasToDirsRequest,
        _ completion: @escaping @Sendable (Result<AssignReplicasToDirsResponse, Refusal>) -> Void)
    /// Changes the heads of archives.
    func send(
        _ request: AlterArchivesRequest,
        _ completion: @escaping @Sendable (Result<AlterArchivesResponse, Refusal>) -> Void)
}

/// Is told when the broker may gain or lose the leadership of partitions.
package protocol LeadershipObserver: Sendable {
    /// Before the replicas are reconciled with this image.
    func metadataWillChange(to image: MetadataImage)
    /// After the view has changed.
    func replicasChanged()
}
