internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

extension ControllerMachine {
    /// The record that removes `sender` from the in-sync set, and elects another leader if it led.
    func withdrawal(
        of sender: BrokerID, _ asked: AlterPartitionRequest.PartitionData, of topicID: TopicID,
        doubtful: Set<BrokerID>
    ) throws(Refusal) -> MetadataRecord? {
        guard let partition = image.topic(topicID)?[PartitionIndex(asked.partitionIndex)] else {
            throw Refusal(.unknownTopicOrPartition, "There is no such partition.")
        }
        // A late request must not remove a replica that has rejoined.
        guard partition.partitionEpoch.rawValue == asked.partitionEpoch else {
            throw Refusal(.invalidUpdateVersion, "The partition has changed meanwhile.")
        }
        if case let silent = asked.silentFollowers, !silent.isEmpty {
            return try handover(
                of: partition, of: topicID, by: sender, silent: silent, doubtful: doubtful)
        }
        if asked.hasLostEnd {
            guard image.mayDisqualify(sender, from: partition, doubtful: doubtful),
                var change = loss(of: sender, by: partition)
            else { throw Refusal(.invalidRequest, "No other replica is in sync.") }
            return change.record(of: topicID, in: image, .lost(sender))
        }
        guard image.mayWithdraw(sender, from: partition, of: topicID, doubtful: doubtful),
            var change = loss(of: sender, by: partition)
        else { throw Refusal(.invalidRequest, "Too few replicas would remain in sync.") }
        return change.record(of: topicID, in: image, .going(sender))
    }

    /// The record that takes a partition from a leader which several followers cannot reach.
    ///
    /// Too few replicas may remain in sync, because the others can catch up with the successor. That is an in-sync replica,
    /// or else an eligible one, so it has every committed record.
    private func handover(
        of partition: PartitionImage, of topicID: TopicID, by sender: BrokerID,
        silent: [BrokerID], doubtful: Set<BrokerID>
    ) throws(Refusal) -> MetadataRecord? {
        let working = partition.replicas.filter {
            $0 != sender && !doubtful.contains($0) && image.isAble($0, for: partition)
        }
        // A follower that hangs says nothing about its leader.
        guard partition.leader == sender, working.count(where: silent.contains) > 1,
            working.count >= image.configuredMinimumInSync(of: topicID),
            var change = loss(of: sender, by: partition)
        else { throw Refusal(.invalidRequest, "Too few other replicas work.") }
        let record = change.record(of: topicID, in: image, .going(sender))
        guard working.contains(change.after.leader) else {
            throw Refusal(.invalidRequest, "No working replica has all committed records.")
        }
        return record
    }

    /// Removes a broker that does not respond from the in-sync sets, and elects other leaders where it led.
    /// It may be alive, so it stays wherever too few replicas would remain for acks=all.
    ///
    /// - Parameter doubtful: brokers that have not been heard lately either. They do not count as remaining.
    func withdrawSilentBroker(_ broker: BrokerID, doubtful: Set<BrokerID> = []) -> Decision<Void> {
        let image = self.image
        let records = image.topics.values.flatMap { topic in
            topic.partitions.compactMap { partition -> MetadataRecord? in
                guard var change = loss(of: broker, by: partition),
                    image.mayWithdraw(
                        broker, from: partition, of: topic.id,
                        brokerMinimum: settings.minimumInSync, doubtful: doubtful
                    )
                else { return nil }
                return change.record(of: topic.id, in: image, .going(broker))
            }
        }
        return Decision((), records: records, isAtomic: false)
    }
}
