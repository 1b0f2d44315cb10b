internal import ApusPrimitives
package import ApusWireProtocol

/// How topics are replicated if nobody has set anything.
package enum ReplicationDefaults {
    /// Or one for each broker, if there are fewer.
    package static let replicas = 3
    /// The `min.insync.replicas` that a topic gets once it has `replicas` in sync.
    package static let minimumInSync = 2
    /// A broker registers with this feature if its file sets `min.insync.replicas`. No cluster enables the feature, so every
    /// controller accepts it.
    package static let ownMinimumFeature = "apus.own.minimum"

    /// Gives a topic the minimum. It is a setting of the topic in the log, so that nodes of Kafka go by it too.
    package static func minimumRecord(of topic: String) -> MetadataRecord {
        var record = ConfigRecord()
        (record.resourceType, record.resourceName) = (ConfigResourceType.topic.rawValue, topic)
        (record.name, record.value) = (MetadataImage.minimumSetting, "\(minimumInSync)")
        record.isImplied = true
        return .config(record)
    }
}

extension MetadataImage {
    /// The brokers that may be given replicas, whether they are running or not.
    package var placeableBrokerCount: Int { brokers.values.count { !isCordoned($0) } }

    /// What a topic gets that is created now, if neither its creator nor `default.replication.factor` names a count.
    package var defaultReplicaCount: Int {
        max(min(placeableBrokerCount, ReplicationDefaults.replicas), 1)
    }

    /// The settings by which a topic's replicas go: its own, and the minimum that the controller has given it.
    package func settingsInForce(of topic: TopicImage) -> [String: String] {
        var settings = configuration(of: ConfigResource(.topic, topic.name)).dictionary
        if topic.hasImpliedMinimum {
            settings[Self.minimumSetting] = "\(ReplicationDefaults.minimumInSync)"
        }
        return settings
    }
}
