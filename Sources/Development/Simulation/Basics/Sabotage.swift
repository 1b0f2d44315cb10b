/// A server that is broken on purpose, by something wrong around its code: each is a lie that the
/// checkers have to find out. Tests switch them on.
package enum Sabotage: String, CaseIterable, Sendable {
    case none

    // The disk
    /// An fsync of a segment returns and does nothing, so what is acknowledged after the flush is
    /// not on the disk.
    case skippedSync
    /// Recovery checks no CRC of segments: it reads what was written before the power failed,
    /// whatever of it arrived on the disk.
    case unprovenRecovery
    /// A bit of some log is wrong after each end of the process, clean or not: what was acknowledged
    /// there is cut off by recovery, or given to readers as it is.
    case damagedLog
    /// With a restart the logs forget who produced what, so repeats are appended.
    case forgottenProducers
    /// With a restart the logs forget how far their records were deleted.
    case forgottenStart

    // The loops
    /// One job in so many that is posted to a loop is forgotten.
    case lostWakeUp
    /// One timer in so many never fires.
    case lostTimer

    // Requests and answers
    /// One request in so many gets no answer.
    case swallowedRequest
    /// One produce request in so many is acknowledged before it is appended, at an offset that
    /// another one may get meanwhile.
    case earlyAcknowledgement
    /// Fetches tell a high watermark that is ahead of the log's end.
    case highWatermarkAhead
    /// Fetches give what the log has from another offset on.
    case shiftedFetch
    /// Nothing but its time wakes a fetch that waits.
    case sleepyLongPoll

    /// Deleting records takes some more of them.
    case greedyDeletion
    /// Retention by size keeps less than it has to.
    case greedyRetention

    /// More partitions of a topic are promised, and not made.
    case emptyPromise

    // Groups
    /// Members of a consumer group are given nothing new once a topic has more partitions.
    case staleShare
    /// Several members of a classic group own one partition.
    case twoOwners
    /// A member of a consumer group is given what another one has.
    case twoHolders
    /// Members are told offsets from before the last commit.
    case staleOffsets
    /// A commit of an older generation is taken for one of the member that joined last.
    case unfencedCommit

    // Replicas, see `isOfCluster`
    /// acks=all is answered when the leader has the records.
    case lonelyAcknowledgement
    /// The last epoch of a follower's log is not compared with the leader's.
    case uncomparedLogs
    /// A follower is taken to be in sync before it has everything.
    case presumedProgress
    /// What a replica had in an earlier life counts as what it has.
    case formerProgress
    /// A leader counts the records that it has streamed as confirmed.
    case sentAsConfirmed
    /// The high watermark is the end of the leader's log.
    case endAsWatermark
    /// Who begins to follow a leader cuts its log at the high watermark that it knows.
    case cutToWatermark
    /// A leader waits no longer for a follower that is silent, and does not tell the controller: that
    /// one still takes it to be in sync.
    case unawaitedMember
    /// A new leader tells where its log ends before it knows what the last one committed.
    case earlyEnd
    /// A waiting producer is forgotten when its leader's epoch ends.
    case lostWait
    /// Followers do not know who produced what, so a repeat is appended by the next leader.
    case anonymousCopies
    /// acks=all is answered while fewer replicas are in sync than it asks for.
    case ignoredMinimum
    /// A replica that is out of sync leads where nobody else does.
    case uncleanElection
    /// A start does not replay the journal.
    case unreplayedJournal

    // Transactions, see `isOfTransactions`
    /// All transactions of a producer have one epoch.
    case keptEpoch
    /// Partitions take transactional records without asking whether the transaction is open.
    case unverifiedTransactions
    /// Markers come late, and end the next transaction.
    case lateMarkers
    /// A coordinator of transactions knows nothing of what the one before knew.
    case forgottenTransactions
    /// The last stable offset is the high watermark.
    case uncommittedReads
    /// The offsets of a transaction count at once.
    case offsetsOutside

    // Share groups, see `isOfShares`
    /// A new leader reads the start offset of a share partition, and not its ranges.
    case forgottenRanges
    /// Locks expire early, so that a record has two holders.
    case shortLocks
    /// A released record counts as accepted.
    case releaseAsAcceptance
    /// A rejected record is archived without a dead letter.
    case droppedLetters
    /// A share partition is initialized again while it is in use.
    case resetShareState

    // Tiered storage, one for each invariant, see `isOfArchive`
    /// Another attempt at a version writes its manifest over the earlier one.
    case reusedNames
    /// The keeper takes every catalog to be older than the delay.
    case hastySweep
    /// A leader does not know the epochs of archived records.
    case evictedEpochs
    /// A fetch misses the aborts whose markers lie beyond its records.
    case nearAborts
    /// A restored archive lacks its first record.
    case shortRestore
    /// Sweeps leave manifests behind.
    case idleSweep

    // Power cuts and planned changes, see `isSwitch`. The server asks for them with `isSabotaged`.
    /// A coordinator that may have lost records lets its producers go on.
    case unfencedAfterLoss
    /// Leaders do not abort the transactions that no coordinator knows.
    case hangingTransactionsStay
    /// The coordinators' topics stay unsynced beside a synced topic.
    case unsyncedCoordinators
    /// A leader that lacks committed records leaves no gap.
    case offsetsUsedAgain
    /// A power cut counts as a known loss, so a gap follows it.
    case gapAfterPowerCut
    /// A leader writes its gap at once, so that the log ends in it until the next record.
    case gapBeforeRecord
    /// Elections compare logs by their last records, and ignore the leader epochs that replicas have noted.
    case rankWithoutNote
    /// The high watermark of a synced topic passes what is on the leader's disk.
    case shownBeforeSync
    /// A leader takes writes until the moment of a planned change.
    case handoverWithoutHold
    /// A leader hands over once its successor has the log, though writes still wait for another follower.
    case holdForSuccessorOnly

    // Races that the server once had, see `isRace`. It asks for them with `isSabotaged`.
    /// A follower's session reads twice, and goes quiet on a partition that became led in between.
    case quietPartition
    /// The response to an AlterPartition that the metadata has overtaken ends the next proposal.
    case lateProposalResponse
    /// DeleteRecords succeeds when the leader changes before the replicas have deleted.
    case deletionAcrossLeaders
    /// A waiting fetch of several partitions does not notice that one has another leader.
    case fetchAtFormerLeader
    /// A process goes on after another one has registered with its id.
    case ignoredSuccessor
    /// A follower's read that fails drops the proposal to let it join.
    case droppedProposal
    /// A coordinator learns of a new topic after its requests do.
    case lateTopicForShard
    /// The controller acknowledges a decision whose append has ended its leadership.
    case decisionAfterLeadership
    /// A coordinator whose partition could not be read never tries again.
    case unreadCoordinator
    /// A follower checks its leader epoch in one hold of the lock, and appends in the next.
    case epochOutsideLock
    /// A replica that is elected during a truncation leads before its log has been cut.
    case electedDuringTruncation
    /// A move to another directory forgets the transactions that are being verified. `TransactionSeed` finds it.
    case verificationLostInMove
    /// The end of a share session releases records of the member's next session.
    case releaseAfterReopening

    // Stream jobs, for `JobSeed`
    /// A job trusts its positions, and does not hold its state against them or against the logs.
    case ignoredProgress

    // Replicated state, for `StateSeed`
    /// A read takes what its instance has, without a barrier.
    case readWithoutBarrier
    /// A command that is submitted again is not recognised.
    case retryAppliedTwice

    // A standby, for `StandbySeed`
    /// The keeper is told that all records have arrived, so it copies the groups' offsets early.
    case offsetCopiedEarly
    /// A source reads the ends of its partitions beside commits that are under way.
    case unheldCommits

    // Work, see `isOfWork`
    /// All background jobs share two threads.
    case sharedThreads
    /// A loop does nothing else while a timer is due, be it set a moment ago.
    case greedyTimers
    /// Each request of a group copies a list of all groups.
    case copiedGroups

    /// The server does too much at once: `BusySeed` finds it, not `BrokerSeed`.
    package var isOfWork: Bool {
        switch self {
        case .sharedThreads, .greedyTimers, .copiedGroups: true
        default: false
        }
    }

    /// `ClusterSeed` finds it: a broker alone has no replicas.
    package var isOfCluster: Bool {
        switch self {
        case .lonelyAcknowledgement, .uncomparedLogs, .presumedProgress, .formerProgress,
            .endAsWatermark, .cutToWatermark, .unawaitedMember, .earlyEnd, .lostWait,
            .anonymousCopies, .ignoredMinimum, .uncleanElection, .unreplayedJournal,
            .sentAsConfirmed:
            true
        default: false
        }
    }

    /// It tampers with a follower's single fetches or their responses, which a stream does not have.
    var needsPairedFetches: Bool {
        [.presumedProgress, .formerProgress, .cutToWatermark, .unawaitedMember, .anonymousCopies]
            .contains(self)
    }

    /// It needs an interleaved run.
    package var isRace: Bool {
        switch self {
        case .quietPartition, .lateProposalResponse, .deletionAcrossLeaders, .fetchAtFormerLeader,
            .ignoredSuccessor, .droppedProposal, .lateTopicForShard, .decisionAfterLeadership,
            .unreadCoordinator, .epochOutsideLock, .electedDuringTruncation,
            .verificationLostInMove, .releaseAfterReopening:
            true
        default: false
        }
    }

    /// A wrong path within the server that is not a race.
    package var isSwitch: Bool {
        [
            .unfencedAfterLoss, .hangingTransactionsStay, .unsyncedCoordinators, .offsetsUsedAgain,
            .gapAfterPowerCut, .gapBeforeRecord, .rankWithoutNote,
            .shownBeforeSync, .handoverWithoutHold,
            .holdForSuccessorOnly,
        ]
        .contains(self)
    }

    /// A race that is too rare for seeds. `RaceScenarioTests` has a script for each.
    package var isScripted: Bool {
        [
            .quietPartition, .lateProposalResponse, .decisionAfterLeadership,
            .releaseAfterReopening, .epochOutsideLock,
        ]
        .contains(self)
    }

    /// Whether this build can do it. The wrong paths within the server exist only if `APUS_SABOTAGE` is set.
    package var isCompiledIn: Bool {
        #if APUS_SABOTAGE
        true
        #elseif DEBUG
        !isRace && !isSwitch && self != .copiedGroups
        #else
        !isRace && !isSwitch && self != .copiedGroups && self != .ignoredProgress
        #endif
    }

    /// `TransactionSeed` finds it.
    package var isOfTransactions: Bool {
        switch self {
        case .keptEpoch, .unverifiedTransactions, .lateMarkers, .forgottenTransactions,
            .uncommittedReads, .offsetsOutside:
            true
        default: false
        }
    }

    /// `ShareSeed` finds it.
    package var isOfShares: Bool {
        switch self {
        case .forgottenRanges, .shortLocks, .releaseAsAcceptance, .droppedLetters, .resetShareState:
            true
        default: false
        }
    }

    /// `ArchiveSeed` finds it.
    package var isOfArchive: Bool {
        [.reusedNames, .hastySweep, .evictedEpochs, .nearAborts, .shortRestore, .idleSweep]
            .contains(self)
    }
}
