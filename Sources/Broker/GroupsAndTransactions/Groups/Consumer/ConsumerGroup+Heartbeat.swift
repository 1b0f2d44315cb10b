package import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

extension ConsumerGroup {
    package typealias HeartbeatDecision = ConsumerDecision<ConsumerGroupHeartbeatResponse>

    /// Takes a member in, keeps it, leads it on, or lets it go. Versions 0 and 1.
    package func heartbeat(
        _ request: ConsumerGroupHeartbeatRequest, from client: ShardClient,
        _ context: ConsumerContext
    ) throws(Refusal) -> HeartbeatDecision {
        if request.memberEpoch < 0 { return try leave(request, context) }
        try checkRoom(for: request.memberId, instance: request.instanceId, context)
        var draft = ConsumerDraft(image)
        let member = try admit(request, &draft)
        let profile = member.profile.updated(by: request, from: client)
        if let pattern = profile.subscription.pattern {
            try checkPattern(
                pattern, isNew: pattern.exact != member.profile.subscription.pattern?.exact, context
            )
        }
        let change = ConsumerChange(
            member: member.id, profile: profile, owned: request.ownedPartitions)
        var outcome = apply(change, to: &draft, context)
        let state = outcome.state
        if let replaced = replacedMember(request.instanceId, by: member.id) {
            outcome.followUp.gone = [replaced]
        }

        var response = ConsumerGroupHeartbeatResponse()
        response.memberId = member.id
        response.memberEpoch = state.epoch.rawValue
        response.heartbeatIntervalMs = context.settings.nextHeartbeat(
            isSettled: outcome.isSettled)
        // A member that says it has something else missed an answer, or has yet to give something
        // up.
        let isUpToDate = change.owned.map { $0 == state.assigned } ?? true
        if request.isFull || state.assigned != member.state.assigned || !isUpToDate {
            response.assignment = .init(state.assigned)
        }
        return HeartbeatDecision(
            response: response, records: draft.records, followUp: outcome.followUp)
    }

    /// The member that the instance was so far, if it goes on as another one.
    func replacedMember(_ instance: String?, by member: String) -> String? {
        instance.flatMap { image.staticIDs[$0] }.flatMap { $0.exact == member.exact ? nil : $0 }
    }

    package func checkRoom(
        for member: String, instance: String?, _ context: ConsumerContext
    ) throws(Refusal) {
        let isKnown =
            image.members[member] != nil || instance.flatMap { image.staticIDs[$0] } != nil
        if !isKnown && image.members.count >= Int(context.settings.maximumSize) {
            throw Refusal(
                .groupMaxSizeReached,
                "The consumer group has reached its maximum capacity of "
                    + "\(context.settings.maximumSize) members.")
        }
    }
}

// MARK: Who asks

extension ConsumerGroup {
    /// The member that the request speaks for. One that joins is not in the draft yet, unless it
    /// takes the place of a static member.
    private func admit(
        _ request: ConsumerGroupHeartbeatRequest, _ draft: inout ConsumerDraft
    ) throws(Refusal) -> ConsumerMember {
        let isJoining = request.memberEpoch == 0
        if let instance = request.instanceId {
            // A member stays the instance that it is, as long as it is in the group.
            if isJoining, let other = image.members[request.memberId],
                other.profile.instanceID?.exact != instance.exact
            {
                throw Refusal(
                    .fencedMemberEpoch,
                    "Member \(other.id) is already in the group, but not with instance id \(instance)."
                )
            }
            guard let current = staticMember(instance) else {
                if isJoining { return ConsumerMember(id: request.memberId) }
                throw .noInstance(instance)
            }
            // A fenced member joins again under its own id, and has not released its instance id.
            let isRejoining =
                current.id.exact == request.memberId.exact && current.state.epoch != .leavingForNow
                && !current.isClassic
            if isJoining, !isRejoining {
                guard current.state.epoch == .leavingForNow || current.isClassic else {
                    throw Refusal(
                        .unreleasedInstanceId,
                        "Static member \(request.memberId) with instance id \(instance) cannot "
                            + "join the group because the instance id is owned by "
                            + "\(current.id) member.")
                }
                return replace(current, with: request.memberId, &draft)
            }
            try check(current, is: request.memberId, instance)
            try checkEpoch(of: current, request)
            return current
        }
        guard let current = image.members[request.memberId] else {
            if isJoining { return ConsumerMember(id: request.memberId) }
            throw .noMember(request.memberId, group: id)
        }
        try checkEpoch(of: current, request)
        return current
    }

    func staticMember(_ instance: String) -> ConsumerMember? {
        image.staticIDs[instance].flatMap { image.members[$0] }
    }

