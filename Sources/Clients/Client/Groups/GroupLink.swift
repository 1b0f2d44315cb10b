internal import ApusPrimitives
internal import ApusWireProtocol

/// A member's dealings with its coordinator, whatever the protocol. Performs no I/O.
///
/// It finds the coordinator and finds it again, sends the requests of its `Membership`, watches the
/// session, and leaves. Commits and committed offsets are in `GroupLink+Offsets.swift`.
struct GroupLink: Sendable {
    private struct Leaving {
        let request: any RequestMessage
        /// A coordinator that cannot be told by then notices when the session ends.
        let deadline: MonotonicTime
        var isInFlight = false
    }

    /// An ordinary rebalance can take a few. After that they are paced like other retries.
    private static let promptRejoins = 4
    private static let leaveMilliseconds: Int64 = 5_000

    let id: String
    let settings: ConsumerSettings
    var membership: any Membership
    private(set) var coordinator: BrokerID?
    private var isFinding = false
    private(set) var backoff = RetryPauses()
    /// The times in a row that the coordinator has told this member to join again.
    private(set) var rejoins = RetryPauses()
    /// The membership's request in flight. The coordinator may hold a long one for minutes.
    private var call: (serial: Int, isLong: Bool)?
    private var serial = 0
    /// Bounds the rate of requests, whatever the coordinator responds.
    private var burst = (count: 0, end: MonotonicTime(nanoseconds: .min))
    private var lastResponse: MonotonicTime?
    private var mayFallBack: Bool
    private var leaving: Leaving?

    var commits = CommitQueue()
    /// The leases of the partitions whose committed offsets have been asked for.
    var offsetsAsked: [TopicPartition: Int]?
    var offsetsBackoff = RetryPauses()

    /// - Parameter memberID: a random id, for KIP-848.
    init(_ id: String, memberID: String, _ settings: ConsumerSettings) {
        self.id = id
        self.settings = settings
        mayFallBack = settings.groupProtocol == .automatic
        membership =
            settings.groupProtocol == .classic
            ? ClassicMembership(group: id, settings)
            : HeartbeatMembership(group: id, memberID: memberID, settings)
    }

    /// For a protocol that has no other to fall back on.
    init(_ id: String, _ membership: any Membership, _ settings: ConsumerSettings) {
        (self.id, self.membership, self.settings, mayFallBack) = (id, membership, settings, false)
    }

    var metadata: GroupMetadata? {
        membership.generation.map {
            GroupMetadata(
                groupID: id, generation: $0, memberID: membership.memberID,
                instanceID: settings.instanceID)
        }
    }

    var isLeaving: Bool { leaving != nil }
    var hasCall: Bool { call != nil }
    /// Whether a response is due soon that a request to leave must not overtake.
    var awaitsResponse: Bool { call?.isLong == false }

    /// - Parameter mayJoin: false once the member has left for good.
    mutating func advance(
        _ context: MemberContext, mayJoin: Bool, _ wake: inout WakeUpTime,
        into effects: inout [ConsumerEffect]
    ) -> [MemberEffect] {
        if let leaving, !leaving.isInFlight, wake.isDue(leaving.deadline) { self.leaving = nil }
        guard mayJoin || leaving != nil else { return [] }
        if isSessionOver(context, &wake) {
            abandon()
            coordinator = nil
            return [.lost]
        }
        let isRested = wake.isDue(backoff.retryAt)
        if coordinator == nil, !isFinding, isRested {
            isFinding = true
            effects.append(.findCoordinator)
        }
        if let leaving {
            if let coordinator, isRested, !leaving.isInFlight {
                self.leaving?.isInFlight = true
                effects.append(
                    .call(
                        BrokerCall(purpose: .leave, broker: coordinator, request: leaving.request)))
            }
            return []
        }
        var context = context
        context.canSend =
            coordinator != nil && call == nil && isRested
            && (burst.count < 8 || wake.isDue(burst.end))
            && (rejoins.failures <= Self.promptRejoins || wake.isDue(rejoins.retryAt))
        var wanted: [MemberEffect] = []
        membership.advance(context, &wake, into: &wanted)
        for case .send(let request, let patience) in wanted {
            guard let coordinator else { continue }
            serial += 1
            // A first join returns at once, with the member id that is needed to leave.
            let isFirst = membership.memberID.isEmpty && settings.instanceID == nil
            call = (serial, patience > 0 && !isFirst)
            if wake.now >= burst.end { burst = (0, wake.now.adding(milliseconds: 100)) }
            burst.count += 1
            let call = BrokerCall(
                purpose: .membership(serial), broker: coordinator, request: request,
                patience: patience)
            effects.append(.call(call))
        }
        return wanted
    }

