internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

extension ClassicGroup {
    /// A member enters, or enters the next generation. Parks the request until the rebalance that
    /// it takes part in has all its members; answers at once when there is none to wait for.
    mutating func join(_ request: JoinGroupRequest, _ call: ShardCall, _ step: inout GroupStep) {
        do throws(Refusal) {
            try checkRoom(for: request.memberId, &step)
            try checkProtocols(of: request, step)
            if request.memberId.isEmpty {
                try joinUnnamed(request, call, &step)
            } else if pending[request.memberId] != nil, request.groupInstanceId == nil {
                admit(
                    ClassicMember(
                        id: request.memberId, client: call.client, request: request,
                        version: call.version), of: request.protocolType, call, &step)
            } else {
                try check(member: request.memberId, instance: request.groupInstanceId)
                rejoin(request, call, &step)
            }
        } catch {
            let member = error.code == .groupMaxSizeReached ? "" : request.memberId
            step.answer(call.ticket, .join(.refusal(error.code, member: member)))
        }
    }

    private mutating func joinUnnamed(
        _ request: JoinGroupRequest, _ call: ShardCall, _ step: inout GroupStep
    ) throws(Refusal) {
        let member = ClassicMember(
            id: ClassicMember.newID(for: request, call, step), client: call.client,
            request: request, version: call.version)
        if let instance = request.groupInstanceId {
            if let current = members.staticIDs[instance] {
                return replace(current, with: member, call, &step)
            }
        } else if call.version >= 4 {
            return try promise(member, call, &step)
        }
        admit(member, of: request.protocolType, call, &step)
    }

    /// Makes the client come again with a member id, so that a retry makes no second member
    /// (KIP-394).
    private mutating func promise(
        _ member: ClassicMember, _ call: ShardCall, _ step: inout GroupStep
    ) throws(Refusal) {
        guard pending.count < Self.pendingLimit else {
            throw Refusal(.groupMaxSizeReached, "\(pending.count) pending member ids are unused.")
        }
        let deadline = step.now.monotonic.adding(milliseconds: Int64(member.sessionTimeout))
        pending[member.id] = deadline
        step.setTimer(.session(group: id.exact, member: member.id.exact), at: deadline)
        step.answer(call.ticket, .join(.refusal(.memberIdRequired, member: member.id)))
    }

    /// - Returns: whether the member id was promised.
    @discardableResult mutating func forgetPromise(
        of member: String, _ step: inout GroupStep
    ) -> Bool {
        guard pending.removeValue(forKey: member) != nil else { return false }
        step.cancelTimer(.session(group: id.exact, member: member.exact))
        return true
    }

    private mutating func admit(
        _ member: ClassicMember, of protocolType: String, _ call: ShardCall,
        _ step: inout GroupStep
    ) {
        if members.isEmpty { self.protocolType = protocolType }
        forgetPromise(of: member.id, &step)
        members.add(member)
        park(.join(call.ticket), of: member.id, &step)
        keepAlive(member.id, for: Self.newMemberTimeout, &step)
        leader = leader ?? member.id
        if case .preparing(var joining) = phase, case .gathering(var gathering) = joining.stage {
            gathering.hasNewcomer = true
            joining.stage = .gathering(gathering)
            phase = .preparing(joining)
        }
        rebalance("member \(member.id) joins", &step)
    }

    private mutating func rejoin(
        _ request: JoinGroupRequest, _ call: ShardCall, _ step: inout GroupStep
    ) {
        let isUnchanged = members[request.memberId]?.protocols == request.sharedProtocols
        switch phase {
        case .completing where isUnchanged:
            // The answer to its first request was lost.
            step.answer(call.ticket, .join(joined(request.memberId)))
        case .stable where isUnchanged && leader?.exact != request.memberId.exact:
            var response = joined(request.memberId)
            response.members = []
            step.answer(call.ticket, .join(response))
        default:
            update(request.memberId, from: request, call, &step)
            rebalance("member \(request.memberId) rejoined", &step)
        }
    }

    /// Takes over what a member says of itself now, and keeps its request.
    private mutating func update(
        _ member: String, from request: JoinGroupRequest, _ call: ShardCall,
        _ step: inout GroupStep
    ) {
        members.setProtocols(request.ownProtocols, of: member)
        members.update(member) {
            $0.sessionTimeout = request.sessionTimeoutMs
            $0.rebalanceTimeout = request.rebalanceTimeout(version: call.version)
        }
        park(.join(call.ticket), of: member, &step)
    }

    /// What a member learns when a generation begins; the leader also learns who is in it.
    package func joined(_ member: String) -> JoinGroupResponse {
        var response = JoinGroupResponse()
        response.generationId = generation
        response.protocolType = protocolType
        response.protocolName = protocolName
        response.leader = leader ?? ""
        response.memberId = member
        if leader?.exact == member.exact {
            response.members = members.inOrder.messages { entry, other in
                entry.memberId = other.id
                entry.groupInstanceId = other.instanceID
                entry.metadata = other.metadata(for: protocolName)
            }
        }
        return response
    }
}

// MARK: Who may join

extension ClassicGroup {
    private mutating func checkRoom(for member: String, _ step: inout GroupStep) throws(Refusal) {
        let limit = Int(step.settings.maximumSize)
        let hasRoom =
            switch phase {
            case .empty: true
            case .preparing:
                if case .join? = members[member]?.parked { true } else { members.joining < limit }
            case .completing, .stable: members[member] != nil || members.count < limit
            }
        if hasRoom { return }
        // It may be one that is left over when a group that is too large shrinks, or one that was
        // promised a place. A rebalance waits for it no longer.
        if members[member] != nil { drop(member, &step) }
        forgetPromise(of: member, &step)
        completeJoinIfAllJoined(&step)
        throw Refusal(.groupMaxSizeReached, "A group has at most \(limit) members.")
    }

    private func checkProtocols(
        of request: JoinGroupRequest, _ step: GroupStep
    ) throws(Refusal) {
        guard !request.protocolType.isEmpty, !request.protocols.isEmpty else {
            throw Refusal(.inconsistentGroupProtocol, "The member offers no protocol.")
        }
        let protocols = request.sharedProtocols
        guard members.haveRoom(for: protocols, of: request.memberId, limit: Self.metadataLimit)
        else {
            throw Refusal(
                .groupMaxSizeReached,
                "The members' metadata in one group is limited to \(Self.metadataLimit) bytes.")
        }
        if step.isMemoryUsedUp {
            let said = protocols.reduce(0) { $0 + $1.byteCount }
            guard said <= Self.modestMetadata else {
                throw Refusal(
                    .groupMaxSizeReached,
                    "The members' metadata of all groups exceeds this broker's memory limit."
                )
            }
        }
        if case .empty = phase { return }
        guard protocolType?.exact == request.protocolType.exact else {
            throw Refusal(
                .inconsistentGroupProtocol,
                "The group's protocol type is '\(protocolType ?? "")', "
                    + "not '\(request.protocolType)'.")
        }
        guard members.shareOne(of: protocols) else {
            throw Refusal(
                .inconsistentGroupProtocol,
                "The member has no protocol in common with all other members.")
        }
    }
}

extension ClassicMember {
    /// An id for a member that comes without one.
    static func newID(for request: JoinGroupRequest, _ call: ShardCall, _ step: GroupStep) -> String
    {
        // Cut so that a record can hold the id: a character takes four bytes at most.
        let name = (request.groupInstanceId ?? call.client.id).unicodeScalars.prefix(8_000)
        return "\(String(name))-\(UUID128.random(step.random).hexText)"
    }
}
