internal import ApusConnections
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// Finds the high watermarks of partitions, on this broker or at their leaders.
struct LatestOffsets: Sendable {
    private static let timeoutMilliseconds: Int64 = 5_000
    /// The timestamp with which ListOffsets asks for the latest offset.
    private static let latest: Int64 = -1

    let own: BrokerID
    let view: CurrentView
    let peers: PeerDirectory

    func stop() { peers.loop.execute { [peers] in peers.close() } }

    /// Calls `done` once, from any thread. Partitions whose leaders do not tell are left out.
    func find(
        _ partitions: [TopicPartition],
        _ done: @escaping @Sendable ([TopicPartition: Offset]) -> Void
    ) {
        let image = view.now.image
        let byLeader = Dictionary(grouping: partitions) { image.partition($0)?.leader ?? .none }
            .filter { $0.key != .none }.sorted { $0.key < $1.key }
        let found = Gathered<[(TopicPartition, Offset)]>(byLeader.count) {
            done(Dictionary($0.joined()) { first, _ in first })
        }
        for (index, (leader, led)) in byLeader.enumerated() {
            if leader == own {
                found.put(led.compactMap(findHere), at: index)
            } else {
                peers.loop.execute { ask(leader, for: led) { found.put($0, at: index) } }
            }
        }
    }

    private func findHere(_ id: TopicPartition) -> (TopicPartition, Offset)? {
        let listed = try? view.now.partition(id.topic, id.partition.rawValue)
            .listOffset(at: Self.latest, Isolation(level: 0), in: .none, for: BrokerID.none)
        return listed.map { (id, $0.offset) }
    }

    private func ask(
        _ leader: BrokerID, for partitions: [TopicPartition],
        _ done: @escaping ([(TopicPartition, Offset)]) -> Void
    ) {
        guard let link = peers.link(toLeader: leader) else { return done([]) }
        var request = ListOffsetsRequest()
        request.replicaId = BrokerID.none.rawValue
        request.topics = partitions.byTopic.messages { topic, run in
            topic.name = run.topic
            topic.partitions = run.partitions.messages {
                ($0.partitionIndex, $0.timestamp) = ($1, Self.latest)
            }
        }
        // Later versions add nothing to this question.
        link.call(request, within: Self.timeoutMilliseconds, in: 1...7) { result in
            var found: [(TopicPartition, Offset)] = []
            for topic in (try? result.get())?.topics ?? [] {
                for part in topic.partitions where part.errorCode == 0 && part.offset >= 0 {
                    let index = PartitionIndex(part.partitionIndex)
                    found.append(
                        (TopicPartition(topic: topic.name, partition: index), Offset(part.offset)))
                }
            }
            done(found)
        }
    }
}
