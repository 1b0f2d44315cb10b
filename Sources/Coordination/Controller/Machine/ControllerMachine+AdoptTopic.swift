package import ApusMetadata
package import ApusPrimitives
internal import ApusWireProtocol

/// A topic whose logs exist before the cluster knows it.
package struct FoundTopic: Sendable {
    package let name: String
    package let id: TopicID
    /// The leader epoch that each partition begins with: no lower than any in its log.
    package let leaderEpochs: [LeaderEpoch]
    /// The id of the log directory that holds them.
    package let directory: UUID128
    package let settings: ResourceConfiguration

    package init(
        name: String, id: TopicID, leaderEpochs: [LeaderEpoch], directory: UUID128,
        settings: ResourceConfiguration
    ) {
        self.name = name
        self.id = id
        self.leaderEpochs = leaderEpochs
        self.directory = directory
        self.settings = settings
    }
}

extension ControllerMachine {
    /// Makes a topic known whose logs a broker has found, under the id that these bear. Each
    /// partition has its first replica there. It takes the place of another topic of its name.
    ///
    /// - Precondition: the broker is live, and no topic has the id.
    package func adoptTopic(_ topic: FoundTopic, on broker: BrokerID) -> Decision<Void> {
        let removals = image.topic(named: topic.name).map { earlier in
            var record = RemoveTopicRecord()
            record.topicId = earlier.id
            return [MetadataRecord.removeTopic(record)]
        }
        var record = TopicRecord()
        (record.name, record.topicId) = (topic.name, topic.id)
        let resource = ConfigResource(.topic, topic.name)
        let settings = topic.settings.settings.map {
            settingRecord($0.name, $0.value, of: resource)
        }
        let partitions = topic.leaderEpochs.enumerated().map { index, epoch in
            var record = PartitionRecord()
            (record.partitionId, record.topicId) = (Int32(index), topic.id)
            (record.replicas, record.isr) = ([broker.rawValue], [broker.rawValue])
            (record.leader, record.leaderEpoch) = (broker.rawValue, epoch.rawValue)
            record.grows = self.settings.defaultReplicationFactor == nil
            if image.metadataVersion.recordsDirectories {
                record.directories = [topic.directory]
            }
            return MetadataRecord.partition(record)
        }
        return Decision(
            (), records: (removals ?? []) + [.topic(record)] + settings + partitions)
    }
}
