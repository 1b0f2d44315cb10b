internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

/// The records of share groups, types 10 to 15. No value: a tombstone.
extension GroupRecord {
    /// The hash of the topics' metadata holds only `awaitsTopics`. The group compares its partitions
    /// with the cluster's instead. Kafka only raises the epoch once when it finds another hash.
    static func shareGroup(
        _ group: String, epoch: GroupEpoch?, awaitsTopics: Bool = false
    ) -> GroupRecord {
        guard let epoch else { return .shareGroupMetadata(.init(of: group), nil) }
        var value = ShareGroupMetadataValue()
        value.epoch = epoch.rawValue
        value.metadataHash = awaitsTopics ? ShareGroupImage.awaitingHash : 0
        return .shareGroupMetadata(.init(of: group), value)
    }

    static func shareGroup(_ group: String, assignmentEpoch: GroupEpoch?) -> GroupRecord {
        .shareGroupTargetAssignmentMetadata(
            .init(of: group),
            assignmentEpoch.map { epoch in .with { $0.assignmentEpoch = epoch.rawValue } })
    }

    static func shareGroup(_ group: String, partitions: ShareGroupPartitions?) -> GroupRecord {
        .shareGroupStatePartitionMetadata(.init(of: group), partitions?.value)
    }

    static func shareGroup(
        _ group: String, member: String, profile: ConsumerProfile?
    ) -> GroupRecord {
        .shareGroupMemberMetadata(.init(of: group, member: member), profile.map { .init($0) })
    }

    static func shareGroup(
        _ group: String, member: String, state: ConsumerMemberState?
    ) -> GroupRecord {
        .shareGroupCurrentMemberAssignment(
            .init(of: group, member: member), state.map { .init($0) })
    }

    static func shareGroup(
        _ group: String, member: String, target: AssignedPartitions?
    ) -> GroupRecord {
        .shareGroupTargetAssignmentMember(
            .init(of: group, member: member),
            target.map { target in .with { $0.topicPartitions = target.topics.map { .init($0) } } })
    }

    /// The share group that the record is about; nil for another kind of record.
    var shareGroup: String? {
        switch self {
        case .shareGroupMemberMetadata(let key, _): key.groupId
        case .shareGroupMetadata(let key, _): key.groupId
        case .shareGroupTargetAssignmentMetadata(let key, _): key.groupId
        case .shareGroupTargetAssignmentMember(let key, _): key.groupId
        case .shareGroupCurrentMemberAssignment(let key, _): key.groupId
        case .shareGroupStatePartitionMetadata(let key, _): key.groupId
        default: nil
        }
    }
}

extension ShareGroupMetadataKey: GroupKey {}
extension ShareGroupTargetAssignmentMetadataKey: GroupKey {}
extension ShareGroupStatePartitionMetadataKey: GroupKey {}
extension ShareGroupMemberMetadataKey: MemberKey {}
extension ShareGroupCurrentMemberAssignmentKey: MemberKey {}
extension ShareGroupTargetAssignmentMemberKey: MemberKey {}

// MARK: Values

extension ShareGroupMemberMetadataValue {
    fileprivate init(_ profile: ConsumerProfile) {
        self.init()
        rackId = profile.rack
        (clientId, clientHost) = (profile.client.id, profile.client.host)
        subscribedTopicNames = profile.subscription.topics
    }
}

extension ConsumerProfile {
    init(_ value: ShareGroupMemberMetadataValue) {
        self = .unknown
        rack = value.rackId
        client = ShardClient(id: value.clientId, host: value.clientHost)
        subscribe(to: value.subscribedTopicNames)
    }
}

extension ShareGroupCurrentMemberAssignmentValue {
    /// The member's state stays 0, which is stable.
    fileprivate init(_ member: ConsumerMemberState) {
        self.init()
        (memberEpoch, previousMemberEpoch) = (member.epoch.rawValue, member.previousEpoch.rawValue)
        assignedPartitions = member.assigned.topics.map { .init($0) }
    }
}

extension ConsumerMemberState {
    init(_ value: ShareGroupCurrentMemberAssignmentValue) {
        self.init(
            epoch: GroupEpoch(value.memberEpoch),
            previousEpoch: GroupEpoch(value.previousMemberEpoch),
            assigned: AssignedPartitions(value.assignedPartitions), progress: .stable)
    }
}

// MARK: All of them

/// Kafka refuses to load a log whose tombstones are in another order than these.
extension ShareGroupImage {
    /// The records that make the group what it is.
    package var records: [GroupRecord] {
        let all = Array(members.values)
        let targets = targets.sorted { $0.key < $1.key }
        return all.map { .shareGroup(id, member: $0.id, profile: $0.profile) }
            + [.shareGroup(id, epoch: epoch, awaitsTopics: awaitsTopics)]
            + targets.map { .shareGroup(id, member: $0.key.text, target: $0.value) }
            + [.shareGroup(id, assignmentEpoch: assignmentEpoch)]
            + all.map { .shareGroup(id, member: $0.id, state: $0.state) }
            + [.shareGroup(id, partitions: partitions)]
    }

    /// The records that remove a member and raise the epoch.
    func removal(of member: String) -> [GroupRecord] {
        [
            .shareGroup(id, member: member, state: nil),
            .shareGroup(id, member: member, target: nil),
            .shareGroup(id, member: member, profile: nil),
            .shareGroup(id, epoch: epoch.next, awaitsTopics: awaitsTopics),
        ]
    }

    /// The records that remove the group, which has no members.
    var tombstones: [GroupRecord] {
        targets.keys.sortedTexts.map { .shareGroup(id, member: $0, target: nil) } + [
            .shareGroup(id, assignmentEpoch: nil), .shareGroup(id, partitions: nil),
            .shareGroup(id, epoch: nil),
        ]
    }
}
