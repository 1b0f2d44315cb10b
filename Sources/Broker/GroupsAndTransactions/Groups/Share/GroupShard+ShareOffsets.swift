internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

/// The administration of share groups. Each change needs an empty group, raises its epoch, and records
/// its intent before it orders anything from the share coordinators.
extension GroupShard {
    /// Lists the group's initialized partitions. An id that is not a share group's has none.
    package mutating func sharePartitions(of id: String, _ call: ShardCall) -> [GroupEffect] {
        var step = begin(at: call.now)
        let partitions = withShare(id) { $0.image.partitions.initialized }
        step.answer(call.ticket, .sharePartitions(partitions ?? .none))
        return step.effects
    }

    /// Initializes partitions again at the given offsets, and creates the group if necessary.
    package mutating func alterShareGroupOffsets(
        _ request: AlterShareGroupOffsetsRequest, _ call: ShardCall
    ) -> [GroupEffect] {
        var step = begin(at: call.now)
        do throws(Refusal) {
            let id = request.groupId
            if id.isEmpty || !id.fitsRecord {
                throw Refusal(.invalidGroupId, "A group's id must have 1 to 32,767 bytes.")
            }
            var (group, draft) = try shareGroup(id, creates: true)
            try group.checkAdministration()
            let (response, offsets) = startOffsets(in: request)
            if offsets.isEmpty {
                step.answer(call.ticket, .shareOffsetsAltered(response))
                return step.effects
            }
            var partitions = group.image.partitions
            let initialized = partitions.initialized
            // The rest of a topic that is new to the group starts by `share.auto.offset.reset`. If it
            // were initialized later, it would count as added to the topic, and start at 0.
            let newTopics = offsets.keys.filter { initialized[$0].isEmpty }
            if step.isMemoryUsedUp, !newTopics.isEmpty { throw .groupMemoryUsedUp }
            let altered = AssignedPartitions(offsets.map { ($0.key, Array($0.value.keys)) })
                .union(AssignedPartitions(allOf: newTopics.compactMap { cluster.topic($0) }))
            partitions.beginInitializing(altered, in: cluster)
            draft.write(partitions)
            let order = ShareStateOrder(draft.image, altered) {
                offsets[$0]?[$1] ?? .initialize(startOffset: .none)
            }
            start(order, draft, call, .shareOffsetsAltered(response), &step)
        } catch {
            step.answer(call.ticket, .shareOffsetsAltered(.refusal(error)))
        }
        return step.effects
    }

    /// Deletes the group's state in whole topics.
    package mutating func deleteShareGroupOffsets(
        _ request: DeleteShareGroupOffsetsRequest, _ call: ShardCall
    ) -> [GroupEffect] {
        var step = begin(at: call.now)
        do throws(Refusal) {
            let group = try shareGroup(request.groupId, creates: false).group
            try group.checkAdministration()
            var response = DeleteShareGroupOffsetsResponse()
            var seen: Set<ExactString> = []
            let names = request.topics.map(\.topicName).filter { seen.insert($0).inserted }
            response.responses = names.messages { result, name in
                (result.topicName, result.topicId) = (name, cluster.topicIDs[name] ?? .zero)
                if group.image.partitions.has(result.topicId) { return }
                result.errorCode = ErrorCode.unknownTopicOrPartition.rawValue
                result.errorMessage = "The group has no offsets in this topic."
            }
            let topics = Set(response.responses.filter { $0.errorCode == 0 }.map(\.topicId))
            if topics.isEmpty {
                step.answer(call.ticket, .shareOffsetsDeleted(response))
            } else {
                delete(topics, of: group, call, .shareOffsetsDeleted(response), &step)
            }
        } catch {
            step.answer(call.ticket, .shareOffsetsDeleted(.refusal(error)))
        }
        return step.effects
    }

    /// Deletes the group's state in all its topics, and then the group.
    func deleteShareGroup(_ group: ShareGroup, _ call: ShardCall, _ step: inout GroupStep)
        throws(Refusal)
    {
        try group.checkAdministration()
        let answer = GroupAnswer.deleted(.refusal(.noError, group: group.id))
        delete(Set(group.image.partitions.topics), of: group, call, answer, &step)
    }

    private func delete(
        _ topics: Set<TopicID>, of group: ShareGroup, _ call: ShardCall, _ answer: GroupAnswer,
        _ step: inout GroupStep
    ) {
        var draft = ShareDraft(group.image)
        var partitions = group.image.partitions
        partitions.beginDeleting(topics)
        partitions.removeTopics(missingIn: cluster)
        draft.write(partitions)
        let all = AssignedPartitions(allOf: topics.compactMap { cluster.topic($0) })
        start(ShareStateOrder(draft.image, all) { _, _ in .delete }, draft, call, answer, &step)
    }

