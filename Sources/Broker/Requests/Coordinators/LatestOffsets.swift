internal import ApusConnections
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusWireProtocol

/// Finds the high watermarks of partitions, on this broker or at their leaders.
struct LatestOffsets: Sendable {
    struct End: Sendable {
        let offset: Offset
        let gaps: OffsetGaps
    }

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
        _ done: @escaping @Sendable ([TopicPartition: End]) -> Void
    ) {
        let image = view.now.image
        let byLeader = Dictionary(grouping: partitions) { image.partition($0)?.leader ?? .none }
            .filter { $0.key != .none }.sorted { $0.key < $1.key }
        let found = Gathered<[(TopicPartition, End)]>(byLeader.count) {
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

    private func findHere(_ id: TopicPartition) -> (TopicPartition, End)? {
        guard let partition = try? view.now.partition(id.topic, id.partition.rawValue) else {
            return nil
        }
        let listed = try? partition.listOffset(
            at: Self.latest, Isolation(level: 0), in: .none, for: BrokerID.none)
        return listed.map { (id, End(offset: $0.offset, gaps: partition.offsetGaps)) }
    }

    private func ask(
        _ leader: BrokerID, for partitions: [TopicPartition],
        _ done: @escaping ([(TopicPartition, End)]) -> Void
    ) {
        guard let link = peers.link(toLeader: leader) else { return done([]) }
        var request = ListOffsetsRequest()
        request.replicaId = BrokerID.none.rawValue
        request.wantsOffsetGaps = true
        request.topics = partitions.byTopic.messages { topic, run in
            topic.name = run.topic
            topic.partitions = run.partitions.messages {
                ($0.partitionIndex, $0.timestamp) = ($1, Self.latest)
            }
        }
        // Later versions add nothing to this question.
        link.call(request, within: Self.timeoutMilliseconds, in: 1...7) { result in
            var found: [(TopicPartition, End)] = []
            for topic in (try? result.get())?.topics ?? [] {
                for part in topic.partitions where part.errorCode == 0 && part.offset >= 0 {
                    let index = PartitionIndex(part.partitionIndex)
                    let end = End(offset: Offset(part.offset), gaps: OffsetGaps(part.offsetGaps))
                    found.append((TopicPartition(topic: topic.name, partition: index), end))
                }
            }
            done(found)
        }
    }
}
