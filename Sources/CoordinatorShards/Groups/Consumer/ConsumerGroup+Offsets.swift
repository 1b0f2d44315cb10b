internal import ApusPrimitives
internal import ApusWireProtocol

/// Who may touch the group's offsets.
extension ConsumerGroup {
    /// Throws unless the member may commit these offsets. An earlier epoch than its current one is
    /// accepted only if it has held every partition of the request since then (KIP-1251).
    ///
    /// - Parameter version: of OffsetCommit; nil for one within a transaction.
    func checkCommit(_ request: OffsetCommitRequest, version: Int16?) throws(Refusal) {
        let (member, epoch) = (request.memberId, request.generationIdOrMemberEpoch)
        // Tools, and consumers that assign partitions to themselves.
        if epoch < 0 && isEmpty { return }
        guard let known = image.members[member] else { throw .noMember(member, group: id) }
        if let version, version < 9, !known.isClassic {
            throw Refusal(
                .unsupportedVersion,
                "OffsetCommit version 9 or above must be used by members using the modern group "
                    + "protocol.")
        }
        if GroupEpoch(epoch) < known.state.epoch {
            let held = known.state.held(since: GroupEpoch(epoch))
            let ownsAll = request.topics.allSatisfy { topic in
                topic.partitions.allSatisfy {
                    held.contains(PartitionIndex($0.partitionIndex), of: topic.topicId)
                }
            }
            if ownsAll { return }
        }
        try check(epoch, of: known)
    }

    /// Throws unless the member may read offsets; without a member anyone may.
    func checkFetch(member: String?, epoch: Int32) throws(Refusal) {
        guard let member else {
            if epoch < 0 { return }
            throw .noMember("", group: id)
        }
        if member.isEmpty && epoch < 0 { return }
        guard let known = image.members[member] else { throw .noMember(member, group: id) }
        try check(epoch, of: known)
    }

    private func check(_ epoch: Int32, of member: ConsumerMember) throws(Refusal) {
        let ours = member.state.epoch
        if epoch == ours.rawValue { return }
        if member.isClassic {
            throw Refusal(
                .illegalGeneration,
                "The received generation id \(epoch) does not match the expected member epoch "
                    + "\(ours).")
        }
        throw Refusal(
            .staleMemberEpoch,
            "The received member epoch \(epoch) does not match the expected member epoch \(ours).")
    }

    func isSubscribed(to topic: String) -> Bool {
        image.isRead(topic)
    }
}
