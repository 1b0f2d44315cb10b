internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

extension ControllerMachine {
    /// Notes in which log directories a broker's replicas lie (KIP-858).
    ///
    /// A replica in a directory that the broker has not registered cannot be used: the partition
    /// loses it as if the broker were gone. A replica counts where it is first named, so there is at
    /// most one record for each replica of the broker.
    package func assignReplicasToDirs(
        _ request: AssignReplicasToDirsRequest
    ) -> Decision<AssignReplicasToDirsResponse> {
        var response = AssignReplicasToDirsResponse()
        let broker = BrokerID(request.brokerId)
        guard image.broker(broker)?.epoch.rawValue == request.brokerEpoch else {
            return Decision(.error(.staleBrokerEpoch))
        }
        var records: [MetadataRecord] = []
        var named: [TopicID: Set<Int32>] = [:]
        response.directories = request.directories.messages { answer, directory in
            answer.id = directory.id
            answer.topics = directory.topics.messages { topicAnswer, topic in
                topicAnswer.topicId = topic.topicId
                topicAnswer.partitions = topic.partitions.messages { result, partition in
                    result.partitionIndex = partition.partitionIndex
                    do throws(Refusal) {
                        guard
                            named[topic.topicId, default: []].insert(result.partitionIndex).inserted
                        else { throw Refusal(.invalidRequest, "The partition is named twice.") }
                        records += try assignment(
                            of: partition.partitionIndex, topic.topicId, on: broker,
                            to: directory.id)
                    } catch {
                        result.errorCode = error.code.rawValue
                    }
                }
            }
        }
        return Decision(response, records: records, isAtomic: false)
    }

    /// No record where the replica is known to lie there.
    private func assignment(
        of index: Int32, _ topicID: TopicID, on broker: BrokerID, to directory: UUID128
    ) throws(Refusal) -> [MetadataRecord] {
        guard let topic = image.topic(topicID) else {
            throw Refusal(.unknownTopicId, "No topic has the id \(topicID).")
        }
        guard let partition = topic[PartitionIndex(index)] else {
            throw Refusal(
                .unknownTopicOrPartition, "Topic '\(topic.name)' has no partition \(index).")
        }
        guard let position = partition.replicas.firstIndex(of: broker) else {
            throw Refusal(
                .notLeaderOrFollower,
                "Partition \(topic.name)-\(index) has no replica on broker \(broker).")
        }
        if partition.directories[position] == directory { return [] }
        let isOnline = image.broker(broker)?.hasOnline(directory) ?? false
        let loss = isOnline ? nil : loss(of: broker, by: partition)
        var change = loss ?? PartitionChange(partition)
        change.after.directories[position] = directory
        let record = change.record(of: topicID, in: image, isOnline ? nil : .lost(broker))
        return record.map { [$0] } ?? []
    }
}
