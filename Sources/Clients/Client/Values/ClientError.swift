package import ApusPrimitives
internal import ApusWireProtocol

/// Why something asked of a cluster was not done: a sentence that says what was found, where, and
/// what to do about it where that is not plain.
package enum ClientError: Error, Sendable, CustomStringConvertible {
    /// None of the servers can be reached; a reason for each. One that was reached before comes
    /// back as a rule; where none was, the addresses are wrong as a rule. With `mayBeStarting`,
    /// producers and consumers wait for it all the same.
    case noServer([String], wasReached: Bool, mayBeStarting: Bool = false)
    /// A broker that the cluster named cannot be reached under the address it advertises. One that
    /// was reached there before comes back as a rule.
    case unreachable(BrokerID, address: String, reason: String, wasReached: Bool)
    /// The cluster does not list this broker. It is down, or the metadata that named it is old.
    case unlisted(BrokerID)
    /// The connection ended before the answer came. Whether the request was carried out is not
    /// known.
    case connectionLost(address: String, reason: String)
    case timedOut(request: String, address: String, milliseconds: Int64)
    /// What was asked for took so long that it was not sent any more.
    case noTimeLeft(request: String, address: String)
    /// There is no version of the API that both know.
    case unsupported(request: String, address: String, reason: String)
    /// The answer is not one of Kafka's.
    case malformed(request: String, address: String, DecodeError)
    /// The broker does not let this client in. `LoginRefusals` decides whether that may pass.
    case loginFailed(address: String, reason: String, mayPass: Bool = false)
    /// The cluster said no.
    case refused(Refusal)
    /// The cluster has no such thing.
    case missing(Subject)
    /// What was asked for cannot be done, whatever the cluster would say.
    case invalid(String)
    /// The address now belongs to a cluster with another id.
    case wrongCluster(address: String, expected: String, found: String)
    /// Fetched records may be sound, but their codec's library is missing or has failed.
    case codecLibrary(String)
    /// The client was closed.
    case closed

    package enum Subject: Sendable, Equatable, CustomStringConvertible {
        case topic(String)
        case partition(TopicPartition)
        case group(String)
        case transaction(String)

        package var description: String {
            switch self {
            case .topic(let name): "topic \"\(name)\""
            case .partition(let partition):
                "partition \(partition.partition) of topic \"\(partition.topic)\""
            case .group(let id): "group \"\(id)\""
            case .transaction(let id): "transactional id \"\(id)\""
            }
        }
    }

    /// A cluster's no to one thing: an error code of the protocol.
    package struct Refusal: Sendable, Equatable {
        /// What was asked about, for example `topic "orders"`.
        package let subject: String
        package let code: Int16
        /// The cluster's own words; nil where it gave none.
        package let reason: String?

        package init(_ subject: String, code: Int16, reason: String? = nil) {
            self.subject = subject
            self.code = code
            self.reason = reason.flatMap { $0.isEmpty ? nil : $0 }
        }

        init(_ subject: String, _ code: ErrorCode, reason: String? = nil) {
            self.init(subject, code: code.rawValue, reason: reason)
        }

        var errorCode: ErrorCode? { ErrorCode(rawValue: code) }
    }

    /// What to do about this error of a request.
    ///
    /// - Parameter api: nil for administration. It matters only if the response has an error code.
    func reaction(to api: APIKey?) -> Reaction {
        if case .refused(let refusal) = self {
            return ErrorTable.reaction(to: refusal.code, from: api)
        }
        return isRetriable ? .retry : .fail
    }

    /// Whether the same request may succeed a moment later, whatever its API.
    var isRetriable: Bool {
        switch self {
        case .connectionLost, .timedOut, .noTimeLeft, .unreachable, .unlisted: true
        case .noServer(_, let wasReached, _): wasReached
        case .refused(let refusal): ErrorTable.reaction(to: refusal.code, from: nil).retries
        case .loginFailed(_, _, let mayPass): mayPass
        case .unsupported, .malformed, .missing, .invalid, .wrongCluster, .codecLibrary, .closed:
            false
        }
    }

    /// Whether no broker has responded yet, and one may do so soon. Administration does not retry then.
    var mayBeStarting: Bool { if case .noServer(_, _, true) = self { true } else { false } }

    /// Whether nobody could be asked.
    package var isUnreachable: Bool {
        switch self {
        case .noServer, .unreachable, .unlisted, .connectionLost, .timedOut, .noTimeLeft: true
        case .unsupported, .malformed, .refused, .missing, .invalid, .loginFailed, .wrongCluster,
            .codecLibrary, .closed:
            false
        }
    }

    /// Whether the broker lacks the API, or has its feature switched off.
    package var isUnsupported: Bool {
        if case .unsupported = self { true } else { isRefusal(.unsupportedVersion) }
    }

    var isFailedLogin: Bool { if case .loginFailed = self { true } else { false } }

    var isLibraryFailure: Bool { if case .codecLibrary = self { true } else { false } }

    var isTimeout: Bool { if case .timedOut = self { true } else { false } }

    /// Whether a topic could not be made because there is one of that name.
    package var isExistingTopic: Bool { isRefusal(.topicAlreadyExists) }

    package var isWrongReplicationFactor: Bool { isRefusal(.invalidReplicationFactor) }

    /// Whether it is a refusal with `code`.
    func isRefusal(_ code: ErrorCode) -> Bool {
        if case .refused(let refusal) = self { return refusal.code == code.rawValue }
        return false
    }

    package var description: String {
        switch self {
        case .noServer(let reasons, wasReached: false, _):
            "no broker is reachable: \(reasons.joined(separator: "; ")); "
                + "is the broker running, and is this its address?"
        case .noServer(let reasons, wasReached: true, _):
            "no broker is reachable any more: \(reasons.joined(separator: "; ")); retries timed "
                + "out: is the broker restarting?"
        case .unreachable(let broker, let address, let reason, wasReached: false):
            "broker \(broker) cannot be reached at \(address), the address it advertises: "
                + "\(reason); is it down? If it runs, set its advertised.listeners to an address that "
                + "reaches it from here"
        case .unreachable(let broker, let address, let reason, wasReached: true):
            "broker \(broker) cannot be reached at \(address) any more: \(reason); "
                + "is it being restarted?"
        case .unlisted(let broker): "broker \(broker) is not among the cluster's running brokers"
        case .connectionLost(let address, let reason):
            "the connection to \(address) was lost: \(reason)"
        case .timedOut(let request, let address, let milliseconds):
            "\(address) did not answer \(request) within \(milliseconds) ms"
        case .noTimeLeft(let request, let address):
            "timed out before \(request) could be sent to \(address); raise the timeout"
        case .unsupported(let request, let address, let reason):
            "\(address) cannot handle \(request): \(reason)"
        case .malformed(let request, let address, let error):
            "the response from \(address) to \(request) cannot be read: \(error)"
        case .loginFailed(let address, let reason, _): "cannot log in at \(address): \(reason)"
        case .refused(let refusal): refusal.description
        case .missing(let what): "\(what) does not exist"
        case .invalid(let reason), .codecLibrary(let reason): reason
        case .wrongCluster(let address, let expected, let found):
            "\(address) belongs to cluster \(found), and this client was using cluster "
                + "\(expected); check the bootstrap servers, and start a new client"
        case .closed: "the client is closed"
        }
    }
}

