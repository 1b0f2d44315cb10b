package import ApusConnections
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
package import ApusReplication
internal import ApusSettings
package import ApusWireProtocol

/// Takes a KeeperTask request to the leader of its partition, which may be this broker.
package struct KeeperTasks: Sendable {
    private static let timeoutMilliseconds: Int64 = 10_000

    private let local: KeeperTaskHandler
    private let peers: PeerDirectory

    package init(view: CurrentView, coordinators: Coordinators, network: PeerNetwork) {
        let settings = view.now.settings
        local = KeeperTaskHandler(view: view, coordinators: coordinators)
        peers = PeerDirectory(
            view: view, listener: settings.interBrokerListenerName, network: network,
            loop: network.loops[0], clientID: "apus-keeper-\(settings.nodeID)")
    }

    /// Calls `answer` once, from any thread. If the task needs `__consumer_offsets` and that is
    /// missing, it is created, and the task fails with an error that may be retried.
    package func send(
        _ request: KeeperTaskRequest, _ answer: @escaping @Sendable (KeeperTaskResponse) -> Void
    ) {
        let (image, own) = (local.view.now.image, local.view.now.settings.nodeID)
        var id = TopicPartition(topic: request.topic, partition: PartitionIndex(request.partition))
        if request.task == KeeperTask.restoreOffsets.rawValue {
            guard
                let found = local.coordinators.groups.partition(of: request.group ?? "", in: image)
            else {
                return local.coordinators.topicCreation.create([CoordinatorTopic.offsets]) { _ in
                    answer(.error(.coordinatorNotAvailable))
                }
            }
            id = found
        }
        let leader = image.partition(id)?.leader ?? .none
        if leader == own { return local.perform(request, answer) }
        peers.giveUpFenced()
        peers.loop.execute { [peers] in
            guard let link = peers.link(toLeader: leader) else {
                return answer(.error(.leaderNotAvailable))
            }
            link.call(request, within: Self.timeoutMilliseconds) {
                answer((try? $0.get()) ?? .error(.networkException))
            }
        }
    }

    package func stop() { peers.loop.execute { [peers] in peers.close() } }
}
