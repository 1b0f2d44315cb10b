package import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Keeps a voter that may have lost its disk from deciding against a cluster that exists.
///
/// In a static quorum a voter is known by its id alone, and `--initial-controllers` gives a new disk the old
/// directory id. Such a voter cannot tell whether it has voted and acknowledged records before.
///
/// States: the cases of `Stage`, which `quorum-state` keeps.
///
///     undecided -> waived -> done
///     undecided -> needed -> done
///
/// Inputs: the epochs and logs that other voters show, the leader's high watermark, and syncs of the log.
/// Effects, while it `isPending`:
/// - The node asks the other voters for their epochs. It fetches without its id until it has heard from a
///   member of every majority, so that a deposed leader cannot commit with its help.
/// - It votes, also for itself, only as `Stage` says.
package struct CatchUp: Sendable {
    package enum Stage: String, Sendable {
        /// The log is empty, and nothing shows that the cluster exists. The node votes only for an empty log.
        case undecided
        /// The node has helped to elect an empty log, so the cluster is new. It votes as usual, though its
        /// own log is still empty.
        case waived
        /// The cluster exists. The node votes only for a log that is as good as those of all other voters.
        case needed
        /// The log has every committed record that the node has ever acknowledged.
        case done
    }

    typealias LogPosition = (lastEpoch: LeaderEpoch, end: Offset)

    package fileprivate(set) var stage: Stage
    /// The first epoch that each voter has shown to this process. A forgotten vote for it is in no later one.
    fileprivate var firstEpochs: [BrokerID: LeaderEpoch] = [:]
    /// Each voter's log, from its latest request for a vote.
    fileprivate var logs: [BrokerID: LogPosition] = [:]
    /// The node has caught up when its log is synced up to here.
    fileprivate var target: Offset?

    /// - Parameter election: from `quorum-state`; nil if there is none.
    package init(of replica: QuorumReplica, log: QuorumLog, election: ElectionState?) {
        let voters = log.voters.current
        let isEmpty = log.end == .zero
        if let stored = election?.catchUp, stored != .done {
            stage = stored == .undecided && !isEmpty ? .needed : stored
        } else if !voters.contains(replica) || voters.isOnly(replica) {
            stage = .done
        } else if log.voters.kraftVersion >= 1 {
            // Only `--format` writes epoch 0. Without it a lost disk gets a new directory id.
            stage = isEmpty && election?.epoch == .zero ? .undecided : .done
        } else if isEmpty {
            stage = election?.leader == nil ? .undecided : .needed
        } else {
            stage = election == nil ? .needed : .done
        }
    }

    package var isPending: Bool { stage == .undecided || stage == .needed }
}

extension QuorumRequest.Fetch {
    /// A Fetch of epoch 0. Every node rejects it at once, and names its epoch and its leader.
    package static func probe(by replica: QuorumReplica?) -> Self {
        Self(
            replica: replica, epoch: .zero, offset: .zero, lastEpoch: .zero,
            maxWaitMilliseconds: 0, highWatermark: nil)
    }
}

extension PeerLinks.SentRequest {
    /// Other fetches from a particular node go to a leader, and nobody leads epoch 0.
    var isProbe: Bool {
        guard case .fetch(let fetch) = request else { return false }
        return fetch.epoch == .zero && peer != PeerLinks.anyController
    }
}

// MARK: Votes

extension QuorumMachine {
    /// Whether a vote for this log is safe, whatever this node has forgotten.
    ///
    /// - Parameter election: the epoch in which the vote would count.
    func catchUpAllowsVote(for candidate: CatchUp.LogPosition, in election: LeaderEpoch) -> Bool {
        switch catchUp.stage {
        case .waived, .done: return true
        case .undecided: return candidate.end == .zero
        case .needed:
            return candidate.end > .zero
                && otherVoters.allSatisfy { voter in
                    guard let log = catchUp.logs[voter.id],
                        let firstEpoch = catchUp.firstEpochs[voter.id]
                    else { return false }
                    return candidate >= log && election > firstEpoch
                }
        }
    }

