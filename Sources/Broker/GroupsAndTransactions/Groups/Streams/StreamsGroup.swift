internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

/// A streams group (KIP-1071): a group as in KIP-848 whose members get tasks instead of partitions. The
/// coordinator knows the topology, has its internal topics created, and places standby copies.
///
/// States: *Empty*, *NotReady* (topics are missing or do not fit), *Assigning*, *Reconciling* and *Stable*.
/// Inputs: heartbeats, the members' timers, and the cluster's topics. A decision changes nothing: it yields
/// records and a `StreamsGroupChange`, which `follow` applies after the records have been replayed. A steady
/// heartbeat costs no record and no timer.
///
/// A restart loses the deadlines, the delays and a request to shut down, which its member repeats.
///
/// Invariants: no task is active on two members; no process holds a task twice.
package struct StreamsGroup: Sendable {
    private(set) var image: StreamsGroupImage
    var deadlines: [ExactString: MemberDeadlines] = [:]
    private(set) var plan: TopologyPlan?
    /// When the target was computed; nil if that was before this coordinator.
    private(set) var assignedAt: MonotonicTime?
    /// Until when the group waits for more members, since it was last empty.
    private(set) var delayedUntil: MonotonicTime?
    /// The first member that asked all to shut down, until the group is empty.
    private(set) var shutdownRequester: String?
    /// Changes with the partitions of any endpoint. It starts at random, so that members do not take
    /// what another coordinator told them for up to date.
    private(set) var endpointEpoch: Int32?

    init(id: String) { image = StreamsGroupImage(id: id) }

    var id: String { image.id }
    var isEmpty: Bool { image.members.isEmpty }

    mutating func replay(_ record: GroupRecord) {
        if case .streamsGroupTopology = record { plan = nil }
        image.replay(record)
    }

    /// The plan for the group's topology, computed again if any topic has changed.
    func plan(for topology: StreamsTopology, in cluster: MetadataImage) -> TopologyPlan {
        if let plan, plan.seenTopics == cluster.topicsChanged { return plan }
        return TopologyPlan(topology, in: cluster)
    }
}

/// The response to a heartbeat, and what its handler has to do.
package struct StreamsHeartbeatAnswer: Sendable {
    package var response: StreamsGroupHeartbeatResponse
    /// The internal topics to create in the client's name.
    package var missingTopics: [CreateTopicsRequest.CreatableTopic] = []
    /// How long a failure to create them stands: two of the group's heartbeat intervals.
    package var retryMilliseconds: Int64 = 0

    package init(response: StreamsGroupHeartbeatResponse) { self.response = response }

    /// Adds a sentence about some of the topics to the status that says that they are missing.
    package mutating func explainMissingTopics(_ opening: String, _ topics: [String]) {
        let code = StreamsStatus.Code.missingInternalTopics.rawValue
        guard !topics.isEmpty,
            let index = response.status?.firstIndex(where: { $0.statusCode == code })
        else { return }
        response.status?[index].statusDetail += " \(opening) \(topics.summary)."
    }
}

/// What follows when the records of a decision are in the log.
package struct StreamsGroupChange: Sendable {
    let group: String
    let member: String
    var answer: (ticket: ShardTicket, answer: GroupAnswer)?
    var plan: TopologyPlan?
    var hasAssigned = false
    var delayedUntil: MonotonicTime?
    var asksForShutdown = false
    /// What the member was told.
    var endpointEpoch: Int32?
}

// MARK: Volatile state

extension StreamsGroup: GroupWithDeadlines {
    func epoch(of member: String) -> GroupEpoch? { image.members[member]?.state.epoch }

    mutating func follow(_ change: StreamsGroupChange, _ step: inout GroupStep) {
        if let new = change.plan {
            if let obstacle = new.obstacle, obstacle != plan?.obstacle {
                let level: LogLevel = obstacle.code == .missingInternalTopics ? .info : .warn
                step.note(level, "streams group \(id) is not ready. \(obstacle.detail)")
            }
            plan = new
        }
        if change.hasAssigned { assignedAt = step.now.monotonic }
        delayedUntil = change.delayedUntil ?? delayedUntil
        if change.asksForShutdown, shutdownRequester == nil {
            shutdownRequester = change.member
            step.note(.warn, "streams group \(id): member \(change.member) asks all to shut down")
        }
        if let member = image.members[change.member] {
            endpointEpoch = change.endpointEpoch
            keepAlive(member, &step)
        } else {
            endpointEpoch = endpointEpoch.map(Self.endpointEpoch(after:))
            forget(change.member, &step)
            if isEmpty { shutdownRequester = nil }
        }
    }

    /// Never negative: clients start at -1.
    static func endpointEpoch(after epoch: Int32) -> Int32 { (epoch &+ 1) & .max }

    /// Gives every member a whole session.
    mutating func activate(_ step: inout GroupStep) {
        for member in image.members.values { keepAlive(member, &step) }
    }

    private mutating func keepAlive(_ member: StreamsMember, _ step: inout GroupStep) {
        let revocation = (member.state.epoch, member.profile.rebalanceTimeout)
        renew(
            member.id, session: step.streamsSettings(of: id).sessionTimeout,
            revocation: member.state.isRevoking ? revocation : nil, &step)
    }
}

// MARK: Offsets

extension StreamsGroup: GroupWithEpochs {
    func isClassic(_ member: String) -> Bool { false }

    func hasHeldPartitions(of request: OffsetCommitRequest) -> Bool {
        let epoch = GroupEpoch(request.generationIdOrMemberEpoch)
        let held = image.members[request.memberId]?.state.held(since: epoch) ?? .none
        return request.topics.allSatisfy { topic in
            guard let reader = image.topology?.readers[topic.name] else { return false }
            return topic.partitions.allSatisfy {
                held.contains(PartitionIndex($0.partitionIndex), of: TaskKind(.active, reader))
            }
        }
    }

    /// An empty group keeps its topology, but reads nothing.
    func isSubscribed(to topic: String) -> Bool {
        !isEmpty && image.topology?.readers[topic] != nil
    }
}
