internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

typealias StreamsDraft = GroupDraft<StreamsGroupImage>

/// What a decision about a streams group depends on.
struct StreamsContext {
    let cluster: MetadataImage
    let settings: StreamsGroupSettings
    let call: ShardCall
    let random: any RandomSource
    let isMemoryUsedUp: Bool
}

extension StreamsGroup {
    /// Adds, keeps or removes a member. Unless it leaves, there are three steps:
    ///
    /// 1. The epoch rises if the member, the topics or the number of standbys has changed.
    /// 2. A new target is computed if the epoch has moved on and no delay is running.
    /// 3. The member takes one step towards its target.
    ///
    /// - Parameter given: the topology of a member that joins.
    func heartbeat(
        _ request: StreamsGroupHeartbeatRequest, _ given: StreamsTopology?,
        _ context: StreamsContext, _ draft: inout StreamsDraft
    ) throws(Refusal) -> StreamsGroupChange {
        let known = image.members[request.memberId]
        if known == nil && request.memberEpoch != 0 { throw .noMember(request.memberId, group: id) }
        var change = StreamsGroupChange(group: id, member: request.memberId)
        change.asksForShutdown = request.shutdownApplication
        var answer = StreamsHeartbeatAnswer(response: .init())
        (answer.response.memberId, answer.response.status) = (request.memberId, [])
        if GroupEpoch(request.memberEpoch) == .leaving {
            draft.write(image.removal(of: request.memberId))
            answer.response.memberEpoch = request.memberEpoch
            change.answer = (context.call.ticket, .streamsHeartbeat(answer))
            return change
        }
        let owned = request.ownedTasks
        var member = try admit(known, request, owning: owned, context)
        let isChanged = member.profile != known?.profile
        if isChanged { draft.write(.streamsGroup(id, member: member.id, profile: member.profile)) }
        let topology = try topology(given, &draft)
        let plan = plan(for: topology, in: context.cluster)
        try check(owned, of: member, plan)
        let basis = StreamsGroupImage.Basis(
            topicsHash: plan.topicsHash, readyTopology: plan.obstacle == nil ? topology.epoch : -1,
            standbys: context.settings.standbys)
        if isChanged || basis != image.basis {
            draft.write(.streamsGroup(id, epoch: image.epoch.next, basis))
        }
        change.plan = plan

        let delay = assignIfDue(topology, plan, context, &change, &draft)
        let before = member.state
        member.state = before.reconciled(to: draft.image.target(of: member.id), owned: owned) {
            [member] in draft.image.isFree($1, of: $0, for: member)
        }
        if member.state != before {
            draft.writeLast(.streamsGroup(id, member: member.id, state: member.state))
        }

        let hasNewTasks = member.state.assigned != before.assigned
        // A member that lists other tasks has missed a response, or has yet to act on one.
        answer.response.describe(
            member.state,
            withTasks: request.memberEpoch == 0 || hasNewTasks
                || owned ?? before.assigned != before.assigned)
        answer.response.status = statuses(of: member, topology, change, delay).messages {
            ($0.statusCode, $0.statusDetail) = ($1.code.rawValue, $1.detail)
        }
        let isSettled = known != nil && delay == nil && member.state.progress != .waiting
        answer.response.heartbeatIntervalMs = nextHeartbeat(isSettled, plan, context.settings)
        let endpointsDiffer = isChanged || hasNewTasks && member.profile.endpoint != nil
        addEndpoints(
            to: &answer.response, for: member, knowing: request.endpointInformationEpoch,
            haveChanged: endpointsDiffer || basis != image.basis, draft.image, context)
        change.endpointEpoch = answer.response.endpointInformationEpoch
        // A stale member has not named these topics, so its rights must not serve to create them.
        if member.profile.topologyEpoch == topology.epoch {
            answer.missingTopics = plan.missingTopics
        }
        answer.retryMilliseconds = 2 * Int64(context.settings.heartbeatInterval)
        change.answer = (context.call.ticket, .streamsHeartbeat(answer))
        return change
    }

