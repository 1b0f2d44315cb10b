internal import ApusPrimitives
internal import ApusWireProtocol

/// A member's side of a group protocol. Performs no I/O.
///
/// It decides which partitions the member should own. `ConsumerMachine` hands them over, and
/// `GroupLink` deals with the coordinator's address, retries and the session. At most one of its
/// requests is in flight.
protocol Membership: Sendable {
    var memberID: String { get }
    /// The generation or member epoch; nil while it is not a member.
    var generation: Int32? { get }
    /// Whether a new generation is being formed with this member.
    var isJoining: Bool { get }
    /// Whether an empty assignment is the group's last word, not a step of a rebalance.
    var assignsAtOnce: Bool { get }
    /// Topics whose metadata it needs, besides its own.
    var watchedTopics: [String] { get }
    /// The milliseconds between heartbeats.
    var heartbeatInterval: Int64 { get }

    /// Says what is due now.
    mutating func advance(
        _ context: MemberContext, _ wake: inout WakeUpTime, into effects: inout [MemberEffect])
    /// Takes the response to its request. Throws an error that is the same for every protocol.
    mutating func received(
        _ response: any ResponseMessage, _ context: MemberContext, now: MonotonicTime,
        into effects: inout [MemberEffect]) throws(ClientError)
    /// Its request failed, and may or may not have been carried out.
    mutating func requestFailed()
    /// A commit in the current generation was refused with a code that is about membership.
    mutating func commitRefused(_ code: ErrorCode, into effects: inout [MemberEffect])
    /// Starts again as a member that owns nothing.
    mutating func reset()
    /// Resets, and returns the request that tells the coordinator, if there is one.
    mutating func leave() -> (any RequestMessage)?
}

/// What a `Membership` needs to know about the rest of the consumer.
struct MemberContext {
    /// Sorted.
    var owned: [TopicPartition] = []
    /// False while partitions are being handed over.
    var isSettled = true
    /// Whether a request may be sent now.
    var canSend = true
    /// The subscription, sorted; nil until a pattern has been matched.
    var topics: [String]?
    var catalog = TopicCatalog()
}

enum MemberEffect {
    case send(any RequestMessage, patience: Int64 = 0)
    /// Revoke what is not in the set, then take on what is new.
    case reconcile(Set<TopicPartition>)
    /// Revoke everything, before an eager member joins again.
    case revokeAll
    /// The group has gone on without this member.
    case lost
    case needsMetadata
}

extension ClientError {
    /// Whether a member that gets this in response to a heartbeat has to join again. To one that is
    /// joining, GROUP_ID_NOT_FOUND means that the group is of another type.
    func restartsMember(of api: APIKey, epoch: Int32) -> Bool {
        reaction(to: api) == .rejoin && (epoch > 0 || !isRefusal(.groupIdNotFound))
    }
}
