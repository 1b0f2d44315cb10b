internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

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
