package import ApusMetadata
package import ApusPrimitives
package import ApusRecordFormat
internal import ApusWireProtocol

/// What a leader does of its own accord: begin an epoch, commit, and know when it is over.
extension QuorumMachine {
    mutating func becomeLeader(granted: Set<BrokerID>, at now: MonotonicTime) {
        lostElections = 0
        become(
            .leader(
                .init(
                    epochStart: log.end,
                    quorumDeadline: now.adding(milliseconds: settings.quorumTimeout))))
        append(firstRecords(granted: granted))
    }

    /// The control records that open an epoch. What is committed after them is safe for good.
    private func firstRecords(granted: Set<BrokerID>) -> [ControlRecord] {
        var version = log.voters.kraftVersion
        let entry = voters.voter(for: settings.replica)
        // The set may lie in a snapshot that other nodes never get, the one of a new cluster.
        let isFounding = log.voters.lastChange ?? Offset.none < .zero
        var isNews = version >= 1 && (isFounding || entry != nil && entry != settings.voter)
        if version == 0, voters.count == 1, settings.replica.directoryID != .zero,
            !settings.endpoints.isEmpty, settings.kraftVersions.contains(1)
        {
            // A lone node with an address may get company, which needs voters in the log.
            (version, isNews) = (1, true)
        }
        // A leader that is being taken out must not put itself back.
        let voters = isNews && entry != nil ? voters.with(settings.voter) : voters
        let members = voters.voters.map { LeaderChange.Voter(id: $0.id) }
        // In version 0, which every node can read.
        let change = LeaderChange(
            leader: settings.replica.id, voters: members,
            grantingVoters: members.filter { granted.contains($0.id) })
        return [.leaderChange(change)]
            + (isNews ? [.kraftVersion(version), .voters(voters.voters)] : [])
    }

    /// Appends the quorum's own records as one batch.
    package mutating func append(_ controls: [ControlRecord]) {
        var batch = LogBatch(baseOffset: log.end, epoch: epoch, content: .controls(controls))
        if log.end == .zero {
            batch.timestamp = settings.startTime
            log.history = settings.startTime
        }
        emit(.append(batch))
        log.append(recordCount: Int32(controls.count), epoch: epoch, controls: controls)
    }

    package mutating func append(_ proposal: QuorumProposal) {
        guard case .leader = role, proposal.epoch == epoch, proposal.recordCount > 0 else { return }
        emit(.append(LogBatch(baseOffset: log.end, epoch: epoch, content: .proposal(proposal))))
        log.append(recordCount: proposal.recordCount, epoch: epoch)
    }

    /// Changes what the leader knows, in place. Does nothing in another role.
    ///
    /// - Parameter change: must not use the machine.
    mutating func updateLeader(_ change: (inout QuorumRole.Leader) -> Void) {
        guard case .leader(var leader) = role else { return }
        // With two owners, each change would copy the tables.
        role = .unattached(.init(electionDeadline: leader.quorumDeadline))
        change(&leader)
        role = .leader(leader)
    }
}

// MARK: Committing

extension QuorumMachine {
    /// Moves the high watermark to what a majority has synced.
    package mutating func commit() {
        guard let reached = majorityEnd, reached > highWatermark ?? Offset.none else { return }
        highWatermark = reached
        emit(.committed(reached))
        answerCommittedChange()
        guard case .leader(let leader) = role, !leader.hasCommitted else { return }
        updateLeader { $0.hasCommitted = true }
        emit(.leadershipBegan(epoch))
    }

    /// Where the synced logs of a majority end; nil while no record of this epoch is below.
    private var majorityEnd: Offset? {
        guard case .leader(let leader) = role, voters.count > 0 else { return nil }
        let own = voters.voter(for: settings.replica)
        let ends = voters.voters.map { voter in
            voter == own
                ? log.flushedEnd : leader.replicas[voter.replica]?.end ?? Offset.none
        }
        let reached = ends.sorted(by: >)[voters.majority - 1]
        // An older epoch's record may be on a majority and still be replaced.
        return reached > leader.epochStart ? reached : nil
    }
}

// MARK: Who follows

extension QuorumMachine {
    /// Those that fetch from this leader without a vote, but for who has long been silent. None in
    /// another role.
    package func observers(at now: MonotonicTime) -> [QuorumReplica] {
        guard case .leader(let leader) = role else { return [] }
        return leader.replicas.filter { replica, progress in
            // A voter that was removed because it is gone does not become an observer.
            let timeout = progress.isRemoved ? settings.fetchTimeout : settings.observerTimeout
            return progress.lastFetch >= now.adding(milliseconds: -timeout)
                && !voters.contains(replica)
        }.keys.sorted()
    }
}