    /// It supersedes an initialization that a heartbeat started: orders take effect in sequence.
    private func start(
        _ order: ShareStateOrder, _ draft: ShareDraft, _ call: ShardCall, _ answer: GroupAnswer,
        _ step: inout GroupStep
    ) {
        let operation = ShareOperation(
            order: order, request: (call.ticket, answer), started: call.now.monotonic)
        step.append(
            draft.records, .share(ShareGroupChange(group: order.group, operation: operation)))
    }

    /// The valid offsets of a request, and its response if all of them can be stored. A partition
    /// that is named again is refused there.
    private func startOffsets(in request: AlterShareGroupOffsetsRequest) -> (
        AlterShareGroupOffsetsResponse, [TopicID: [PartitionIndex: ShareStateOrder.Change]]
    ) {
        var offsets: [TopicID: [PartitionIndex: ShareStateOrder.Change]] = [:]
        var response = AlterShareGroupOffsetsResponse()
        var room = ShareProgress.requestLimit
        response.responses = request.topics.messages { result, asked in
            let topic = cluster.topic(named: asked.topicName)
            (result.topicName, result.topicId) = (asked.topicName, topic?.id ?? .zero)
            result.partitions = asked.partitions.messages { part, wish in
                part.partitionIndex = wish.partitionIndex
                guard let topic, topic.partitions.indices.contains(Int(wish.partitionIndex)) else {
                    part.errorCode = ErrorCode.unknownTopicOrPartition.rawValue
                    return
                }
                guard wish.startOffset >= -1 else {
                    part.errorCode = ErrorCode.invalidRequest.rawValue
                    part.errorMessage = "The start offset is below -1."
                    return
                }
                let index = PartitionIndex(wish.partitionIndex)
                guard offsets[topic.id]?[index] == nil else {
                    part.errorCode = ErrorCode.invalidRequest.rawValue
                    part.errorMessage = "The partition is named twice."
                    return
                }
                let (start, progress) = (Offset(wish.startOffset), ShareProgress(wish.progress))
                // A share coordinator's refusal would come when the group has given up its position.
                do throws(Refusal) {
                    room -= progress.bytes.count
                    guard room >= 0 else {
                        throw Refusal(.invalidRequest, "The request has too much progress.")
                    }
                    _ = try SharePartitionState(stateEpoch: 0, startOffset: start, progress)
                } catch {
                    (part.errorCode, part.errorMessage) = (error.code.rawValue, error.message)
                    return
                }
                offsets[topic.id, default: [:]][index] =
                    .initialize(startOffset: start, progress: progress)
            }
        }
        return (response, offsets)
    }
}

extension GroupDraft<ShareGroupImage> {
    /// Raises the epoch, and records the partitions.
    fileprivate mutating func write(_ partitions: ShareGroupPartitions) {
        write(.shareGroup(image.id, epoch: image.epoch.next))
        write(.shareGroup(image.id, partitions: partitions))
    }
}

extension ShareGroup {
    /// Throws a retriable error while an administrator's request is being carried out.
    func checkNoAdministration() throws(Refusal) {
        if operation?.request == nil { return }
        throw Refusal(.coordinatorLoadInProgress, "The group's offsets are being changed.")
    }

    fileprivate func checkAdministration() throws(Refusal) {
        guard isEmpty else { throw Refusal(.nonEmptyGroup, "The group has members.") }
        try checkNoAdministration()
    }
}

// MARK: Responses

extension GroupAnswer {
    /// The response to an administrator, with the errors of the topics that failed.
    func reporting(_ failures: [TopicID: Refusal]) -> GroupAnswer {
        switch self {
        case .shareOffsetsAltered(var response):
            for (index, topic) in response.responses.enumerated() {
                guard let failure = failures[topic.topicId] else { continue }
                response.responses[index].partitions = topic.partitions.map { part in
                    var part = part
                    if part.errorCode == 0 {
                        (part.errorCode, part.errorMessage) = (failure.forwarded, failure.message)
                    }
                    return part
                }
            }
            return .shareOffsetsAltered(response)
        case .shareOffsetsDeleted(var response):
            for (index, topic) in response.responses.enumerated() {
                guard let failure = failures[topic.topicId] else { continue }
                response.responses[index].errorCode = failure.forwarded
                response.responses[index].errorMessage = failure.message
            }
            return .shareOffsetsDeleted(response)
        default:
            return failures.isEmpty ? self : refused(with: .coordinatorNotAvailable)
        }
    }
}

extension Refusal {
    /// The code that a group coordinator reports for this error of a share coordinator.
    package var forwarded: Int16 {
        switch code {
        case .notCoordinator, .coordinatorLoadInProgress: ErrorCode.coordinatorNotAvailable.rawValue
        default: code.rawValue
        }
    }
}
