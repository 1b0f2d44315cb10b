import ApusSimulation
import ApusTestSupport
import Synchronization
import Testing

@Suite("The server in the simulator", .needsOptimiser)
struct BrokerSeedTests {
    @Test(
        "what clients are promised is kept, whatever goes wrong",
        arguments: 1...3)
    func legal(seed: UInt64) throws {
        let outcome = try BrokerSeed(seed: seed).run()
        #expect(outcome.batches > 0)
    }

    @Test("a seed does the same again, to the last line of its trace", arguments: [3])
    func repeatable(seed: UInt64) throws {
        #expect(try isRepeatable { try traced(seed) })
    }

    /// The lines of the trace, then the fingerprint.
    private func traced(_ seed: UInt64) throws -> [String] {
        let lines = Mutex<[String]>([])
        let outcome = try BrokerSeed(seed: seed) { line in lines.withLock { $0.append(line) } }
            .run()
        return lines.withLock { $0 } + ["fingerprint \(outcome.fingerprint)"]
    }

    /// What was acknowledged is gone, or is something else.
    private static let changed = ["acknowledged at offset", ", now it is"]

    /// What of a broken server is noticed, one of these, and a seed that is quick to find it. nil
    /// where others find it: `BusySeedTests`, `ClusterSeedTests`, `TransactionSeedTests`, `FencedMemberTests`.
    private static func symptoms(of sabotage: Sabotage) -> (words: [String], seed: UInt64)? {
        switch sabotage {
        case .none, .sharedThreads, .greedyTimers, .copiedGroups, .unfencedCommit, .rankWithoutNote,
            .lonelyAcknowledgement, .uncomparedLogs, .presumedProgress, .formerProgress,
            .endAsWatermark, .cutToWatermark, .unawaitedMember, .earlyEnd, .lostWait,
            .anonymousCopies, .ignoredMinimum, .uncleanElection, .unreplayedJournal,
            .sentAsConfirmed,
            .keptEpoch, .unverifiedTransactions, .lateMarkers, .forgottenTransactions,
            .uncommittedReads, .offsetsOutside, .forgottenRanges, .shortLocks, .releaseAsAcceptance,
            .droppedLetters, .resetShareState,
            .reusedNames, .hastySweep, .evictedEpochs, .nearAborts, .shortRestore, .idleSweep,
            .quietPartition, .lateProposalResponse, .deletionAcrossLeaders, .fetchAtFormerLeader,
            .ignoredSuccessor, .epochOutsideLock, .electedDuringTruncation, .verificationLostInMove,
            .releaseAfterReopening, .unfencedAfterLoss, .hangingTransactionsStay,
            .unsyncedCoordinators, .offsetsUsedAgain, .shownBeforeSync, .handoverWithoutHold,
            .droppedProposal, .lateTopicForShard, .decisionAfterLeadership, .unreadCoordinator,
            .readWithoutBarrier, .retryAppliedTwice, .offsetCopiedEarly, .unheldCommits,
            .ignoredProgress, .holdForSuccessorOnly, .gapAfterPowerCut, .gapBeforeRecord:
            nil
        case .skippedSync: (["is out of range", "was read before"] + changed, 12)
        case .unprovenRecovery: (["CRC", "magic"] + changed, 16)
        case .damagedLog: (["CRC", "has a gap", "is out of range"] + changed, 3)
        case .forgottenProducers: (["is there twice"], 3)
        case .forgottenStart: (["its start goes back"], 1)
        case .greedyDeletion: (["nobody may delete beyond", "are not deleted"], 1)
        case .greedyRetention: (["are to be kept"], 9)
        case .emptyPromise: (["every client gets on", "reaches the end"], 1)
        case .staleShare: (["settles"], 6)
        case .lostWakeUp: (["is not answered within", "an answer to request"], 1)
        case .lostTimer: (["is not answered within", "an answer to request"], 11)
        case .swallowedRequest: (["is not answered within", "an answer to request"], 2)
        case .earlyAcknowledgement: (changed, 2)
        case .highWatermarkAhead: (["high watermark"], 5)
        case .shiftedFetch: (["has a gap", "out of range"], 2)
        case .sleepyLongPoll: (["a long poll sleeps on"], 9)
        case .twoOwners: (["belongs to"], 1)
        case .twoHolders: (["still has it"], 10)
        case .staleOffsets: (["goes back"], 1)
        }
    }

    @Test(
        "a broken server is found out, by what is wrong with it",
        arguments: Sabotage.allCases.filter { symptoms(of: $0) != nil })
    func sabotage(_ sabotage: Sabotage) throws {
        let (words, first) = try #require(Self.symptoms(of: sabotage))
        searchSeeds(for: sabotage, from: first, limit: 400, symptoms: words) {
            try BrokerSeed(seed: $0, sabotage: $1).run()
        }
    }
}
