internal import ApusLogEngine
internal import ApusMetadata
package import ApusPrimitives
package import ApusSettings
internal import ApusWireProtocol
internal import Synchronization

/// This broker's replica of a partition: its `ReplicaMachine`, its log, and those who wait for it.
///
/// Callable from any thread. Each operation checks the machine and acts on the log in one hold of the lock
/// (`perform`), so no election comes between the two. Waiters are woken after the lock is released.
/// Truncations and moves wait for the disk without the lock: the machine's phase keeps others out.
package final class Partition: Sendable {
    struct State: Sendable {
        var machine: ReplicaMachine
        fileprivate(set) var log: Log
        fileprivate(set) var configuration: TopicConfiguration
        /// They wait for the high watermark.
        var consumers = Waiters()
        /// They wait for the log's end.
        var followers = Waiters()
        var lastAppend = Timestamp.none
        var uncommitted: UncommittedBatches?
        var ordinary = OrdinaryRecords()
        var commits = OffsetWaits<CommitWait>()
        /// They wait for this replica's disk.
        var flushes = OffsetWaits<CommitWait>()
        var refused = RefusedBatches()
        var confirmations = Confirmations()
        var verifications = Verifications()
        /// The log is to be replaced by an empty one.
        var awaitsRefill = false
        /// nil unless the topic is tiered.
        var tier: Tier?
        var held = HoldWaits()
        /// When this broker last stopped leading the partition; nil if it has not led since its start.
        var ledUntil: MonotonicTime?
        /// nil for a partition that takes writes.
        var standby: Standby?
    }

    /// A producer that waits until its records are committed.
    struct CommitWait: Sendable {
        /// Called under the lock. nil for a wait that is never abandoned.
        let isWanted: (@Sendable () -> Bool)?
        let complete: @Sendable (Refusal?) -> Void
    }

    /// What an operation leaves for after the lock is released.
    struct Wakeups: Sendable {
        var parked: [Waiters.Parked] = []
        var commits: [(wait: CommitWait, refusal: Refusal?)] = []
        var hasProposal = false
        /// The epoch in which a sync for readers starts.
        var syncEpoch: LeaderEpoch?

        /// Allocates nothing for the first set of waiters.
        @inline(__always) mutating func add(_ waiters: Waiters) {
            if waiters.all.isEmpty { return }
            if parked.isEmpty { parked = waiters.all } else { parked += waiters.all }
        }
    }

    package let id: TopicPartition
    package let topicID: TopicID
    /// nil without metrics.
    package let meter: PartitionMeter?
    package let sent = SentPlaces()
    let context: PartitionContext
    private let state: Guarded<State>
    /// Derived from the machine by `step`, so that routing a request takes no lock.
    private let isElected: Atomic<Bool>

    init(
        id: TopicPartition, topicID: TopicID, log: Log, leadership: Leadership,
        configuration: TopicConfiguration, context: PartitionContext, meter: PartitionMeter? = nil,
        tier: Tier? = nil, standby: StandbyRole? = nil
    ) {
        self.id = id
        self.topicID = topicID
        self.meter = meter
        self.context = context
        let machine = ReplicaMachine(
            node: context.node, leadership, minInSyncReplicas: configuration.minInSyncReplicas,
            maxLag: context.maxLag)
        isElected = Atomic(machine.isLeading)
        log.noteArchive(tier?.id, head: tier?.head)
        if let standby { log.stableLimit = standby.stableLimit }
        state = Guarded(
            State(
                machine: machine, log: log, configuration: configuration, tier: tier,
                standby: standby.map { Standby(role: $0) }),
            rank: .partition)
    }

    deinit { context.tokenMemory.take(-state.withLock { $0.verifications.taken }) }

    // MARK: The lock

    /// Runs one operation under the lock, then delivers its wakeups, even if it throws. For the extensions
    /// of this class only.
    @inline(__always)
    func perform<Value: Sendable, Failure: Error>(
        _ operation: (inout State, inout Wakeups) throws(Failure) -> Value
    ) throws(Failure) -> Value {
        var wakeups = Wakeups()
        defer {
            for waiter in wakeups.parked { waiter.wake() }
            for (wait, refusal) in wakeups.commits { wait.complete(refusal) }
            if wakeups.hasProposal { context.propose(self) }
            if let epoch = wakeups.syncEpoch { syncForReaders(in: epoch) }
        }
        return try state.withLock { (state) throws(Failure) in try operation(&state, &wakeups) }
    }

    /// As `perform`, for an operation that wakes nobody.
    @inline(__always)
    func withState<Value: Sendable, Failure: Error>(
        _ operation: (inout State) throws(Failure) -> Value
    ) throws(Failure) -> Value {
        try state.withLock { (state) throws(Failure) in try operation(&state) }
    }

    func step(_ event: ReplicaMachine.Event) { perform { step(event, &$0, &$1) } }

    func step(_ event: ReplicaMachine.Event, _ state: inout State, _ wakeups: inout Wakeups) {
        var effects: ReplicaMachine.Effects = []
        state.machine.step(
            event, at: context.clock.monotonic(), mayJoin: context.mayJoin, into: &effects)
        isElected.store(state.machine.servedLeader == context.node, ordering: .relaxed)
        carryOut(effects, &state, &wakeups)
    }

    func carryOut(_ effects: ReplicaMachine.Effects, _ state: inout State, _ wakeups: inout Wakeups)
    {
        if effects.contains(.highWatermarkMoved) { storeHighWatermark(&state, &wakeups) }
        if effects.contains(.endWaits) {
            state.verifications.outdateAll()
            state.uncommitted = nil
            wakeups.add(state.consumers)
            wakeups.add(state.followers)
            if state.machine.role == nil, let flushed = state.machine.ended?.flushed {
                wakeups.commits += state.flushes.popAll(upTo: flushed).map { ($0, nil) }
            }
            let waits =
                state.commits.popAll() + state.flushes.popAll() + state.confirmations.removeAll()
            wakeups.commits += waits.map { ($0, notLeading(state.machine.phase)) }
        }
        if effects.contains(.wakeFollowers) { wakeups.add(state.followers) }
        if effects.contains(.propose) { wakeups.hasProposal = true }
        if effects.contains(.drained) { noteDrained(&state, &wakeups) }
        if effects.contains(.releaseHeld) { releaseHeld(&state, &wakeups) }
    }

    /// Gives the log the leader's high watermark, and wakes those who waited for it.
    func storeHighWatermark(_ state: inout State, _ wakeups: inout Wakeups) {
        guard let committed = state.machine.role?.highWatermark else { return }
        state.log.highWatermark = committed
        if let end = state.uncommitted?.end, end <= committed { state.uncommitted = nil }
        wakeups.add(state.consumers)
        while let wait = state.commits.popFirst(upTo: committed) {
            let hasMinimum = state.machine.role?.hasMinimum == true
            wakeups.commits.append((wait, hasMinimum ? nil : Self.tooFewInSync))
        }
    }

    static let tooFewInSync = Refusal(
        .notEnoughReplicasAfterAppend,
        "fewer replicas are in sync than min.insync.replicas asks for")

    /// The error for a request that the replica cannot serve in this phase, or no longer.
    func notLeading(_ phase: ReplicaMachine.Phase) -> Refusal {
        switch phase {
        case .retired(isDeleted: true): Refusal(.unknownTopicOrPartition, "\(id) was deleted")
        case .moving: Refusal(.notLeaderOrFollower, "\(id) is moving to another log directory")
        case .leading: Refusal(.notLeaderOrFollower, "the leader epoch of \(id) is over")
        default: Refusal(.notLeaderOrFollower, "this broker does not lead \(id)")
        }
    }

    // MARK: Metadata

    /// Whether requests for the leader are routed here. Each operation checks again under the lock.
    package var isLeading: Bool { isElected.load(ordering: .relaxed) }

    package var generation: ReplicaGeneration { withState { $0.machine.generation } }

    package var configuration: TopicConfiguration { withState { $0.configuration } }

    package var compacts: Bool { withState { $0.configuration.compacts } }

    package var validationSettings: ValidationSettings {
        withState { ValidationSettings($0.configuration) }
    }

    /// The log, for background work that checks, repairs or copies its files. A move may close it at any time.
    var currentLog: Log { withState { $0.log } }

    /// Other brokers that may have the records, the likeliest first: the leader, the in-sync replicas, the rest.
    var otherReplicas: [BrokerID] {
        let leadership = withState { $0.machine.leadership }
        var found: [BrokerID] = []
        for id in [leadership.leader] + leadership.assignment.inSync
            + leadership.assignment.replicas
        where id != context.node && id != .none && !found.contains(id) {
            found.append(id)
        }
        return found
    }

    /// Applies the topic's settings.
    func configure(_ configuration: TopicConfiguration, log logConfiguration: LogConfiguration) {
        // A log whose settings are written is opened by the next housekeeping.
        let log = currentLog
        if self.configuration == configuration, log.configuration == logConfiguration { return }
        perform { state, wakeups in
            // Under the lock, because a move may replace the log meanwhile.
            state.log.configuration = logConfiguration
            state.configuration = configuration
            step(.minimumChanged(configuration.minInSyncReplicas), &state, &wakeups)
            updateReadLimit(&state, &wakeups)
        }
    }

    /// Applies what the metadata says. A new leader epoch ends everything that waits in the last one.
    func apply(_ new: Leadership) {
        perform { state, wakeups in
            // An unused only replica has no high watermark. All its records are committed, and must stay so.
            if state.machine.leadership.assignment.replicas.count == 1,
                new.assignment.replicas.count > 1, state.log.highWatermark == nil
            {
                state.log.highWatermark = state.log.knownEndOffset ?? .zero
            }
            let wasInSync = state.machine.leadership.assignment.inSync.contains(context.node)
            let wasSole = state.machine.leadership.assignment.replicas.count == 1
            if state.machine.leadership.leader == context.node, new.leader != context.node {
                state.ledUntil = context.clock.monotonic()
            }
            step(.metadataChanged(new), &state, &wakeups)
            // It needs a note now.
            if wasSole, new.assignment.replicas.count > 1 { updateReadLimit(&state, &wakeups) }
            // Consumers that wait here are sent back to the leader.
            if wasInSync, !new.assignment.inSync.contains(context.node) {
                wakeups.add(state.consumers)
            }
        }
    }

    /// Continues with the log that `next` returns, and takes no requests while that runs. Returns false, and does
    /// nothing, if the replica is being truncated or is retired. Blocks.
    func replaceLog(by next: (_ current: Log) -> Log) -> Bool {
        let old = perform { state, wakeups -> Log? in
            guard state.machine.canMove else { return nil }
            step(.moveStarted, &state, &wakeups)
            return state.log
        }
        guard let old else { return false }
        let new = next(old)
        perform { state, wakeups in
            // The topic's settings may have changed since a copy was created.
            if new !== old { new.configuration = old.configuration }
            new.stableLimit = state.standby?.role.stableLimit ?? Offset(.max)
            state.log = new
            new.noteArchive(state.tier?.id, head: state.tier?.head)
            if new !== old { state.awaitsRefill = false }
            step(.moveEnded, &state, &wakeups)
            updateReadLimit(&state, &wakeups)
            #if APUS_SABOTAGE
            if isSabotaged("verificationLostInMove") { state.verifications = Verifications() }
            #endif
        }
        return true
    }

    // MARK: Waiters

    /// - Parameter end: waits for the log's end, as followers do, and not for the high watermark.
    package func park(_ waiter: any PartitionWaiter, at place: Int = 0, forEnd end: Bool = false) {
        withState { state in
            if end {
                state.followers.add(waiter, at: place)
            } else {
                state.consumers.add(waiter, at: place)
            }
        }
    }

    package func unpark(_ waiter: any PartitionWaiter) {
        withState { state in
            state.consumers.remove(waiter)
            state.followers.remove(waiter)
        }
    }

    /// Wakes every fetch: the broker stops, the log start offset has moved, or a check has ended.
    package func wakeAll() { perform { $1.parked = $0.consumers.all + $0.followers.all } }
}

extension Leadership {
    init(_ image: PartitionImage) {
        // Replicas that a reassignment is adding do not count, so adding them never stops writes. They do
        // count while some replica is eligible: Kafka's controller relies on nothing being committed then.
        let limit =
            image.eligibleLeaderReplicas.isEmpty ? image.originalReplicaCount : image.replicas.count
        self.init(
            leader: image.leader, epoch: image.leaderEpoch,
            isUnclean: image.leaderRecoveryState == .recovering, recovery: image.recoveryDetails,
            assignment: LeaderRole.Assignment(
                replicas: image.replicas, inSync: image.isr, partitionEpoch: image.partitionEpoch),
            inSyncLimit: limit, adding: image.addingReplicas)
    }
}
