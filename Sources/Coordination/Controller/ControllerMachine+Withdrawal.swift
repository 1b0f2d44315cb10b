package import ApusPrimitives
package import ApusWireProtocol

extension AlterPartitionRequest.PartitionData {
    /// Asks to remove the sender, leader or follower, from the in-sync set: its disk is full or hangs.
    ///
    /// This form, with no leader epoch and no members, is an extension. Kafka's controller rejects it.
    package init(withdrawingFrom partition: PartitionImage) {
        self.init()
        partitionIndex = partition.index.rawValue
        leaderEpoch = LeaderEpoch.none.rawValue
        partitionEpoch = partition.partitionEpoch.rawValue
    }

    var isWithdrawal: Bool {
        leaderEpoch == LeaderEpoch.none.rawValue && newIsr.isEmpty && newIsrWithEpochs.isEmpty
    }
}

extension MetadataImage {
    /// Whether a member may leave the in-sync set: enough others remain to lead and to satisfy acks=all.
    /// Otherwise its leaving would not help producers, and could hurt consumers.
    ///
    /// - Parameter brokerMinimum: the broker's own `min.insync.replicas`, for a topic and a cluster that
    ///   set none. Only the broker knows it.
    package func mayWithdraw(
        _ broker: BrokerID, from partition: PartitionImage, of topic: TopicID,
        brokerMinimum: Int = 1
    ) -> Bool {
        let others = partition.isr.count { $0 != broker && isAble($0, for: partition) }
        let minimum =
            minimumInSync(of: topic) ?? configuredMinimumInSync(of: topic, or: brokerMinimum)
        return partition.isr.contains(broker) && others >= max(minimum, 1)
    }
}

extension ControllerMachine {
    /// The record that removes `sender` from the in-sync set, and elects another leader if it led.
    func withdrawal(
        of sender: BrokerID, _ asked: AlterPartitionRequest.PartitionData, of topicID: TopicID
    ) throws(Refusal) -> MetadataRecord? {
        guard let partition = image.topic(topicID)?[PartitionIndex(asked.partitionIndex)] else {
            throw Refusal(.unknownTopicOrPartition, "There is no such partition.")
        }
        // A late request must not remove a replica that has rejoined.
        guard partition.partitionEpoch.rawValue == asked.partitionEpoch else {
            throw Refusal(.invalidUpdateVersion, "The partition has changed meanwhile.")
        }
        guard image.mayWithdraw(sender, from: partition, of: topicID),
            var change = loss(of: sender, by: partition)
        else { throw Refusal(.invalidRequest, "Too few replicas would remain in sync.") }
        return change.record(of: topicID, in: image, .going(sender))
    }
}
