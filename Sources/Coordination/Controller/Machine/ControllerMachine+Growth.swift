internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// Topics get replicas as brokers join: the internal ones, and those for which nobody has chosen a number. A topic is
/// created when it is first needed, which may be before all brokers have come.
///
/// An ordinary partition stops growing at the number of `ReplicationDefaults`, and when an operator changes its number of
/// replicas or cancels its growth.
extension ControllerMachine {
    /// Begins a reassignment for each partition that can have more replicas now. Returns their topics.
    package func growTopics() -> Decision<[String]> {
        let image = self.image
        let live = image.brokers.values.filter { $0.isActive && !image.isCordoned($0) }
        if live.count < 2 { return Decision([]) }
        var (grown, records): ([String], [MetadataRecord]) = ([], [])
        var load: [BrokerID: Int] = [:]
        for topic in image.topicsByName {
            let design = settings.internalTopics.first { $0.name == topic.name }
            guard design != nil || topic.partitions.contains(where: \.grows) else { continue }
            let wanted = design.map { Int($0.replicationFactor) } ?? ReplicationDefaults.replicas
            let count = min(wanted, live.count)
            let own = image.configuration(of: ConfigResource(.topic, topic.name))
            let minimum = own[MetadataImage.minimumSetting].flatMap { Int($0) } ?? 1
            // With no more replicas than acks=all asks for, any broker that goes would stop the coordinators.
            if design != nil, count < wanted, count <= minimum { continue }
            for replica in topic.partitions.flatMap(\.replicas) { load[replica, default: 0] += 1 }
            let before = records.count
            for partition in topic.partitions
            where (design != nil || partition.grows) && partition.replicas.count < count
                && !partition.isBeingReassigned
            {
                var replicas = partition.replicas
                while replicas.count < count, let next = leastLoaded(of: live, load, for: replicas)
                {
                    replicas.append(next)
                    load[next, default: 0] += 1
                }
                var change = PartitionChange(partition)
                change.after = reassigned(partition, to: replicas)
                if replicas.count == wanted { change.after.grows = false }
                if let record = change.record(of: topic.id, in: image) { records.append(record) }
            }
            if records.count > before { grown.append(topic.name) }
        }
        return Decision(grown, records: records, isAtomic: false)
    }

    /// Whether a reassignment has ended, during which more brokers may have come.
    func mayGrow(after change: PartitionChangeRecord) -> Bool {
        guard change.addingReplicas == [], let topic = image.topic(change.topicId) else {
            return false
        }
        // A growth that is cancelled takes replicas away again, and is not begun anew for that.
        return change.replicas == nil && TopicName.isInternal(topic.name)
            || topic[PartitionIndex(change.partitionId)]?.grows == true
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
