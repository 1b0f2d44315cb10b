package import ApusPrimitives
internal import ApusWireProtocol

/// Finds the partitions of a coordinator's topic that their leaders have not loaded.
///
/// No request reports that, so each leader is asked to describe an id that belongs to the partition.
package struct CoordinatorProbe: Sendable {
    package static let groupTopic = "__consumer_offsets"
    package static let transactionTopic = "__transaction_state"

    private let topic: String
    private let partitionCount: Int
    /// An id for each partition. The search is bounded, and may leave some out.
    package private(set) var ids: [PartitionIndex: String] = [:]

    package init(topic: String, partitionCount: Int) {
        self.topic = topic
        self.partitionCount = partitionCount
        for number in 0..<100 * partitionCount {
            if ids.count == partitionCount { break }
            let id = "apus-health-\(number)"
            ids[PartitionIndex(coordinating: id, of: partitionCount)] = id
        }
    }

    /// - Parameter responses: the error code with which a leader described each of `ids`.
    package func unloaded(_ responses: [(id: String, errorCode: Int16)]) -> [TopicPartition] {
        let errors = [ErrorCode.notCoordinator, .coordinatorLoadInProgress].map(\.rawValue)
        return responses.filter { errors.contains($0.errorCode) }.map {
            TopicPartition(
                topic: topic, partition: PartitionIndex(coordinating: $0.id, of: partitionCount))
        }
    }
}
