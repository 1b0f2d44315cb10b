package import ApusMetadata
package import ApusPrimitives
package import ApusRecordFormat
package import ApusWireProtocol

/// One node of the metadata quorum: Raft as KRaft has it. Performs no I/O.
///
/// Inputs: requests and answers of other nodes, syncs that ended, records from the controller, and
/// time. Outputs: effects, which the driver carries out in their order. The driver steps the
/// machine again at `deadline`, and whenever something happens. All steps come from one owner.
///
/// The node's states are the cases of `QuorumRole`. What a node must not forget is its
/// `ElectionState`. Each change of it is synced before anything leaves that comes after the change:
/// the machine holds those effects back (`QuorumOutbox`).
///
/// Invariants:
/// - The epoch never falls, and a replica gives one vote in an epoch.
/// - The high watermark never falls, and the log is never cut below it.
/// - A leader commits what a majority of the voters has synced, once a record of its own epoch is
///   among it. A record of an older epoch could still be replaced, however many have it.
/// - A voter that may have lost its disk does not decide against the others (`CatchUp`).
/// - Logs that began separately never merge (`committedHistory`).
package struct QuorumMachine: Sendable {
    package let settings: QuorumSettings
    private let random: any RandomSource

    package private(set) var epoch: LeaderEpoch
    /// For whom this node voted in `epoch`.
    package private(set) var vote: QuorumReplica?
    package internal(set) var role: QuorumRole
    package internal(set) var log: QuorumLog
    /// Everything below is committed. Nil until this node hears of it after a start.
    package internal(set) var highWatermark: Offset?

    package internal(set) var catchUp: CatchUp

    var links = PeerLinks()
    /// The newest sync of the log that is under way, and the log's end when it began.
    private var flush: (id: FlushID, end: Offset)?
    private var lastFlushID: UInt64 = 0
    /// A snapshot is taking the place of the log.
    var isInstalling = false
    /// The leader that this node last had an answer from, and when.
    package internal(set) var lastHeard: (leader: BrokerID, time: MonotonicTime)?
    /// Elections lost in a row.
    var lostElections = 0
    /// When this node began to look for its first leader since the start. Nil once it has known one,
    /// or has voted.
    private(set) var searchStart: MonotonicTime?
    /// When to stop at the latest; nil unless the node is stopping.
    private(set) var stopDeadline: MonotonicTime?
    /// Voters whose process was found gone while this node is stopping.
    private var gone: Set<BrokerID> = []
    var isStopped = false
    /// Voters that have responded with another history since this node took up its role.
    var strangers: Set<BrokerID> = []
    /// The newest state that was given to the outbox.
    private var recordedElection: ElectionState
    private var outbox = QuorumOutbox()

    /// - Parameters:
    ///   - log: as it was found at start. It need not be synced.
    ///   - election: from `quorum-state`; nil where there is none.
    package init(
        settings: QuorumSettings, log: QuorumLog, election: ElectionState?,
        random: any RandomSource, at now: MonotonicTime
    ) {
        let state = election ?? .initial
        self.settings = settings
        self.log = log
        self.random = random
        catchUp = CatchUp(of: settings.replica, log: log, election: election)
        recordedElection = state
        epoch = state.epoch
        vote = state.vote
        role = .unattached(.init(electionDeadline: now))
        searchStart = now
        if log.history == nil, log.committedFloor > .zero { self.log.history = state.history }
        restoreRole(from: state, at: now)
    }

    /// A candidate does not go on in its epoch. It may have lost unsynced records that it got its votes for.
    private mutating func restoreRole(from state: ElectionState, at now: MonotonicTime) {
        let deadline = drawSearchDeadline(at: now)
        role = .unattached(.init(electionDeadline: deadline))
        if log.lastEpoch > state.epoch {
            (epoch, vote) = (log.lastEpoch, nil)
        } else if state.leader == settings.replica.id {
            // What it sent in this epoch before the stop is forgotten, so it cannot go on leading.
            role = .resigned(.init(successors: otherVoters.map(\.replica), deadline: deadline))
        } else if let leader = state.leader {
            role = self.role(following: QuorumPeer(id: leader), orStandingAt: deadline, at: now)
        }
    }

    /// Takes in an event, and adds what follows from it to `effects`.
    package mutating func step(
        _ event: QuorumEvent, at now: MonotonicTime, into effects: inout [QuorumEffect]
    ) {
        let (epochBefore, committedBefore) = (epoch, highWatermark ?? Offset.none)
        if case .electionPersisted = event { outbox.electionPersisted() }
        if !isStopped { handle(event, at: now) }
        if !isStopped {
            pursue(at: now)
            recordElection()
        }
        outbox.release(into: &effects)
        precondition(epoch >= epochBefore, "the epoch went back")
        precondition(
            highWatermark ?? Offset.none >= committedBefore, "the high watermark went back")
    }

    private mutating func handle(_ event: QuorumEvent, at now: MonotonicTime) {
        switch event {
        case .timePassed, .electionPersisted: break
        case .request(let ticket, let request): serve(ticket, request, at: now)
        case .answered(let id, let answer): receive(answer, to: id, at: now)
        case .unanswered(let id, let reason):
            if let sent = links.end(id) { giveUp(sent, reason, at: now) }
        case .flushed(let id):
            // A sync that began before the log was cut says nothing of what came afterwards.
            guard let flush, flush.id == id else { return }
            self.flush = nil
            log.flushed(to: flush.end)
            commit()
        case .proposed(let proposal): append(proposal)
        case .snapshotTaken(let snapshot): log.add(snapshot)
        case .logTrimmed(let snapshot): log.trim(to: snapshot)
        case .snapshotInstalled(let snapshot, let controls):
            finishInstallation(of: snapshot, controls)
        case .snapshotRefused: abandonInstallation(at: now)
        case .dynamicVotersAsked: writeVoters(at: now)
        case .resignationAsked: if case .leader = role { resign(at: now) }
        case .historySeen(let history): haltIfYounger(than: history)
        case .stopAsked:
            guard stopDeadline == nil else { return }
            stopDeadline = now
            guard case .leader = role else { return }
            stopDeadline = now.adding(milliseconds: settings.stopTimeout)
            resign(at: now)
        case .voterGone(let id): noteGone(id)
        }
    }

    mutating func noteGone(_ voter: BrokerID) {
        if stopDeadline != nil { gone.insert(voter) }
    }

    /// Does what the role asks for at this time.
    private mutating func pursue(at now: MonotonicTime) {
        for sent in links.expire(at: now) { giveUp(sent, .disconnected, at: now) }
        finishCatchUpIfDue()
        while changeRoleIfDue(at: now) {}
        if mayStop(at: now) {
            isStopped = true
            return emit(.stopped)
        }
        switch role {
        case .prospective, .candidate: askForVotes(at: now)
        case .leader: lead(at: now)
        case .resigned(let resigned): endEpoch(resigned, at: now)
        case .unattached, .follower:
            probeVoters(at: now)
            fetch(at: now)
        }
        flushLog()
    }

    /// A leader that stops waits for the next one, so that followers need not find out by silence.
    private func mayStop(at now: MonotonicTime) -> Bool {
        guard let stopDeadline else { return false }
        if case .follower = role { return true }
        // Without this node too few are left to elect anybody.
        return now >= stopDeadline || voters.count - 1 - gone.count < voters.majority
    }

    /// When to step the machine with `timePassed`, if nothing else happens before.
    package var deadline: MonotonicTime? {
        if isStopped { return nil }
        return [links.deadline, stopDeadline, roleDeadline].compactMap(\.self).min()
    }

    private var roleDeadline: MonotonicTime? {
        switch role {
        case .unattached(let role): canStand ? role.electionDeadline : nil
        case .prospective(let role): role.deadline
        case .candidate(let role): role.retryTime ?? role.deadline
        case .leader(let role): deadline(of: role)
        case .follower(let role): canStand ? role.deadline : nil
        case .resigned(let role): stopDeadline == nil ? role.deadline : nil
        }
    }
}

