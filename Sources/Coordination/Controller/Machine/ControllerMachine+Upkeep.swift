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
    /// has come or is unregistered, an internal topic was made or has got new replicas, or a setting of elections or of the balancer has changed.
    package func callsForUpkeep(_ record: MetadataRecord) -> Bool {
        switch record {
        case .partitionChange(let change):
            // A growth that is cancelled takes replicas away again, and is not begun anew for that.
            image.topic(change.topicId)?.leader(of: PartitionIndex(change.partitionId))
                == BrokerID.none
                || change.addingReplicas == [] && change.replicas == nil
                    && image.topic(change.topicId).map { TopicName.isInternal($0.name) }
                        == true
        case .brokerRegistrationChange(let change):
            change.fenced == BrokerRegistrationChangeRecord.unfence
        case .topic(let topic): TopicName.isInternal(topic.name)
        case .config(let setting):
            [MetadataImage.minimumSetting, "unclean.leader.election.enable"].contains(setting.name)
                || setting.name.hasPrefix("cluster.balance.")
        case .featureLevel, .unregisterBroker: true
        default: false
        }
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

    // MARK: Internal topics

    /// Gives internal topics more replicas, as there are brokers for them: such a topic is made when it is first
    /// needed, which may be before all brokers have come. Returns the topics that get some.
    package func growInternalTopics() -> Decision<[String]> {
        let image = self.image
        let live = image.brokers.values.filter { $0.isActive && !image.isCordoned($0) }
        var grown: [String] = []
        var records: [MetadataRecord] = []
        for design in settings.internalTopics.sorted(by: { $0.name < $1.name }) {
            let (name, wanted) = (design.name, design.replicationFactor)
            guard let topic = image.topic(named: name) else { continue }
            let count = min(Int(wanted), live.count)
            let minimum =
                image.configuration(of: ConfigResource(.topic, name))[MetadataImage.minimumSetting]
                .flatMap { Int($0) } ?? 1
            // With no more replicas than acks=all asks for, any broker that goes would stop all writes.
            if count < Int(wanted), count <= minimum { continue }
            var load: [BrokerID: Int] = [:]
            for replica in topic.partitions.flatMap(\.replicas) { load[replica, default: 0] += 1 }
            let before = records.count
            for partition in topic.partitions
            where partition.replicas.count < count && !partition.isBeingReassigned {
                var replicas = partition.replicas
                while replicas.count < count, let next = leastLoaded(of: live, load, for: replicas)
                {
                    replicas.append(next)
                    load[next, default: 0] += 1
                }
                var change = PartitionChange(partition)
                change.after = reassigned(partition, to: replicas)
                if let record = change.record(of: topic.id, in: image) { records.append(record) }
            }
            if records.count > before { grown.append(name) }
        }
        return Decision(grown, records: records, isAtomic: false)
    }

    /// Another broker for a partition: in a rack without a replica if there is one, then the one with the fewest.
    private func leastLoaded(
        of brokers: [BrokerImage], _ load: [BrokerID: Int], for replicas: [BrokerID]
    ) -> BrokerID? {
        let racks = Set(replicas.compactMap { image.broker($0)?.rack?.exact })
        func rank(_ broker: BrokerImage) -> (Int, Int, BrokerID) {
            let isNear = broker.rack.map { racks.contains($0) } ?? false
            return (isNear ? 1 : 0, load[broker.id] ?? 0, broker.id)
        }
        return brokers.filter { !replicas.contains($0.id) }.min { rank($0) < rank($1) }?.id
    }
}
