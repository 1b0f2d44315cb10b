internal import ApusMetadata
package import ApusPrimitives
internal import ApusRecordFormat
package import ApusWireProtocol

/// Requests of other nodes.
extension QuorumMachine {
    package mutating func serve(
        _ ticket: QuorumTicket, _ request: QuorumRequest, at now: MonotonicTime
    ) {
        if refuseOtherHistory(ticket, request, at: now) { return }
        if let sender = request.sender { links.noteLife(of: sender) }
        switch request {
        case .vote(let request): answerVote(ticket, request, at: now)
        case .beginEpoch(let request):
            guard adopt(request.leader, of: request.epoch, ticket, at: now) else { return }
            answer(ticket, isAddressed(request.voter) ? .noError : .invalidVoterKey)
        case .endEpoch(let request):
            guard adopt(request.leader, of: request.epoch, ticket, at: now) else { return }
            planElection(after: request, at: now)
            answer(ticket)
        case .fetch(let request): answerFetch(ticket, request, at: now)
        case .fetchSnapshot(let request): answerFetchSnapshot(ticket, request, at: now)
        case .kraftVersions: answer(ticket, .noError, .kraftVersions(settings.kraftVersions))
        case .addVoter(let request): addVoter(ticket, request, at: now)
        case .removeVoter(let voter): removeVoter(ticket, voter, at: now)
        case .updateVoter(let request): updateVoter(ticket, request, at: now)
        }
    }

    /// Takes in what a leader says of itself. Refuses the request and returns false if that is out
    /// of date, or no node.
    private mutating func adopt(
        _ leader: QuorumPeer, of leaderEpoch: LeaderEpoch, _ ticket: QuorumTicket,
        at now: MonotonicTime
    ) -> Bool {
        if leaderEpoch < epoch {
            answer(ticket, .fencedLeaderEpoch)
            return false
        }
        if leader.id < BrokerID(0) {
            answer(ticket, .invalidRequest)
            return false
        }
        guard isReachable(leaderEpoch, by: voters[leader.id] != nil) else {
            answer(ticket, .invalidVoterKey)
            return false
        }
        adopt(leaderEpoch, leader: leader, at: now)
        return true
    }

    /// The leader has resigned: the best successor stands at once, the others one after another.
    private mutating func planElection(after request: QuorumRequest.EndEpoch, at now: MonotonicTime)
    {
        guard case .follower(var current) = role, current.leader.id == request.leader.id else {
            return
        }
        let longest = settings.maxElectionBackoff
        let count = request.successors.count
        let delay: Int64 =
            switch request.successors.firstIndex(where: { isAddressed($0) }) {
            case 0: 0
            case let place?: min(longest, (longest >> Int64(count - 1)) << Int64(place - 1))
            case nil: count == 0 ? 0 : longest
            }
        current.deadline = now.adding(milliseconds: delay)
        // It says so itself: there is no reason to refuse another one.
        current.hasFetched = false
        role = .follower(current)
    }

    /// Why this node cannot answer as the leader of the epoch; nil if it can.
    package func refusal(of asked: LeaderEpoch) -> ErrorCode? {
        if asked < epoch { return .fencedLeaderEpoch }
        if asked > epoch { return .unknownLeaderEpoch }
        if case .leader = role { return nil }
        return stopDeadline == nil ? .notLeaderOrFollower : .brokerNotAvailable
    }
}

// MARK: The log

extension QuorumMachine {
    private mutating func answerFetch(
        _ ticket: QuorumTicket, _ request: QuorumRequest.Fetch, at now: MonotonicTime
    ) {
        let isPossible =
            request.offset >= .zero && request.lastEpoch >= .zero
            && request.lastEpoch <= request.epoch && request.maxWaitMilliseconds >= 0
            && request.replica?.id != settings.replica.id
        guard isPossible else { return answer(ticket, .invalidRequest) }
        if let error = refusal(of: request.epoch) { return answer(ticket, error) }

        switch log.compare(end: request.offset, lastEpoch: request.lastEpoch) {
        case .needsSnapshot(let snapshot):
            noteContact(request.replica, at: now)
            answer(
                ticket, .noError, .needsSnapshot(snapshot, highWatermark: leadersHighWatermark))
        case .diverges(let end):
            noteContact(request.replica, at: now)
            answer(ticket, .noError, .diverges(end, highWatermark: leadersHighWatermark))
        case .matches:
            let told = noteProgress(request, at: now)
            noteContact(request.replica, at: now)
            commit()
            hold(
                .init(
                    ticket: ticket, replica: request.replica, offset: request.offset,
                    knownHighWatermark: request.highWatermark ?? told,
                    deadline: now.adding(milliseconds: Int64(request.maxWaitMilliseconds))))
        }
    }

    /// That of this leader's epoch: what an earlier leader committed is not told before a record of
    /// this epoch is committed, too.
    private var leadersHighWatermark: Offset? {
        guard case .leader(let leader) = role, leader.hasCommitted else { return nil }
        return highWatermark
    }