    /// The coordinator keeps a member for as long as it holds the member's join.
    private func isSessionOver(_ context: MemberContext, _ wake: inout WakeUpTime) -> Bool {
        guard !context.owned.isEmpty, call?.isLong != true, let lastResponse else { return false }
        let session = max(settings.sessionTimeout.milliseconds, 2 * membership.heartbeatInterval)
        return wake.isDue(lastResponse.adding(milliseconds: session))
    }

    /// Starts again as a member that owns nothing, and ignores the response in flight.
    mutating func abandon() {
        membership.reset()
        (call, lastResponse) = (nil, nil)
    }

    mutating func leave(now: MonotonicTime) {
        if let request = membership.leave() {
            leaving = Leaving(
                request: request, deadline: now.adding(milliseconds: Self.leaveMilliseconds))
        }
        (call, lastResponse) = (nil, nil)
    }

    /// Like `leave`, but a static member of a classic group tells the coordinator too.
    mutating func withdraw(now: MonotonicTime) {
        leave(now: now)
        guard leaving == nil, membership is ClassicMembership, !membership.memberID.isEmpty else {
            return
        }
        leaving = Leaving(
            request: LeaveGroupRequest(id, member: membership.memberID),
            deadline: now.adding(milliseconds: Self.leaveMilliseconds))
    }

    // MARK: Responses

    /// Throws an error that ends the consumer.
    mutating func found(
        _ result: Result<BrokerID, ClientError>, now: MonotonicTime
    ) throws(ClientError) {
        isFinding = false
        switch result {
        case .success(let broker): coordinator = broker
        case .failure(let error):
            if backoff.tolerates(error, from: .findCoordinator, at: now, settings) { return }
            leaving = nil
            throw error
        }
    }

    /// Throws an error that ends the consumer.
    mutating func received(
        _ outcome: BrokerCall.Outcome, serial: Int, _ context: MemberContext, now: MonotonicTime
    ) throws(ClientError) -> [MemberEffect] {
        guard call?.serial == serial else { return [] }
        call = nil
        var wanted: [MemberEffect] = []
        do throws(ClientError) {
            let response = try outcome.get()
            try membership.received(response, context, now: now, into: &wanted)
            (lastResponse, mayFallBack) = (now, false)
            // A join is complete only after its sync, which may be what keeps failing.
            if !(response is JoinGroupResponse) { backoff = RetryPauses() }
            countRejoin(response, now: now)
        } catch {
            membership.requestFailed()
            if mayFallBack, error.rejectsHeartbeatProtocol {
                (membership, mayFallBack) = (ClassicMembership(group: id, settings), false)
                return []
            }
            reconsiderCoordinator(after: error, from: outcome.api)
            if !backoff.tolerates(error, from: outcome.api, at: now, settings) { throw error }
        }
        return wanted
    }

    /// - Parameter response: one whose error, if it has any, the membership has dealt with.
    private mutating func countRejoin(_ response: any ResponseMessage, now: MonotonicTime) {
        var refusal: ClientError?
        response.forEachErrorCode(version: type(of: response).versions.upperBound) {
            refusal = refusal ?? ClientError($0, "group \"\(id)\"")
        }
        if let refusal {
            let isUnusual = rejoins.failures >= Self.promptRejoins
            rejoins.failed(at: now, settings.retryDelays, because: isUnusual ? refusal : nil)
        } else if !(response is JoinGroupResponse) {
            rejoins = RetryPauses()
        }
    }

    mutating func left(_ outcome: BrokerCall.Outcome, now: MonotonicTime) {
        var failure: ClientError?
        switch outcome {
        case .success(let response as LeaveGroupResponse):
            failure = ClientError(group: id, response.errorCode)
        case .success(let response as ConsumerGroupHeartbeatResponse):
            failure = ClientError(group: id, response.errorCode)
        case .success(let response as ShareGroupHeartbeatResponse):
            failure = ClientError(group: id, response.errorCode)
        case .success: break
        case .failure(let error): failure = error
        }
        guard let failure, failure.reaction(to: outcome.api).retries else {
            leaving = nil
            return
        }
        leaving?.isInFlight = false
        reconsiderCoordinator(after: failure, from: outcome.api)
        backoff.failed(at: now, settings.retryDelays)
    }

    mutating func reconsiderCoordinator(after error: ClientError, from api: APIKey?) {
        if error.isUnreachable || error.reaction(to: api) == .findCoordinator { coordinator = nil }
    }
}

extension ClientError {
    /// Whether the cluster lacks KIP-848, or has a classic group that it cannot convert.
    fileprivate var rejectsHeartbeatProtocol: Bool {
        isUnsupported || isRefusal(.groupIdNotFound)
    }
}
