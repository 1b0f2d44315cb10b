internal import ApusNetworking
internal import ApusPrimitives

/// What each sabotage does to a server's disk, loops and network.
extension Sabotage {
    package var disk: DiskDefects {
        switch self {
        case .skippedSync: .segmentSyncIsIgnored
        case .unprovenRecovery: .segmentReadsLieAfterLoss
        case .unreplayedJournal: .journalReadsEmpty
        default: []
        }
    }

    var loops: LoopDefects {
        var defects = LoopDefects()
        switch self {
        case .lostWakeUp: defects.lostJobInterval = 97
        case .lostTimer: defects.lostTimerInterval = 13
        case .greedyTimers: defects.runsAllThatIsDue = true
        default: break
        }
        return defects
    }

    /// Threads for background jobs of all kinds; nil where each lane has its own.
    var sharedThreads: Int? { self == .sharedThreads ? 2 : nil }

    /// What becomes of the requests that come in and of their answers, in one run of a server.
    private func tampering(on node: Int32) -> (any Tampering)? {
        switch self {
        case .swallowedRequest: SwallowedRequests(every: 500)
        case .earlyAcknowledgement: EarlyAcknowledgement(every: 20)
        case .highWatermarkAhead: RaisedWatermark(every: 50)
        case .shiftedFetch: ShiftedFetch(every: 200)
        case .sleepyLongPoll: SleepyPoll()
        case .greedyDeletion: GreedyDeletion()
        case .greedyRetention: OtherSetting("retention.bytes", is: "100")
        case .emptyPromise: EmptyPromise()
        case .staleShare: StaleShare()
        case .twoOwners: SharedShare()
        case .twoHolders: SharedAssignment()
        case .staleOffsets: StaleOffsets()
        case .unfencedCommit: UnfencedCommit()
        case .lonelyAcknowledgement: LonelyAcknowledgement()
        case .uncomparedLogs: UncomparedLogs()
        case .presumedProgress: PresumedProgress(isShared: true)
        case .formerProgress: PresumedProgress(isShared: false)
        case .sentAsConfirmed: SentAsConfirmed()
        case .endAsWatermark: EndAsWatermark(node: node)
        case .cutToWatermark: CutToWatermark()
        case .unawaitedMember: UnawaitedMember()
        case .earlyEnd: EarlyEnd()
        case .lostWait: LostWait()
        case .anonymousCopies: AnonymousCopies()
        case .ignoredMinimum: OtherSetting("min.insync.replicas", is: "1")
        case .uncleanElection: OtherSetting("unclean.leader.election.enable", is: "true")
        case .keptEpoch: KeptEpoch()
        case .lateMarkers: LateMarkers()
        case .forgottenTransactions: ForgottenTransactions()
        case .uncommittedReads: UncommittedReads()
        case .offsetsOutside: OffsetsOutside()
        case .forgottenRanges: ForgottenRanges()
        case .shortLocks: ShortLocks()
        case .releaseAsAcceptance: MistakenAcknowledgement(.release, as: .accept)
        case .droppedLetters: MistakenAcknowledgement(.reject, as: .gap)
        case .resetShareState: ResetShareState()
        case .evictedEpochs: EvictedEpochs()
        case .nearAborts: NearAborts()
        case .offsetCopiedEarly: ClaimedArrival()
        case .unheldCommits: UnheldCommits()
        default: nil
        }
    }

    /// The network of a server as it finds it.
    func wrapped(_ network: SimulatedNetwork, node: Int32 = 1) -> any Network {
        guard let tampering = tampering(on: node) else { return network }
        return TamperingNetwork(network, tampering)
    }

    /// What the end of a process leaves on the disk.
    func change(_ state: inout DiskState, agenda: Agenda) {
        switch self {
        case .damagedLog: damage(&state, agenda)
        case .forgottenProducers: state.forgetProducers()
        case .forgottenStart:
            for path in state.paths {
                let name = path.split(separator: "/").last ?? ""
                if name == "log-start-offset-checkpoint" || name.hasPrefix("apus-log-start-") {
                    state.remove(path)
                }
            }
        default: break
        }
    }

    private func damage(_ state: inout DiskState, _ agenda: Agenda) {
        let logs = state.dataLogs.filter { state.size($0) ?? 0 > 0 }
        if logs.isEmpty { return }
        let path = logs[agenda.choose(below: logs.count)]
        let size = state.size(path) ?? 0
        state.flip(path, bit: 3, at: agenda.choose(below: max(size, 1)))
    }
}
