/// Why an `EventLog` could not do something, and whether it may have happened all the same.
///
///     catch let error as EventLogError where error.kind == .storageFull { … }
public struct EventLogError: Error, CustomStringConvertible {
    /// The sort of an error. Later releases add kinds, so a `switch` needs a `default`.
    public struct Kind: Sendable, Hashable, CustomStringConvertible {
        /// The name of the kind, such as `unknownTopic`.
        public let description: String

        /// A name, a number or a setting is not valid, or a compacted topic got no key.
        public static let invalidArgument = Kind(description: "invalidArgument")
        /// The topic does not exist, or it was deleted while it was being read.
        public static let unknownTopic = Kind(description: "unknownTopic")
        /// The inputs of a job, or its inputs and its state, have different numbers of partitions.
        public static let partitionsDiffer = Kind(description: "partitionsDiffer")
        /// The next record to read is gone, usually because retention has deleted it.
        public static let offsetOutOfRange = Kind(description: "offsetOutOfRange")
        /// A record, or what a store's transaction writes to one partition, is too large.
        public static let tooLarge = Kind(description: "tooLarge")
        /// A codec could not encode a key or a value.
        public static let encodingFailed = Kind(description: "encodingFailed")
        /// A codec could not decode a key or a value.
        public static let decodingFailed = Kind(description: "decodingFailed")
        /// A disk of this process is full.
        public static let storageFull = Kind(description: "storageFull")
        /// The cluster could not be reached, or did not do it in time. A later call may succeed.
        public static let unavailable = Kind(description: "unavailable")
        /// The login or the operation is not allowed.
        public static let denied = Kind(description: "denied")
        /// Another instance has taken over this one's name, partitions or directory.
        public static let fenced = Kind(description: "fenced")
        /// The store, the node or the client has been closed.
        public static let closed = Kind(description: "closed")
        /// A command for a replicated state may have been applied, or may still be. `cause` says what kept it from being known.
        public static let outcomeUnknown = Kind(description: "outcomeUnknown")
        /// An instance of a replicated state differs from another one that has applied the same commands.
        public static let diverged = Kind(description: "diverged")
        /// The topics of a replicated state have lost commands or snapshots that it needs.
        public static let lostHistory = Kind(description: "lostHistory")
        /// Any other failure. `cause` says which.
        public static let failed = Kind(description: "failed")
    }

    /// Why a job will not go on until you act. Running it again does not help. Later releases add reasons, so a
    /// `switch` needs a `default`.
    ///
    ///     catch let error as EventLogError where error.refusal == .lostState { try await log.reset(job) }
    public struct Refusal: Sendable, Hashable, CustomStringConvertible {
        /// The name of the reason, such as `lostState`.
        public let description: String

        /// Its state is missing, was created again, or has lost records. Call `log.reset(job)`.
        public static let lostState = Refusal(description: "lostState")
        /// Its state has only a part of a transaction. Restore another backup, or call `log.reset(job)`.
        public static let tornState = Refusal(description: "tornState")
        /// A re-key step's topic and the states before and after it do not fit each other. Call `log.reset(job)`.
        public static let lostRekeyedRecords = Refusal(description: "lostRekeyedRecords")
        /// Input was deleted or lost before it was read. Call `skipDeletedRecords`. A consumer or a transform
        /// that retention has overtaken gives this reason too.
        public static let deletedInput = Refusal(description: "deletedInput")
        /// An input lacks records that the state has handled. Reset the job, or move it in that input.
        public static let divergedInput = Refusal(description: "divergedInput")
        /// A restored input has the record that was handled last more than once. Reset the job, or move it in that input.
        public static let ambiguousInput = Refusal(description: "ambiguousInput")
        /// Its declarations have changed in a way that would give wrong results. Go back, or call `log.reset(job)`.
        public static let changedShape = Refusal(description: "changedShape")
        /// A topic has another number of partitions than its state was made for. Call `log.reset(job)`.
        public static let changedPartitions = Refusal(description: "changedPartitions")
        /// Its inputs have different partitioners. Read them through `rekey`, and call `log.reset(job)`.
        public static let misplacedKeys = Refusal(description: "misplacedKeys")
        /// A call of `log.reset(job)` has not finished. Call it again.
        public static let unfinishedReset = Refusal(description: "unfinishedReset")
        /// Only a job with `mirrorsTables` gets it.
        package static let staleRows = Refusal(description: "staleRows")
    }

    /// The sort of the error.
    public let kind: Kind
    /// Why a job has refused to go on; nil for any other error.
    public let refusal: Refusal?
    /// What went wrong and where.
    public let message: String
    /// Whether records may have been written. If this is false, none was.
    public package(set) var isOutcomeUnknown: Bool
    /// The `LogStoreError`, `KafkaError` or `CodecError` that led to this error.
    public let cause: (any Error)?
    /// If a handler throws this error, its job runs this until it succeeds, and handles the record again.
    package var remedy: (@Sendable () async throws -> Void)?
    /// The cluster has refused it with POLICY_VIOLATION, as a standby does with writes.
    package var isAgainstPolicy = false
    /// The group or cursor whose next records have been deleted, and where.
    package var overtaken: (reader: String, places: [Place])?

    package init(
        _ kind: Kind, _ message: String, isOutcomeUnknown: Bool = false, cause: (any Error)? = nil,
        refusal: Refusal? = nil
    ) {
        (self.kind, self.message, self.refusal) = (kind, message, refusal)
        (self.isOutcomeUnknown, self.cause) = (isOutcomeUnknown, cause)
    }

    /// The message, and a note if the outcome is unknown.
    public var description: String {
        isOutcomeUnknown ? "\(message); the outcome is unknown" : message
    }
}

extension EventLogError {
    /// For a name that a store or a cluster would refuse, or keeps for itself; nil for a good one.
    package init?(checking name: String, limit: Int = 249) {
        let isPlain = name.utf8.allSatisfy {
            switch Unicode.Scalar($0) {
            case "a"..."z", "A"..."Z", "0"..."9", ".", "_", "-": true
            default: false
            }
        }
        if isPlain, (1...limit).contains(name.utf8.count), name != ".", name != "..",
            !name.hasPrefix("__") || name.hasPrefix("__debezium-")  // Connectors' heartbeats.
        {
            return nil
        }
        self.init(
            .invalidArgument,
            "the name \"\(name.prefix(300))\" must have 1 to \(limit) of the characters "
                + "a-z A-Z 0-9 . _ - and not begin with __")
    }
}