// MARK: Keeping the others informed

extension QuorumMachine {
    mutating func lead(at now: MonotonicTime) {
        appendConfirmedRemoval(at: now)
        for voter in votersToInform(at: now) {
            let request = QuorumRequest.BeginEpoch(
                leader: settings.peer, epoch: epoch, voter: voter.replica,
                history: committedHistory)
            send(.beginEpoch(request), to: voter.peer, at: now)
            updateLeader { $0.announcements[voter.id] = now }
        }
        answerHeldFetches(at: now)
        answerLateChange(at: now)
    }

    private func votersToInform(at now: MonotonicTime) -> [QuorumVoter] {
        guard case .leader(let leader) = role else { return [] }
        return otherVoters.filter {
            links.isReady($0.id) && now >= announcementTime(for: $0, leader)
        }
    }

    /// When to tell the voter who leads: at once, and again while it does not fetch.
    private func announcementTime(
        for voter: QuorumVoter, _ leader: QuorumRole.Leader
    ) -> MonotonicTime {
        let heard = [leader.announcements[voter.id], leader.replicas[voter.replica]?.lastFetch]
        guard let last = heard.compactMap(\.self).max() else {
            return MonotonicTime(nanoseconds: Int64.min)
        }
        return last.adding(milliseconds: settings.announcementInterval)
    }

    /// When the leader has something to do without being asked.
    package func deadline(of leader: QuorumRole.Leader) -> MonotonicTime? {
        var times = leader.heldFetches.map(\.deadline)
        if fetchersNeeded > 0 { times.append(leader.quorumDeadline) }
        if let change = leader.change { times.append(change.deadline) }
        times += otherVoters.filter { links.isReady($0.id) }.map {
            announcementTime(for: $0, leader)
        }
        return times.min()
    }
}

// MARK: The end of an epoch

extension QuorumMachine {
    /// So many other voters make a majority, with this node if it votes.
    private var fetchersNeeded: Int { voters.majority - (isVoter ? 1 : 0) }

    /// A leader has to go when a majority is silent, since another one may have been elected; and
    /// when it was taken out of the voters for good.
    func hasLost(_ leader: QuorumRole.Leader, at now: MonotonicTime) -> Bool {
        let committed = highWatermark ?? Offset.none
        if !isVoter, let change = log.voters.lastChange, leader.hasCommitted, change < committed {
            return true
        }
        return fetchersNeeded > 0 && now >= leader.quorumDeadline
    }

    /// A voter has asked this leader for news.
    mutating func noteVoter(_ voter: BrokerID, at now: MonotonicTime) {
        let needed = fetchersNeeded
        let members = voters
        let deadline = now.adding(milliseconds: settings.quorumTimeout)
        updateLeader { leader in
            if case .confirming(let removal, let heard)? = leader.change?.stage {
                leader.change?.stage = .confirming(removal: removal, heard: heard.union([voter]))
            }
            leader.heard.insert(voter)
            if members.voters.count(where: { leader.heard.contains($0.id) }) >= needed {
                leader.heard = []
                leader.quorumDeadline = deadline
            }
        }
    }

    package mutating func resign(at now: MonotonicTime) {
        guard case .leader(let leader) = role else { return }
        let ends = otherVoters.map { ($0.replica, leader.replicas[$0.replica]?.end ?? Offset.none) }
        let successors = ends.sorted { ($1.1, $0.0) < ($0.1, $1.0) }.map(\.0)
        become(
            .resigned(.init(successors: successors, deadline: drawElectionDeadline(at: now))))
    }

    /// Tells each voter that it may look for another leader.
    mutating func endEpoch(_ resigned: QuorumRole.Resigned, at now: MonotonicTime) {
        for voter in otherVoters
        where !resigned.informed.contains(voter.id) && links.isReady(voter.id) {
            let request = QuorumRequest.EndEpoch(
                leader: settings.peer, epoch: epoch, successors: resigned.successors)
            send(.endEpoch(request), to: voter.peer, at: now)
        }
    }

    /// Sends everybody away who waited for this leader.
    mutating func endLeadership(_ leader: QuorumRole.Leader, of epoch: LeaderEpoch) {
        emit(.leadershipEnded(epoch))
        for fetch in leader.heldFetches { answer(fetch.ticket, .notLeaderOrFollower) }
        if let change = leader.change { answer(change.ticket, .notLeaderOrFollower) }
    }
}
