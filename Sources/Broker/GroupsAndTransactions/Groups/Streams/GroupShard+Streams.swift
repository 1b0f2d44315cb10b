internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

/// Streams groups (KIP-1071).
extension GroupShard {
    /// Answers with a `StreamsHeartbeatAnswer`.
    package mutating func streamsGroupHeartbeat(
        _ request: StreamsGroupHeartbeatRequest, _ call: ShardCall
    ) -> [GroupEffect] {
        var step = begin(at: call.now)
        do throws(Refusal) {
            let (change, records) = try decide(request, call, step)
            if records.isEmpty {
                carryOut(change, &step)
            } else {
                step.append(records, .streams(change))
            }
        } catch {
            step.answer(call.ticket, .streamsHeartbeat(.init(response: .refusal(error))))
        }
        return step.effects
    }

    private func decide(
        _ request: StreamsGroupHeartbeatRequest, _ call: ShardCall, _ step: borrowing GroupStep
    ) throws(Refusal) -> (StreamsGroupChange, [GroupRecord]) {
        try request.check()
        let topology = try request.topology.map { (given) throws(Refusal) in
            try StreamsTopology(given)
        }
        let id = request.groupId
        let group: StreamsGroup
        var replaced: [GroupRecord] = []
        switch groups[id] {
        case .streams(let known)?: group = known
        case let other? where !other.isClassic || !other.isEmpty || request.memberEpoch != 0:
            throw other.refusal(of: id, as: "streams")
        case let other:
            // A member of a group that a crash took away is told that it is unknown, and joins again.
            if request.memberEpoch < 0 { throw .noGroup(id) }
            (group, replaced) = (StreamsGroup(id: id), other?.tombstones(id: id) ?? [])
        }
        let context = StreamsContext(
            cluster: cluster, settings: step.streamsSettings(of: id), call: call,
            random: step.random, isMemoryUsedUp: step.isMemoryUsedUp)
        var draft = StreamsDraft(group.image)
        let change = try group.heartbeat(request, topology, context, &draft)
        return (change, replaced + draft.records)
    }

    package mutating func describeStreamsGroup(_ id: String, _ call: ShardCall) -> [GroupEffect] {
        var step = begin(at: call.now)
        if case .streams(let group)? = groups[id] {
            step.answer(call.ticket, .streamsDescribed(group.described(in: cluster)))
        } else {
            let refusal = groups[id]?.refusal(of: id, as: "streams") ?? .noGroup(id)
            step.answer(
                call.ticket,
                .streamsDescribed(.refusal(refusal.code, group: id, message: refusal.message)))
        }
        return step.effects
    }

    /// A classic member takes over an empty streams group, with its offsets.
    ///
    /// - Returns: false if the group is not a streams group.
    func joinStreamsGroup(_ request: JoinGroupRequest, _ call: ShardCall, _ step: inout GroupStep)
        -> Bool
    {
        guard case .streams(let group)? = groups[request.groupId] else { return false }
        if group.isEmpty && request.memberId.isEmpty {
            step.note(.info, "streams group \(group.id) is empty, and becomes a classic group")
            step.append(group.image.tombstones, .vacated(request, call))
            return true
        }
        if !group.isEmpty {
            step.note(
                .warn,
                "streams group \(group.id) still has members, so client \(call.client.id) cannot "
                    + "join it with the classic protocol")
        }
        let code: ErrorCode = group.isEmpty ? .unknownMemberId : .inconsistentGroupProtocol
        step.answer(call.ticket, .join(.refusal(code, member: request.memberId)))
        return true
    }

    /// The records of a decision have been replayed.
    mutating func carryOut(_ change: StreamsGroupChange, _ step: inout GroupStep) {
        if let (ticket, answer) = change.answer { step.answer(ticket, answer) }
        withStreams(change.group) { $0.follow(change, &step) }
    }

    mutating func streamsTimerFired(of member: String, in id: String, _ step: inout GroupStep) {
        withStreams(id) { group in
            guard group.timerFired(of: member, &step) else { return }
            step.append(
                group.image.removal(of: member),
                .streams(StreamsGroupChange(group: id, member: member)))
        }
    }

    /// Applies a record of a streams group. A tombstone creates no group.
    mutating func replayStreams(_ record: GroupRecord, of id: String) {
        if case .streamsGroupMetadata(_, nil) = record {
            if case .streams? = groups[id] { forget(id) }
        } else if withStreams(id, { $0.replay(record) }) == nil, record.value != nil {
            var group = StreamsGroup(id: id)
            group.replay(record)
            groups[id] = .streams(group)
        }
    }
}
