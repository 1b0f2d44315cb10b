package import ApusMetadata
package import ApusPrimitives
package import ApusSettings
package import ApusWireProtocol

/// What the keeper needs of its broker.
///
/// Callable from any thread. A completion is called once, on any thread.
package protocol KeptCluster: Sendable {
    var node: BrokerID { get }
    var image: MetadataImage { get }
    var settings: BrokerConfiguration { get }
    var now: ClusterTime { get }
    var backlog: Backlog { get }

    /// Sends the request to the controller. `done` gets nil when the change is committed.
    func alter(_ request: AlterArchiveFolderRequest, _ done: @escaping @Sendable (Refusal?) -> Void)
    /// Sends the request to the leader that it is for.
    func send(
        _ request: KeeperTaskRequest, _ done: @escaping @Sendable (KeeperTaskResponse) -> Void)
}

/// What waits for upload in the tiered partitions that a broker leads.
package struct Backlog: Sendable {
    package typealias Partition = (id: TopicPartition, bytes: Int64, since: Timestamp?)

    /// Why the bucket cannot be used.
    let problem: String?
    let partitions: [Partition]

    package init(problem: String?, partitions: [Partition]) {
        self.problem = problem
        self.partitions = partitions
    }
}
