internal import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// A partition without a leader, in one leader epoch.
package struct LeaderlessPartition: Hashable, Sendable {
    package let topic: TopicID
    package let index: PartitionIndex
    package let epoch: LeaderEpoch
}

/// What the active controller does without being asked.
extension ControllerMachine {
    /// Whether something may be to be done once the record is in the log: a partition has no leader, a broker
    /// has come or is unregistered, an internal topic was made, a topic's replicas have changed, or a cordon or a setting of
    /// elections or of the balancer has changed.
    package func callsForUpkeep(_ record: MetadataRecord) -> Bool {
        switch record {
        case .partitionChange(let change):
            image.topic(change.topicId)?.leader(of: PartitionIndex(change.partitionId))
                == BrokerID.none || mayGrow(after: change) || mayChangeMinimum(after: change)
        case .brokerRegistrationChange(let change):
            change.fenced == BrokerRegistrationChangeRecord.unfence || change.cordonedLogDirs != nil
        case .topic(let topic): TopicName.isInternal(topic.name)
        case .config(let setting) where isSettled(after: record, setting): false
        case .config(let setting) where !setting.isImplied:
            [MetadataImage.minimumSetting, "unclean.leader.election.enable", "cordoned.log.dirs"]
                .contains(setting.name)
                || setting.name.hasPrefix("cluster.balance.")
        case .partition(let partition):
            partition.partitionId == 0 && mayChangeMinimum(of: partition.topicId)
        case .featureLevel, .unregisterBroker: true
        default: false
        }
    }

    /// Whether a setting is that of one topic, which needs no election and no minimum. The upkeep would look at all topics in vain.
    private func isSettled(after record: MetadataRecord, _ setting: ConfigRecord) -> Bool {
        guard let topic = record.configuredTopic.flatMap(image.topic(named:)),
            !setting.name.hasPrefix("cluster.balance.")
        else { return false }
        return topic.partitions.allSatisfy { $0.leader != .none } && !mayChangeMinimum(of: topic.id)
    }

    /// Lets the first replicas lead again, for about a thousand partitions at a time.
    func electPreferredLeaders(mayHandOver: (TopicIDPartition) -> Bool = { _ in true }) -> Decision<
        ElectLeadersResponse
    > {
        // A single broker already leads all its partitions.
        if image.brokers.count < 2 { return Decision(ElectLeadersResponse()) }
        var request = ElectLeadersRequest()
        request.topicPartitions = nil
        return electLeaders(request, limit: 1000, mayHandOver: mayHandOver)
    }

    // MARK: Unclean elections

    /// Partitions whose replicas in sync are all gone, while another one lives, and whose topics accept that it leads
    /// at the price of records.
    package var partitionsForUncleanElection: [LeaderlessPartition] {
        let image = self.image
        if image.brokers.count < 2 { return [] }
        let isAccepted = schema.uncleanElections(in: image)
        return image.topics.values.flatMap { topic -> [LeaderlessPartition] in
            let leaderless = topic.partitions.filter { partition in
                partition.leader == .none
                    && partition.replicas.contains { image.isAble($0, for: partition) }
            }
            let own = ConfigResource(.topic, topic.name)
            if leaderless.isEmpty || !isAccepted(image.configuration(of: own)) { return [] }
            return leaderless.map {
                LeaderlessPartition(topic: topic.id, index: $0.index, epoch: $0.leaderEpoch)
            }
        }
    }

    /// Elects the best live replica for those of the partitions that still have no leader, if their topics
    /// still accept that. Returns which.
    package func electUncleanly(
        _ candidates: [LeaderlessPartition], after compared: [LogComparison] = []
    ) -> Decision<[TopicPartition]> {
        let left = Set(partitionsForUncleanElection)
        return elect(comparisons(of: candidates.filter(left.contains)).updated(from: compared))
    }
}
