internal import ApusPrimitives
internal import ApusWireProtocol

/// A member of a group that uses ConsumerGroupHeartbeat (KIP-848).
///
/// The coordinator sends a target assignment. The member looks up the names of its topics, hands
/// partitions over until it owns the target, and then reports what it owns. A heartbeat carries only
/// the fields that have changed, except for the first and any that follows a failure.
///
/// Kafka refuses the join of a static member that it still counts as one, for example after an
/// outage. The member then leaves under its own member id, which cannot affect another member with
/// the same instance id, and joins again.
///
/// Invariant: a partition is reported as given up only after it was revoked.
struct HeartbeatMembership: Membership {
    private typealias Assignment = [TopicID: Set<Int32>]

    private let group: String
    private let settings: ConsumerSettings
    private(set) var memberID: String
    private var epoch: Int32 = 0
    private(set) var heartbeatInterval: Int64
    /// nil for at once.
    private var nextHeartbeat: MonotonicTime?
    private var target: Assignment?
    private var names: [TopicID: String] = [:]
    /// The requests for the names that are missing.
    private var lookups = RetryPauses()
    /// What is being handed over.
    private var pending: Assignment?
    /// nil before the first assignment.
    private var owned: Assignment?
    /// What the coordinator has been told; nil if everything must be sent.
    private var sent: (topics: [String], owned: Assignment)?
    /// The error of a static member's join, until the member has left.
    private var unreleased: ClientError?

    init(group: String, memberID: String, _ settings: ConsumerSettings) {
        self.group = group
        self.memberID = memberID
        self.settings = settings
        heartbeatInterval = settings.heartbeatInterval.milliseconds
    }

    var generation: Int32? { epoch > 0 ? epoch : nil }
    var isJoining: Bool { false }
    var assignsAtOnce: Bool { false }
    var watchedTopics: [String] { [] }

    mutating func advance(
        _ context: MemberContext, _ wake: inout WakeUpTime, into effects: inout [MemberEffect]
    ) {
        if unreleased != nil {
            if context.canSend { effects.append(.send(heartbeat(epoch: -2))) }
            return
        }
        if context.isSettled {
            owned = pending.take() ?? owned
            reconcile(context, &wake, into: &effects)
        }
        guard context.canSend, context.isSettled || epoch > 0,
            let topics = context.topics ?? sent?.topics
        else { return }
        let owned = owned ?? [:]
        guard sent?.topics != topics || sent?.owned != owned || wake.isDue(nextHeartbeat) else {
            return
        }
        var request = heartbeat(epoch: epoch)
        if sent == nil {
            request.rackId = settings.rack
            request.rebalanceTimeoutMs = Int32(clamping: settings.maxPollInterval.milliseconds)
            request.serverAssignor = settings.serverAssignor
        }
        if sent?.topics != topics { request.subscribedTopicNames = topics }
        if sent?.owned != owned {
            request.topicPartitions = owned.sorted { $0.key < $1.key }.map { id, indexes in
                var topic = ConsumerGroupHeartbeatRequest.TopicPartitions()
                (topic.topicId, topic.partitions) = (id, indexes.sorted())
                return topic
            }
        }
        sent = (topics, owned)
        effects.append(.send(request))
    }

    /// Topics whose names are not known yet wait for metadata. The others go ahead.
    private mutating func reconcile(
        _ context: MemberContext, _ wake: inout WakeUpTime, into effects: inout [MemberEffect]
    ) {
        guard let target, target != owned else { return }
        for topic in context.catalog.topics.values where target[topic.id] != nil {
            names[topic.id] = topic.name
        }
        names = names.filter { target[$0.key] != nil }
        let resolved = target.filter { names[$0.key] != nil }
        if resolved.count == target.count {
            lookups = RetryPauses()
        } else if wake.isDue(lookups.retryAt) {
            lookups.failed(at: wake.now, settings.retryDelays)
            wake.isDue(lookups.retryAt)
            effects.append(.needsMetadata)
        }
        guard resolved != owned ?? [:] || owned == nil && target.isEmpty else { return }
        pending = resolved
        let partitions = resolved.flatMap { id, indexes in
            indexes.map { TopicPartition(names[id] ?? "", $0) }
        }
        effects.append(.reconcile(Set(partitions)))
    }

    private func heartbeat(epoch: Int32) -> ConsumerGroupHeartbeatRequest {
        var request = ConsumerGroupHeartbeatRequest()
        (request.groupId, request.memberId, request.memberEpoch) = (group, memberID, epoch)
        request.instanceId = settings.instanceID
        return request
    }

    mutating func received(
        _ response: any ResponseMessage, _ context: MemberContext, now: MonotonicTime,
        into effects: inout [MemberEffect]
    ) throws(ClientError) {
        guard let response = response as? ConsumerGroupHeartbeatResponse else { return }
        let error = ClientError(
            response.errorCode, "group \"\(group)\"", reason: response.errorMessage)
        if let unreleased { return try left(with: error, after: unreleased) }
        if let error {
            if error.isRefusal(.unreleasedInstanceId), settings.instanceID != nil, epoch == 0 {
                unreleased = error
                return
            }
            guard error.restartsMember(of: .consumerGroupHeartbeat, epoch: epoch) else {
                throw error
            }
            reset()
            return effects.append(.lost)
        }
        if response.memberEpoch <= 0, response.heartbeatIntervalMs <= 0 {
            throw .omitted("group \"\(group)\"")
        }
        if let id = response.memberId, !id.isEmpty { memberID = id }
        epoch = max(response.memberEpoch, 0)
        heartbeatInterval = max(Int64(response.heartbeatIntervalMs), 10)
        nextHeartbeat = now.adding(milliseconds: heartbeatInterval)
        guard let assignment = response.assignment else { return }
        target = Dictionary(
            assignment.topicPartitions.filter { !$0.partitions.isEmpty }.map {
                ($0.topicId, Set($0.partitions))
            }
        ) { $0.union($1) }
    }

    private mutating func left(with error: ClientError?, after refusal: ClientError)
        throws(ClientError)
    {
        if let error, !error.isRefusal(.unknownMemberId), !error.isRefusal(.groupIdNotFound) {
            // The instance id belongs to another member.
            throw error.isRefusal(.fencedInstanceId) ? refusal : error
        }
        reset()
    }

    mutating func requestFailed() { sent = nil }

    mutating func commitRefused(_ code: ErrorCode, into effects: inout [MemberEffect]) {
        if code == .staleMemberEpoch {
            // The next response has the current epoch.
            nextHeartbeat = nil
        } else {
            reset()
            effects.append(.lost)
        }
    }

    mutating func reset() {
        (epoch, nextHeartbeat, sent) = (0, nil, nil)
        (target, pending, owned, unreleased) = (nil, nil, nil, nil)
    }

    /// Epoch -2 keeps a static member's partitions for it until its session ends.
    mutating func leave() -> (any RequestMessage)? {
        let mayBeMember = epoch > 0 || sent != nil
        reset()
        return mayBeMember ? heartbeat(epoch: settings.instanceID == nil ? -1 : -2) : nil
    }
}
