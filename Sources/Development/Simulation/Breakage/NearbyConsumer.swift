internal import ApusPrimitives
internal import ApusWireProtocol

/// Tails the watched topic from the replica in its rack, as Java's consumer with `client.rack` does.
///
/// It reads from the leader until a response names a preferred replica. It keeps that one for five minutes, unless it
/// gets an error or loses the connection.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class NearbyConsumer: @unchecked Sendable {
    /// The broker that sent the latest records.
    private(set) var source: SimulatedNode?
    private let scene: ClusterScene
    private let topic: WatchedTopic
    private let rack: String
    private let connections: BrokerConnections
    private var position: Int64
    private var preferred: (id: Int32, until: MonotonicTime)?
    /// When it sent the fetch that is under way.
    private var fetchStart: MonotonicTime?
    /// When the latest fetch ended that a broker had left unanswered.
    private var silenceEnd = MonotonicTime(nanoseconds: 0)

    private static let timings = ClientTimings.java
    // These are Java's `metadata.max.age.ms` and `fetch.max.wait.ms`.
    private static let (lease, longestPoll): (Int64, Int32) = (300_000, 500)
    /// Milliseconds after which a fetch counts as unanswered.
    private static let silence: Int64 = 2000

    /// Starts at the end of the topic.
    init(of topic: WatchedTopic, near node: SimulatedNode, in cluster: WatchedCluster) {
        self.topic = topic
        scene = cluster.scene
        rack = NodeSettings.rack(of: node.id)
        position = topic.end
        connections = BrokerConnections(Self.timings, topic: WatchedTopic.name, in: cluster)
        scene.onLoop { [weak self] in self?.fetch() }
    }

    /// It must get a record within 15 s of its acknowledgement, plus its own timeout if a fetch was left unanswered.
    func requireProgress() throws(Violation) {
        guard let since = topic.firstAcknowledgement(from: position) else { return }
        let timeout = isUnanswered || silenceEnd > since ? Self.timings.socket : 0
        let wait = scene.agenda.now.milliseconds(since: since)
        try require(
            wait <= WatchedCluster.promise + timeout,
            "the consumer in \(rack) has waited \(wait) ms for an acknowledged record")
    }

    private var isUnanswered: Bool {
        fetchStart.map { scene.agenda.now.milliseconds(since: $0) >= Self.silence } ?? false
    }

    private func fetch() {
        if let until = preferred?.until, scene.agenda.now >= until { preferred = nil }
        guard let peer = preferred.flatMap({ connections.peer($0.id) }) ?? connections.leader else {
            return retry()
        }
        var request = WatchedTopic.fetchRequest(from: position, isolation: 1)
        request.rackId = rack
        request.maxWaitMs = Self.longestPoll
        request.topics[0].partitions[0].currentLeaderEpoch = connections.leaderEpoch
        fetchStart = scene.agenda.now
        connections.ask(peer, request, version: 12) { [weak self] response in
            self?.received(response?.responses.first?.partitions.first, from: peer)
        }
    }

    private func received(_ data: FetchResponse.PartitionData?, from peer: BrokerConnections.Peer) {
        if isUnanswered { silenceEnd = scene.agenda.now }
        fetchStart = nil
        guard let data, data.errorCode == 0 else {
            // Java's consumer waits for a replica that has not heard of the leader epoch yet.
            if data?.errorCode != ErrorCode.unknownLeaderEpoch.rawValue { preferred = nil }
            return retry()
        }
        peer.noteSuccess()
        connections.resetBackoff()
        if data.preferredReadReplica >= 0, data.preferredReadReplica != preferred?.id {
            preferred = (
                data.preferredReadReplica, scene.agenda.now.adding(milliseconds: Self.lease)
            )
        }
        if let next = topic.checkCommitted(data, from: position, on: peer.node) {
            position = next
            source = peer.node
        }
        fetch()
    }

    private func retry() { connections.retry { [weak self] in self?.fetch() } }
}