    /// A majority has to ask again and again, or this leader resigns.
    private mutating func noteContact(_ replica: QuorumReplica?, at now: MonotonicTime) {
        guard let replica, let voter = voters.voter(for: replica) else { return }
        noteVoter(voter.id, at: now)
    }

    /// Remembers that the replica has everything below the offset. Returns the high watermark that
    /// it was told.
    private mutating func noteProgress(
        _ request: QuorumRequest.Fetch, at now: MonotonicTime
    ) -> Offset {
        let current = leadersHighWatermark ?? Offset.none
        guard let replica = request.replica, replica.id >= BrokerID(0) else { return current }
        let voter = voters.voter(for: replica)
        let key = voter?.replica ?? replica
        let isCaughtUp = request.offset >= log.end
        let limit = settings.observerLimit
        let oldest = now.adding(milliseconds: -settings.observerTimeout)
        var told = Offset.none
        updateLeader { leader in
            if leader.replicas[key] == nil, leader.replicas.count >= limit {
                leader.replicas = leader.replicas.filter { $0.value.lastFetch >= oldest }
                if leader.replicas.count >= limit, voter == nil { return }
            }
            var progress =
                leader.replicas[key]
                ?? .init(end: .none, lastFetch: now, toldHighWatermark: .none)
            if voter != nil, request.offset < progress.end { progress.lastCaughtUp = nil }
            // A static voter may have come back with another disk.
            if leader.reported[replica.id]?.directoryID != replica.directoryID,
                replica.directoryID != .zero
            {
                leader.reported[replica.id] = nil
            }
            progress.end = request.offset
            progress.lastFetch = now
            if isCaughtUp { progress.lastCaughtUp = now }
            told = progress.toldHighWatermark
            progress.isRemoved = false
            leader.replicas[key] = progress
        }
        return told
    }

    /// Keeps a Fetch until there is news. A replica has one request at a time, so an older one of
    /// it was given up.
    private mutating func hold(_ fetch: QuorumRole.HeldFetch) {
        var dropped: [QuorumRole.HeldFetch] = []
        let limit = settings.observerLimit
        updateLeader { leader in
            if let replica = fetch.replica {
                dropped = leader.heldFetches.filter { $0.replica == replica }
                if !dropped.isEmpty { leader.heldFetches.removeAll { $0.replica == replica } }
            }
            leader.heldFetches.append(fetch)
            if leader.heldFetches.count > limit { dropped.append(leader.heldFetches.removeFirst()) }
        }
        for fetch in dropped { answerWithRecords(fetch) }
    }

    /// Answers those for whom there are records or a new high watermark, and those that have waited
    /// long enough.
    mutating func answerHeldFetches(at now: MonotonicTime) {
        let end = log.end
        let committed = leadersHighWatermark ?? Offset.none
        var due: [QuorumRole.HeldFetch] = []
        updateLeader { leader in
            let isDue = { (fetch: QuorumRole.HeldFetch) in
                fetch.offset < end || fetch.knownHighWatermark < committed || fetch.deadline <= now
            }
            due = leader.heldFetches.filter(isDue)
            if !due.isEmpty { leader.heldFetches.removeAll(where: isDue) }
        }
        for fetch in due { answerWithRecords(fetch) }
    }

    private mutating func answerWithRecords(_ fetch: QuorumRole.HeldFetch) {
        let committed = leadersHighWatermark
        let key = fetch.replica.map { voters.voter(for: $0)?.replica ?? $0 }
        if let key, let committed {
            updateLeader { $0.replicas[key]?.toldHighWatermark = committed }
        }
        answer(
            fetch.ticket, .noError, .records(.stored(from: fetch.offset), highWatermark: committed))
    }

    private mutating func answerFetchSnapshot(
        _ ticket: QuorumTicket, _ request: QuorumRequest.FetchSnapshot, at now: MonotonicTime
    ) {
        if request.replica?.id == settings.replica.id { return answer(ticket, .invalidRequest) }
        if let error = refusal(of: request.epoch) { return answer(ticket, error) }
        guard let snapshot = log.snapshots.first(where: { $0.id == request.snapshot }) else {
            return answer(ticket, .snapshotNotFound)
        }
        guard request.position >= 0, request.position < snapshot.size else {
            return answer(ticket, .positionOutOfRange)
        }
        noteContact(request.replica, at: now)
        if let voter = request.replica.flatMap({ voters.voter(for: $0) }) {
            // Whatever it has acknowledged before, it needs a snapshot now.
            updateLeader {
                $0.replicas[voter.replica] = .init(
                    end: .zero, lastFetch: now, toldHighWatermark: .none)
            }
        }
        let piece = SnapshotPiece(
            id: snapshot.id, size: snapshot.size, position: request.position,
            content: .stored(maxBytes: max(1, request.maxBytes)))
        answer(ticket, .noError, .snapshot(piece))
    }
}
