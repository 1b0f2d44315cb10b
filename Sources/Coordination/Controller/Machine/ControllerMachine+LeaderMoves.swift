internal import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// A change of leader from one live broker to another.
package struct LeaderMove: Hashable, Sendable {
    package let partition: TopicIDPartition
    package let leader: BrokerID
    package let epoch: LeaderEpoch
    package let successor: BrokerID
}

extension ControllerMachine {
    /// Those that the records of a decision would make.
    package func leaderMoves(in records: [MetadataRecord]) -> [LeaderMove] {
        records.compactMap { record in
            guard case .partitionChange(let change) = record, change.leader >= 0,
                let partition = image.topic(change.topicId)?[PartitionIndex(change.partitionId)],
                partition.leader != BrokerID(change.leader), image.isActive(partition.leader)
            else { return nil }
            return LeaderMove(
                partition: TopicIDPartition(change.topicId, partition.index),
                leader: partition.leader, epoch: partition.leaderEpoch,
                successor: BrokerID(change.leader))
        }
    }
}
