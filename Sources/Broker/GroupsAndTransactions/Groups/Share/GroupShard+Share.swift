internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

/// Share groups (KIP-932): membership, and the results of orders.
extension GroupShard {
    package mutating func shareGroupHeartbeat(
        _ request: ShareGroupHeartbeatRequest, _ call: ShardCall
    ) -> [GroupEffect] {
        var step = begin(at: call.now)
        do throws(Refusal) {
            try request.check()
            var (group, draft) = try shareGroup(request.groupId, creates: request.memberEpoch == 0)
            let change = try group.heartbeat(
                request, call, shareContext(of: group.id, step), &draft)
            complete(change, draft.records, &step)
        } catch {
            step.answer(call.ticket, .shareHeartbeat(.refusal(error)))
        }
        return step.effects
    }

    /// The group as it stands. Deleted topics are left out.
    package mutating func describeShareGroup(_ id: String, _ call: ShardCall) -> [GroupEffect] {
        var step = begin(at: call.now)
        do throws(Refusal) {
            let image = try shareGroup(id, creates: false).group.image
            var group = ShareGroupDescribeResponse.DescribedGroup()
            (group.groupId, group.groupState) = (id, image.stateName)
            group.groupEpoch = image.epoch.rawValue
            group.assignmentEpoch = image.assignmentEpoch.rawValue
            group.assignorName = SimpleAssignor.name
            group.members = image.members.values.map { .init($0, cluster) }
            step.answer(call.ticket, .shareDescribed(group))
        } catch {
            step.answer(
                call.ticket,
                .shareDescribed(.refusal(error.code, group: id, message: error.message)))
        }
        return step.effects
    }

    /// The share group and a draft of it. A group that is created exists only in these two.
    func shareGroup(_ id: String, creates: Bool) throws(Refusal) -> (
        group: ShareGroup, draft: ShareDraft
    ) {
        switch groups[id] {
        case .share(let group)?: return (group, ShareDraft(group.image))
        case let other?: throw other.refusal(of: id, as: "share")
        case nil:
            guard creates else { throw Refusal(.groupIdNotFound, "There is no group '\(id)'.") }
            let group = ShareGroup(id: id)
            var draft = ShareDraft(group.image)
            // Kafka creates a classic group for any offset in the log, even a deleted one, and cannot
            // load a share group on top of it.
            draft.write(.metadata(of: id, nil))
            if deletedShareEpoch > group.image.epoch {
                draft.write(.shareGroup(id, epoch: deletedShareEpoch))
            }
            return (group, draft)
        }
    }

    func shareContext(of group: String, _ step: borrowing GroupStep) -> ShareGroupContext {
        ShareGroupContext(
            cluster: cluster, settings: step.shareSettings(of: group), now: step.now.monotonic,
            isMemoryUsedUp: step.isMemoryUsedUp)
    }

    /// Logs a decision, or carries it out at once if there is nothing to log.
    mutating func complete(
        _ change: ShareGroupChange, _ records: [GroupRecord], _ step: inout GroupStep
    ) {
        if records.isEmpty { return carryOut(change, &step) }
        step.append(records, .share(change))
    }

    /// The records of a decision have been replayed.
    mutating func carryOut(_ change: ShareGroupChange, _ step: inout GroupStep) {
        if let (ticket, answer) = change.answer { step.answer(ticket, answer) }
        withShare(change.group) { [cluster] in $0.follow(change, in: cluster, &step) }
    }

    func refuse(_ change: ShareGroupChange, with code: ErrorCode, _ step: inout GroupStep) {
        guard let (ticket, answer) = change.answer ?? change.operation?.request else { return }
        step.answer(ticket, answer.refused(with: code))
    }

    /// Applies a record of a share group. A tombstone creates no group.
    mutating func replayShare(_ record: GroupRecord, of id: String) {
        if case .shareGroupMetadata(_, nil) = record {
            guard case .share(let group)? = groups[id] else { return }
            deletedShareEpoch = max(deletedShareEpoch, group.image.epoch)
            forget(id)
        } else if withShare(id, { $0.replay(record) }) == nil, record.value != nil {
            var group = ShareGroup(id: id)
            group.replay(record)
            groups[id] = .share(group)
        }
    }
}

// MARK: Orders

extension GroupShard {
    /// Takes the results of an order, one for each of its items. Results are ignored if the order has
    /// timed out or been superseded.
    package mutating func finished(
        _ order: ShareStateOrder, _ results: [Result<Void, Refusal>], at now: ShardTime
    ) -> [GroupEffect] {
        var step = begin(at: now)
        var failures: [TopicID: Refusal] = [:]
        for (item, result) in zip(order.items, results) {
            if case .failure(let refusal) = result { failures[item.key.topic] = refusal }
        }
        finish(order, failures, &step)
        return step.effects
    }

    /// A share coordinator did not have the state of a partition that the group has initialized.
    package mutating func restored(_ key: SharePartitionKey, at now: ShardTime) -> [GroupEffect] {
        var step = begin(at: now)
        let topic = cluster.topic(key.topic)?.name ?? "\(key.topic)"
        step.note(
            .warn,
            "share group \(key.group.debugDescription) had lost its state in \(topic)-\(key.partition), "
                + "and starts again at the earliest record")
        return step.effects
    }

    mutating func shareOperationTimedOut(in id: String, _ step: inout GroupStep) {
        guard case .share(let group)? = groups[id], let order = group.operation?.order else {
            return
        }
        let refusal = Refusal(.requestTimedOut, "The share coordinator did not respond in time.")
        var failures: [TopicID: Refusal] = [:]
        for item in order.items { failures[item.key.topic] = refusal }
        finish(order, failures, &step)
    }

    /// A topic succeeds or fails as a whole. If only some of its partitions were initialized, a retry
    /// would take the others for new ones, and start them at 0.
    private mutating func finish(
        _ order: ShareStateOrder, _ failures: [TopicID: Refusal], _ step: inout GroupStep
    ) {
        let id = order.group
        guard case .share(let group)? = groups[id], let operation = group.operation,
            operation.order.epoch == order.epoch
        else { return }
        let failure = failures.min { $0.key < $1.key }?.value
        if let failure {
            step.note(
                .warn,
                "share group \(id): the state of \(failures.count) topics could not be changed: "
                    + failure.message)
        }
        withShare(id) { $0.endOperation(hasFailed: failure != nil, &step) }
        let done = order.items.filter { failures[$0.key.topic] == nil }
        var partitions = group.image.partitions
        partitions.remove(Set(done.filter { $0.change == .delete }.map(\.key.topic)))
        partitions.endInitializing(
            AssignedPartitions(done.map { ($0.key.topic, [$0.key.partition]) }))
        var records: [GroupRecord] = []
        if case .deleted? = operation.request?.answer, failure == nil {
            records = group.image.tombstones
        } else if partitions != group.image.partitions {
            records = [.shareGroup(id, partitions: partitions)]
        }
        let answer = operation.request.map { ($0.ticket, $0.answer.reporting(failures)) }
        complete(ShareGroupChange(group: id, answer: answer), records, &step)
    }
}

extension ShareGroupDescribeResponse.Member {
    fileprivate init(_ member: ConsumerMember, _ cluster: MetadataImage) {
        self.init()
        (memberId, memberEpoch) = (member.id, member.state.epoch.rawValue)
        rackId = member.profile.rack
        (clientId, clientHost) = (member.profile.client.id, member.profile.client.host)
        subscribedTopicNames = member.profile.subscription.topics
        assignment.topicPartitions = member.state.assigned.named(in: cluster)
    }
}