extension ClientError.Refusal: CustomStringConvertible {
    package var description: String {
        let name = errorCode?.name ?? "error \(code)"
        var text = reason ?? errorCode?.message ?? "an error code that this client does not know"
        while text.hasSuffix(".") { text.removeLast() }
        return "\(subject): \(text) (\(name))"
    }
}

extension ClientError {
    /// nil for "no error".
    init?(_ code: Int16, _ subject: @autoclosure () -> String, reason: String? = nil) {
        if code == ErrorCode.noError.rawValue { return nil }
        self = .refused(Refusal(subject(), code: code, reason: reason))
    }

    /// Throws unless `code` is "no error".
    static func check(_ code: Int16, _ subject: String, reason: String? = nil) throws {
        if let error = ClientError(code, subject, reason: reason) { throw error }
    }

    /// A refusal of something about a topic. One that does not exist is not asked for again, as
    /// Kafka's clients do: its name is wrong as a rule.
    init?(topic: String, _ code: Int16, reason: String? = nil) {
        if code == ErrorCode.unknownTopicOrPartition.rawValue {
            self = .missing(.topic(topic))
        } else {
            self.init(code, "\(Subject.topic(topic))", reason: reason)
        }
    }

    /// A refusal of something about a group; `missing` where it does not exist.
    init?(group: String, _ code: Int16, reason: String? = nil) {
        if code == ErrorCode.groupIdNotFound.rawValue {
            self = .missing(.group(group))
        } else {
            self.init(code, "\(Subject.group(group))", reason: reason)
        }
    }

    /// A response leaves out something that the request named.
    static func omitted(_ subject: String) -> ClientError {
        .refused(.networkException, subject, reason: "missing from the response")
    }

    static func refused(_ code: ErrorCode, _ subject: String, reason: String? = nil) -> Self {
        .refused(Refusal(subject, code, reason: reason))
    }
}
