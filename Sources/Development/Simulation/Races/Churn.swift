internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// Makes the events frequent that races need: it changes leaders, moves replicas between log directories, and holds
/// responses between nodes back until a leader has changed. It prefers a node whose job stalls. It checks nothing.
///
/// `@unchecked Sendable`: see `SideClient`.
final class Churn: SideClient, @unchecked Sendable {
    private let topics: [String]
    private let holdsResponses: Bool

    private static let longestHold: Int64 = 1500

    /// - Parameter topics: one that is named twice is chosen twice as often.
    init(of topics: [String], in scene: ClusterScene, seed: UInt64) {
        var random = SeededRandom(seed: seed)
        self.topics = topics
        holdsResponses = !random.chance(3)
        let pace: ClosedRange<Int64> = [10...200, 50...600, 200...2000][random.below(3)]
        super.init("churn", pace: pace, in: scene, seed: random.next())
    }

    override func step() {
        let stalled = stalledNode
        let node = stalled ?? Int32(1 + random.below(scene.nodes.count))
        guard let topic = scene.nodes.image?.topic(named: topics[random.below(topics.count)]) else {
            return stepLater()
        }
        let all = Array(topic.partitions)
        let chosen = stalled != nil || random.chance(2) ? all : [all[random.below(all.count)]]
        if scene.directories.count > 1, random.chance(4) {
            return move(chosen, of: topic.name, on: node)
        }
        // Only the order changes. A request that arrives late then removes no replica.
        let complete = chosen.filter { $0.replicas.count == scene.nodes.count }
        if complete.isEmpty { return stepLater() }
        prefer(node, for: complete.map(\.index.rawValue), of: topic.name)
    }

    /// The node on which a job stalls now.
    private var stalledNode: Int32? {
        guard let stall = scene.pauses?.lastStall, stall.end > scene.agenda.now else { return nil }
        return scene.nodes.first { $0.host == stall.process }.map { Int32($0.id) }
    }

    private func prefer(_ node: Int32, for partitions: [Int32], of topic: String) {
        let replicas = [node] + scene.nodes.map { Int32($0.id) }.filter { $0 != node }
        let request = AlterPartitionReassignmentsRequest(topic, partitions, replicas: replicas)
        link.askAnyone(request, version: 0) { [self] _ in
            var entry = ElectLeadersRequest.TopicPartitions()
            (entry.topic, entry.partitions) = (topic, partitions)
            var request = ElectLeadersRequest()
            (request.topicPartitions, request.timeoutMs) = ([entry], 2000)
            scene.trace?(.info, "node \(node) is to lead \(topic) \(partitions)")
            let pause: ClosedRange<Int64> = holdsResponses && holdResponses() ? 0...300 : 0...0
            link.later(pause) { [self, request] in
                link.askAnyone(request, version: 2) { [self] _ in stepLater() }
            }
        }
    }

    private func move(_ partitions: [PartitionImage], of topic: String, on node: Int32) {
        var entry = AlterReplicaLogDirsRequest.AlterReplicaLogDirTopic()
        (entry.name, entry.partitions) = (topic, partitions.map(\.index.rawValue))
        var directory = AlterReplicaLogDirsRequest.AlterReplicaLogDir()
        directory.path = scene.directories[random.below(scene.directories.count)]
        directory.topics = [entry]
        var request = AlterReplicaLogDirsRequest()
        request.dirs = [directory]
        scene.trace?(.info, "node \(node) is to move \(topic) \(entry.partitions)")
        if holdsResponses { _ = holdResponses() }
        link.ask(node, request, version: 2) { [self] _ in stepLater() }
    }

    // MARK: Holding responses back

    /// Returns whether it holds any.
    private func holdResponses() -> Bool {
        let links = scene.fabric.links.filter {
            $0.client.ownHost != ClusterScene.clientHost && !$0.isHolding && random.chance(6)
        }
        if links.isEmpty { return false }
        for link in links {
            link.holdResponses()
            scene.trace?(.info, "responses of \(link.client.peer) to \(link.server.peer) wait")
        }
        let limit = scene.agenda.now.adding(milliseconds: Self.longestHold)
        release(links, after: scene.nodes.leaderEpochs, limit: limit)
        return true
    }

    /// On the agenda, so that the responses arrive even if this client is stopped.
    private func release(_ links: [Link], after epochs: [LeaderEpoch], limit: MonotonicTime) {
        let (agenda, delay) = (scene.agenda, Int64(random.below([5, 200][random.below(2)])))
        if scene.nodes.leaderEpochs == epochs, agenda.now < limit {
            agenda.after(milliseconds: 10) { [self] in release(links, after: epochs, limit: limit) }
        } else {
            agenda.after(milliseconds: delay) { for link in links { link.releaseResponses() } }
        }
    }
}

extension [SimulatedNode] {
    /// Of the replicated topics that last, in the newest metadata.
    fileprivate var leaderEpochs: [LeaderEpoch] {
        guard let image else { return [] }
        return image.topicsByName.filter { $0.name != PassingTopic.name }
            .flatMap { $0.partitions.filter { $0.replicas.count > 1 }.map(\.leaderEpoch) }
    }
}
