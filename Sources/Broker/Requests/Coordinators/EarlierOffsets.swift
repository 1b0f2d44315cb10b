internal import ApusAudit
internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// The offsets that a commit replaces, so that its audit event says how to undo it.
///
/// The coordinator takes its steps in order, so it reads them before it commits. Nothing waits for them.
final class EarlierOffsets: Sendable {
    private static let partitionLimit = 5000

    private let found = Guarded<[TopicPartition: Int64]>([:])

    init(of commit: OffsetCommitRequest, in image: MetadataImage, _ coordinators: Coordinators) {
        guard commit.topics.reduce(0, { $0 + $1.partitions.count }) <= Self.partitionLimit else {
            return
        }
        var request = OffsetFetchRequest.OffsetFetchRequestGroup()
        request.groupId = commit.groupId
        request.topics = commit.topics.messages { asked, topic in
            asked.name = image.topic(topic.topicId)?.name ?? topic.name
            asked.partitionIndexes = topic.partitions.map(\.partitionIndex)
        }
        coordinators.groups.submit(
            commit.groupId, version: 8, client: ShardClient(id: "", host: "")
        ) {
            [request] in
            $0.fetchOffsets(request, requireStable: false, $1)
        } answer: {
            [self] (result: Result<OffsetFetchResponse.OffsetFetchResponseGroup, Refusal>) in
            found.withLock { found in
                for topic in (try? result.get().topics) ?? [] {
                    for part in topic.partitions where part.committedOffset >= 0 {
                        let index = PartitionIndex(part.partitionIndex)
                        found[TopicPartition(topic: topic.name, partition: index)] =
                            part.committedOffset
                    }
                }
            }
        }
    }

    func completing(_ change: AuditChange) -> AuditChange {
        guard change.error == nil, let topic = change.topic, let index = change.partition else {
            return change
        }
        var change = change
        let id = TopicPartition(topic: topic, partition: PartitionIndex(index))
        change.from = found.withLock { $0[id] }.map { "\($0)" }
        return change
    }
}
