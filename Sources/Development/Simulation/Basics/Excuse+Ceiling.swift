/// Something that happens in a run, and raises the ceilings of some excuses.
enum Occasion: String, Sendable {
    /// A planned fault, or any of the next five.
    case disruption
    case processStart
    /// Of one machine.
    case powerCut
    /// A process pauses, or its threads or its disk hang.
    case pause
    /// The disk of a single broker becomes full or slow, or its syncs fail.
    case diskFault
    /// New metadata has another leader epoch for some partition.
    case election
    /// New metadata has another partition epoch for some partition.
    case partitionChange
    case reassignment
    /// A process ends, and one of its writes had found no room.
    case exitAfterFullDisk
    /// One log may have lost its end, or a job is restored. Each election counts too, if it may be unclean.
    case loss
    /// A record that such a loss may have taken.
    case exposedRecord
    /// A batch that a power cut has left behind damage, or that only a backup has.
    case strandedBatch
    /// Of simulated time.
    case second

    var isDisruption: Bool {
        [.processStart, .powerCut, .pause, .diskFault, .election].contains(self)
    }
}

extension Excuse {
    /// How often it may apply for each occasion so far. The ceiling is the sum.
    ///
    /// A factor is the number of clients, partitions or audits that one occasion can affect. Where a client repeats
    /// its request, it is multiplied by the attempts that fit into the longest fault.
    var allowance: KeyValuePairs<Occasion, Int> {
        switch self {
        // A run has three audits at most, and a partition has four producers at most.
        case .lostRecord, .lostReadRecord: [.exposedRecord: 3]
        case .gapInRecords: [.loss: 12]
        case .forgottenProducer: [.loss: 4]
        // Late responses can show the old record again.
        case .offsetUsedAgain: [.exposedRecord: 3]
        case .skippedRecord: [.exposedRecord: 1]
        // A transaction is also torn if only its coordinator has lost it. An election exposes no known records.
        case .tornTransaction: [.exposedRecord: 1, .loss: 32]
        case .lostResults: [.loss: 1]
        // The partitions of one group.
        case .lostOffset: [.loss: 12]
        // Readers start over, and repeat their fetches.
        case .skippedOffsets: [.loss: 32]
        case .beyondEnd: [.loss: 256]
        // A group that starts over gets every record again, up to its delivery limit.
        case .lostShareState: [.loss: 1024]
        case .lostDeadLetter: [.loss: 256]
        case .lostBeforeUpload: [.loss: 64]

        // Each call discards one of them at least. A backup can bring it back, and a call can fail.
        case .damagedLog, .revivedBatches: [.strandedBatch: 2, .processStart: 1]
        case .reassignedReplica: [.reassignment: 4, .processStart: 1]
        case .overtakenTruncation: [.election: 4]
        // The partitions of a single broker.
        case .logStartMovesBack: [.exitAfterFullDisk: 16]
        case .unstoredLogStart: [.processStart: 16]
        case .failedDisk: [.processStart: 4]
        // Twelve producers have one batch each under way.
        case .belowMinimumWithCopies, .belowMinimumWithFormerCopies, .belowMinimumWhileChanging:
            [.partitionChange: 24, .processStart: 1]

        // Twenty clients try ten times a second, and a disk is full for 10 s at most.
        case .retriableError, .unservedPartition: [.diskFault: 2048, .processStart: 256]

        // A client asks a deposed node until it learns of the next one, or that node does.
        case .deposedLeaderOutOfRange: [.election: 32]
        case .deposedLeaderRedelivers: [.election: 64]
        case .deposedCoordinatorOffset: [.election: 16]
        // A group has three members, each with one heartbeat under way.
        case .deposedCoordinatorHeartbeat: [.election: 3]
        case .lostHeartbeat: [.disruption: 3]
        case .abandonedCommit: [.disruption: 2]
        case .lostShareSession: [.disruption: 12]
        case .clientError: [.disruption: 16]

        // Each connection to the node times out, and a long pause outlasts two timeouts. The end of the faults counts
        // as the end of a pause, so a request that waits for others then is counted here.
        case .pausedNode: [.pause: 128, .processStart: 8]
        case .waitingForOthers: [.disruption: 16]
        case .slowHandOver: [.disruption: 16]
        // These need no fault. Some consumers wait for more bytes, and members of share groups are unreliable.
        case .lateWakeUp: [.second: 4]
        case .lockInDoubt, .unseenDeliveries: [.second: 8]
        case .wrongClock: [.disruption: 16]
        case .lateElection: [.election: 1]

        // Each is counted once for a restore.
        case .repeatedResult, .lackingResult, .refusedRestore, .repeatedByNewJob: [.loss: 1]
        }
    }

    /// How often an excuse has applied, and how near it has come to its ceiling.
    package struct Use: Sendable, Equatable {
        package private(set) var count: Int
        /// The count and the ceiling at the moment when their ratio was highest.
        package private(set) var peak: Int
        package private(set) var ceiling: Int

        package init(count: Int, peak: Int, ceiling: Int) {
            (self.count, self.peak, self.ceiling) = (count, peak, ceiling)
        }

        /// Adds the counts, and keeps the higher peak.
        package func merging(_ other: Use) -> Use {
            var sum = other.peak * ceiling > peak * other.ceiling ? other : self
            sum.count = count + other.count
            return sum
        }
    }
}
