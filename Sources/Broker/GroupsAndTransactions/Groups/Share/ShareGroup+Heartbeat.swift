internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

extension ShareGroup {
    /// Adds, keeps or removes a member.
    func heartbeat(
        _ request: ShareGroupHeartbeatRequest, _ call: ShardCall, _ context: ShareGroupContext,
        _ draft: inout ShareDraft
    ) throws(Refusal) -> ShareGroupChange {
        let member = request.memberId
        let known = image.members[member]
        if known == nil && request.memberEpoch != 0 { throw .noMember(member, group: id) }
        var change = ShareGroupChange(group: id)
        var response = ShareGroupHeartbeatResponse()
        response.memberId = member
        if GroupEpoch(request.memberEpoch) == .leaving {
            draft.write(image.removal(of: member))
            response.memberEpoch = request.memberEpoch
            (change.removed, change.answer) = (member, (call.ticket, .shareHeartbeat(response)))
            return change
        }
        var profile = known?.profile ?? .unknown
        profile.client = call.client
        profile.rack = request.rackId ?? profile.rack
        if let names = request.subscribedTopicNames { profile.subscribe(to: names) }
        try admit(known, as: profile, in: GroupEpoch(request.memberEpoch), context)
        if known?.profile != profile {
            draft.write(.shareGroup(id, member: member, profile: profile))
        }

        let hasResubscribed = known?.profile.reads(sameAs: profile) == false
        let isChanged = known == nil || hasResubscribed
        if isChanged || seenTopics != context.cluster.topicsChanged || isRetryDue(at: context.now) {
            let awaited = findAwaitedTopics(of: draft.image, in: context.cluster)
            change.awaitedTopics = awaited
            change.operation = updatePartitions(raisingEpoch: isChanged, awaited, context, &draft)
            change.seenTopics = context.cluster.topicsChanged
        }
        if draft.image.epoch > draft.image.assignmentEpoch,
            hasResubscribed || draft.image.members.count == 1 || assignmentDelay(context) <= 0
        {
            assign(context, &draft)
            change.hasAssigned = true
        }
        let state = reconcile(member, &draft)

        response.memberEpoch = state.epoch.rawValue
        response.heartbeatIntervalMs = nextHeartbeat(
            isNew: known == nil, change.operation ?? operation, draft.image, context)
        // A member at its previous epoch has missed a response, and so perhaps an assignment.
        if request.subscribedTopicNames != nil || state.assigned != known?.state.assigned
            || request.memberEpoch != known?.state.epoch.rawValue
        {
            response.assignment = .with {
                $0.topicPartitions = state.assigned.topics.map { .init($0) }
            }
        }
        (change.renewed, change.answer) = (member, (call.ticket, .shareHeartbeat(response)))
        return change
    }

    /// Epoch 0 is always accepted: a fenced member joins again under its id (KAFKA-19233).
    private func admit(
        _ known: ConsumerMember?, as profile: ConsumerProfile, in epoch: GroupEpoch,
        _ context: ShareGroupContext
    ) throws(Refusal) {
        try checkNoAdministration()
        if let state = known?.state {
            guard epoch == state.epoch || epoch == state.previousEpoch || epoch == .joining else {
                throw Refusal(
                    .fencedMemberEpoch,
                    "The member's epoch is \(state.epoch), not \(epoch). It must join again.")
            }
        } else if image.members.count >= Int(context.settings.maximumSize) {
            throw Refusal(
                .groupMaxSizeReached,
                "The share group already has \(context.settings.maximumSize) members, the limit "
                    + "of group.share.max.size.")
        }
        if context.isMemoryUsedUp, profile.textBytes > known?.profile.textBytes ?? -1 {
            throw .groupMemoryUsedUp
        }
    }

    /// The subscribed topics that do not exist, or were created during the subscription and have no state yet.
    private func findAwaitedTopics(of next: ShareGroupImage, in cluster: MetadataImage) -> Set<
        ExactString
    > {
        var earlier = image.partitions.topicNames(missingIn: cluster)
        if !earlier.isEmpty { earlier.formIntersection(image.subscribedNames) }
        earlier.formUnion(awaitedTopics)
        if image.awaitsTopics { earlier.formUnion(image.subscribedNames) }
        return next.subscribedNames.filter { name in
            guard let topic = cluster.topic(named: name.text) else { return true }
            return earlier.contains(name) && image.partitions.initialized[topic.id].isEmpty
        }
    }

