internal import ApusMetadata
internal import ApusPrimitives

/// What a member says of itself and of what it has, by whichever protocol.
package struct ConsumerChange {
    package let member: String
    let profile: ConsumerProfile
    /// nil when it says nothing of it.
    let owned: AssignedPartitions?
}

/// What a member's word comes to.
package struct ConsumerOutcome {
    /// Where the member stands then.
    package let state: ConsumerMemberState
    /// Whether the member is as far as it will get for now. It is not when it has just joined (others
    /// may be about to), while a target or a pattern's topics are due, and while others hold what it is
    /// to have.
    package let isSettled: Bool
    var followUp: ConsumerFollowUp
}

/// What both protocols have in common: a member's word becomes records, in three steps.
extension ConsumerGroup {
    /// 1. The member's new profile, and what the group reads now. Any change bumps the epoch.
    /// 2. A new target assignment, if the group's epoch has moved on from the last one's and it is
    ///    time for one.
    /// 3. The member's next step towards its target.
    package func apply(
        _ change: ConsumerChange, to draft: inout ConsumerDraft, _ context: ConsumerContext
    ) -> ConsumerOutcome {
        let known = draft.image.members[change.member]
        let hasResubscribed = known?.profile.reads(sameAs: change.profile) == false
        let isChanged = known == nil || hasResubscribed
        if known?.profile != change.profile {
            draft.write(
                .consumerGroup(id, member: change.member, profile: change.profile))
        }
        var followUp = ConsumerFollowUp(heard: change.member)
        let mustLook = isChanged || seenTopics != context.cluster.topicsChanged
        let hasNewRights = bringsNewRights(change, isChanged: isChanged, context)
        if mustLook || hasNewRights || hasDuePattern(for: change.profile, context) {
            let written = draft.records.count
            followUp.check = matchPatterns(for: change, hasNewRights: hasNewRights, context, &draft)
            let hasNewMatches = draft.records.count > written
            let isDifferent = (mustLook || hasNewMatches) && updateTopics(context, &draft)
            if isChanged || hasNewMatches || isDifferent {
                draft.write(.consumerGroup(id, epoch: draft.image.epoch.next))
            }
        }
        followUp.rights = currentRights(of: change, in: draft.image, context)
        let isOutdated =
            followUp.rights.map { isTargetOutdated(of: change.member, by: $0, in: draft.image) }
            ?? false
        if isOutdated, draft.image.epoch == draft.image.assignmentEpoch {
            draft.write(.consumerGroup(id, epoch: draft.image.epoch.next))
        }
        if draft.image.epoch > draft.image.assignmentEpoch,
            isTimeToAssign(draft.image, hasResubscribed: hasResubscribed || isOutdated, context)
        {
            var rights = rights
            rights[change.member] = followUp.rights
            assign(by: rights, context, &draft)
            followUp.hasAssigned = true
        }
        let state = draft.image.members[change.member]?.state ?? .joining
        let next = state.reconciled(
            to: draft.image.target(of: change.member), owned: change.owned
        ) { draft.image.isFree($1, of: $0, for: change.member) }
        if next != state {
            draft.writeLast(.consumerGroup(id, member: change.member, state: next))
        }
        let isSettled =
            known != nil && next.progress != .waiting
            && draft.image.epoch == draft.image.assignmentEpoch
            && followUp.check?.searches.isEmpty != false
        return ConsumerOutcome(state: next, isSettled: isSettled, followUp: followUp)
    }
}

// MARK: Topics

extension ConsumerGroup {
    /// Compares what the group knows of the topics it reads with the cluster; true if they differed.
    private func updateTopics(_ context: ConsumerContext, _ draft: inout ConsumerDraft) -> Bool {
        var topics: [ExactString: ConsumerGroupImage.KnownTopic] = [:]
        for name in draft.image.topicNames {
            guard let topic = context.cluster.topic(named: name.text) else { continue }
            topics[name] = .init(id: topic.id, partitionCount: Int32(topic.partitions.count))
        }
        let isDifferent = topics != draft.image.topics
        if isDifferent { draft.write(.consumerGroup(id, topics: topics)) }
        return isDifferent
    }
}
