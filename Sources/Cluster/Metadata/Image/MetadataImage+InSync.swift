package import ApusPrimitives
package import ApusWireProtocol

extension [BrokerID] {
    /// Whether acks=all needs some members of this in-sync set: without them, fewer than `minimum` remain.
    package func acksAllNeeds(minimum: Int, _ isInQuestion: (BrokerID) -> Bool) -> Bool {
        count { !isInQuestion($0) } < minimum
    }
}

extension MetadataImage {
    /// Whether a member may leave the in-sync set: enough others remain to lead and to satisfy acks=all.
    /// Otherwise its leaving would not help producers, and could hurt consumers.
    ///
    /// - Parameters:
    ///   - brokerMinimum: the broker's own `min.insync.replicas`, for a topic and a cluster that set none.
    ///     Only the broker knows it.
    ///   - doubtful: brokers that may be gone though they are not fenced.
    package func mayWithdraw(
        _ broker: BrokerID, from partition: PartitionImage, of topic: TopicID,
        brokerMinimum: Int = 1, doubtful: Set<BrokerID> = []
    ) -> Bool {
        partition.isr.contains(broker)
            && !needs(
                broker, for: partition, of: topic, brokerMinimum: brokerMinimum, doubtful: doubtful)
    }

    /// Whether the partition cannot do without the broker's replica: too few others are in sync to lead and to satisfy
    /// acks=all. The replica itself need not be in sync. The parameters are those of `mayWithdraw`.
    package func needs(
        _ broker: BrokerID, for partition: PartitionImage, of topic: TopicID,
        brokerMinimum: Int = 1, doubtful: Set<BrokerID> = []
    ) -> Bool {
        let minimum =
            minimumInSync(of: topic) ?? configuredMinimumInSync(of: topic, or: brokerMinimum)
        return partition.replicas.contains(broker)
            && partition.isr.acksAllNeeds(minimum: max(minimum, 1)) {
                $0 == broker || doubtful.contains($0) || !isAble($0, for: partition)
            }
    }
}

/// Eligible leader replicas (KIP-966): replicas that left an in-sync set which was too small for acks=all. Nothing is committed while
/// it is, so they have all that is.
///
/// That holds only if a leader never commits with fewer replicas than the controller reckons with. So the minimum is one that all nodes
/// know: the topic's own, or the cluster's, which the controller writes into the metadata. Single brokers have none of their own.
extension MetadataImage {
    package static let minimumSetting = "min.insync.replicas"
    package static let eligibleLeadersFeature = "eligible.leader.replicas.version"

    package var hasEligibleLeaders: Bool {
        features[Self.eligibleLeadersFeature] ?? 0 > 0 && metadataVersion >= .withEligibleLeaders
    }

    /// How many replicas must be in sync for acks=all; nil where the cluster has no eligible leader replicas.
    package func minimumInSync(of topic: TopicID) -> Int? {
        hasEligibleLeaders ? configuredMinimumInSync(of: topic) : nil
    }

    /// The topic's `min.insync.replicas`, or else the cluster's, or else `fallback`.
    package func configuredMinimumInSync(of topic: TopicID, or fallback: Int = 1) -> Int {
        let topic = topics[topic]
        if topic?.hasImpliedMinimum == true { return ReplicationDefaults.minimumInSync }
        let own = topic.map { configuration(of: ConfigResource(.topic, $0.name)) }
        let text =
            own?[Self.minimumSetting] ?? configuration(of: .clusterDefault)[Self.minimumSetting]
        return text.flatMap { Int($0) } ?? fallback
    }
}

extension PartitionImage {
    /// Replicas are being added or removed.
    package var isBeingReassigned: Bool { !addingReplicas.isEmpty || !removingReplicas.isEmpty }

    /// The number of replicas without those that a reassignment is adding. acks=all never needs more
    /// than these in sync.
    package var originalReplicaCount: Int { max(replicas.count - addingReplicas.count, 1) }

    /// The number of replicas without those that a reassignment is removing.
    package var targetReplicaCount: Int { replicas.count - removingReplicas.count }
}

extension AlterPartitionRequest.PartitionData {
    /// Asks to remove the sender, leader or follower, from the in-sync set: its disk is full or hangs.
    ///
    /// This form, with no leader epoch and no members, is an extension. Kafka's controller rejects it.
    package init(withdrawingFrom partition: PartitionImage) {
        self.init()
        partitionIndex = partition.index.rawValue
        leaderEpoch = LeaderEpoch.none.rawValue
        partitionEpoch = partition.partitionEpoch.rawValue
    }

    package var isWithdrawal: Bool {
        leaderEpoch == LeaderEpoch.none.rawValue && newIsr.isEmpty && newIsrWithEpochs.isEmpty
    }
}
