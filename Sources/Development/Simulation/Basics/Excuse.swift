/// A reason for which a checker accepts what it would otherwise report.
///
/// `Judge` counts an excuse when the check would have failed without it. The run fails if the count exceeds the
/// excuse's ceiling (`allowance`), or if the run has taken none of its `risks`. `origin` says whose behaviour it is.
package enum Excuse: String, CaseIterable, Sendable {
    // Power cuts on topics that opt out of syncs, and known losses
    case lostRecord
    case lostReadRecord
    case gapInRecords
    case skippedOffsets
    case offsetUsedAgain
    case skippedRecord
    case beyondEnd
    case forgottenProducer
    case lostOffset
    case damagedLog
    case tornTransaction
    case lostResults
    case lostShareState
    case lostDeadLetter
    case lostBeforeUpload

    // Producers
    case retriableError
    case unservedPartition

    // Leaders and coordinators that were replaced
    case deposedLeaderOutOfRange
    case deposedLeaderRedelivers
    case deposedCoordinatorOffset
    case deposedCoordinatorHeartbeat
    case lostHeartbeat
    case abandonedCommit

    // Replicas
    case belowMinimumWithCopies
    case belowMinimumWithFormerCopies
    case belowMinimumWhileChanging
    case reassignedReplica
    case revivedBatches
    case overtakenTruncation
    case logStartMovesBack
    case unstoredLogStart

    // Time
    case pausedNode
    case waitingForOthers
    case lateWakeUp
    case slowHandOver
    case failedDisk
    case wrongClock
    case lateElection

    // Share groups and the client
    case unseenDeliveries
    case lockInDoubt
    case lostShareSession
    case clientError

    // Stream jobs after a restore
    case repeatedResult
    case repeatedByNewJob
    case lackingResult
    case refusedRestore

    /// What was accepted, and why.
    package var explanation: String {
        switch self {
        case .lostRecord: "an acknowledged record is gone after a loss"
        case .lostReadRecord: "a record that a client has seen is gone after a loss"
        case .skippedOffsets: "a log has a gap after a known loss"
        case .lostBeforeUpload: "an archive lacks a record that was lost before its upload"
        case .gapInRecords: "some of a producer's records are missing after a loss"
        case .offsetUsedAgain:
            "an offset that a power cut took from an unsynced topic is used again"
        case .skippedRecord: "a reader misses the second record of such an offset"
        case .beyondEnd: "a reader is beyond the end of a log that has lost what it read"
        case .forgottenProducer: "a sequence is refused after a loss"
        case .lostOffset: "a committed offset is gone after a power cut, and no topic is synced"
        case .damagedLog: "committed batches are discarded from a log that a power cut damaged"
        case .tornTransaction:
            "a power cut or an unclean election takes some or all of a transaction"
        case .lostResults: "a record from before such a loss has no result, or several"
        case .lostShareState: "a share group forgets what it had finished, and no topic is synced"
        case .lostDeadLetter: "a dead letter is gone after a power cut, or has outlived its reason"
        case .retriableError: "a single broker returns a retriable error during or after a fault"
        case .unservedPartition: "a retriable error for a partition that has not been served yet"
        case .deposedLeaderOutOfRange: "a deposed leader says that an offset is out of range"
        case .deposedLeaderRedelivers: "a deposed leader delivers a finished record again"
        case .deposedCoordinatorOffset: "a replaced coordinator returns an older offset"
        case .deposedCoordinatorHeartbeat: "a replaced coordinator's heartbeat response is ignored"
        case .lostHeartbeat: "an assignment is not checked, because a heartbeat was lost"
        case .abandonedCommit: "a commit without a response takes effect after a later one"
        case .belowMinimumWithCopies:
            "acks=all succeeds below the minimum ISR, and enough replicas have the batch"
        case .belowMinimumWithFormerCopies:
            "the same, counting a replica that had the batch when it lost power"
        case .belowMinimumWhileChanging:
            "the same, although a former member lacks the batch, and the ISR changes within a second"
        case .reassignedReplica: "a replica is deleted after a reassignment"
        case .revivedBatches: "a restored node discards batches that every replica had lost"
        case .overtakenTruncation:
            "an out-of-sync replica truncates batches that were first read two epochs later"
        case .logStartMovesBack:
            "deleted records return, because a full disk refused the checkpoint"
        case .unstoredLogStart: "a crash undoes what retention did since the last checkpoint"
        case .pausedNode: "a paused node does not respond in time"
        case .waitingForOthers: "a request that waits for other clients does not end in time"
        case .lateWakeUp:
            "a long poll wakes late: it wants more bytes, reads slowly, or its broker has gone"
        case .slowHandOver: "a long poll wakes late, because a simulated job ran on a slow disk"
        case .failedDisk: "a broker gives up, or does not start or stop cleanly, after disk trouble"
        case .wrongClock: "retention or the archive's sweep deletes early after a clock has jumped"
        case .lateElection: "writers wait for the bucket, and their leader has just changed"
        case .unseenDeliveries: "a record reaches its delivery limit only with lost fetches"
        case .lockInDoubt: "an acknowledgement is refused, and its lock or leader may have ended"
        case .lostShareSession: "a share session ends with its connection or its broker"
        case .clientError: "a program gets an error that the client's manual allows"
        case .repeatedResult: "a job repeats a result, and has warned of that"
        case .repeatedByNewJob:
            "a job repeats a result, because it has lost both its state and its positions"
        case .lackingResult: "a restored output lacks results, and the job has warned of that"
        case .refusedRestore: "a job refuses a restore whose topics are of different times"
        }
    }
}
