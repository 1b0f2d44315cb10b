package import ApusPrimitives
internal import ApusWireProtocol

/// Decides what one replica may do, and when its waiters are woken. Performs no I/O: `Partition` steps
/// it under its lock and carries out the effects.
///
/// Invariants:
/// - The leader epoch never decreases, and neither does the high watermark within one.
/// - Only the leader of the current epoch has a `LeaderRole`, and never while its log is being truncated.
/// - A truncation and a move exclude each other, and an election ends neither.
/// - A retired replica stays retired.
/// - A hold ends with its leader epoch, or at its deadline.
package struct ReplicaMachine: Sendable {
    package enum Phase: Sendable, Equatable {
        /// The partition has no leader.
        case idle
        case following
        /// The log's end may still go back, so nothing may be appended or rely on it.
        case truncating
        case leading
        /// The log is being replaced by another one. The replica takes no requests.
        case moving
        /// The topic was deleted, or the replica was reassigned to another broker.
        case retired(isDeleted: Bool)
    }

    package enum Event: Sendable {
        case metadataChanged(Leadership)
        /// `min.insync.replicas`
        case minimumChanged(Int)
        /// The leader epoch has been started in the log. Only while `mustStartEpoch`.
        case epochStarted(
            logEnd: Offset, logStart: Offset = .zero, highWatermark: Offset,
            limit: ReadLimit = .unlimited, recovery: LeaderRecovery = .unneeded)
        /// More of the leader's log is on disk, or `acknowledge.after.flush` has changed.
        case limitChanged(ReadLimit)
        /// The sync that `startSyncIfDue` asked for in this epoch has ended, well or not.
        case syncEnded(LeaderEpoch)
        /// The leader has written what its `LeaderRecovery` asks for, or the disk has not taken it.
        case recovered, recoveryFailed
        case lagCheckDue
        /// These brokers have sent no Fetch for some seconds.
        case followersSilent(Set<BrokerID>)
        /// A replica that is about to join has to make progress at least so often.
        case joinCheckDue(milliseconds: Int64)
        case proposalAccepted(LeaderRole.Proposal, inSync: [BrokerID], PartitionEpoch)
        case proposalRefused(LeaderRole.Proposal)
        /// The controller is about to elect a successor.
        case holdRequested(Intake.Hold)
        /// The deadline of a requested hold has come.
        case holdExpired(MonotonicTime)
        /// Only while following, or for an install while `mustStartEpoch`.
        case truncationStarted
        case truncationEnded
        /// Only while `canMove`.
        case moveStarted
        case moveEnded
        case retired(isDeleted: Bool)
    }

    package struct Effects: OptionSet, Sendable {
        package let rawValue: UInt8
        package init(rawValue: UInt8) { self.rawValue = rawValue }

        /// Store the high watermark in the log, and wake those who wait for it.
        package static var highWatermarkMoved: Self { Self(rawValue: 1) }
        /// Fail what waits for a commit or a verification, and wake every fetch.
        package static var endWaits: Self { Self(rawValue: 2) }
        package static var wakeFollowers: Self { Self(rawValue: 4) }
        /// Have `openProposal` sent to the controller.
        package static var propose: Self { Self(rawValue: 8) }
        /// Tell the controller that it may elect the successor.
        package static var drained: Self { Self(rawValue: 16) }
        /// Append or refuse the writes that were held.
        package static var releaseHeld: Self { Self(rawValue: 32) }
    }

    package let node: BrokerID
    /// `replica.lag.time.max.ms`
    private let maxLag: Int64
    private var minInSyncReplicas: Int
    private var moveCount: Int32 = 0
    /// Another broker led in the epoch before this one.
    private var hasFollowed = false
    package private(set) var phase = Phase.idle
    package private(set) var leadership: Leadership
    /// nil until the leader epoch is first used, because starting it opens the log's files. It is stored
    /// beside the phase so that an append changes it in place.
    ///
    /// It outlasts a move: the controller may have accepted its proposal, and a new role would commit
    /// without the proposed replica.
    package private(set) var role: LeaderRole?
    package private(set) var intake = Intake.open
    /// The last epoch that this replica has led in. nil once its topic is deleted.
    private(set) var ended: EndedEpoch?

    package init(node: BrokerID, _ leadership: Leadership, minInSyncReplicas: Int, maxLag: Int64) {
        self.node = node
        self.leadership = leadership
        self.minInSyncReplicas = minInSyncReplicas
        self.maxLag = maxLag
        phase = electedPhase
    }

    // MARK: Queries

    package var generation: ReplicaGeneration {
        ReplicaGeneration(leaderEpoch: leadership.epoch, moveCount: moveCount)
    }

    /// The broker that the replica leads as or follows, now or once its truncation has ended.
    package var servedLeader: BrokerID {
        switch phase {
        case .following, .truncating, .leading: leadership.leader
        case .idle, .moving, .retired: .none
        }
    }

    package var isLeading: Bool { if case .leading = phase { true } else { false } }
    package var mustStartEpoch: Bool { isLeading && role == nil }
    package var canMove: Bool { phase == .idle || phase == .following || phase == .leading }

    package var isHolding: Bool { if case .open = intake { false } else { true } }

    package var followersDelayingHold: [BrokerID] {
        guard case .draining(let hold) = intake, let end = hold.end else { return [] }
        return role?.followers(lacking: end, successor: hold.successor) ?? []
    }

    /// How many replicas must be in sync for acks=all.
    package var requiredInSync: Int { min(minInSyncReplicas, leadership.inSyncLimit) }

    private var electedPhase: Phase {
        leadership.leader == node ? .leading : leadership.leader == .none ? .idle : .following
    }

    // MARK: Appends and fetches

    /// The leader's log now ends at `end`. Returns whether the high watermark moved.
    package mutating func appended(
        upTo end: Offset, at now: @autoclosure () -> MonotonicTime, mayJoin: LeaderRole.MayJoin
    ) -> Bool {
        precondition(isLeading, "only a leader takes records from producers")
        return role?.appended(upTo: end, at: now(), mayJoin: mayJoin) == true
    }

    /// Returns whether the caller has to start a sync for the leader's readers.
    @inline(__always) package mutating func startSyncIfDue() -> Bool {
        isLeading && role?.startSyncIfDue() == true
    }

    /// Returns whether the caller has to have `openProposal` sent, because the log has come near its ceiling.
    @inline(never) package mutating func proposeCeiling(at now: MonotonicTime) -> Bool {
        let details = leadership.recovery
        return role?.proposeCeiling(above: details, at: now) != nil
    }

    /// A follower has fetched, and its log matches the leader's up to its end.
    ///
    /// - Parameter isWelcome: as `HealingVerdict.welcomes`.
    package mutating func fetched(
        by follower: BrokerID, _ progress: LeaderRole.Progress, at now: MonotonicTime,
        mayJoin: LeaderRole.MayJoin, isWelcome: @autoclosure () -> Bool = true
    ) -> Effects {
        precondition(isLeading, "only a leader counts the progress of followers")
        var effects: Effects = []
        if role?.fetched(by: follower, progress, at: now, mayJoin: mayJoin) == true {
            effects.insert(.highWatermarkMoved)
        }
        if role?.proposeJoining(follower, mayJoin: mayJoin, isWelcome: isWelcome()) != nil {
            effects.insert(.propose)
        }
        if isHolding { advanceHold(&effects) }
        return effects
    }

    package mutating func acknowledgeDeletion(before start: Offset) {
        role?.acknowledgeDeletion(before: start)
    }

    // MARK: Events

    package mutating func step(
        _ event: Event, at now: MonotonicTime, mayJoin: LeaderRole.MayJoin,
        into effects: inout Effects
    ) {
        if case .retired = phase { return }
        let before = (epoch: leadership.epoch, highWatermark: role?.highWatermark)
        switch event {
        case .metadataChanged(let new): apply(new, at: now, mayJoin, &effects)
        case .minimumChanged(let minimum):
            minInSyncReplicas = minimum
            advanceHighWatermark(at: now, mayJoin)
        case .epochStarted(let logEnd, let logStart, let highWatermark, let limit, let recovery):
            precondition(mustStartEpoch, "a leader epoch starts once, on its leader")
            role = LeaderRole(
                leader: node, epoch: leadership.epoch, assignment: leadership.assignment,
                logEnd: logEnd, logStart: logStart, highWatermark: highWatermark,
                minimum: requiredInSync, maxLag: maxLag, hasTakenOver: hasFollowed, limit: limit,
                recovery: recovery, at: now)
        case .limitChanged(let limit):
            // A follower that had to wait for the leader's note joins with its next fetch.
            if role?.lacksNote == true { effects.insert(.wakeFollowers) }
            role?.use(limit)
            advanceHighWatermark(at: now, mayJoin)
        case .syncEnded(let epoch): if epoch == leadership.epoch { role?.syncEnded() }
        case .recoveryFailed: role?.recoveryFailed()
        case .recovered: if role?.recovered() != nil { effects.insert(.propose) }
        case .lagCheckDue:
            guard isLeading else { break }
            if role?.proposeLeaving(at: now) != nil { effects.insert(.propose) }
            advanceHighWatermark(at: now, mayJoin)
        case .followersSilent(let silent):
            guard isLeading else { break }
            if role?.proposeLeaving(silent: silent) != nil { effects.insert(.propose) }
            role?.stopAwaiting(silent)
            advanceHighWatermark(at: now, mayJoin)
        case .joinCheckDue(let milliseconds):
            guard isLeading else { break }
            role?.stopAwaiting(stuckSince: now.adding(milliseconds: -milliseconds))
            advanceHighWatermark(at: now, mayJoin)
        // The metadata may have ended a proposal before its response arrives. That response must not end
        // the next proposal, whose replicas the high watermark has to wait for.
        case .proposalAccepted(let proposal, let inSync, let partitionEpoch):
            var assignment = leadership.assignment
            // A smaller set waits for the metadata, which also says how many replicas acks=all needs.
            guard isOpen(proposal), inSync.count >= assignment.inSync.count else { break }
            (assignment.inSync, assignment.partitionEpoch) = (inSync, partitionEpoch)
            apply(assignment, at: now, mayJoin, &effects)
        case .proposalRefused(let proposal):
            if role?.openProposal == proposal { role?.proposalRefused() }
        case .holdRequested(let hold):
            guard hold.epoch >= leadership.epoch else { break }
            intake.begin(hold)
            // The log stops growing, so a follower can join without the high watermark waiting for it.
            role?.stopAwaiting(Set(leadership.assignment.replicas))
            if isLeading { advanceHighWatermark(at: now, mayJoin) }
        case .holdExpired(let deadline):
            if let hold = intake.hold, hold.deadline <= deadline { endHold(&effects) }
        case .truncationStarted:
            precondition(phase == .following || mustStartEpoch, "a leader truncates its log")
            phase = .truncating
        case .moveStarted:
            precondition(canMove, "a log was replaced during a truncation or another move")
            phase = .moving
            moveCount &+= 1
            effects.insert(.endWaits)
        case .truncationEnded:
            #if APUS_SABOTAGE
            if phase != .truncating, isSabotaged("electedDuringTruncation") { break }
            #endif
            precondition(phase == .truncating, "no truncation was under way")
            phase = electedPhase
        case .moveEnded:
            precondition(phase == .moving, "no move was under way")
            phase = electedPhase
            // It may have moved since the new log took its own from the old one.
            if role != nil { effects.insert(.highWatermarkMoved) }
        case .retired(let isDeleted):
            ended = isDeleted ? nil : role.map(EndedEpoch.init) ?? ended
            (phase, role) = (.retired(isDeleted: isDeleted), nil)
            effects.insert(.endWaits)
            if isHolding { endHold(&effects) }
        }
        if isHolding { advanceHold(&effects) }
        precondition(leadership.epoch >= before.epoch, "the leader epoch went back")
        guard let role else { return }
        precondition(role.epoch == leadership.epoch, "a leader's role outlived its epoch")
        precondition(isLeading || phase == .moving, "a replica has a role without leading")
        precondition(
            role.highWatermark >= before.highWatermark ?? .zero, "the high watermark went back")
        if role.highWatermark != before.highWatermark { effects.insert(.highWatermarkMoved) }
    }

    private mutating func advanceHold(_ effects: inout Effects) {
        if let hold = intake.hold, leadership.epoch > hold.epoch { return endHold(&effects) }
        guard case .draining(let hold) = intake else { return }
        if let end = hold.end {
            guard let role else { return }
            var isDrained = followersDelayingHold.isEmpty && role.hasAcknowledged(upTo: end)
            #if APUS_SABOTAGE
            if isSabotaged("holdForSuccessorOnly") {
                isDrained = !followersDelayingHold.contains(hold.successor)
            }
            #endif
            if !isDrained { return }
        }
        intake = .drained(hold)
        effects.insert(.drained)
    }

    private mutating func endHold(_ effects: inout Effects) {
        intake = .open
        effects.insert(.releaseHeld)
    }

    private func isOpen(_ proposal: LeaderRole.Proposal) -> Bool {
        #if APUS_SABOTAGE
        if isSabotaged("lateProposalResponse") { return role?.epoch == proposal.leaderEpoch }
        #endif
        return role?.openProposal == proposal
    }

    private mutating func apply(
        _ new: Leadership, at now: MonotonicTime, _ mayJoin: LeaderRole.MayJoin,
        _ effects: inout Effects
    ) {
        let old = leadership
        if new.epoch > old.epoch {
            if let role { ended = EndedEpoch(role) }
            (leadership, role) = (new, nil)
            hasFollowed = old.leader != node && old.leader != .none
            if canMove { phase = electedPhase }
            #if APUS_SABOTAGE
            if phase == .truncating, isSabotaged("electedDuringTruncation") { phase = electedPhase }
            #endif
            effects.insert(.endWaits)
            return
        }
        guard new.epoch == old.epoch, new.assignment.partitionEpoch >= old.assignment.partitionEpoch
        else { return }
        (leadership.inSyncLimit, leadership.adding) = (new.inSyncLimit, new.adding)
        leadership.recovery.gapEnd = new.recovery.gapEnd
        leadership.recovery.ceiling = new.recovery.ceiling
        if new.assignment.partitionEpoch > old.assignment.partitionEpoch {
            apply(new.assignment, at: now, mayJoin, &effects)
            let isUntold = new.isUnclean || new.recovery.gapEnd < role?.recovery.gapEnd ?? .zero
            if isUntold, role?.proposeRecoveredAgain() != nil { effects.insert(.propose) }
        } else if new.inSyncLimit != old.inSyncLimit {
            // The AlterPartition response came first, and it does not say that a reassignment has ended.
            advanceHighWatermark(at: now, mayJoin)
        }
    }

    private mutating func apply(
        _ assignment: LeaderRole.Assignment, at now: MonotonicTime, _ mayJoin: LeaderRole.MayJoin,
        _ effects: inout Effects
    ) {
        if assignment.partitionEpoch < leadership.assignment.partitionEpoch { return }
        leadership.assignment = assignment
        let minimum = requiredInSync
        _ = role?.use(assignment, minimum: minimum, at: now, mayJoin: mayJoin)
        // A follower that is no longer in sync rejoins with its next fetch.
        effects.insert(.wakeFollowers)
    }

    private mutating func advanceHighWatermark(at now: MonotonicTime, _ mayJoin: LeaderRole.MayJoin)
    {
        let minimum = requiredInSync
        _ = role?.timePassed(minimum: minimum, at: now, mayJoin: mayJoin)
    }
}
