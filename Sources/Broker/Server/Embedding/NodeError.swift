internal import ApusPrimitives
internal import ApusWireProtocol

/// Why a node could not do something. `"\(error)"` is a sentence for a log line.
///
///     } catch let error as NodeError where error.code == .notLeader {
///         print("ask node \(error.leader)")
///     }
public struct NodeError: Error, Sendable, Hashable, CustomStringConvertible {
    /// The kind of an error. Later releases may add codes, so a `switch` needs a `default`.
    public struct Code: Sendable, Hashable, CustomStringConvertible {
        /// The code's name.
        public let description: String

        private init(_ name: String) { description = name }

        /// A setting of the node or of a topic is unknown, or its value is wrong.
        public static let invalidSettings = Code("invalidSettings")
        /// A port or a directory is in use, the stored data cannot be opened, or the cluster refuses the node.
        public static let cannotStart = Code("cannotStart")
        /// The node was stopped.
        public static let stopped = Code("stopped")
        /// The node could not go on, and stopped by itself.
        public static let failed = Code("failed")
        /// There is no such topic or partition, or the topic was deleted.
        public static let unknownPartition = Code("unknownPartition")
        /// This node has no replica of the partition.
        public static let noReplica = Code("noReplica")
        /// This node does not lead the partition, or stopped leading it during the call.
        public static let notLeader = Code("notLeader")
        /// Fewer replicas are in sync than `min.insync.replicas` asks for.
        public static let notEnoughReplicas = Code("notEnoughReplicas")
        /// Other nodes did not respond within `Node.Options.timeout`.
        public static let timedOut = Code("timedOut")
        /// The offset is before the partition's start or after its end.
        public static let offsetOutOfRange = Code("offsetOutOfRange")
        /// The records are too large, lack a key that the topic requires, or have a timestamp that it forbids.
        public static let invalidRecords = Code("invalidRecords")
        /// The disk is full or offline, or records on it are damaged.
        public static let storage = Code("storage")
        /// The call was refused for another reason, which `description` gives.
        public static let rejected = Code("rejected")
    }

    /// The kind of error.
    public let code: Code
    /// What happened.
    public let description: String
    /// With `notLeader`, the id of the node that leads the partition; nil if none is known.
    public internal(set) var leader: Int?
    /// A port could not be bound, so another may do.
    private(set) var isOfNetwork = false

    init(_ code: Code, _ description: String) {
        self.code = code
        self.description = description.printable
    }

    init(_ error: StartError) {
        self.init(.cannotStart, "\(error)")
        if case .network = error { isOfNetwork = true }
    }

    /// The error for a code in a response.
    init(response rawCode: Int16, _ message: String? = nil) {
        let error = ErrorCode(rawValue: rawCode) ?? .unknownServerError
        let code: Code =
            switch error {
            case .invalidConfig, .invalidPartitions, .invalidReplicationFactor: .invalidSettings
            case .unknownTopicOrPartition, .unknownTopicId: .unknownPartition
            case .notLeaderOrFollower, .leaderNotAvailable: .notLeader
            case .notEnoughReplicas, .notEnoughReplicasAfterAppend: .notEnoughReplicas
            case .requestTimedOut: .timedOut
            case .messageTooLarge, .recordListTooLarge, .invalidRecord, .invalidTimestamp,
                .corruptMessage:
                .invalidRecords
            case .kafkaStorageError: .storage
            default: .rejected
            }
        self.init(code, message ?? "the request failed with \(error)")
    }
}
