import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusCoordination

extension Scenario {
    func partition(_ topic: String, _ index: Int32 = 0) throws -> PartitionImage {
        try #require(image.topic(named: topic)?[PartitionIndex(index)])
    }

    /// Returns the error of each partition; nil for replicas takes back what is under way.
    @discardableResult
    mutating func reassign(
        _ topic: String, _ partitions: [(Int32, [Int32]?)], mayResize: Bool = true
    ) -> [Int16] {
        var asked = AlterPartitionReassignmentsRequest.ReassignableTopic()
        asked.name = topic
        asked.partitions = partitions.map { index, replicas in
            var partition = AlterPartitionReassignmentsRequest.ReassignablePartition()
            (partition.partitionIndex, partition.replicas) = (index, replicas)
            return partition
        }
        var request = AlterPartitionReassignmentsRequest()
        (request.topics, request.allowReplicationFactorChange) = ([asked], mayResize)
        let answer = commit(machine.alterPartitionReassignments(request))
        return answer.responses[0].partitions.map(\.errorCode)
    }

    /// The partition's leader says that a broker has caught up. Returns the answer's error; -1 where there is
    /// nobody to say it.
    mutating func join(_ broker: Int32, _ topic: String, _ index: Int32 = 0) -> Int16 {
        guard let found = image.topic(named: topic), let partition = found[PartitionIndex(index)],
            let leader = image.broker(partition.leader),
            let joining = image.broker(BrokerID(broker))
        else { return -1 }
        var asked = AlterPartitionRequest.PartitionData()
        asked.partitionIndex = index
        asked.leaderEpoch = partition.leaderEpoch.rawValue
        asked.partitionEpoch = partition.partitionEpoch.rawValue
        let others = partition.isr.filter { $0 != joining.id }.compactMap { image.broker($0) }
        asked.newIsrWithEpochs = (others + [joining]).map { broker in
            var member = AlterPartitionRequest.BrokerState()
            (member.brokerId, member.brokerEpoch) = (broker.id.rawValue, broker.epoch.rawValue)
            return member
        }
        var named = AlterPartitionRequest.TopicData()
        (named.topicId, named.partitions) = (found.id, [asked])
        var request = AlterPartitionRequest()
        (request.brokerId, request.brokerEpoch) = (leader.id.rawValue, leader.epoch.rawValue)
        request.topics = [named]
        return commit(machine.alterPartition(request)).topics[0].partitions[0].errorCode
    }
}

extension PartitionImage {
    /// Replicas, those coming, those going, and who is in sync, as numbers.
    var layout: [[Int32]] {
        [replicas, addingReplicas, removingReplicas, isr].map { $0.map(\.rawValue) }
    }
}
