internal import ApusMetadata
package import ApusPrimitives
package import ApusRecordFormat
internal import ApusWireProtocol

/// Changes of the voters (KIP-853), one at a time: any majority of the old set then shares a voter
/// with any majority of the new one.
extension QuorumMachine {
    /// Why the voters cannot change now. `requestTimedOut` means: try again.
    private func refusalOfChange(to voter: QuorumReplica) -> ErrorCode? {
        guard case .leader(let leader) = role else { return .notLeaderOrFollower }
        if voter.id < BrokerID(0) || voter.directoryID == .zero { return .invalidRequest }
        if leader.change != nil || !leader.hasCommitted { return .requestTimedOut }
        if log.voters.kraftVersion == 0 { return .unsupportedVersion }
        let isCommitted = log.voters.lastChange ?? Offset.none < highWatermark ?? Offset.none
        return isCommitted ? nil : .requestTimedOut
    }

    private func canReach(_ endpoints: [QuorumVoter.Endpoint]) -> Bool {
        endpoints.contains { $0.name == settings.endpoints.first?.name }
    }

    private mutating func append(
        _ voters: VoterSet, raisingVersionTo version: Int16? = nil, at now: MonotonicTime
    ) {
        append((version.map { [.kraftVersion($0)] } ?? []) + [.voters(voters.voters)])
        // Another majority is counted from here on.
        let deadline = now.adding(milliseconds: settings.quorumTimeout)
        updateLeader { leader in
            leader.heard = []
            leader.quorumDeadline = deadline
        }
    }

    private mutating func beginChange(
        _ ticket: QuorumTicket, _ stage: QuorumRole.VoterChange.Stage, at now: MonotonicTime
    ) {
        let deadline = now.adding(milliseconds: settings.requestTimeout)
        updateLeader { $0.change = .init(ticket: ticket, deadline: deadline, stage: stage) }
    }

    /// Answers whoever asked for the change, if it is committed.
    mutating func answerCommittedChange() {
        guard case .leader(let leader) = role, let change = leader.change,
            case .committing(let offset) = change.stage, offset < highWatermark ?? Offset.none
        else { return }
        updateLeader { $0.change = nil }
        answer(change.ticket)
    }

    /// Answers whoever asked for the change, if that took too long. It may be committed yet.
    mutating func answerLateChange(at now: MonotonicTime) {
        guard case .leader(let leader) = role, let change = leader.change, now >= change.deadline
        else { return }
        updateLeader { $0.change = nil }
        // Nothing was appended, and a client should not retry until the silent voters are back.
        if case .confirming = change.stage { return answer(change.ticket, .invalidRequest) }
        answer(change.ticket, .requestTimedOut)
    }
}

// MARK: Adding

extension QuorumMachine {
    mutating func addVoter(
        _ ticket: QuorumTicket, _ request: QuorumRequest.AddVoter, at now: MonotonicTime
    ) {
        if let error = refusalOfChange(to: request.voter) { return answer(ticket, error) }
        guard canReach(request.endpoints) else { return answer(ticket, .invalidRequest) }
        guard voters[request.voter.id] == nil else { return answer(ticket, .duplicateVoter) }
        // Only a controller that joins by itself does not wait. Another may just have taken the last seat.
        guard request.waitsForCommit || voters.count < settings.joinLimit else {
            return answer(ticket, .invalidRequest)
        }
        guard links.isReady(request.voter.id) else { return answer(ticket, .requestTimedOut) }
        beginChange(ticket, .checking(request), at: now)
        let peer = QuorumPeer(id: request.voter.id, endpoints: request.endpoints)
        send(.kraftVersions, to: peer, at: now)
    }

    /// The new node has named the versions that it knows; nil: it did not, and `refusal` says what that
    /// means for it.
    mutating func finishCheck(
        of node: BrokerID?, _ versions: ClosedRange<Int16>?,
        refusal: ErrorCode = .requestTimedOut, at now: MonotonicTime
    ) {
        guard case .leader(let leader) = role, let change = leader.change,
            case .checking(let request) = change.stage, request.voter.id == node
        else { return }
        updateLeader { $0.change = nil }
        guard let versions else { return answer(change.ticket, refusal) }
        guard versions.contains(log.voters.kraftVersion) else {
            return answer(change.ticket, .invalidRequest)
        }
        // A voter without the log would make commits wait for it.
        guard leader.replicas[request.voter]?.lastCaughtUp != nil else {
            return answer(change.ticket, .requestTimedOut)
        }
        let voter = QuorumVoter(
            id: request.voter.id, directoryID: request.voter.directoryID,
            endpoints: request.endpoints, kraftVersions: versions)
        let offset = log.end
        append(voters.with(voter), at: now)
        guard request.waitsForCommit else { return answer(change.ticket) }
        updateLeader {
            $0.change = .init(
                ticket: change.ticket, deadline: change.deadline, stage: .committing(offset))
        }
    }
}

// MARK: Removing and updating

extension QuorumMachine {
    /// A leader may remove itself. It goes on until that is committed, without counting itself.
    ///
    /// The new set rules as soon as it is appended. If most of it were down, the quorum would stop, so
    /// the remaining voters must first show that they are alive.
    mutating func removeVoter(
        _ ticket: QuorumTicket, _ voter: QuorumReplica, at now: MonotonicTime
    ) {
        if let error = refusalOfChange(to: voter) { return answer(ticket, error) }
        guard voters.contains(voter), voters.count > 1 else {
            return answer(ticket, .voterNotFound)
        }
        beginChange(ticket, .confirming(removal: voter.id, heard: [settings.replica.id]), at: now)
        // Whoever gets a response fetches again at once.
        updateLeader { leader in
            for index in leader.heldFetches.indices { leader.heldFetches[index].deadline = now }
        }
    }

