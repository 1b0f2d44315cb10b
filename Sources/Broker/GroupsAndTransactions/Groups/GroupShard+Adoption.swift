internal import ApusMetadata
package import ApusPrimitives
internal import ApusWireProtocol

/// An offset that a group reached outside the cluster: as a cursor of an embedded store, or in another cluster.
package struct AdoptedOffset: Sendable {
    let partition: TopicPartition
    let topicID: TopicID
    let offset: Offset
    let committed: Timestamp
    let metadata: String

    package init(
        _ offset: Offset, in partition: TopicPartition, of topicID: TopicID, at time: Timestamp,
        metadata: String = ""
    ) {
        self.partition = partition
        self.topicID = topicID
        self.offset = offset
        committed = time
        self.metadata = metadata
    }
}

extension GroupShard {
    /// Commits offsets for a group, whether it has members or not. The answer is an
    /// `OffsetCommitResponse` with one partition, which has the error of them all.
    ///
    /// The group keeps its own offset in a partition if any of these holds:
    /// - it is a share group, which must have no offsets in this log;
    /// - it is at least as high;
    /// - it was committed no earlier than the adopted one;
    /// - an open transaction may still move it.
    ///
    /// The offsets count as committed now, so that they do not expire at once. A negative one deletes the group's.
    ///
    /// - Parameter overwrites: only the first of those conditions counts, and its error is GROUP_ID_NOT_FOUND.
    package mutating func adopt(
        _ adopted: [AdoptedOffset], for group: String, overwrites: Bool = false, _ call: ShardCall
    ) -> [GroupEffect] {
        var step = begin(at: call.now)
        let records = adopted.filter { !keepsOwn(over: $0, group, overwrites) }.map { one in
            var value = OffsetCommitValue()
            (value.offset, value.topicId) = (one.offset.rawValue, one.topicID)
            (value.leaderEpoch, value.metadata) = (-1, one.metadata)
            value.commitTimestamp = call.now.stamp.rawValue
            return GroupRecord.offset(of: group, one.partition, one.offset < .zero ? nil : value)
        }
        var topic = OffsetCommitResponse.OffsetCommitResponseTopic()
        topic.partitions = [OffsetCommitResponse.OffsetCommitResponsePartition()]
        if overwrites, case .share? = groups[group] {
            topic.partitions[0].errorCode = ErrorCode.groupIdNotFound.rawValue
        }
        var response = OffsetCommitResponse()
        response.topics = [topic]
        if records.isEmpty {
            step.answer(call.ticket, .offsetCommit(response))
        } else {
            step.append(records, .answer(call.ticket, .offsetCommit(response)))
        }
        return step.effects
    }

    private func keepsOwn(over adopted: AdoptedOffset, _ group: String, _ overwrites: Bool) -> Bool
    {
        if case .share? = groups[group] { return true }
        guard !overwrites, let known = offsets[group] else { return false }
        if known.isUnstable(adopted.partition) { return true }
        guard let own = known[adopted.partition],
            !topics.isDeleted(own, of: adopted.partition.topic)
        else { return false }
        return own.offset >= adopted.offset || own.committed >= adopted.committed
    }
}
