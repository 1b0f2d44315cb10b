package import ApusPrimitives
package import ApusRecordFormat
package import ApusWireProtocol

/// The topic in which coordinators of one kind keep their state, and how it is made on first use. The audit topic is
/// made in the same way.
package struct CoordinatorTopic: Equatable, Sendable {
    /// That of groups and their offsets.
    package static let offsets = "__consumer_offsets"
    /// That of transactions.
    package static let transactions = "__transaction_state"
    /// That of share partitions.
    package static let shareStates = "__share_group_state"

    package let name: String
    package let partitions: Int32
    /// No more than there are live brokers when the topic is made.
    package let replicationFactor: Int16
    package let segmentBytes: Int
    /// Of the batches that the coordinators write.
    package let compression: Compression
    /// How much is read at once when a coordinator starts.
    package let loadBytes: Int
    /// nil: that of every topic. Where it is set, no replica may lead that lacks records.
    package var minInSyncReplicas: Int?
    /// How long a response waits for its records to be committed. The default is that of Kafka's
    /// `offsets.commit.timeout.ms`.
    package var commitMilliseconds: Int64 = 5000
    /// Set for a topic that loses its oldest records beyond this size, and none for another reason.
    package var retentionBytes: Int64?

    /// The request's part that makes the topic in a cluster of so many live brokers.
    package func creation(brokers: Int) -> CreateTopicsRequest.CreatableTopic {
        var topic = CreateTopicsRequest.CreatableTopic()
        topic.name = name
        topic.numPartitions = partitions
        topic.replicationFactor = Int16(clamping: max(1, min(Int(replicationFactor), brokers)))
        var settings = [
            (
                "cleanup.policy",
                name == Self.shareStates || retentionBytes != nil ? "delete" : "compact"
            ),
            ("compression.type", name == Self.transactions ? "uncompressed" : "producer"),
            ("segment.bytes", String(segmentBytes)),
        ]
        // Only the share coordinator knows which of its records are no longer needed.
        if name == Self.shareStates {
            settings += [("retention.ms", "-1"), ("retention.bytes", "-1")]
        }
        if let retentionBytes {
            // Its own settings, so that no default of the cluster removes or refuses records.
            settings += [
                ("retention.ms", "-1"), ("retention.bytes", String(retentionBytes)),
                ("message.timestamp.type", "LogAppendTime"), ("max.message.bytes", "1048588"),
            ]
        }
        if let minInSyncReplicas {
            settings.append(("min.insync.replicas", String(minInSyncReplicas)))
            settings.append(("unclean.leader.election.enable", "false"))
        }
        topic.configs = settings.map { name, value in
            var entry = CreateTopicsRequest.CreatableTopicConfig()
            entry.name = name
            entry.value = value
            return entry
        }
        return topic
    }

    package init(
        name: String, partitions: Int32, replicationFactor: Int16, segmentBytes: Int,
        compression: Compression, loadBytes: Int, minInSyncReplicas: Int? = nil
    ) {
        self.name = name
        self.partitions = partitions
        self.replicationFactor = replicationFactor
        self.segmentBytes = segmentBytes
        self.compression = compression
        self.loadBytes = loadBytes
        self.minInSyncReplicas = minInSyncReplicas
    }
}

extension MetadataImage {
    /// The partition of a coordinators' topic that a group or a transactional id belongs to; nil while the topic
    /// does not exist.
    package func partition(coordinating id: String, in topic: String) -> TopicPartition? {
        guard let topic = self.topic(named: topic) else { return nil }
        return TopicPartition(
            topic: topic.name,
            partition: PartitionIndex(coordinating: id, of: topic.partitions.count))
    }
}
