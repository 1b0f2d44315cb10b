package import ApusHealing
internal import ApusMetadata
package import ApusPrimitives
internal import ApusRecordFormat
package import ApusWireProtocol

/// What the leader of a partition knows of its replicas, and what follows from it: the high watermark,
/// and who should be in sync.
///
/// A state machine without I/O. Inputs: the leader's own log end moved; a follower fetched; the
/// controller decided; time passed. Outputs: whether the high watermark moved, so that whoever waits for
/// it can be woken; and proposals for the controller, which alone changes the in-sync set.
///
/// Invariants:
/// - The high watermark never goes back, and never passes the log end of a replica in sync.
/// - It does not pass the `ReadLimit`, unless it began above it.
/// - Where notes are needed, it moves only once this leader and all that it waits for have noted the epoch. A follower
///   has done so if its progress reaches the epoch's start (`Partition+Notes.swift`).
/// - It stands still while fewer replicas are in sync than acks=all asks for.
/// - The leader is always in its own in-sync set.
/// - A replica joins only if it has all that this leader's predecessors committed: its log reaches the
///   high watermark *and* the start of this leader epoch. Nobody joins before the leader has recovered.
/// - Every replica that could be elected has stored the start of each acknowledged DeleteRecords.
package struct LeaderRole: Sendable {
    /// What the cluster's metadata says of the partition.
    package struct Assignment: Sendable, Equatable {
        package var replicas: [BrokerID]
        package var inSync: [BrokerID]
        package var partitionEpoch: PartitionEpoch
    }

    /// What a follower says of itself with each fetch.
    package struct Progress: Sendable {
        /// It has everything below.
        package var logEnd: Offset
        package var logStart: Offset
        /// `BrokerEpoch.none` where it does not say.
        package var brokerEpoch: BrokerEpoch
        /// How far a stream has sent it records, which it may never get. `Offset.none` without a stream.
        package var sent = Offset.none
    }

    private struct Follower: Sendable {
        let id: BrokerID
        var progress: Progress
        /// When it last had everything that the leader had.
        var caughtUp: MonotonicTime
        var lastFetch: MonotonicTime
        /// When a fetch last showed that its log had grown, or had everything.
        var lastAdvance: MonotonicTime
        /// Once it has reached this end of the leader's log, it counts as caught up at that time.
        var goal: (time: MonotonicTime, leaderEnd: Offset)
    }

    /// The followers by their ids. They are so few that a search costs less than a hash.
    private struct Followers: Sendable {
        var all: [Follower] = []

        subscript(id: BrokerID) -> Follower? {
            get { all.first { $0.id == id } }
            set {
                switch (all.firstIndex { $0.id == id }, newValue) {
                case (let index?, let new?): all[index] = new
                case (let index?, nil): all.remove(at: index)
                case (nil, let new?): all.append(new)
                case (nil, nil): break
                }
            }
        }
    }

    /// Who should be in sync.
    package struct Proposal: Sendable, Equatable {
        package let leaderEpoch: LeaderEpoch
        package let inSync: [BrokerID]
        /// The life of each that is meant, in the same order; `BrokerEpoch.none` for the leader and for
        /// one that has not said.
        package let brokerEpochs: [BrokerEpoch]
        package let partitionEpoch: PartitionEpoch
        /// Where the gap ends that this leader has reserved, and the ceiling that it asks for.
        package var recovery = RecoveryDetails()
    }

    /// The sync that the leader starts for its readers, if no producer waits for one.
    package enum Sync: Sendable { case idle, running }

    private static let never = MonotonicTime(nanoseconds: .min)
    /// After a handover, the replicas that are welcome have so long to join first.
    private static let headStartMilliseconds: Int64 = 1000
    /// A member that has lagged for so long is not relied on.
    private static let doubtMilliseconds: Int64 = 2000

    package let leader: BrokerID
    package let epoch: LeaderEpoch
    /// Where this leader's first record is, or will be.
    package let epochStart: Offset
    /// Records below it are on every in-sync replica, and may be shown to consumers.
    package private(set) var highWatermark: Offset
    private var logEnd: Offset
    private var assignment: Assignment
    /// As many replicas must be in sync for acks=all.
    private var minimum: Int
    private let maxLag: Int64
    private var followers = Followers()
    /// Sent to the controller, and not answered yet.
    private var pending: Proposal?
    private let started: MonotonicTime
    /// The log's end when the in-sync set became too small for acks=all.
    private var endAtMinimum: Offset
    private var limit: ReadLimit
    package private(set) var sync = Sync.idle
    package private(set) var recovery: LeaderRecovery
    private var ceiling: OffsetCeiling
    /// This leader or an earlier one may have acknowledged the deletion of the records below it.
    private var deletedBelow: Offset

    /// - Parameters:
    ///   - logEnd: the leader's log end at the start of its leader epoch.
    ///   - logStart: its log start offset then; zero if the archive's head holds the start.
    ///   - highWatermark: the last one known from before; what is above it waits for the followers.
    ///   - minimum: replicas that must be in sync for acks=all.
    ///   - maxLag: `replica.lag.time.max.ms`
    ///   - hasTakenOver: it followed another leader until this epoch.
    package init(
        leader: BrokerID, epoch: LeaderEpoch, assignment: Assignment, logEnd: Offset,
        logStart: Offset = .zero, highWatermark: Offset, minimum: Int, maxLag: Int64 = 30_000,
        hasTakenOver: Bool = false, limit: ReadLimit = .unlimited,
        recovery: LeaderRecovery = .unneeded, at now: MonotonicTime
    ) {
        self.limit = limit
        self.limit.advance(logEnd: logEnd)
        self.recovery = recovery
        deletedBelow = logStart
        ceiling = OffsetCeiling(logEnd: max(logEnd, recovery.gapEnd), at: now)
        self.maxLag = maxLag
        self.leader = leader
        self.epoch = epoch
        self.assignment = assignment
        self.logEnd = logEnd
        self.minimum = minimum
        epochStart = logEnd
        self.highWatermark = min(highWatermark, logEnd)
        started = now
        endAtMinimum = hasTakenOver ? logEnd : min(highWatermark, logEnd)
        for replica in assignment.inSync where replica != leader {
            // Nothing is known of it yet; it gets the time to fetch.
            followers[replica] = Follower(
                id: replica,
                progress: Progress(logEnd: .none, logStart: .none, brokerEpoch: .none),
                caughtUp: now, lastFetch: now, lastAdvance: now, goal: (now, .none))
        }
        _ = advance(at: now) { _, _ in false }
    }

    /// What the controller has not answered yet.
    package var openProposal: Proposal? { pending }

    /// Committed members, the leader among them.
    package var inSyncCount: Int {
        assignment.inSync.count + (assignment.inSync.contains(leader) ? 0 : 1)
    }

    /// Whether acks=all may be answered.
    package var hasMinimum: Bool { inSyncCount >= minimum }

    /// Whether records wait for a follower, or for the disk.
    package var hasUncommitted: Bool { highWatermark < logEnd }

    /// Whether readers wait for this leader's disk.
    package var needsSync: Bool { limit.needsSync(logEnd: logEnd) }

    /// nil unless the topic is synced.
    var flushedEnd: Offset? { limit.flushedEnd }

    package var lacksNote: Bool { limit.note == .missing }

    @inline(__always) package var isGapDue: Bool { logEnd < recovery.gapEnd }

    /// The sizes of the gaps that have to precede the next record.
    package var dueGaps: [Int64] { recovery.dueGaps(logEnd: logEnd) }

    @inline(__always) package var mustCheckCeiling: Bool {
        logEnd >= ceiling.nextCheck && pending == nil
    }

    /// The followers that are not known to have everything below `end`, of those that are in sync, are proposed
    /// to be, or are to succeed this leader.
    func followers(lacking end: Offset, successor: BrokerID) -> [BrokerID] {
        assignment.replicas.filter { replica in
            let isMember =
                assignment.inSync.contains(replica) || pending?.inSync.contains(replica) == true
            if replica == leader || isMember && highWatermark >= end { return false }
            return (isMember || replica == successor)
                && followers[replica]?.progress.logEnd ?? .none < end
        }
    }

    /// Whether all is committed, and no replica that could be elected has a longer log.
    var isMatchedByAll: Bool {
        hasMinimum && !hasUncommitted && pending == nil
            && assignment.inSync.allSatisfy {
                $0 == leader || followers[$0]?.progress.logEnd == logEnd
            }
    }

    /// Whether the records below `end` have been acknowledged. With too few replicas in sync, only acks=1 can be.
    func hasAcknowledged(upTo end: Offset) -> Bool {
        (hasMinimum ? highWatermark : limit.end) >= end
    }

    /// How commits stand, for the decision on a handover. The caller adds the replicas.
    package var commits: LedPartitionFacts {
        var facts = LedPartitionFacts()
        facts.minimum = minimum
        facts.areCommitsHeldUp = hasUncommitted || !hasMinimum
        facts.hasGrownBelowMinimum = !hasMinimum && logEnd > endAtMinimum
        return facts
    }

    /// Whether the logs of all replicas that live, or could be elected, begin at the offset or after it. With too few
    /// replicas in sync, any other may be an eligible leader replica.
    package func allBegin(at start: Offset, mayJoin: MayJoin) -> Bool {
        assignment.replicas.allSatisfy { replica in
            let progress = followers[replica]?.progress
            if replica == leader || max(progress?.logStart ?? .zero, .zero) >= start { return true }
            let isMember =
                assignment.inSync.contains(replica) || pending?.inSync.contains(replica) == true
            if isMember || !hasMinimum { return false }
            return progress.map { !mayJoin(replica, $0.brokerEpoch) } ?? true
        }
    }

    /// Followers in sync from which a reader can go on at the offset: the one that has most first, of
    /// equals the one that lagged last.
    package func followers(having offset: Offset) -> [BrokerID] {
        let able = assignment.inSync.compactMap { followers[$0] }.filter {
            $0.progress.logStart <= offset && offset <= $0.progress.logEnd
        }
        return able.sorted {
            ($0.progress.logEnd, $0.caughtUp, $1.id) > ($1.progress.logEnd, $1.caughtUp, $0.id)
        }.map(\.id)
    }

    // MARK: Inputs

    /// Who may join the in-sync set: a broker that is live, in the life that it says.
    package typealias MayJoin = (BrokerID, BrokerEpoch) -> Bool

    /// The leader's own log ends there now. Returns whether the high watermark moved.
    package mutating func appended(
        upTo end: Offset, at now: @autoclosure () -> MonotonicTime, mayJoin: MayJoin
    ) -> Bool {
        limit.advance(logEnd: end)
        if assignment.replicas.count == 1 {
            logEnd = end
            // Nobody else counts: most partitions of a single broker.
            guard hasMinimum, limit.end > highWatermark else { return false }
            highWatermark = limit.end
            return true
        }
        let now = now()
        // Who had everything until now is late from now on, however long ago it had to say so.
        for replica in assignment.inSync where followers[replica]?.progress.logEnd == logEnd {
            followers[replica]?.caughtUp = now
        }
        logEnd = end
        return advance(at: now, mayJoin)
    }

    /// A follower has fetched, and its log is like the leader's up to its end. Returns whether the high
    /// watermark moved.
    package mutating func fetched(
        by replica: BrokerID, _ progress: Progress, at now: MonotonicTime, mayJoin: MayJoin
    ) -> Bool {
        guard replica != leader, assignment.replicas.contains(replica) else { return false }
        let before = followers[replica]
        var caughtUp = before?.caughtUp ?? Self.never
        var goal = (time: now, leaderEnd: logEnd)
        if progress.logEnd >= logEnd {
            caughtUp = max(caughtUp, now)
        } else if let last = before?.goal, progress.logEnd >= last.leaderEnd {
            caughtUp = max(caughtUp, last.time)
        } else if let last = before?.goal, progress.sent != .none,
            progress.sent >= last.leaderEnd || assignment.inSync.contains(replica)
        {
            // A stream has many confirmations in a round trip, so none would reach the goal of the one before.
            goal = last
        }
        var lastAdvance = now
        if let before, progress.logEnd <= before.progress.logEnd, progress.logEnd < logEnd {
            lastAdvance = before.lastAdvance
        }
        followers[replica] = Follower(
            id: replica, progress: progress, caughtUp: caughtUp, lastFetch: now,
            lastAdvance: lastAdvance, goal: goal)
        return advance(at: now, mayJoin)
    }

    /// The controller has decided. Older news changes nothing. Returns whether the high watermark
    /// moved.
    package mutating func use(
        _ new: Assignment, minimum: Int, at now: MonotonicTime, mayJoin: MayJoin
    ) -> Bool {
        if hasMinimum { endAtMinimum = logEnd }
        self.minimum = minimum
        if new.partitionEpoch >= assignment.partitionEpoch {
            // A replica that is removed without lagging has left by itself, or was fenced. The high
            // watermark must not wait for it as for one that is about to join.
            for replica in assignment.inSync
            where !new.inSync.contains(replica) && isCaughtUp(replica, at: now) {
                followers[replica] = nil
            }
            assignment = new
            pending = nil
            followers.all.removeAll { !new.replicas.contains($0.id) }
        }
        return advance(at: now, mayJoin)
    }

    /// Other replicas may count now, or as many must be in sync. Returns whether the high watermark moved.
    package mutating func timePassed(
        minimum: Int? = nil, at now: MonotonicTime, mayJoin: MayJoin
    ) -> Bool {
        if let minimum { self.minimum = minimum }
        return advance(at: now, mayJoin)
    }

    /// More of the log is on disk, or the topic's settings have changed. `timePassed` moves the high watermark.
    package mutating func use(_ later: ReadLimit) { limit.use(later, logEnd: logEnd) }

    /// Returns whether the caller has to start a sync, and to call `syncEnded` afterwards.
    @inline(__always) package mutating func startSyncIfDue() -> Bool {
        guard sync == .idle, needsSync else { return false }
        sync = .running
        return true
    }

    /// DeleteRecords is about to be acknowledged. From now on, a replica needs that start in order to join.
    package mutating func acknowledgeDeletion(before start: Offset) {
        deletedBelow = max(deletedBelow, start)
    }

    package mutating func syncEnded() { sync = .idle }

    package mutating func recoveryFailed() { recovery.fail() }

    /// Returns the proposal that tells the controller.
    package mutating func recovered() -> Proposal {
        recovery.finish()
        return propose(assignment.inSync)
    }

    /// Another change of the partition has come first, and the controller does not know of the recovery.
    package mutating func proposeRecoveredAgain() -> Proposal? {
        recovery.phase == .done && pending == nil ? propose(assignment.inSync) : nil
    }

    /// The high watermark stops waiting for those of these followers that were only about to join.
    package mutating func stopAwaiting(_ silent: Set<BrokerID>) {
        for replica in assignment.replicas
        where silent.contains(replica) && !assignment.inSync.contains(replica) {
            followers[replica]?.caughtUp = Self.never
            // Otherwise its next fetch would bring the wait back, however far behind it is by then.
            followers[replica]?.goal.time = Self.never
        }
    }

    /// The high watermark stops waiting for out-of-sync followers that have made no progress since `time`.
    package mutating func stopAwaiting(stuckSince time: MonotonicTime) {
        stopAwaiting(Set(followers.all.lazy.filter { $0.lastAdvance < time }.map(\.id)))
    }

    /// The controller has refused the proposal for certain.
    package mutating func proposalRefused() { pending = nil }

    // MARK: Outputs

    /// A follower that has everything joins. nil while another proposal is under way.
    ///
    /// - Parameter isWelcome: if not, it joins only if acks=all needs it, and no commit waits for it until then.
    package mutating func proposeJoining(
        _ replica: BrokerID, mayJoin: MayJoin, isWelcome: @autoclosure () -> Bool = true
    ) -> Proposal? {
        guard !assignment.inSync.contains(replica), let follower = followers[replica] else {
            return nil
        }
        guard isWelcome() || needsAnyReplica(at: follower.lastFetch) else {
            followers[replica]?.caughtUp = Self.never
            return nil
        }
        let progress = follower.progress
        guard pending == nil, recovery.openLoss == nil, !lacksNote,
            progress.logEnd >= max(highWatermark, epochStart),
            progress.logStart == .none || progress.logStart >= deletedBelow,
            mayJoin(replica, progress.brokerEpoch)
        else { return nil }
        return propose(assignment.inSync + [replica])
    }

    /// Those go that have not had everything for so long. nil where none has to, or while another
    /// proposal is under way.
    package mutating func proposeLeaving(at now: MonotonicTime) -> Proposal? {
        guard pending == nil else { return nil }
        let staying = assignment.inSync.filter {
            $0 == leader || isCaughtUp($0, at: now)
        }
        return staying.count == assignment.inSync.count ? nil : propose(staying)
    }

    /// Silent followers leave if records wait for them, and if acks=all can do without them. nil otherwise, and while
    /// another proposal is under way.
    package mutating func proposeLeaving(silent: Set<BrokerID>) -> Proposal? {
        let leaving = assignment.inSync.filter {
            $0 != leader && silent.contains($0) && followers[$0]?.progress.logEnd != logEnd
        }
        guard pending == nil, hasUncommitted, !leaving.isEmpty,
            !assignment.inSync.acksAllNeeds(minimum: minimum, leaving.contains)
        else { return nil }
        return propose(assignment.inSync.filter { !leaving.contains($0) })
    }

    /// The log has come near its ceiling. nil otherwise, and while another proposal is under way.
    ///
    /// - Parameter details: of the metadata.
    package mutating func proposeCeiling(above details: RecoveryDetails, at now: MonotonicTime)
        -> Proposal?
    {
        guard mustCheckCeiling, recovery.openLoss == nil, !isGapDue else { return nil }
        let present = OffsetGap.ceiling(named: details.ceiling, gapEnd: recovery.gapEnd)
        return ceiling.check(logEnd: logEnd, present: present, at: now).map {
            propose(assignment.inSync, ceiling: $0)
        }
    }

    /// Whether too few members keep up for acks=all.
    private func needsAnyReplica(at now: MonotonicTime) -> Bool {
        now >= started.adding(milliseconds: Self.headStartMilliseconds)
            && assignment.inSync.acksAllNeeds(minimum: minimum) {
                $0 != leader && !isCaughtUp($0, at: now, within: Self.doubtMilliseconds)
            }
    }

    private mutating func propose(_ inSync: [BrokerID], ceiling: Offset = .zero) -> Proposal {
        var proposal = Proposal(
            leaderEpoch: epoch,
            inSync: inSync,
            brokerEpochs: inSync.map { followers[$0]?.progress.brokerEpoch ?? .none },
            partitionEpoch: assignment.partitionEpoch)
        if recovery.phase == .done { proposal.recovery.gapEnd = recovery.gapEnd }
        proposal.recovery.ceiling = ceiling
        pending = proposal
        return proposal
    }

    // MARK: The high watermark

    private func isCaughtUp(_ replica: BrokerID, at now: MonotonicTime, within lag: Int64? = nil)
        -> Bool
    {
        guard let follower = followers[replica] else { return false }
        return follower.progress.logEnd == logEnd
            || now <= follower.caughtUp.adding(milliseconds: lag ?? maxLag)
    }

    /// Whether the high watermark waits for a follower. It does for one that is about to join, which otherwise never could.
    func awaits(_ replica: BrokerID, at now: @autoclosure () -> MonotonicTime, mayJoin: MayJoin)
        -> Bool
    {
        if assignment.inSync.contains(replica) || pending?.inSync.contains(replica) == true {
            return true
        }
        guard let follower = followers[replica] else { return false }
        return isCaughtUp(replica, at: now()) && mayJoin(replica, follower.progress.brokerEpoch)
    }

    private mutating func advance(at now: MonotonicTime, _ mayJoin: MayJoin) -> Bool {
        guard hasMinimum, !lacksNote else { return false }
        var least = limit.end
        for replica in assignment.replicas
        where replica != leader && awaits(replica, at: now, mayJoin: mayJoin) {
            least = min(least, followers[replica]?.progress.logEnd ?? .none)
        }
        guard least > highWatermark, limit.note == .unneeded || least >= epochStart else {
            return false
        }
        highWatermark = least
        return true
    }
}