// MARK: What all roles need

extension QuorumMachine {
    package var voters: VoterSet { log.voters.current }
    package var isVoter: Bool { voters.contains(settings.replica) }
    package var otherVoters: [QuorumVoter] {
        voters.voters.filter { $0.id != settings.replica.id }
    }
    /// Other voters that do not answer, as far as this node has asked them.
    package var silentVoters: [QuorumVoter] { otherVoters.filter { links.isSilent($0.id) } }

    /// Whether this node leads, or has heard from who does within the fetch timeout.
    package func hasLeader(at now: MonotonicTime) -> Bool {
        switch role {
        case .leader: true
        case .follower(let current): current.hasFetched && now < current.deadline
        default: false
        }
    }

    /// Whether this node may stand for election.
    ///
    /// A node that was taken out of the voters may, until it knows that to be committed. It can be
    /// the only one that has the record, and so the only one for whom the others vote.
    var canStand: Bool {
        log.voters.mayStillCount(
            settings.replica, committed: highWatermark ?? log.committedFloor)
            && !isInstalling && stopDeadline == nil && epoch.rawValue < Int32.max
            && !hasMissedRecovery
    }

    /// The epoch of the next election. A peer may have named the last one there is; then this node
    /// stays in it and does not stand again.
    package var nextEpoch: LeaderEpoch {
        LeaderEpoch(epoch.rawValue + (epoch.rawValue < Int32.max ? 1 : 0))
    }

