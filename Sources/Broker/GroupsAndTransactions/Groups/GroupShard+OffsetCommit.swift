package import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

extension GroupShard {
    /// Stores offsets: of a member in its generation, or of anyone while the group has no members.
    ///
    /// Topics carry their names and ids, in every version; partitions that do not exist have been
    /// sorted out before. Answered when the records are committed.
    ///
    /// - Parameter transaction: that decides whether the offsets are to count (KIP-447); nil where
    ///   they do at once.
    package mutating func commitOffsets(
        _ request: OffsetCommitRequest, in transaction: TransactionalWrite? = nil,
        _ call: ShardCall
    ) -> [GroupEffect] {
        var step = begin(at: call.now)
        var (response, records) = offsetRecords(of: request, call)
        do throws(Refusal) {
            try checkCommit(request, isTransactional: transaction != nil, call, &step)
        } catch {
            response = response.refused(with: error.code)
            records = []
        }
        if records.isEmpty {
            step.answer(call.ticket, .offsetCommit(response))
        } else {
            step.append(
                records, .answer(call.ticket, .offsetCommit(response)), in: transaction)
        }
        return step.effects
    }

    /// Within a transaction a rebalance is no obstacle, nor is a group with members for who says
    /// nothing of being one.
    private mutating func checkCommit(
        _ request: OffsetCommitRequest, isTransactional: Bool, _ call: ShardCall,
        _ step: inout GroupStep
    ) throws(Refusal) {
        guard request.groupId.fitsRecord else {
            throw Refusal(.invalidGroupId, "The group's id has more than 32,767 bytes.")
        }
        let generation = request.generationIdOrMemberEpoch
        let isClassic: Void? = try withClassic(request.groupId) { (group) throws(Refusal) in
            try group.checkCommit(
                member: request.memberId, instance: request.groupInstanceId,
                generation: generation, isTransactional: isTransactional, &step)
        }
        if isClassic != nil { return }
        if let group = groups[request.groupId]?.withEpochs {
            return try group.checkCommit(request, version: isTransactional ? nil : call.version)
        }
        try checkHasOffsets(request.groupId)
        if generation < 0 { return }
        throw Refusal(
            call.version >= 9 && !isTransactional ? .groupIdNotFound : .illegalGeneration,
            "There is no group '\(request.groupId)'.")
    }

    /// Throws for a share group: its positions are at the share coordinator.
    func checkHasOffsets(_ id: String) throws(Refusal) {
        guard let group = groups[id], case .share = group else { return }
        throw group.refusal(of: id, as: "consumer")
    }

    private func offsetRecords(
        of request: OffsetCommitRequest, _ call: ShardCall
    ) -> (OffsetCommitResponse, [GroupRecord]) {
        var response = OffsetCommitResponse()
        var records: [GroupRecord] = []
        for topic in request.topics {
            var result = OffsetCommitResponse.OffsetCommitResponseTopic()
            result.name = topic.name
            result.topicId = topic.topicId
            for partition in topic.partitions {
                var part = OffsetCommitResponse.OffsetCommitResponsePartition()
                part.partitionIndex = partition.partitionIndex
                let metadata = partition.committedMetadata ?? ""
                // Kafka counts so, though the setting speaks of bytes.
                if metadata.utf16.count > Int(settings.offsetMetadataLimit)
                    || !metadata.fitsRecord
                {
                    part.errorCode = ErrorCode.offsetMetadataTooLarge.rawValue
                } else {
                    var value = OffsetCommitValue()
                    value.offset = partition.committedOffset
                    value.leaderEpoch = partition.committedLeaderEpoch
                    value.metadata = metadata
                    value.topicId = topic.topicId
                    let now = call.now.stamp.rawValue
                    let given = partition.commitTimestamp
                    value.commitTimestamp = given == -1 ? now : given
                    if request.retentionTimeMs >= 0 {
                        value.expireTimestamp = now.saturating(plus: request.retentionTimeMs)
                    }
                    records.append(
                        .offset(
                            of: request.groupId,
                            TopicPartition(
                                topic: topic.name,
                                partition: PartitionIndex(partition.partitionIndex)), value))
                }
                result.partitions.append(part)
            }
            response.topics.append(result)
        }
        return (response, records)
    }
}

extension Int64 {
    func saturating(plus other: Int64) -> Int64 {
        let (sum, overflow) = addingReportingOverflow(other)
        return overflow ? (other < 0 ? .min : .max) : sum
    }
}
