internal import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// A share group as its records describe it. Only `replay` changes it; a copy costs little.
///
/// Compaction can leave any record without the others, so each one is replayed on its own terms.
/// A member is a `ConsumerMember` that is never static, has no pattern and revokes nothing.
package struct ShareGroupImage: GroupImage, Sendable {
    /// Kafka's epoch for a group and a target that have no record yet.
    static let firstEpoch = GroupEpoch(1)
    /// The metadata hash that stands for `awaitsTopics`. Kafka and older versions of Apus overwrite it
    /// when a subscription changes.
    static let awaitingHash: Int64 = 1

    package let id: String
    package private(set) var epoch = firstEpoch
    /// If set, every subscribed topic without initialized partitions is newer than its subscription.
    private(set) var awaitsTopics = false
    /// The epoch of `targets`; below `epoch` while a new assignment is due.
    private(set) var assignmentEpoch = firstEpoch
    package private(set) var members = SharedMap<ExactString, ConsumerMember>()
    private(set) var targets: [ExactString: AssignedPartitions] = [:]
    private(set) var partitions = ShareGroupPartitions()
    /// The estimated memory of the members, their targets and `partitions`.
    private var contentBytes = 0

    init(id: String) { self.id = id }

    /// What counts against the groups' memory allowance. Empty share groups never expire, so they
    /// count too.
    var byteCount: Int { 500 + id.utf8.count + contentBytes }

    var stateName: String { members.isEmpty ? "Empty" : "Stable" }

    /// The topics that members subscribe to, whether they exist or not.
    var subscribedNames: Set<ExactString> {
        var names: Set<ExactString> = []
        for member in members.values {
            names.formUnion(member.profile.subscription.topics.lazy.map(\.exact))
        }
        return names
    }

    /// All partitions of those topics.
    func subscribedPartitions(in cluster: MetadataImage) -> AssignedPartitions {
        AssignedPartitions(allOf: subscribedNames.compactMap { cluster.topic(named: $0.text) })
    }

    /// The partitions that are in the target of at least one member.
    var targetedPartitions: AssignedPartitions {
        AssignedPartitions(
            members.names.flatMap { targets[$0]?.topics ?? [] }.map { ($0.id, $0.partitions) })
    }
}

// MARK: Replay

extension ShareGroupImage {
    /// Applies a record of this group. The shard drops the group at the tombstone of its epoch.
    package mutating func replay(_ record: GroupRecord) {
        switch record {
        case .shareGroupMetadata(_, let value?):
            epoch = GroupEpoch(value.epoch)
            awaitsTopics = value.metadataHash == Self.awaitingHash
        case .shareGroupMemberMetadata(let key, let value?):
            change(key.memberId) { $0.profile = ConsumerProfile(value) }
        case .shareGroupMemberMetadata(let key, nil):
            contentBytes -= members[key.memberId]?.byteCount ?? 0
            members[key.memberId] = nil
        case .shareGroupTargetAssignmentMetadata(_, let value):
            assignmentEpoch = value.map { GroupEpoch($0.assignmentEpoch) } ?? Self.firstEpoch
        case .shareGroupTargetAssignmentMember(let key, let value):
            let target = value.map { AssignedPartitions($0.topicPartitions) }
            contentBytes += (target?.byteCount ?? 0) - (targets[key.memberId]?.byteCount ?? 0)
            targets[key.memberId] = target
        case .shareGroupCurrentMemberAssignment(let key, let value?):
            change(key.memberId) { $0.state = ConsumerMemberState(value) }
        case .shareGroupCurrentMemberAssignment(let key, nil):
            if members[key.memberId] != nil { change(key.memberId) { $0.state = .joining } }
        case .shareGroupStatePartitionMetadata(_, let value):
            contentBytes -= partitions.byteCount
            partitions = value.map { ShareGroupPartitions($0) } ?? ShareGroupPartitions()
            contentBytes += partitions.byteCount
        default: break
        }
    }

    /// Changes a member, and creates it if necessary.
    private mutating func change(_ id: String, _ change: (inout ConsumerMember) -> Void) {
        var member = members[id] ?? ConsumerMember(id: id)
        change(&member)
        contentBytes += member.byteCount - (members[id]?.byteCount ?? 0)
        members[id] = member
    }
}

extension ConsumerMember {
    fileprivate var byteCount: Int { 400 + profile.textBytes + state.assigned.byteCount }
}

extension ConsumerProfile {
    /// The estimated memory of the texts that a share group's member has sent.
    var textBytes: Int {
        subscription.topics.reduce(client.id.utf8.count + (rack?.utf8.count ?? 0)) {
            $0 + 48 + $1.utf8.count
        }
    }
}

extension AssignedPartitions {
    /// Its estimated memory.
    var byteCount: Int { topics.reduce(0) { $0 + 64 + 4 * $1.partitions.count } }

    init(allOf topics: [TopicImage]) {
        self.init(
            topics.map { topic in
                (topic.id, (0..<Int32(topic.partitions.count)).map { PartitionIndex($0) })
            })
    }
}