    package func check(
        _ current: ConsumerMember, is member: String, _ instance: String
    ) throws(Refusal) {
        guard current.id.exact == member.exact else {
            throw Refusal(
                .fencedInstanceId,
                "Static member \(member) with instance id \(instance) was fenced by member "
                    + "\(current.id).")
        }
    }

    private func checkEpoch(
        of member: ConsumerMember, _ request: ConsumerGroupHeartbeatRequest
    ) throws(Refusal) {
        try member.state.check(
            GroupEpoch(request.memberEpoch), owning: request.ownedPartitions, kind: "consumer")
    }

    /// Puts a member in the place of the static member of the same instance: it gets the other's
    /// partitions, and nobody else notices.
    package func replace(
        _ old: ConsumerMember, with id: String, _ draft: inout ConsumerDraft
    ) -> ConsumerMember {
        var member = ConsumerMember(id: id, profile: old.profile, state: old.state)
        member.state.epoch = .joining
        member.state.previousEpoch = .joining
        let target = draft.image.target(of: old.id).partitions
        draft.write(image.tombstones(of: old.id))
        draft.write(.consumerGroup(self.id, member: id, profile: member.profile))
        draft.write(.consumerGroup(self.id, member: id, target: target))
        draft.write(.consumerGroup(self.id, member: id, state: member.state))
        return member
    }
}

extension Refusal {
    static func noInstance(_ instance: String) -> Refusal {
        Refusal(.unknownMemberId, "Instance id \(instance) is unknown.")
    }

    static func noMember(_ member: String, group: String) -> Refusal {
        Refusal(.unknownMemberId, "Member \(member) is not a member of group \(group).")
    }
}

// MARK: Requests

extension ConsumerGroupHeartbeatRequest {
    var ownedPartitions: AssignedPartitions? {
        topicPartitions.map { AssignedPartitions($0) }
    }

    /// Whether the member tells everything, as when it joins or after an error.
    fileprivate var isFull: Bool {
        memberEpoch == 0
            || rebalanceTimeoutMs != -1 && topicPartitions != nil
                && (subscribedTopicNames != nil || subscribedTopicRegex != nil)
    }

    /// Throws for a request that no group could answer.
    package func check(version: Int16, assignors: [ServerAssignor]) throws(Refusal) {
        try checkHeartbeatField(groupId, "GroupId")
        try checkHeartbeatField(instanceId, "InstanceId")
        try checkHeartbeatField(rackId, "RackId")
        // From version 1 on the client makes its member id, also for its first request (KIP-1082).
        try checkHeartbeatField(memberId, "MemberId", mayBeEmpty: version == 0 && memberEpoch == 0)
        for name in subscribedTopicNames ?? [] {
            try checkHeartbeatField(name, "SubscribedTopicNames", mayBeEmpty: true)
        }
        try checkHeartbeatField(subscribedTopicRegex, "SubscribedTopicRegex", mayBeEmpty: true)
        switch memberEpoch {
        case 0: try checkJoin()
        case 1..., -1: break
        case -2:
            if instanceId == nil { throw .invalidRequest("InstanceId can't be null.") }
        default: throw .invalidRequest("MemberEpoch is invalid.")
        }
        if let name = serverAssignor, !assignors.contains(where: { $0.rawValue == name }) {
            throw Refusal(
                .unsupportedAssignor,
                "ServerAssignor \(name) is not supported. Supported assignors: "
                    + assignors.map(\.rawValue).joined(separator: ", ") + ".")
        }
    }

    private func checkJoin() throws(Refusal) {
        if rebalanceTimeoutMs == -1 {
            throw .invalidRequest("RebalanceTimeoutMs must be provided in first request.")
        }
        guard let topicPartitions, topicPartitions.isEmpty else {
            throw .invalidRequest("TopicPartitions must be empty when (re-)joining.")
        }
        if subscribedTopicNames == nil && subscribedTopicRegex == nil {
            throw .invalidRequest(
                "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when "
                    + "(re-)joining.")
        }
    }
}

/// Throws for a text that is empty, or too long for a record.
func checkHeartbeatField(_ text: String?, _ name: String, mayBeEmpty: Bool = false) throws(Refusal)
{
    guard let text else { return }
    if text.isEmpty && !mayBeEmpty { throw .invalidRequest("\(name) can't be empty.") }
    if !text.fitsRecord { throw .invalidRequest("\(name) has more than 32,767 bytes.") }
}

extension Refusal {
    static func invalidRequest(_ message: String) -> Refusal {
        Refusal(.invalidRequest, message)
    }
}

extension ConsumerGroupHeartbeatResponse.Assignment {
    init(_ partitions: AssignedPartitions) {
        self.init()
        topicPartitions = partitions.topics.map { .init($0) }
    }
}
