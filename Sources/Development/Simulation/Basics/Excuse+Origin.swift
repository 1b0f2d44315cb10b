/// What a run has to do before a record may be lost or wrong. A run with default settings takes none of these.
enum Risk: CaseIterable, Sendable {
    /// A topic opts out of `acknowledge.after.flush`.
    case unsyncedTopic
    case uncleanElection
    /// The files of all in-sync replicas are removed, or a backup replaces a topic.
    case destroyedCopies
}

extension Excuse {
    /// Whose behaviour an excuse accepts.
    package enum Origin: String, Sendable {
        case kafka = "as in Kafka"
        /// What follows from a `Risk`.
        case acceptedLoss = "accepted loss"
        /// The checker cannot tell whether anything is wrong.
        case checker = "limit of the checker"
        case defect = "DEFECT of Apus"
    }

    package var origin: Origin {
        switch self {
        case .lostRecord, .lostReadRecord, .gapInRecords, .skippedOffsets, .offsetUsedAgain,
            .skippedRecord, .beyondEnd, .forgottenProducer, .lostOffset, .tornTransaction,
            .lostResults, .lostShareState, .lostDeadLetter, .lostBeforeUpload, .revivedBatches,
            .repeatedResult, .lackingResult, .refusedRestore:
            .acceptedLoss
        // Kafka's recovery cuts a log at its first invalid batch, and its log start offsets wait for a checkpoint.
        case .damagedLog, .unstoredLogStart: .kafka
        // Kafka's leaders and coordinators have no leases. They go by their own metadata, and so does their ISR.
        case .deposedLeaderOutOfRange, .deposedLeaderRedelivers, .deposedCoordinatorOffset,
            .deposedCoordinatorHeartbeat, .belowMinimumWithCopies, .belowMinimumWithFormerCopies,
            .overtakenTruncation:
            .kafka
        case .retriableError, .unservedPartition, .abandonedCommit, .reassignedReplica,
            .pausedNode, .lateWakeUp, .failedDisk, .lostShareSession, .clientError, .wrongClock:
            .kafka
        case .lostHeartbeat, .waitingForOthers, .slowHandOver, .unseenDeliveries, .lockInDoubt,
            .lateElection, .belowMinimumWhileChanging:
            .checker
        case .logStartMovesBack, .repeatedByNewJob: .defect
        }
    }

    /// The run must have taken one of these. It is empty if no record is lost or wrong.
    var risks: Set<Risk> {
        switch self {
        case .offsetUsedAgain, .skippedRecord, .lostOffset, .lostShareState, .lostDeadLetter,
            .revivedBatches:
            [.unsyncedTopic]
        case .skippedOffsets: [.uncleanElection, .destroyedCopies]
        case .repeatedResult, .lackingResult, .refusedRestore, .repeatedByNewJob:
            [.destroyedCopies]
        default: origin == .acceptedLoss ? Set(Risk.allCases) : []
        }
    }
}
