internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

/// The partitions of one topic, as several messages and records have them.
protocol PartitionList {
    init()
    var topicId: UUID128 { get set }
    var partitions: [Int32] { get set }
}

extension ConsumerGroupHeartbeatRequest.TopicPartitions: PartitionList {}
extension ConsumerGroupHeartbeatResponse.TopicPartitions: PartitionList {}
extension ConsumerGroupTargetAssignmentMemberValue.TopicPartition: PartitionList {}
extension ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions: PartitionList {}
extension ShareGroupHeartbeatResponse.TopicPartitions: PartitionList {}
extension ShareGroupTargetAssignmentMemberValue.TopicPartition: PartitionList {}
extension ShareGroupCurrentMemberAssignmentValue.TopicPartitions: PartitionList {}
extension ShareGroupStatePartitionMetadataValue.TopicPartitionsInfo: PartitionList {}

/// The same with the topic's name, for operators.
protocol NamedPartitionList: PartitionList {
    var topicName: String { get set }
}

extension ConsumerGroupDescribeResponse.TopicPartitions: NamedPartitionList {}
extension ShareGroupDescribeResponse.TopicPartitions: NamedPartitionList {}

extension PartitionList {
    init(_ topic: AssignedPartitions.Topic) {
        self.init()
        topicId = topic.id
        partitions = topic.partitions.map(\.rawValue)
    }
}

extension AssignedPartitions {
    init(_ lists: [some PartitionList]) {
        self.init(lists.lazy.map { ($0.topicId, $0.partitions.map { PartitionIndex($0) }) })
    }

    /// Deleted topics are left out.
    func named<List: NamedPartitionList>(in cluster: MetadataImage) -> [List] {
        topics.compactMap { topic in
            guard let name = cluster.topic(topic.id)?.name else { return nil }
            var entry = List(topic)
            entry.topicName = name
            return entry
        }
    }
}