    /// The member with the profile that it has now.
    private func admit(
        _ known: StreamsMember?, _ request: StreamsGroupHeartbeatRequest, owning owned: Tasks?,
        _ context: StreamsContext
    ) throws(Refusal) -> StreamsMember {
        try known?.state.check(GroupEpoch(request.memberEpoch), owning: owned, kind: "streams")
        if known == nil, image.members.count >= Int(context.settings.maximumSize) {
            throw Refusal(
                .groupMaxSizeReached,
                "The streams group already has \(context.settings.maximumSize) members, the limit "
                    + "of group.streams.max.size.")
        }
        var member = known ?? StreamsMember(id: request.memberId)
        member.profile = member.profile.updated(by: request, from: context.call.client)
        if context.isMemoryUsedUp, member.profile.byteCount > known?.profile.byteCount ?? -1 {
            throw Refusal(
                .groupMaxSizeReached,
                "The groups exceed the broker's memory limit: delete groups that are not in use.")
        }
        return member
    }

    /// The group's topology. The first one is stored, and one of an earlier epoch is ignored.
    private func topology(_ given: StreamsTopology?, _ draft: inout StreamsDraft) throws(Refusal)
        -> StreamsTopology
    {
        guard let stored = image.topology else {
            guard let given else {
                throw Refusal(.fencedMemberEpoch, "The group has no topology. Join again.")
            }
            draft.write(.streamsGroup(id, topology: given))
            return given
        }
        if let given, given.epoch >= stored.epoch, !given.matches(stored) {
            throw .invalidRequest(
                "Streams group '\(id)' has another topology, and topologies cannot be updated. Stop "
                    + "all instances and start this one with group.protocol=classic, or use a new "
                    + "application.id.")
        }
        return stored
    }

    /// A member may still list tasks that it was given before a topic was created again.
    private func check(_ owned: Tasks?, of member: StreamsMember, _ plan: TopologyPlan)
        throws(Refusal)
    {
        guard let owned, plan.obstacle == nil else { return }
        for (kind, partition) in owned.subtracting(member.state.held).all
        where partition.rawValue < 0 || partition.rawValue >= plan.tasks[kind.subtopology] ?? 0 {
            throw .invalidRequest("The topology has no task \(kind.subtopology)_\(partition).")
        }
    }

    /// Computes the target for the group's epoch, and writes what differs from the last one. Nobody gets a
    /// task while the topology is not ready.
    ///
    /// - Returns: the setting that delays it, if one does.
    private func assignIfDue(
        _ topology: StreamsTopology, _ plan: TopologyPlan, _ context: StreamsContext,
        _ change: inout StreamsGroupChange, _ draft: inout StreamsDraft
    ) -> StreamsGroupSettings.OwnSetting? {
        let (now, settings) = (context.call.now.monotonic, context.settings)
        if isEmpty { change.delayedUntil = now.adding(milliseconds: Int64(settings.initialDelay)) }
        guard draft.image.epoch > draft.image.assignmentEpoch else { return nil }
        if let end = change.delayedUntil ?? delayedUntil, now < end { return .initialDelay }
        if let assignedAt, now.milliseconds(since: assignedAt) < settings.assignmentInterval {
            return .assignmentInterval
        }
        let (members, last) = (Array(draft.image.members.values), draft.image.targets)
        let targets = StickyTaskAssignor.assign(
            topology.value.subtopologies.map {
                .init(
                    id: $0.subtopologyId.exact, tasks: plan.tasks[$0.subtopologyId] ?? 0,
                    hasState: !$0.stateChangelogTopics.isEmpty)
            },
            to: members.map { .init(process: $0.profile.process, current: last[$0.id] ?? .none) },
            standbys: Int(settings.standbys))
        for (member, target) in zip(members, targets) where last[member.id] != target {
            draft.write(.streamsGroup(id, member: member.id, target: target))
        }
        draft.write(.streamsGroup(id, assignmentEpoch: draft.image.epoch))
        change.hasAssigned = true
        return nil
    }

