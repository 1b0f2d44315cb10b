internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Keeps two metadata logs apart that began separately under one cluster id.
///
/// That happens when voters are formatted again after they have lost their disks. Raft takes equal
/// epochs and offsets for equal records, so it would merge such logs.
///
/// A history is named by the timestamp of its first batch. Requests and responses carry it in a tagged
/// field. Once a node knows that its first batch is committed:
/// - It refuses requests of another history and ignores such responses, epochs included.
/// - It halts if a leader of another history counts it as a voter.
/// - It halts if it is the only voter, and a controller of its settings has an older history.
/// - It halts if so many voters have another history that no majority is left.
///
/// Kafka's nodes name no history. Neither does a log that had lost its first batch to retention before
/// Apus read it. For those there are only `isReplaced` and `haltForMissingRecords`.
extension QuorumMachine {
    /// The history of this node's log, if its first batch cannot be replaced any more.
    var committedHistory: Timestamp? {
        log.hasMetadata || highWatermark ?? .zero > .zero ? log.history : nil
    }

    /// What a response says. A leader has every committed record, so its first batch counts at once.
    func history(inResponseWith error: ErrorCode) -> Timestamp? {
        if case .leader = role, error == .noError { return log.history }
        return committedHistory
    }

    private func isOther(_ history: Timestamp?) -> Bool {
        guard let history, let own = committedHistory else { return false }
        return history != own
    }

    /// Refuses a request that comes from another history, and returns whether it did.
    mutating func refuseOtherHistory(
        _ ticket: QuorumTicket, _ request: QuorumRequest, at now: MonotonicTime
    ) -> Bool {
        guard isOther(request.history) || isReplaced(accordingTo: request) else { return false }
        let refusal = QuorumAnswer(
            error: .inconsistentClusterId, epoch: .zero, leader: nil, history: committedHistory)
        emit(.answer(ticket, refusal))
        guard case .beginEpoch(let begin) = request else { return true }
        // If both histories have a leader, the older one goes on.
        if let theirs = begin.history, let own = committedHistory, own < theirs, hasLeader(at: now)
        {
            return true
        }
        halt("controller \(begin.leader.id) leads with other metadata", since: begin.history)
        return true
    }

    /// Whether this node is its own only voter, while a leader counts on the disk that it had before.
    private func isReplaced(accordingTo request: QuorumRequest) -> Bool {
        guard case .beginEpoch(let begin) = request, begin.history == nil, let voter = begin.voter
        else { return false }
        // The old voters of a forced quorum are fenced instead.
        let isFenced = Int64(epoch.rawValue) - Int64(begin.epoch.rawValue) >= ForcedQuorum.epochGap
        return voters.isOnly(settings.replica) && voter.id == settings.replica.id
            && !isAddressed(voter) && !isFenced
    }

    /// Returns whether the response comes from another history, and so must be ignored.
    mutating func noteOtherHistory(in answer: QuorumAnswer, of peer: BrokerID?) -> Bool {
        guard isOther(answer.history) else { return false }
        // A leader finds out as a candidate, if it loses its majority.
        if case .leader = role { return true }
        guard let peer, voters[peer] != nil else { return true }
        strangers.insert(peer)
        if voters.count - strangers.count < voters.majority {
            let names = strangers.sorted().map { "\($0)" }.joined(separator: " and ")
            let subject = strangers.count == 1 ? "voter \(names) has" : "voters \(names) have"
            halt("\(subject) other metadata", since: answer.history)
        }
        return true
    }

    /// Takes in the history that the leader names in response to a Fetch. Returns whether the rest of the
    /// response applies to this log.
    ///
    /// - Precondition: `noteOtherHistory` has let the response pass.
    mutating func followHistory(in answer: QuorumAnswer) -> Bool {
        guard let leaders = answer.history, leaders != log.history else { return true }
        guard log.history != nil else {
            // A log that begins with a snapshot has no first batch to read it from.
            if case .records = answer.result, log.committedFloor > .zero { log.history = leaders }
            return true
        }
        // Nothing here is committed. Its epochs may be the same as the leader's all the same.
        truncate(to: .zero)
        return false
    }

    mutating func haltIfYounger(than history: Timestamp) {
        guard voters.isOnly(settings.replica), let own = committedHistory, history < own else {
            return
        }
        halt("another controller has older metadata", since: history)
    }

    /// The leader lacks records that this node's disk shows to be committed.
    mutating func haltForMissingRecords(leader: BrokerID) {
        halt("controller \(leader) leads without records that this node has committed", since: nil)
    }

    private mutating func halt(_ finding: String, since theirs: Timestamp?) {
        var dates = ""
        if let theirs, let own = committedHistory {
            dates = " (begun at \(UTCTime.text(theirs)); this node's at \(UTCTime.text(own)))"
        }
        isStopped = true
        emit(
            .halt(
                "the cluster has two histories: \(finding)\(dates). Voters have probably been "
                    + "formatted again after losing their disks. This node stops, and keeps its "
                    + "metadata. See \"The cluster has two histories\" in the runbook"))
    }
}

extension QuorumRequest {
    fileprivate var history: Timestamp? {
        switch self {
        case .vote(let request): request.history
        case .beginEpoch(let request): request.history
        case .fetch(let request): request.history
        default: nil
        }
    }
}