    /// Compares the group's partitions with the subscribed topics, and raises the epoch if the target
    /// is out of date.
    ///
    /// - Returns: the initialization of the missing partitions, if it can start now.
    private func updatePartitions(
        raisingEpoch isChanged: Bool, _ awaited: Set<ExactString>, _ context: ShareGroupContext,
        _ draft: inout ShareDraft
    ) -> ShareOperation? {
        let subscribed = draft.image.subscribedPartitions(in: context.cluster)
        var partitions = image.partitions
        partitions.removeTopics(missingIn: context.cluster)
        let initialized = partitions.initialized
        let mayStart = operation == nil && (retryAt == nil || isRetryDue(at: context.now))
        let missing = mayStart ? subscribed.subtracting(initialized) : .none
        partitions.beginInitializing(missing, in: context.cluster)
        let isOutdated =
            draft.image.epoch <= draft.image.assignmentEpoch
            && image.targetedPartitions != subscribed.intersection(initialized)
        let newer = Set(awaited.compactMap { context.cluster.topicIDs[$0] })
        // A partition added to a topic that the group reads starts at 0, or `latest` would skip its
        // first records (KAFKA-20742). So does a topic that is newer than the subscription.
        func startsAtZero(_ topic: TopicID) -> Bool {
            newer.contains(topic) || !initialized[topic].isEmpty
        }
        let awaitsTopics = !awaited.isEmpty && subscribed.topics.allSatisfy { startsAtZero($0.id) }
        let raisesEpoch = isChanged || isOutdated || !missing.isEmpty
        if raisesEpoch || awaitsTopics != image.awaitsTopics {
            let epoch = raisesEpoch ? draft.image.epoch.next : draft.image.epoch
            draft.write(.shareGroup(id, epoch: epoch, awaitsTopics: awaitsTopics))
        }
        if partitions != image.partitions { draft.write(.shareGroup(id, partitions: partitions)) }
        if missing.isEmpty { return nil }
        let order = ShareStateOrder(draft.image, missing) { topic, _ in
            .initialize(startOffset: startsAtZero(topic) ? .zero : .none)
        }
        return ShareOperation(order: order, started: context.now)
    }

    /// Milliseconds until the next target may be computed. Members that join meanwhile share it.
    private func assignmentDelay(_ context: ShareGroupContext) -> Int64 {
        guard let assignedAt else { return 0 }
        return Int64(context.settings.assignmentInterval)
            - context.now.milliseconds(since: assignedAt)
    }

    /// Computes the target for the group's epoch, and writes what differs from the last one.
    private func assign(_ context: ShareGroupContext, _ draft: inout ShareDraft) {
        let targets = draft.image.targets
        let members = draft.image.members.values.map { member in
            AssignmentProblem.Member(
                id: member.id,
                topics: member.profile.subscription.topics
                    .compactMap { context.cluster.topicIDs[$0] }.sorted(),
                current: targets[member.id] ?? .none)
        }
        let assignable = draft.image.subscribedPartitions(in: context.cluster)
            .intersection(draft.image.partitions.initialized)
        for (member, target) in zip(members, SimpleAssignor.assign(assignable, to: members))
        where targets[member.id] != target {
            draft.write(.shareGroup(id, member: member.id, target: target))
        }
        draft.write(.shareGroup(id, assignmentEpoch: draft.image.epoch))
    }

    /// Gives the member its target.
    private func reconcile(_ member: String, _ draft: inout ShareDraft) -> ConsumerMemberState {
        var state = draft.image.members[member]?.state ?? .joining
        if state.epoch == draft.image.assignmentEpoch { return state }
        (state.previousEpoch, state.epoch) = (state.epoch, draft.image.assignmentEpoch)
        state.assigned = draft.image.targets[member] ?? .none
        draft.writeLast(.shareGroup(id, member: member, state: state))
        return state
    }

    /// The member's next heartbeat comes sooner than usual while its assignment is about to change.
    private func nextHeartbeat(
        isNew: Bool, _ operation: ShareOperation?, _ image: ShareGroupImage,
        _ context: ShareGroupContext
    ) -> Int32 {
        let (soon, later): (Int64, Int64) = (100, 1_000)
        var delay = Int64(context.settings.heartbeatInterval)
        // Other members may be about to join too.
        if isNew || retryAt != nil { delay = min(delay, later) }
        if image.epoch > image.assignmentEpoch {
            delay = min(delay, max(soon, assignmentDelay(context)))
        }
        if let operation {
            let isSlow = context.now.milliseconds(since: operation.started) >= 2 * later
            delay = min(delay, isSlow ? later : soon)
        }
        return Int32(delay)
    }
}

// MARK: Requests

extension ShareGroupHeartbeatRequest {
    /// Throws for a request that no group could answer.
    func check() throws(Refusal) {
        try checkHeartbeatField(groupId, "GroupId")
        try checkHeartbeatField(rackId, "RackId")
        guard (1...36).contains(memberId.utf16.count) else {
            throw Refusal(.invalidRequest, "MemberId must have 1 to 36 characters.")
        }
        for name in subscribedTopicNames ?? [] {
            try checkHeartbeatField(name, "SubscribedTopicNames", mayBeEmpty: true)
        }
        if memberEpoch < -1 { throw Refusal(.invalidRequest, "MemberEpoch is invalid.") }
        if memberEpoch == 0, subscribedTopicNames?.isEmpty != false {
            throw Refusal(.invalidRequest, "A member that joins must list its topics.")
        }
    }
}

extension Refusal {
    static let groupMemoryUsedUp = Refusal(
        .groupMaxSizeReached,
        "The groups exceed the broker's memory limit: delete share groups that are not in use.")
}
