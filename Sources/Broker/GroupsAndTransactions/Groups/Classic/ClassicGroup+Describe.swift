internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

extension ClassicGroup {
    /// Kafka's name of the state.
    var stateName: String {
        switch phase {
        case .empty: "Empty"
        case .preparing: "PreparingRebalance"
        case .completing: "CompletingRebalance"
        case .stable: "Stable"
        }
    }

    package var isEmpty: Bool {
        if case .empty = phase { true } else { false }
    }

    /// The group as it stands, for operators. The protocol and what members say of themselves in it
    /// are shown once the group is stable; what members were assigned last, always.
    package func described() -> DescribeGroupsResponse.DescribedGroup {
        var group = DescribeGroupsResponse.DescribedGroup()
        group.groupId = id
        group.groupState = stateName
        group.protocolType = protocolType ?? ""
        let isStable = if case .stable = phase { true } else { false }
        if isStable { group.protocolData = protocolName ?? "" }
        group.members = members.inOrder.messages { described, member in
            described.memberId = member.id
            described.groupInstanceId = member.instanceID
            described.clientId = member.client.id
            described.clientHost = member.client.host
            described.memberAssignment = member.assignment
            if isStable { described.memberMetadata = member.metadata(for: protocolName) }
        }
        return group
    }
}

// MARK: What offsets need to know

extension ClassicGroup {
    /// Throws unless offsets may be committed in the name of that member and generation. A commit
    /// keeps its member alive as a heartbeat does.
    ///
    /// - Parameter isTransactional: such commits may come without a member, and while a rebalance
    ///   completes; the producer's epoch fences them.
    mutating func checkCommit(
        member: String, instance: String?, generation asked: Int32, isTransactional: Bool,
        _ step: inout GroupStep
    ) throws(Refusal) {
        if asked < 0 && isEmpty { return }
        if asked >= 0 || !member.isEmpty || instance != nil {
            try check(member: member, instance: instance)
            try check(generation: asked)
        } else if !isTransactional {
            throw Refusal(
                .unknownMemberId, "The group is not empty, and the client is not a member.")
        }
        if isTransactional { return }
        if case .completing = phase {
            throw Refusal(.rebalanceInProgress, "The group is rebalancing.")
        }
        keepAlive(member, &step)
    }

    /// From when on the retention of the group's offsets in a topic counts.
    func retentionStart(topic: String) -> RetentionStart {
        // A standalone consumer: each offset has its own age.
        guard let protocolType else { return .commit }
        switch phase {
        case .empty:
            // Since the group is empty (KIP-211); old logs do not say since when.
            return phaseStart == .none ? .commit : .time(phaseStart)
        case .stable:
            guard protocolType == Self.consumerType, let subscribedTopics,
                !subscribedTopics.contains(topic)
            else { return .never }
            return .commit
        case .preparing, .completing: return .never
        }
    }

    /// Throws while the group's offsets must not be touched at all.
    func checkOffsetDeletion() throws(Refusal) {
        guard isEmpty || protocolType == Self.consumerType else {
            throw Refusal(.nonEmptyGroup, "The group has members that are not consumers.")
        }
    }

    func isSubscribed(to topic: String) -> Bool {
        subscribedTopics.map { $0.contains(topic) } ?? (protocolType == Self.consumerType)
    }
}
