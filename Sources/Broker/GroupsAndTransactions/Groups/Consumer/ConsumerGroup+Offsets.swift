internal import ApusPrimitives
internal import ApusWireProtocol

/// A group whose members prove their right to its offsets by their epochs: a consumer group or a
/// streams group.
protocol GroupWithEpochs {
    var id: String { get }
    var isEmpty: Bool { get }
    /// nil if it is not a member.
    func epoch(of member: String) -> GroupEpoch?
    func isClassic(_ member: String) -> Bool
    /// Whether the member has held every partition of the request since the request's epoch.
    func hasHeldPartitions(of request: OffsetCommitRequest) -> Bool
}

/// Who may touch the group's offsets.
extension GroupWithEpochs {
    /// Throws unless the member may commit these offsets. An earlier epoch than its current one is
    /// accepted only if it has held every partition of the request since then (KIP-1251).
    ///
    /// - Parameter version: of OffsetCommit; nil for one within a transaction, which need not name a member.
    func checkCommit(_ request: OffsetCommitRequest, version: Int16?) throws(Refusal) {
        let (member, epoch) = (request.memberId, request.generationIdOrMemberEpoch)
        // Tools, and consumers that assign partitions to themselves.
        if epoch < 0 && isEmpty { return }
        if version == nil, epoch < 0, member.isEmpty, request.groupInstanceId == nil { return }
        guard let ours = self.epoch(of: member) else { throw .noMember(member, group: id) }
        if let version, version < 9, !isClassic(member) {
            throw Refusal(
                .unsupportedVersion,
                "OffsetCommit version 9 or above must be used by members using the modern group "
                    + "protocol.")
        }
        if GroupEpoch(epoch) < ours, hasHeldPartitions(of: request) { return }
        // Transactional producers do not know STALE_MEMBER_EPOCH.
        try check(epoch, is: ours, asGeneration: version == nil || isClassic(member))
    }

    /// Throws unless the member may read offsets; without a member anyone may.
    func checkFetch(member: String?, epoch: Int32) throws(Refusal) {
        guard let member else {
            if epoch < 0 { return }
            throw .noMember("", group: id)
        }
        if member.isEmpty && epoch < 0 { return }
        guard let ours = self.epoch(of: member) else { throw .noMember(member, group: id) }
        try check(epoch, is: ours, asGeneration: isClassic(member))
    }

    private func check(_ epoch: Int32, is ours: GroupEpoch, asGeneration: Bool) throws(Refusal) {
        if epoch == ours.rawValue { return }
        throw Refusal(
            asGeneration ? .illegalGeneration : .staleMemberEpoch,
            "The received epoch \(epoch) does not match the expected member epoch \(ours).")
    }
}

extension ConsumerGroup: GroupWithEpochs {
    func isClassic(_ member: String) -> Bool { image.members[member]?.isClassic == true }

    func hasHeldPartitions(of request: OffsetCommitRequest) -> Bool {
        let epoch = GroupEpoch(request.generationIdOrMemberEpoch)
        let held = image.members[request.memberId]?.state.held(since: epoch) ?? .none
        return request.topics.allSatisfy { topic in
            topic.partitions.allSatisfy {
                held.contains(PartitionIndex($0.partitionIndex), of: topic.topicId)
            }
        }
    }

    func isSubscribed(to topic: String) -> Bool {
        image.isRead(topic)
    }
}
