internal import ApusPrimitives
internal import ApusWireProtocol

/// A partition as the requests of share groups name it.
struct SharedPartition: Hashable, Comparable, Sendable {
    let topicID: TopicID
    let index: Int32

    static func < (left: Self, right: Self) -> Bool {
        (left.topicID, left.index) < (right.topicID, right.index)
    }
}

/// A member of a share group (KIP-932).
///
/// Nothing is handed over: an assignment takes effect when it arrives, and the member keeps the
/// records that it holds. A member that was fenced joins again under the same id.
struct ShareMembership: Membership {
    private let group: String
    private let topics: [String]
    private let rack: String?
    let memberID: String
    private var epoch: Int32 = 0
    private(set) var heartbeatInterval: Int64 = 5000
    /// nil for at once.
    private var nextHeartbeat: MonotonicTime?
    /// Whether the next heartbeat lists the topics, which makes the coordinator send the assignment.
    private var sendsTopics = true
    private var mayBeMember = false
    /// A new group's first assignment is empty, so the next heartbeats come early.
    private var earlyHeartbeats = RetryPauses()
    /// Sorted.
    private(set) var assignment: [SharedPartition] = []

    init(group: String, memberID: String, topics: [String], rack: String?) {
        (self.group, self.memberID, self.topics) = (group, memberID, topics)
        self.rack = rack?.isEmpty == true ? nil : rack
    }

    var generation: Int32? { epoch > 0 ? epoch : nil }
    var isJoining: Bool { false }
    var assignsAtOnce: Bool { false }
    var watchedTopics: [String] { [] }

    mutating func advance(
        _ context: MemberContext, _ wake: inout WakeUpTime, into effects: inout [MemberEffect]
    ) {
        guard context.canSend, wake.isDue(nextHeartbeat) else { return }
        var request = heartbeat(epoch: epoch)
        if sendsTopics { (request.subscribedTopicNames, request.rackId) = (topics, rack) }
        mayBeMember = true
        effects.append(.send(request))
    }

    private func heartbeat(epoch: Int32) -> ShareGroupHeartbeatRequest {
        var request = ShareGroupHeartbeatRequest()
        (request.groupId, request.memberId, request.memberEpoch) = (group, memberID, epoch)
        return request
    }

    mutating func received(
        _ response: any ResponseMessage, _ context: MemberContext, now: MonotonicTime,
        into effects: inout [MemberEffect]
    ) throws(ClientError) {
        guard let response = response as? ShareGroupHeartbeatResponse else { return }
        let subject = "share group \"\(group)\""
        if let error = ClientError(response.errorCode, subject, reason: response.errorMessage) {
            guard error.restartsMember(of: .shareGroupHeartbeat, epoch: epoch) else { throw error }
            return reset()
        }
        if response.memberEpoch <= 0, response.heartbeatIntervalMs <= 0 { throw .omitted(subject) }
        (epoch, sendsTopics) = (max(response.memberEpoch, 0), response.memberEpoch <= 0)
        heartbeatInterval = max(Int64(response.heartbeatIntervalMs), 10)
        if let topics = response.assignment?.topicPartitions {
            let all = topics.flatMap { topic in
                topic.partitions.map { SharedPartition(topicID: topic.topicId, index: $0) }
            }
            assignment = Set(all).sorted()
        }
        var pause = heartbeatInterval
        if assignment.isEmpty { pause = min(pause, earlyHeartbeats.failed(at: now, 50...60_000)) }
        nextHeartbeat = now.adding(milliseconds: pause)
    }

    mutating func requestFailed() { sendsTopics = true }

    /// A share group has no commits.
    mutating func commitRefused(_ code: ErrorCode, into effects: inout [MemberEffect]) {}

    mutating func reset() {
        (epoch, nextHeartbeat, sendsTopics, mayBeMember) = (0, nil, true, false)
        (assignment, earlyHeartbeats) = ([], RetryPauses())
    }

    mutating func leave() -> (any RequestMessage)? {
        defer { reset() }
        return mayBeMember ? heartbeat(epoch: -1) : nil
    }
}

extension ClientError {
    /// Says how to switch share groups on, if this error means that they are off.
    func explained(forShareGroup group: String) -> ClientError {
        guard isUnsupported else { return self }
        return .refused(
            .unsupportedVersion, "share group \"\(group)\"",
            reason: "the cluster has share groups switched off, or is too old for them; "
                + "apus feature upgrade share.version=1 switches them on")
    }
}