    private func statuses(
        of member: StreamsMember, _ topology: StreamsTopology, _ change: StreamsGroupChange,
        _ delay: StreamsGroupSettings.OwnSetting?
    ) -> [StreamsStatus] {
        var all: [StreamsStatus] = []
        func add(_ code: StreamsStatus.Code, _ detail: String) {
            all.append(StreamsStatus(code: code, detail: detail))
        }
        let own = member.profile.topologyEpoch
        if own < topology.epoch {
            add(
                .staleTopology,
                "The member has topology epoch \(own), and the group \(topology.epoch).")
        }
        if let delay { add(.assignmentDelayed, "The assignment waits for \(delay.rawValue).") }
        if let obstacle = change.plan?.obstacle { all.append(obstacle) }
        if let requester = shutdownRequester ?? (change.asksForShutdown ? member.id : nil) {
            // An id may be as long as the longest string that clients can read.
            let name = String(decoding: requester.utf8.prefix(300), as: UTF8.self)
            add(.shutdown, "Member \(name) has failed, and asks all instances to shut down.")
        }
        return all
    }

    /// The next heartbeat comes sooner than usual while something is still to come for the member. Not while
    /// source topics are missing: Kafka Streams waits for them for two of the intervals that it is given.
    private func nextHeartbeat(
        _ isSettled: Bool, _ plan: TopologyPlan, _ settings: StreamsGroupSettings
    ) -> Int32 {
        let isSoon = plan.obstacle.map { $0.code == .missingInternalTopics } ?? !isSettled
        return isSoon ? min(settings.heartbeatInterval, 1_000) : settings.heartbeatInterval
    }
}

extension StreamsGroupHeartbeatResponse {
    fileprivate mutating func describe(_ state: StreamsMemberState, withTasks: Bool) {
        memberEpoch = state.epoch.rawValue
        guard withTasks else { return }
        activeTasks = state.assigned.lists(.active)
        standbyTasks = state.assigned.lists(.standby)
        warmupTasks = state.assigned.lists(.warmup)
    }
}

// MARK: Requests

extension StreamsGroupHeartbeatRequest {
    fileprivate var ownedTasks: Tasks? {
        activeTasks.map { Tasks(active: $0, standby: standbyTasks ?? [], warmup: []) }
    }

    /// Throws for a request that no group could answer, or that asks for what Kafka 4.3 lacks.
    func check() throws(Refusal) {
        try checkHeartbeatField(groupId, "GroupId")
        try checkHeartbeatField(memberId, "MemberId")
        try checkHeartbeatField(rackId, "RackId")
        try checkHeartbeatField(processId, "ProcessId", mayBeEmpty: true)
        try checkHeartbeatField(userEndpoint?.host, "UserEndpoint", mayBeEmpty: true)
        for text in (clientTags ?? []).flatMap({ [$0.key, $0.value] }) {
            try checkHeartbeatField(text, "ClientTags", mayBeEmpty: true)
        }
        let lists = [activeTasks, standbyTasks, warmupTasks].compactMap(\.self)
        let isJoining = memberEpoch == 0
        let rules = [
            (instanceId == nil, "Streams groups do not support group.instance.id."),
            (taskOffsets == nil && taskEndOffsets == nil, "Task offsets are not supported."),
            (warmupTasks?.isEmpty != false, "Warm-up tasks are not supported."),
            (memberEpoch >= -1, "MemberEpoch is invalid."),
            (lists.count % 3 == 0, "A heartbeat must have all three lists of tasks, or none."),
            (
                isJoining == (topology != nil),
                "The topology must be sent when joining, and only then."
            ),
            (
                !isJoining || rebalanceTimeoutMs != -1,
                "A member that joins needs RebalanceTimeoutMs."
            ),
            (
                !isJoining || lists.count == 3 && lists.allSatisfy(\.isEmpty),
                "A member that joins must send three empty lists of tasks."
            ),
        ]
        for (holds, message) in rules where !holds { throw .invalidRequest(message) }
    }
}
