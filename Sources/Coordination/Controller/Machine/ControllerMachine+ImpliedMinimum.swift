internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// The `min.insync.replicas` of topics for which no user has set one.
///
/// A topic gets the minimum of `ReplicationDefaults` once all its partitions have three replicas, and one of them has three in
/// sync. It loses it when a partition is to have fewer, and when a user sets a minimum for the topic, a broker, a controller
/// or the cluster. As the cluster's default it would stop every topic with two replicas at each restart.
extension ControllerMachine {
    /// Gives the minimum to topics, and takes it from others.
    ///
    /// - Parameter names: the only topics whose minimum may be due to change; nil for all.
    package func implyMinimums(for names: [String]? = nil) -> Decision<Void> {
        let isReplaced = hasUsersMinimum
        let mayGive = !isReplaced && knowsAllBrokers
        var records: [MetadataRecord] = []
        for topic in names?.compactMap(image.topic) ?? Array(image.topicsByName) {
            let resource = ConfigResource(.topic, topic.name)
            let change: MetadataRecord
            if topic.hasImpliedMinimum {
                guard isReplaced || !topic.partitions.allSatisfy(\.hasDefaultReplicas) else {
                    continue
                }
                change = settingRecord(MetadataImage.minimumSetting, nil, of: resource)
            } else {
                guard mayGive, lacksMinimum(topic) else { continue }
                change = ReplicationDefaults.minimumRecord(of: topic.name)
            }
            // It refuses only settings of brokers.
            records += ((try? eligibilityRecords(for: [change], of: resource)) ?? []) + [change]
        }
        return Decision((), records: records, isAtomic: false)
    }

    /// Whether a topic has the minimum from its beginning.
    func impliesMinimum(forNew assignments: [[BrokerID]], with own: ResourceConfiguration) -> Bool {
        own[MetadataImage.minimumSetting] == nil
            && assignments.contains {
                $0.count(where: image.isActive) >= ReplicationDefaults.replicas
            }
            && !hasUsersMinimum && knowsAllBrokers
    }

    func mayChangeMinimum(after change: PartitionChangeRecord) -> Bool {
        guard let topic = image.topic(change.topicId),
            let partition = topic[PartitionIndex(change.partitionId)]
        else { return false }
        if topic.hasImpliedMinimum { return !partition.hasDefaultReplicas }
        return partition.isr.count >= ReplicationDefaults.replicas && mayChangeMinimum(of: topic.id)
    }

    func mayChangeMinimum(of id: TopicID) -> Bool {
        guard !settings.setsMinimum, let topic = image.topic(id), !topic.hasImpliedMinimum
        else { return false }
        return knowsAllBrokers && !hasUsersMinimum && lacksMinimum(topic)
    }

    private func lacksMinimum(_ topic: TopicImage) -> Bool {
        image.configuration(of: ConfigResource(.topic, topic.name))[MetadataImage.minimumSetting]
            == nil
            && topic.partitions.allSatisfy(\.hasDefaultReplicas)
            && topic.partitions.contains { $0.isr.count >= ReplicationDefaults.replicas }
    }

    private var hasUsersMinimum: Bool {
        func hasOne(_ resource: ConfigResource) -> Bool {
            image.configuration(of: resource)[MetadataImage.minimumSetting] != nil
        }
        if settings.setsMinimum || hasOne(.clusterDefault) { return true }
        let inFiles = image.brokers.values.compactMap { broker in
            broker.features.first { $0.name == ReplicationDefaults.ownMinimumFeature }?.maximum
        }
        // A higher minimum in some of the files must not leave the other brokers with none.
        return inFiles.contains(1) || !inFiles.isEmpty && inFiles.count == image.brokers.count
            || image.brokers.keys.contains { hasOne(ConfigResource(.broker, "\($0)")) }
    }

    /// A broker of Kafka or of an earlier release does not say whether its file sets a minimum.
    private var knowsAllBrokers: Bool { image.allFollowRecoveryRules }
}

extension PartitionImage {
    /// Both before and after a reassignment that is under way.
    fileprivate var hasDefaultReplicas: Bool {
        min(originalReplicaCount, targetReplicaCount) >= ReplicationDefaults.replicas
    }
}

extension MetadataRecord {
    var isImpliedSetting: Bool {
        if case .config(let setting) = self { setting.isImplied } else { false }
    }
}
