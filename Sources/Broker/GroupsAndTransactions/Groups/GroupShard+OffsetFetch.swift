internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

extension GroupShard {
    package typealias FetchedGroup = OffsetFetchResponse.OffsetFetchResponseGroup

    /// How far one group has read: in the partitions asked for, or wherever it has read. A
    /// partition without an offset, as of a group that is not known, has -1.
    ///
    /// - Parameter requireStable: partitions over which a transaction is open are refused, to be
    ///   asked for again (KIP-447).
    package mutating func fetchOffsets(
        _ request: OffsetFetchRequest.OffsetFetchRequestGroup, requireStable: Bool,
        _ call: ShardCall
    ) -> [GroupEffect] {
        var step = begin(at: call.now)
        do throws(Refusal) {
            try checkHasOffsets(request.groupId)
            try groups[request.groupId]?.withEpochs?
                .checkFetch(member: request.memberId, epoch: request.memberEpoch)
        } catch {
            step.answer(call.ticket, .offsetFetch(.refusal(error.code, group: request.groupId)))
            return step.effects
        }
        let own = offsets[request.groupId] ?? GroupOffsets()
        var response = FetchedGroup()
        response.groupId = request.groupId
        if let topics = request.topics {
            response.topics = topics.messages { result, topic in
                result.name = topic.name
                result.topicId = topic.topicId
                result.partitions = topic.partitionIndexes.map { index in
                    let partition = TopicPartition(
                        topic: topic.name, partition: PartitionIndex(index))
                    return answer(of: partition, in: own, requireStable: requireStable)
                }
            }
        } else {
            response.topics = allOffsets(in: own, requireStable: requireStable)
        }
        step.answer(call.ticket, .offsetFetch(response))
        return step.effects
    }

    private typealias FetchedTopic = OffsetFetchResponse.OffsetFetchResponseTopics
    private typealias FetchedPartition = OffsetFetchResponse.OffsetFetchResponsePartitions

    /// What was read of a deleted topic counts for nothing, also where its name is in use again.
    private func answer(
        of partition: TopicPartition, in own: GroupOffsets, requireStable: Bool
    ) -> FetchedPartition {
        var part = FetchedPartition()
        part.partitionIndex = partition.partition.rawValue
        part.committedOffset = -1
        if requireStable && own.isUnstable(partition) {
            part.errorCode = ErrorCode.unstableOffsetCommit.rawValue
        } else if let offset = own[partition], topics.isCurrent(offset, of: partition.topic) {
            part.committedOffset = offset.offset.rawValue
            part.committedLeaderEpoch = offset.leaderEpoch.rawValue
            part.metadata = offset.metadata
        }
        return part
    }

    private func allOffsets(in own: GroupOffsets, requireStable: Bool) -> [FetchedTopic] {
        var all: [FetchedTopic] = []
        for partition in own.partitions {
            let part = answer(of: partition, in: own, requireStable: requireStable)
            if part.committedOffset < 0 && part.errorCode == 0 { continue }
            if all.last?.name.exact != partition.topic.exact {
                all.append(.with { $0.name = partition.topic })
            }
            all[all.count - 1].partitions.append(part)
        }
        return all
    }
}
