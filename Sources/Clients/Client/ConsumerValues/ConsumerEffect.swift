internal import ApusPrimitives
internal import ApusWireProtocol

/// What happens to a `ConsumerMachine`, apart from the program's calls.
enum ConsumerEvent: Sendable {
    /// The time that the machine asked for has come.
    case timer
    case metadata(Result<ClusterMetadata, ClientError>)
    case coordinator(Result<BrokerID, ClientError>)
    case response(BrokerCall.Purpose, BrokerCall.Outcome)
    case hookReturned
}

/// What a `ConsumerMachine` asks its driver to do. Each of the first four leads to one event.
enum ConsumerEffect: Sendable {
    /// nil for all topics.
    case loadMetadata([String]?)
    case findCoordinator
    case call(BrokerCall)
    case runHook(RebalanceStep, [TopicPartition])
    /// Ends the wait of the caller that was given this number.
    case commitEnded(Int, ConsumerFailure?)
    /// A commit for which nobody waits has failed.
    case commitFailed(ConsumerFailure)
    case dataLost(DataLoss)
}

enum RebalanceStep: Sendable {
    case assigned, revoked, lost
}

/// One request to one broker.
struct BrokerCall: Sendable {
    typealias Outcome = Result<any ResponseMessage, ClientError>

    /// At most one call of each purpose is in flight.
    enum Purpose: Hashable, Sendable {
        case partitions(BrokerID)
        case endSession(BrokerID)
        /// Numbered, so that the response to an abandoned call is recognised.
        case membership(Int)
        case commit
        case committedOffsets
        case leave
    }

    let purpose: Purpose
    let broker: BrokerID
    let request: any RequestMessage
    var versionLimit = Int16.max
    /// How many milliseconds the broker may hold the request. Such a call needs a connection of its
    /// own, because responses come in the order of requests.
    var patience: Int64 = 0
    /// Those that it reads. If they move away from a silent broker, the call is given up.
    var partitions: [TopicPartition] = []
}

extension BrokerCall.Outcome {
    /// nil without a response.
    var api: APIKey? { (try? get()).map { type(of: $0).apiKey } }
}

/// Why the loop cannot go on, or why a commit failed.
enum ConsumerFailure: Error, Sendable {
    case outOfRange(TopicPartition, Offset)
    case noCommittedOffset(TopicPartition)
    case notAssigned(TopicPartition)
    /// The group has gone on without this member.
    case rebalanced(ClientError?)
    /// The fetched bytes cannot be read.
    case damaged(ClientError)
    case other(ClientError)
}

extension RetryPauses {
    /// Records a failure. Returns false if it is permanent, or if failures have gone on for longer
    /// than `outageTimeout`.
    mutating func tolerates(
        _ error: ClientError, from api: APIKey?, at now: MonotonicTime, _ settings: ConsumerSettings
    ) -> Bool {
        failed(at: now, settings.retryDelays, because: error)
        if error.mayBeStarting { return !hasLasted(settings.startLimit, at: now) }
        return error.reaction(to: api).retries && !hasLasted(settings.outageLimit, at: now)
    }
}

extension ClientError {

    /// Offsets belong to a topic that no longer exists.
    static func topicGone(_ subject: String) -> ClientError {
        .refused(.unknownTopicId, subject, reason: "the topic has been deleted")
    }

    var isUnknownTopic: Bool { isRefusal(.unknownTopicId) || isRefusal(.unknownTopicOrPartition) }
}
