package import ApusMetadata
package import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// How leaders are found: timers, votes, and what messages tell of epochs and leaders.
extension QuorumMachine {
    /// Takes up the role that follows on the present one, if it is time. Returns whether it did.
    mutating func changeRoleIfDue(at now: MonotonicTime) -> Bool {
        // A sole voter has nobody to wait for.
        let isSole = isVoter && voters.count == 1 && canStand
        switch role {
        case .unattached(let current):
            guard canStand, isSole || now >= current.electionDeadline else { return false }
            stand(at: now)
        case .follower(let current):
            guard canStand, now >= current.deadline else { return false }
            stand(at: now)
        case .prospective(let current):
            if current.ballot.isWon(in: voters), mayBecomeCandidate(current, at: now) {
                becomeCandidate(after: current.ballot, at: now)
            } else if current.ballot.isLost(in: voters) || now >= current.deadline {
                // The leader that seemed lost may be alive after all.
                let deadline = drawSearchDeadline(at: now)
                become(role(following: current.leader, orStandingAt: deadline, at: now))
            } else {
                return false
            }
        case .candidate(let current): return endCandidacyIfDue(current, at: now)
        case .leader(let current):
            guard hasLost(current, at: now) else { return false }
            resign(at: now)
        case .resigned(let current):
            guard stopDeadline == nil, isSole || now >= current.deadline else { return false }
            become(
                .unattached(.init(electionDeadline: drawElectionDeadline(at: now))), in: nextEpoch)
        }
        return true
    }

    /// Begins with the question whether an election would be won. So a node that was cut off does
    /// not depose a healthy leader when it returns.
    mutating func stand(at now: MonotonicTime) {
        become(
            .prospective(
                .init(
                    leader: knownLeader, ballot: Ballot(of: settings.replica.id),
                    deadline: drawElectionDeadline(at: now))))
    }

    private mutating func becomeCandidate(after preVotes: Ballot, at now: MonotonicTime) {
        // A former leader that has granted a pre-vote is alive, and its vote is worth waiting for.
        let lostLeader = knownLeader.flatMap { preVotes.granted.contains($0.id) ? nil : $0.id }
        become(
            .candidate(
                .init(
                    ballot: Ballot(of: settings.replica.id),
                    deadline: drawElectionDeadline(at: now), lostLeader: lostLeader)),
            in: nextEpoch, vote: settings.replica)
    }

    private mutating func endCandidacyIfDue(
        _ current: QuorumRole.Candidate, at now: MonotonicTime
    ) -> Bool {
        if current.ballot.isWon(in: voters) {
            becomeLeader(granted: current.ballot.granted, at: now)
            return true
        }
        if now >= current.retryTime ?? current.deadline {
            if current.retryTime == nil { lostElections += 1 }
            stand(at: now)
            return true
        }
        guard current.retryTime == nil, current.isHopeless(in: voters) else { return false }
        lostElections += 1
        let longest = min(settings.maxElectionBackoff, 100 << Int64(min(lostElections, 10)))
        var next = current
        next.retryTime = now.adding(milliseconds: drawMilliseconds(below: longest))
        role = .candidate(next)
        return true
    }
}

// MARK: Votes

extension QuorumMachine {
    /// Sends requests to voters whose vote is still open. A voter that refused a pre-vote is asked
    /// again after a rest: it may have lost the leader meanwhile.
    mutating func askForVotes(at now: MonotonicTime) {
        let isPreVote: Bool
        let ballot: Ballot
        switch role {
        case .prospective(let current): (isPreVote, ballot) = (true, current.ballot)
        case .candidate(let current): (isPreVote, ballot) = (false, current.ballot)
        default: return
        }
        for voter in otherVoters where links.isReady(voter.id) {
            let isOpen =
                isPreVote ? !ballot.granted.contains(voter.id) : !ballot.isDecided(by: voter.id)
            guard isOpen else { continue }
            let request = QuorumRequest.Vote(
                candidate: settings.replica, epoch: epoch, voter: voter.replica,
                lastEpoch: log.lastEpoch, logEnd: log.end, isPreVote: isPreVote,
                history: committedHistory)
            send(.vote(request), to: voter.peer, at: now)
        }
    }

    mutating func countVote(
        of voter: BrokerID, isGranted: Bool, isPreVote: Bool, at now: MonotonicTime
    ) {
        switch role {
        case .prospective(var current) where isPreVote:
            current.ballot.count(voter, isGranted: isGranted)
            role = .prospective(current)
        case .candidate(var current) where !isPreVote:
            current.ballot.count(voter, isGranted: isGranted)
            role = .candidate(current)
        default: return
        }
        if !isGranted { rest(voter, at: now) }
    }

    /// A voter that does not know pre-votes cannot be asked, so the election begins without.
    mutating func skipPreVote(of voter: BrokerID, at now: MonotonicTime) {
        guard case .prospective(let current) = role, canStand else { return }
        // Soon after the start there may be a leader, whom an election would depose.
        let isEarly = searchStart.map { now < $0.adding(milliseconds: settings.electionTimeout) }
        if isEarly == true || !mayVoteForItself {
            return countVote(of: voter, isGranted: false, isPreVote: true, at: now)
        }
        becomeCandidate(after: current.ballot, at: now)
    }

