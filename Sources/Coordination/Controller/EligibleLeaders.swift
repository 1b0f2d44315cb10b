internal import ApusPrimitives
internal import ApusWireProtocol

/// Eligible leader replicas (KIP-966): replicas that left an in-sync set which was too small for acks=all. Nothing is committed while
/// it is, so they have all that is.
///
/// That holds only if a leader never commits with fewer replicas than the controller reckons with. So the minimum is one that all nodes
/// know: the topic's own, or the cluster's, which the controller writes into the metadata. Single brokers have none of their own.
extension MetadataImage {
    static let minimumSetting = "min.insync.replicas"
    static let eligibleLeadersFeature = "eligible.leader.replicas.version"

    package var hasEligibleLeaders: Bool {
        features[Self.eligibleLeadersFeature] ?? 0 > 0 && metadataVersion >= .withEligibleLeaders
    }

    /// How many replicas must be in sync for acks=all; nil where the cluster has no eligible leader replicas.
    func minimumInSync(of topic: TopicID) -> Int? {
        hasEligibleLeaders ? configuredMinimumInSync(of: topic) : nil
    }

    /// The topic's `min.insync.replicas`, or else the cluster's, or else `fallback`.
    func configuredMinimumInSync(of topic: TopicID, or fallback: Int = 1) -> Int {
        let own = topics[topic].map { configuration(of: ConfigResource(.topic, $0.name)) }
        let text =
            own?[Self.minimumSetting] ?? configuration(of: .clusterDefault)[Self.minimumSetting]
        return text.flatMap { Int($0) } ?? fallback
    }
}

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
                partition.leader != .none && !partition.eligibleLeaderReplicas.isEmpty
            }.map { partition -> MetadataRecord in
                var record = PartitionChangeRecord()
                (record.topicId, record.partitionId) = (topic.id, partition.index.rawValue)
                record.eligibleLeaderReplicas = []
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
