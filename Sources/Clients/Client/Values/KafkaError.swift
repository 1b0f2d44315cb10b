internal import ApusNetworking
internal import ApusWireProtocol

/// Why the client could not do something, and whether it may have happened all the same.
///
///     catch let error as KafkaError where error.kind == .unknownTopic { … }
public struct KafkaError: Error, Sendable, CustomStringConvertible {
    /// The sort of an error. Later releases add kinds, so a `switch` needs a `default`.
    public struct Kind: Sendable, Hashable, CustomStringConvertible {
        /// The name of the kind, such as `timedOut`.
        public let description: String

        init(_ name: String) { description = name }

        /// A setting is unknown, or its value is not valid.
        public static let invalidSettings = Kind("invalidSettings")
        /// The call cannot succeed with these arguments, or in this state.
        public static let invalidArgument = Kind("invalidArgument")
        /// No broker could be reached, or the connection was lost.
        public static let unreachable = Kind("unreachable")
        /// A time limit has passed.
        public static let timedOut = Kind("timedOut")
        /// The broker did not accept the client's credentials.
        public static let authenticationFailed = Kind("authenticationFailed")
        /// The ACLs do not allow the operation.
        public static let authorizationFailed = Kind("authorizationFailed")
        /// The broker lacks an API or a version that the operation needs, or this machine lacks the
        /// library that decompresses the fetched records.
        public static let unsupported = Kind("unsupported")
        /// The topic or partition does not exist.
        public static let unknownTopic = Kind("unknownTopic")
        /// The group or transactional id does not exist.
        public static let notFound = Kind("notFound")
        /// A topic of that name exists already.
        public static let topicExists = Kind("topicExists")
        /// A record is larger than the client or the broker allows.
        public static let recordTooLarge = Kind("recordTooLarge")
        /// The partition has no such offset.
        public static let offsetOutOfRange = Kind("offsetOutOfRange")
        /// Another producer or member has taken over this one's id.
        public static let fenced = Kind("fenced")
        /// The broker returned another error. `code` says which.
        public static let rejected = Kind("rejected")
        /// A response or a batch of records is malformed.
        public static let malformedResponse = Kind("malformedResponse")
        /// The servers now belong to a cluster with another id.
        public static let wrongCluster = Kind("wrongCluster")
        /// A codec could not encode a key or value.
        public static let encodingFailed = Kind("encodingFailed")
        /// A codec could not decode a key or value.
        public static let decodingFailed = Kind("decodingFailed")
        /// The task was cancelled while the operation was under way.
        public static let cancelled = Kind("cancelled")
        /// The client's scope has ended.
        public static let closed = Kind("closed")
    }

    /// The sort of the error.
    public internal(set) var kind: Kind
    /// What went wrong and where. It never holds a secret.
    public internal(set) var message: String
    /// Whether the operation may have taken effect: a record may be in the log, for example. If this
    /// is false, the failure is definite.
    public internal(set) var isOutcomeUnknown: Bool
    /// The error code of Kafka's protocol, if a broker returned one.
    public internal(set) var code: Int16?
    /// The error of a codec or another closure that led to this one.
    public internal(set) var cause: (any Error)?

    package init(
        _ kind: Kind, _ message: String, isOutcomeUnknown: Bool = false, code: Int16? = nil,
        cause: (any Error)? = nil
    ) {
        self.kind = kind
        self.message = message
        self.isOutcomeUnknown = isOutcomeUnknown
        self.code = code
        self.cause = cause
    }

    /// The message, and a note if the outcome is unknown.
    public var description: String {
        isOutcomeUnknown ? "\(message); the outcome is unknown" : message
    }
}

extension KafkaError {
    /// - Parameter isOutcomeUnknown: nil to judge by this error alone. A caller that has retried
    ///   knows better: an earlier attempt may have succeeded.
    init(_ error: ClientError, isOutcomeUnknown: Bool? = nil) {
        var code: Int16?
        if case .refused(let refusal) = error { code = refusal.code }
        self.init(
            error.kind, error.description,
            isOutcomeUnknown: isOutcomeUnknown ?? error.isOutcomeUnknown, code: code)
    }

    /// What a public method throws for `error`: internal errors become `KafkaError`s, and all
    /// others stay as they are.
    package static func wrapping(_ error: any Error) -> any Error {
        if let error = error as? ClientError { return KafkaError(error) }
        if error is NetworkError { return KafkaError(.unreachable, "\(error)") }
        return error
    }
}

extension ClientError {
    /// Whether the broker may have carried out the request that failed with this.
    var isOutcomeUnknown: Bool {
        switch self {
        case .connectionLost, .timedOut, .malformed: true
        case .refused:
            [.requestTimedOut, .notEnoughReplicasAfterAppend, .unknownServerError].contains(
                where: isRefusal)
        default: false
        }
    }

    fileprivate var kind: KafkaError.Kind {
        switch self {
        case .noServer, .unreachable, .unlisted, .connectionLost: .unreachable
        case .timedOut, .noTimeLeft: .timedOut
        case .unsupported, .codecLibrary: .unsupported
        case .malformed: .malformedResponse
        case .loginFailed: .authenticationFailed
        case .missing(.topic), .missing(.partition): .unknownTopic
        case .missing: .notFound
        case .invalid: .invalidArgument
        case .wrongCluster: .wrongCluster
        case .closed: .closed
        case .refused(let refusal): Self.kind(of: refusal.errorCode)
        }
    }

    private static func kind(of code: ErrorCode?) -> KafkaError.Kind {
        switch code {
        case .topicAuthorizationFailed, .groupAuthorizationFailed, .clusterAuthorizationFailed,
            .transactionalIdAuthorizationFailed:
            .authorizationFailed
        case .unknownTopicOrPartition, .unknownTopicId: .unknownTopic
        case .topicAlreadyExists: .topicExists
        case .messageTooLarge, .recordListTooLarge: .recordTooLarge
        case .offsetOutOfRange: .offsetOutOfRange
        case .producerFenced, .fencedInstanceId: .fenced
        case .requestTimedOut: .timedOut
        case .unsupportedVersion: .unsupported
        default: .rejected
        }
    }
}