    mutating func answerVote(
        _ ticket: QuorumTicket, _ request: QuorumRequest.Vote, at now: MonotonicTime
    ) {
        let isPossible =
            request.logEnd >= .zero && request.lastEpoch >= .zero
            && (request.lastEpoch < request.epoch
                || request.isPreVote && request.lastEpoch == request.epoch)
        if !isPossible { return answer(ticket, .invalidRequest) }
        if request.epoch < epoch { return answer(ticket, .fencedLeaderEpoch) }
        if request.candidate.id < BrokerID(0) { return answer(ticket, .invalidRequest) }
        let isVoter = voters.voter(for: request.candidate) != nil
        if !isReachable(request.epoch, by: isVoter) { return answer(ticket, .invalidVoterKey) }
        adopt(request.epoch, leader: nil, at: now)
        noteCandidate(request)
        guard isAddressed(request.voter) else { return answer(ticket, .invalidVoterKey) }

        let theirs = (request.lastEpoch, request.logEnd)
        let isUpToDate =
            theirs >= (log.lastEpoch, log.end)
            && catchUpAllowsVote(for: theirs, in: request.isPreVote ? nextEpoch : epoch)
        let isGranted =
            request.isPreVote
            ? isUpToDate && !hasLeader(at: now)
            : mayVote(for: request.candidate, isUpToDate: isUpToDate)
        if isGranted, !request.isPreVote {
            waiveCatchUpIfUndecided()
            let next = QuorumRole.Unattached(
                leader: knownLeader?.id, electionDeadline: drawElectionDeadline(at: now))
            become(.unattached(next), vote: request.candidate)
        }
        if isGranted, request.isPreVote { giveWay(to: request.candidate.id, at: now) }
        answer(ticket, .noError, .vote(isGranted: isGranted))
    }

    /// The followers of a leader that hangs time out together. If they all became candidates, the split vote
    /// would cost another round, so the lowest id goes first.
    ///
    /// This holds for the first round only: a rival that cannot win must not keep this node from standing.
    private mutating func giveWay(to rival: BrokerID, at now: MonotonicTime) {
        guard case .prospective(let current) = role, rival < settings.replica.id, let lastHeard
        else { return }
        let overdue = now.milliseconds(since: lastHeard.time) - settings.fetchTimeout
        guard (0..<settings.electionTimeout).contains(overdue) else { return }
        become(.unattached(.init(leader: current.leader?.id, electionDeadline: current.deadline)))
    }

    /// Whether a node can have come to an epoch by elections that this one has missed. After the last epoch
    /// nobody could be elected any more, so one false request must not lead there.
    ///
    /// One that is no voter here may be a voter already, but not thousands of elections ahead. A voter that
    /// was cut off and does not know pre-votes may have stood once a second for days.
    func isReachable(_ asked: LeaderEpoch, by isVoter: Bool) -> Bool {
        asked.rawValue - epoch.rawValue <= (isVoter ? 1_000_000 : 10_000)
    }

    private func mayVote(for candidate: QuorumReplica, isUpToDate: Bool) -> Bool {
        switch role {
        case .unattached, .prospective:
            // A candidate that asks again may have lost the end of its log in a power cut.
            if let vote { return vote == candidate && isUpToDate }
            return knownLeader == nil && isUpToDate
        default: return false
        }
    }

    /// Whether a request means this replica. Old peers do not say whom they mean.
    func isAddressed(_ voter: QuorumReplica?) -> Bool {
        guard let voter else { return true }
        let own = settings.replica
        return voter.id == own.id
            && (voter.directoryID == .zero || voter.directoryID == own.directoryID)
    }
}

// MARK: Epochs and leaders of others

extension QuorumMachine {
    /// Takes in the epoch of a message and the leader that it names, if it names one.
    ///
    /// An older epoch changes nothing.
    mutating func adopt(_ newEpoch: LeaderEpoch, leader: QuorumPeer?, at now: MonotonicTime) {
        guard newEpoch >= epoch else { return }
        // An election that was waited for is not put off.
        let deadline = role.electionDeadline ?? drawElectionDeadline(at: now)
        let next = role(following: leader, orStandingAt: deadline, at: now)
        if newEpoch > epoch { return become(next, in: newEpoch) }

        guard let leader else { return }
        let known = role.leader(self: settings.replica.id)
        if let known, known != leader.id {
            return emit(
                .reportViolation(
                    "Epoch \(epoch) has two leaders: \(known), and \(leader.id) by a message."))
        }
        switch (role, next) {
        case (.follower(var current), _):
            if !leader.endpoints.isEmpty { current.leader = leader }
            role = .follower(current)
        case (.candidate, _), (.unattached, .follower): become(next)
        // A prospective node that knows the leader is about to find out whether it is alive.
        case (.unattached, _), (.prospective, _): if known == nil { become(next) }
        case (.leader, _), (.resigned, _): break
        }
    }

    /// That of a follower if the leader's address is known. Else that of a node which knows the
    /// leader's name at most, and waits for an election.
    package func role(
        following leader: QuorumPeer?, orStandingAt deadline: MonotonicTime, at now: MonotonicTime
    ) -> QuorumRole {
        guard var leader else { return .unattached(.init(electionDeadline: deadline)) }
        if leader.endpoints.isEmpty { leader.endpoints = voters[leader.id]?.endpoints ?? [] }
        // The cluster may still name the leader that this node was before its disk was replaced.
        if leader.endpoints.isEmpty || leader.id == settings.replica.id {
            return .unattached(.init(leader: leader.id, electionDeadline: deadline))
        }
        return .follower(
            .init(
                leader: leader, deadline: now.adding(milliseconds: settings.fetchTimeout),
                updateTime: now.adding(milliseconds: 3 * settings.fetchTimeout),
                joinTime: now.adding(milliseconds: Int64(settings.fetchMaxWait))))
    }
}