    mutating func appendConfirmedRemoval(at now: MonotonicTime) {
        guard case .leader(let leader) = role, let change = leader.change,
            case .confirming(let removal, let heard) = change.stage
        else { return }
        let rest = voters.without(removal)
        guard rest.voters.count(where: { heard.contains($0.id) }) >= rest.majority else { return }
        let offset = log.end
        if let removed = voters[removal]?.replica {
            updateLeader { $0.replicas[removed]?.isRemoved = true }
        }
        append(rest, at: now)
        beginChange(change.ticket, .committing(offset), at: now)
    }

    /// A voter's new addresses, until they are committed. Only the leader knows them.
    package func unrecordedEndpoints(
        of voter: QuorumVoter, at now: MonotonicTime
    ) -> [QuorumVoter.Endpoint]? {
        guard case .leader(let leader) = role, log.voters.kraftVersion >= 1 else { return nil }
        var actual = voter.endpoints
        // The voter repeats its request for as long as the log is wrong.
        if let reported = leader.addresses[voter.id],
            now < reported.time.adding(milliseconds: settings.fetchTimeout)
        {
            actual = reported.endpoints
        }
        let committed = log.voters.state(below: highWatermark ?? log.committedFloor).voters
        return committed[voter.id]?.endpoints == actual ? nil : actual
    }

    mutating func updateVoter(
        _ ticket: QuorumTicket, _ request: QuorumRequest.UpdateVoter, at now: MonotonicTime
    ) {
        if let error = refusal(of: request.epoch) { return answer(ticket, error) }
        let voter = request.voter
        if log.voters.kraftVersion == 0 { return noteVersions(of: voter, ticket) }
        if voters.contains(voter.replica) {
            updateLeader { $0.addresses[voter.id] = (voter.endpoints, now) }
        }
        if let error = refusalOfChange(to: voter.replica) { return answer(ticket, error) }
        guard canReach(voter.endpoints), voter.kraftVersions.contains(log.voters.kraftVersion)
        else {
            return answer(ticket, .invalidRequest)
        }
        guard let entry = voters.voter(for: voter.replica) else {
            return answer(ticket, .voterNotFound)
        }
        if entry != voter { append(voters.with(voter), at: now) }
        answer(ticket)
    }
}

// MARK: Joining

extension QuorumMachine {
    /// Whether this node is a controller that lacks a vote which it gets without an operator.
    package var awaitsVote: Bool {
        if catchUp.isPending { return true }
        // A log that names no voters yet may not have come to `kraft.version` either.
        guard settings.joinsByItself, settings.isController,
            log.voters.kraftVersion >= 1 || voters.count == 0
        else { return false }
        guard isVoter else {
            return voters[settings.replica.id] != nil || voters.count < settings.joinLimit
        }
        let committed = log.voters.state(below: highWatermark ?? log.committedFloor).voters
        return !committed.contains(settings.replica)
    }

    /// What a controller without a vote asks of the leader to get one: first that the entry goes which it
    /// had before its disk was replaced, then to be added.
    func requestForVote(
        _ current: QuorumRole.Follower, at now: MonotonicTime
    ) -> QuorumRequest? {
        guard settings.joinsByItself, settings.isController, !isVoter, current.hasFetched,
            current.download == nil, log.voters.kraftVersion >= 1, now >= current.joinTime
        else { return nil }
        if let former = voters[settings.replica.id] { return .removeVoter(former.replica) }
        guard voters.count < settings.joinLimit else { return nil }
        // The new voter's next Fetch may be needed to commit that, and comes only after the answer.
        return .addVoter(
            .init(
                voter: settings.replica, endpoints: settings.endpoints, waitsForCommit: false))
    }
}

// MARK: From voters by configuration to voters in the log

extension QuorumMachine {
    /// The leader needs the directory and the addresses of every voter for the record that names them.
    private mutating func noteVersions(of voter: QuorumVoter, _ ticket: QuorumTicket) {
        guard voters.contains(voter.replica) else { return answer(ticket, .voterNotFound) }
        guard canReach(voter.endpoints), voter.directoryID != .zero else {
            return answer(ticket, .invalidRequest)
        }
        updateLeader { $0.reported[voter.id] = voter }
        answer(ticket)
    }

    /// Voters of whom this leader does not know that they can work with `kraft.version` 1. Each says so
    /// some seconds after a leader's election.
    package var unreadyVoters: [BrokerID] {
        guard case .leader(let leader) = role else { return voters.voters.map(\.id) }
        return otherVoters.map(\.id).filter { id in
            leader.reported[id]?.kraftVersions.contains(1) != true
        }
    }

    /// Writes `kraft.version` 1 and the voters in one batch, so no log has one without the other.
    mutating func writeVoters(at now: MonotonicTime) {
        guard case .leader(let leader) = role, leader.hasCommitted, log.voters.kraftVersion == 0,
            unreadyVoters.isEmpty, settings.replica.directoryID != .zero
        else { return }
        let known = voters.voters.map { leader.reported[$0.id] ?? settings.voter }
        append(VoterSet(known), raisingVersionTo: 1, at: now)
    }
}