    /// Adds an effect. A change of the election state goes first, whoever made it.
    mutating func emit(_ effect: QuorumEffect) {
        recordElection()
        outbox.append(effect)
    }

    private mutating func recordElection() {
        let state = ElectionState(
            epoch: epoch, leader: role.leader(self: settings.replica.id), vote: vote,
            catchUp: catchUp.stage, history: log.committedFloor > .zero ? log.history : nil)
        guard state != recordedElection else { return }
        recordedElection = state
        outbox.append(state)
    }

    /// Takes up a role, in a new epoch or in the same.
    mutating func become(
        _ next: QuorumRole, in newEpoch: LeaderEpoch? = nil, vote newVote: QuorumReplica? = nil
    ) {
        let (previous, previousEpoch) = (role, epoch)
        let previousLeader = role.leader(self: settings.replica.id)
        if let newEpoch, newEpoch > epoch { (epoch, vote) = (newEpoch, nil) }
        if let newVote {
            precondition(vote == nil || vote == newVote, "a second vote in epoch \(epoch)")
            vote = newVote
            searchStart = nil
        }
        if case .follower(let follower) = next {
            searchStart = nil
            // It refused its vote, perhaps, when it did not lead yet.
            if epoch > previousEpoch || previousLeader == nil {
                links.endRest(of: follower.leader.id)
            }
        }
        role = next
        strangers = []
        adjustCatchUpToRole()
        links.abandonRequests()
        if case .leader(let leader) = previous { endLeadership(leader, of: previousEpoch) }
    }

    package mutating func send(_ request: QuorumRequest, to peer: QuorumPeer, at now: MonotonicTime)
    {
        let deadline = now.adding(milliseconds: settings.requestTimeout)
        let id = links.begin(request, to: peer.id, until: deadline)
        emit(.send(id, to: .peer(peer), request))
    }

    package mutating func answer(
        _ ticket: QuorumTicket, _ error: ErrorCode = .noError, _ result: QuorumAnswer.Result = .done
    ) {
        let answer = QuorumAnswer(
            error: error, epoch: epoch, leader: knownLeader, result: result,
            history: history(inResponseWith: error))
        emit(.answer(ticket, answer))
    }

    /// The leader, with its addresses if they are known.
    package var knownLeader: QuorumPeer? {
        switch role {
        case .unattached(let role): role.leader.map { voters[$0]?.peer ?? QuorumPeer(id: $0) }
        case .prospective(let role): role.leader
        case .candidate: nil
        case .leader, .resigned: settings.peer
        case .follower(let role): role.leader
        }
    }

    /// Between one and two election timeouts from now, so that seldom two nodes stand at once.
    func drawElectionDeadline(at now: MonotonicTime) -> MonotonicTime {
        let timeout = settings.electionTimeout
        return now.adding(milliseconds: timeout + drawMilliseconds(below: timeout))
    }

    /// When a node without a leader asks for pre-votes: before long after its start, and then at
    /// intervals that double until they are ordinary.
    ///
    /// Pre-votes depose nobody. So a new cluster has a leader soon after a majority of it has
    /// started, and a node that stays alone wakes up seldom.
    func drawSearchDeadline(at now: MonotonicTime) -> MonotonicTime {
        guard let searchStart else { return drawElectionDeadline(at: now) }
        let timeout = settings.electionTimeout
        let wait = min(max(now.milliseconds(since: searchStart), timeout / 32, 1), timeout)
        return now.adding(milliseconds: wait + drawMilliseconds(below: wait))
    }

    func drawMilliseconds(below bound: Int64) -> Int64 {
        Int64(random.next() % UInt64(max(1, bound)))
    }

    /// Whether this node may tell others of its log's end only when it is synced.
    var mustFlush: Bool { settings.isController || isVoter }

    private mutating func flushLog() {
        guard mustFlush, flush == nil, !isInstalling, log.flushedEnd < log.end else { return }
        lastFlushID += 1
        let id = FlushID(rawValue: lastFlushID)
        flush = (id, log.end)
        emit(.flush(id))
    }

    /// The log was cut or replaced, so a sync under way does not count.
    mutating func abandonFlush() { flush = nil }
}
