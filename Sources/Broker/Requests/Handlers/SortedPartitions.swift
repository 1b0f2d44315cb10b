internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

/// One topic of a request about a group's offsets, and of its answer.
protocol TopicWithPartitions: Sendable {
    associatedtype Partition: NumberedPartition
    init()
    var name: String { get set }
    var partitions: [Partition] { get set }
}

protocol NumberedPartition {
    var partitionIndex: Int32 { get set }
}

protocol PartitionResult: NumberedPartition {
    init()
    var errorCode: Int16 { get set }
}

extension OffsetCommitRequest.OffsetCommitRequestTopic: TopicWithPartitions {}
extension OffsetCommitRequest.OffsetCommitRequestPartition: NumberedPartition {}
extension OffsetDeleteRequest.OffsetDeleteRequestTopic: TopicWithPartitions {}
extension OffsetDeleteRequest.OffsetDeleteRequestPartition: NumberedPartition {}
extension OffsetCommitResponse.OffsetCommitResponseTopic: TopicWithPartitions {}
extension OffsetCommitResponse.OffsetCommitResponsePartition: PartitionResult {}
extension OffsetDeleteResponse.OffsetDeleteResponseTopic: TopicWithPartitions {}
extension OffsetDeleteResponse.OffsetDeleteResponsePartition: PartitionResult {}

/// Divides the partitions of a request into those that exist, which go to the coordinator, and those
/// that are refused without it. A partition that is named again counts once, as it was named last.
struct SortedPartitions<Topic: TopicWithPartitions>: Sendable {
    private let asked: [Topic]
    /// By name; none is without partitions.
    private(set) var accepted: [Topic] = []
    /// Of each topic's partitions; nil for those that were accepted.
    private var refused: [[ErrorCode?]] = []

    /// - Parameters:
    ///   - code: for all partitions of a topic that does not exist.
    ///   - find: the topic that the request names; nil where there is none.
    init(_ topics: [Topic], unknown code: ErrorCode, find: (Topic) -> TopicImage?) {
        var named = NamedOnce<TopicPartition>()
        asked = topics.reversed().map { topic in
            guard let name = find(topic)?.name else { return topic }
            var topic = topic
            topic.partitions = topic.partitions.reversed().filter {
                named.insert(name, $0.partitionIndex)
            }.reversed()
            return topic
        }.reversed()
        for topic in asked {
            let known = find(topic)
            let refusals = topic.partitions.map { partition -> ErrorCode? in
                guard let known else { return code }
                return known.hasPartition(partition.partitionIndex)
                    ? nil : .unknownTopicOrPartition
            }
            refused.append(refusals)
            guard let known, refusals.contains(where: { $0 == nil }) else { continue }
            var rest = topic
            rest.name = known.name
            rest.partitions = zip(topic.partitions, refusals).compactMap { partition, refusal in
                refusal == nil ? partition : nil
            }
            accepted.append(rest)
        }
    }

    /// An answer for each topic of the request, in its order: the coordinator's codes in their places
    /// among the refusals.
    ///
    /// - Parameters:
    ///   - answered: what the coordinator said of what was accepted.
    ///   - failure: where it said nothing.
    func answers<Answer: TopicWithPartitions>(
        _ answered: [Answer], otherwise failure: ErrorCode = .unknownServerError
    ) -> [Answer] where Answer.Partition: PartitionResult {
        var codes = answered.flatMap { $0.partitions.map(\.errorCode) }.makeIterator()
        return zip(asked, refused).map { topic, refusals in
            var answer = Answer()
            answer.name = topic.name
            answer.partitions = zip(topic.partitions, refusals).map { partition, refusal in
                var part = Answer.Partition()
                part.partitionIndex = partition.partitionIndex
                part.errorCode = refusal?.rawValue ?? codes.next() ?? failure.rawValue
                return part
            }
            return answer
        }
    }
}