    var mayVoteForItself: Bool {
        catchUpAllowsVote(for: (log.lastEpoch, log.end), in: nextEpoch)
    }

    /// Whether a node that has won its pre-votes may begin the election.
    ///
    /// Two empty voters are a majority of three. They begin a cluster only if the third agrees or is silent.
    func mayBecomeCandidate(_ current: QuorumRole.Prospective, at now: MonotonicTime) -> Bool {
        guard catchUp.stage == .undecided else { return mayVoteForItself }
        return otherVoters.allSatisfy { voter in
            current.ballot.granted.contains(voter.id) || links.isSilent(voter.id)
                || now >= current.deadline && !current.ballot.isDecided(by: voter.id)
        }
    }

    /// - Precondition: the request's epoch is adopted.
    mutating func noteCandidate(_ request: QuorumRequest.Vote) {
        let id = request.candidate.id
        guard catchUp.isPending, voters[id] != nil else { return }
        catchUp.logs[id] = (request.lastEpoch, request.logEnd)
        if catchUp.firstEpochs[id] == nil { catchUp.firstEpochs[id] = request.epoch }
        if request.logEnd > .zero { catchUp.stage = .needed }
    }

    /// Call it after each change of the role, so that one write of `quorum-state` has both.
    mutating func adjustCatchUpToRole() {
        switch (catchUp.stage, role) {
        case (.undecided, .leader): catchUp.stage = .waived
        // Its log is the best of all.
        case (.needed, .leader): catchUp.target = log.end
        case (.undecided, _) where knownLeader != nil: catchUp.stage = .needed
        default: break
        }
    }

    /// This node is about to vote for another one. If it is undecided, that one's log is empty.
    mutating func waiveCatchUpIfUndecided() {
        if catchUp.stage == .undecided { catchUp.stage = .waived }
    }
}

// MARK: Fetching

extension QuorumMachine {
    /// Whether this node's fetches may count for commits. Every majority that it was a part of includes
    /// one of the voters that it has heard from, so it knows an epoch that is at least as high as theirs.
    var mayAcknowledge: Bool {
        guard catchUp.isPending else { return true }
        let others = otherVoters
        let needed = min(others.count, voters.count - voters.majority + 1)
        return others.count { catchUp.firstEpochs[$0.id] != nil } >= needed
    }

    /// Asks the voters for their epochs. The leader tells its own in response to the usual Fetch.
    mutating func probeVoters(at now: MonotonicTime) {
        if mayAcknowledge { return }
        for voter in otherVoters
        where catchUp.firstEpochs[voter.id] == nil && links.isReady(voter.id) {
            if case .follower(let current) = role, current.leader.id == voter.id { continue }
            send(.fetch(.probe(by: settings.replica)), to: voter.peer, at: now)
        }
    }

    /// Returns whether the response shows the peer's epoch, and this node needs that.
    ///
    /// - Precondition: the response's epoch is adopted.
    mutating func noteEpoch(in answer: QuorumAnswer, to sent: PeerLinks.SentRequest) -> Bool {
        guard catchUp.isPending,
            [.noError, .fencedLeaderEpoch, .notLeaderOrFollower].contains(answer.error)
        else { return false }
        switch sent.request {
        case .vote, .fetch: break
        default: return false
        }
        if catchUp.firstEpochs[sent.peer] == nil { catchUp.firstEpochs[sent.peer] = answer.epoch }
        return true
    }

    /// Takes the leader's high watermark as the target. A Fetch without this node's id does not do: until the
    /// leader has one with it, it may commit more with what the lost disk had acknowledged.
    mutating func noteTarget(in result: QuorumAnswer.Result, of request: QuorumRequest.Fetch) {
        guard catchUp.stage == .needed, catchUp.target == nil, request.replica != nil,
            case .records(_, let committed?) = result, committed > .zero
        else { return }
        catchUp.target = committed
    }

    mutating func finishCatchUpIfDue() {
        switch catchUp.stage {
        case .waived: if log.flushedEnd > .zero { catchUp.stage = .done }
        case .needed:
            if let target = catchUp.target, log.flushedEnd >= target { catchUp.stage = .done }
        case .undecided, .done: break
        }
    }
}
