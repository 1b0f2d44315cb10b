internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

extension ControllerMachine {
    /// The records that must come with a change of settings: with another minimum, nobody who is out of sync is eligible any more where
    /// somebody leads.
    func eligibilityRecords(
        for changes: [MetadataRecord], of resource: ConfigResource
    ) throws(Refusal) -> [MetadataRecord] {
        guard image.hasEligibleLeaders,
            let change = changes.lazy.compactMap({ self.minimumSetting(in: $0) }).first
        else { return [] }
        let topics: [TopicImage]
        switch resource.type {
        case .topic: topics = image.topic(named: resource.name).map { [$0] } ?? []
        case _ where resource == .clusterDefault: topics = Array(image.topics.values)
        case _ where change.value == nil: return []
        default:
            throw Refusal(
                .invalidConfig,
                "\(MetadataImage.minimumSetting) is set for topics or for the whole cluster, not for one "
                    + "broker: eligible leader replicas depend on it.")
        }
        return topics.flatMap { topic in
            topic.partitions.filter { partition in
                let known =
                    partition.eligibleLeaderReplicas + partition.lastKnownEligibleLeaderReplicas
                return partition.leader != .none && !known.isEmpty
            }.map { partition -> MetadataRecord in
                var record = PartitionChangeRecord()
                (record.topicId, record.partitionId) = (topic.id, partition.index.rawValue)
                record.eligibleLeaderReplicas = []
                if !partition.lastKnownEligibleLeaderReplicas.isEmpty { record.lastKnownElr = [] }
                return .partitionChange(record)
            }
        }
    }

    private func minimumSetting(in record: MetadataRecord) -> ConfigRecord? {
        guard case .config(let setting) = record, setting.name == MetadataImage.minimumSetting
        else { return nil }
        return setting
    }

    /// Writes the minimum of this node's settings into the metadata, if that has none, and takes away those of single
    /// brokers: all nodes must go by the same.
    package func recordMinimumInSync() -> Decision<Void> {
        let (image, name) = (self.image, MetadataImage.minimumSetting)
        guard image.hasEligibleLeaders else { return Decision(()) }
        var records = image.configuredResources.filter {
            $0.type == .broker && $0 != .clusterDefault && image.configuration(of: $0)[name] != nil
        }.map { settingRecord(name, nil, of: $0) }
        if settings.minimumInSync > 1, image.configuration(of: .clusterDefault)[name] == nil {
            records.append(settingRecord(name, "\(settings.minimumInSync)", of: .clusterDefault))
        }
        return Decision((), records: records)
    }
}
