internal import ApusAudit
internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// The offsets that a reset replaces, so that its audit event says how to undo it.
///
/// Coordinators take their steps in order, so they read them before they change them. Nothing waits for them.
final class EarlierOffsets: Sendable {
    private static let partitionLimit = 5000

    private let found = Guarded<[TopicPartition: Int64]>([:])

    /// nil unless the request sets offsets.
    init?(of request: any RequestMessage, in image: MetadataImage, _ coordinators: Coordinators) {
        switch request {
        case let commit as OffsetCommitRequest: read(before: commit, in: image, coordinators)
        case let reset as AlterShareGroupOffsetsRequest:
            read(before: reset, in: image, coordinators)
        default: return nil
        }
    }

    private func read(
        before reset: AlterShareGroupOffsetsRequest, in image: MetadataImage,
        _ coordinators: Coordinators
    ) {
        guard image.topic(named: CoordinatorTopic.shareStates) != nil,
            reset.topics.reduce(0, { $0 + $1.partitions.count }) <= Self.partitionLimit
        else { return }
        let ids = reset.topics.flatMap { topic in
            topic.partitions.map {
                TopicPartition(topic: topic.topicName, partition: PartitionIndex($0.partitionIndex))
            }
        }
        for id in Set(ids).sorted() {
            guard let topic = image.topic(named: id.topic), topic[id.partition] != nil else {
                continue
            }
            let key = SharePartitionKey(
                group: reset.groupId.exact, topic: topic.id, partition: id.partition)
            coordinators.shareStates.summary(key) { [self] summary in
                guard let start = try? summary.get().startOffset, start >= .zero else { return }
                found.withLock { $0[id] = start.rawValue }
            }
        }
    }

    private func read(
        before commit: OffsetCommitRequest, in image: MetadataImage, _ coordinators: Coordinators
    ) {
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
