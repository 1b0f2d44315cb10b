internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

/// Tells beforehand which heartbeats and joins may take too long for an event loop: those that may change a large group.
///
/// It is an estimate. A wrong one changes which thread takes the step, and nothing else.
extension GroupShard {
    /// The size, in topics, from which an assignment takes milliseconds.
    private static let largeSize = 128
    /// So many partitions count as one more topic.
    private static let partitionsPerTopic = 32

    package func mayTakeLong(_ request: ConsumerGroupHeartbeatRequest) -> Bool {
        let hasPattern = request.subscribedTopicRegex?.isEmpty == false
        return hasPattern && isLarge(cluster.topicIDs.names)
            || mayTakeLong(request.groupId, request.memberEpoch, request.subscribedTopicNames)
    }

    package func mayTakeLong(_ request: ShareGroupHeartbeatRequest) -> Bool {
        mayTakeLong(request.groupId, request.memberEpoch, request.subscribedTopicNames)
    }

    package func mayTakeLong(_ request: StreamsGroupHeartbeatRequest) -> Bool {
        let topics = request.topology?.subtopologies.flatMap {
            $0.sourceTopics + $0.repartitionSourceTopics.map(\.name)
        }
        return mayTakeLong(request.groupId, request.memberEpoch, topics)
    }

    /// In a classic group the members assign, and not the coordinator.
    package func mayTakeLong(_ request: JoinGroupRequest) -> Bool {
        guard case .consumer? = groups[request.groupId] else { return false }
        let subscription = request.ownProtocols.first.flatMap { ClassicSubscription($0.metadata) }
        return mayTakeLong(request.groupId, 0, subscription?.topics ?? [])
    }

    /// - Parameter topics: the member's new subscription; nil if it is unchanged.
    private func mayTakeLong(_ id: String, _ memberEpoch: Int32, _ topics: [String]?) -> Bool {
        if let topics, isLarge(topics) { return true }
        guard let group = groups[id] else { return false }
        if topics == nil, group.isSettled(at: GroupEpoch(memberEpoch), in: cluster) { return false }
        guard case .consumer(let consumers) = group else {
            return group.metadataBytes >= Self.largeSize * CoordinatedGroup.topicBytes
        }
        return consumers.image.usedPatterns.isEmpty
            ? isLarge(consumers.image.topics.keys.lazy.map(\.text))
            : isLarge(cluster.topicIDs.names)
    }

    /// Looks at `largeSize` topics at most.
    private func isLarge(_ topics: some Sequence<String>) -> Bool {
        var size = 0
        return topics.contains {
            size += 1 + (cluster.topic(named: $0)?.partitions.count ?? 0) / Self.partitionsPerTopic
            return size >= Self.largeSize
        }
    }
}

extension CoordinatedGroup {
    /// Whether a member of that epoch has caught up with the group, and the group with the cluster.
    fileprivate func isSettled(at epoch: GroupEpoch, in cluster: MetadataImage) -> Bool {
        switch self {
        case .consumer(let group):
            epoch == group.image.epoch && group.seenTopics == cluster.topicsChanged
                && group.patternStates.values.allSatisfy { $0.isCurrent(in: cluster) }
        case .share(let group):
            epoch == group.image.epoch && group.seenTopics == cluster.topicsChanged
        case .streams(let group):
            epoch == group.image.epoch && group.plan?.seenTopics == cluster.topicsChanged
        case .classic, .unserved: false
        }
    }
}

extension PatternState {
    fileprivate func isCurrent(in cluster: MetadataImage) -> Bool {
        guard case .matched(let topics, let rules, _) = self else { return false }
        return topics == cluster.topicsChanged
            && (rules == nil || rules == cluster.accessRules.digest)
    }
}
