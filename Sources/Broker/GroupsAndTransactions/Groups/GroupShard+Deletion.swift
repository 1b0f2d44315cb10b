internal import ApusPrimitives
package import ApusWireProtocol

extension GroupShard {
    /// The most offsets that a step deletes.
    private static let deletionLimit = 1_000

    /// Deletes offsets of partitions, apart from those of topics that the group reads.
    package mutating func deleteOffsets(
        _ request: OffsetDeleteRequest, _ call: ShardCall
    ) -> [GroupEffect] {
        var step = begin(at: call.now)
        do throws(Refusal) {
            guard let group = groups[request.groupId] else { throw .noGroup(request.groupId) }
            try group.checkOffsetDeletion()
            let (response, records) = deletion(request, of: group)
            if records.isEmpty {
                step.answer(call.ticket, .offsetDelete(response))
            } else {
                step.append(records, .answer(call.ticket, .offsetDelete(response)))
            }
        } catch {
            step.answer(call.ticket, .offsetDelete(.refusal(error.code)))
        }
        return step.effects
    }

    private func deletion(
        _ request: OffsetDeleteRequest, of group: CoordinatedGroup
    ) -> (OffsetDeleteResponse, [GroupRecord]) {
        let known = offsets[request.groupId] ?? GroupOffsets()
        var response = OffsetDeleteResponse()
        var records: [GroupRecord] = []
        for topic in request.topics {
            let isRead = group.isSubscribed(to: topic.name)
            var result = OffsetDeleteResponse.OffsetDeleteResponseTopic()
            result.name = topic.name
            for index in topic.partitions.map(\.partitionIndex) {
                var part = OffsetDeleteResponse.OffsetDeleteResponsePartition()
                part.partitionIndex = index
                let partition = TopicPartition(topic: topic.name, partition: PartitionIndex(index))
                if isRead {
                    part.errorCode = ErrorCode.groupSubscribedToTopic.rawValue
                } else if known[partition] != nil || known.isUnstable(partition) {
                    records.append(.offset(of: request.groupId, partition, nil))
                }
                result.partitions.append(part)
            }
            response.topics.append(result)
        }
        return (response, records)
    }

    /// Deletes a group that has no members, and all its offsets. A group with many offsets loses
    /// some of them, and the answer says that it is to be asked for again: so large a deletion
    /// takes several steps, and requests of others come between them.
    package mutating func deleteGroup(_ id: String, _ call: ShardCall) -> [GroupEffect] {
        var step = begin(at: call.now)
        var deletion = GroupDeletion()
        deletion.groupId = id
        do throws(Refusal) {
            guard let group = groups[id] else { throw .noGroup(id) }
            if case .share(let group) = group {
                try deleteShareGroup(group, call, &step)
                return step.effects
            }
            if case .unserved = group {
                throw Refusal(.unsupportedVersion, "Only Kafka can delete a group of this kind.")
            }
            guard group.isEmpty else { throw Refusal(.nonEmptyGroup, "The group has members.") }
            // Each step is one batch, which the log has to take, however long the group's id is.
            let room = UpkeepRecords.batchBytes / UpkeepRecords.size(of: id)
            let limit = min(Self.deletionLimit, room)
            let partitions = offsets[id]?.somePartitions(limit) ?? []
            deletion.isPartial = partitions.count == limit
            // The group itself last: were the rest lost, it could be deleted again.
            let end = deletion.isPartial ? [] : group.tombstones(id: id)
            step.append(
                partitions.map { .offset(of: id, $0, nil) } + end,
                .answer(call.ticket, .deleted(deletion)))
        } catch {
            deletion.errorCode = error.code.rawValue
            step.answer(call.ticket, .deleted(deletion))
        }
        return step.effects
    }
}

/// What came of a step that deletes a group.
package struct GroupDeletion: GroupsAnswer {
    package var groupId = ""
    package var errorCode: Int16 = 0
    /// The group has more offsets, and is deleted by another step.
    package var isPartial = false

    package init() {}
}

extension Refusal {
    static func noGroup(_ id: String) -> Refusal {
        Refusal(.groupIdNotFound, "There is no group '\(id)'.")
    }
}
