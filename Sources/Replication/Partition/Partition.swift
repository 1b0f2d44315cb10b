package import ApusMetadata
package import ApusPrimitives
package import ApusSettings
package import ApusWireProtocol
package import LogCore
package import Synchronization

/// Which records a consumer wants (`isolation.level`).
package enum Isolation: Sendable {
    case uncommitted, committed

    /// As requests give it: 1 stands for committed records only.
    package init(level: Int8) { self = level == 1 ? .committed : .uncommitted }
}

/// What is read of a partition at once.
package struct PartitionSlice {
    package let slice: LogSlice
    package let highWatermark: Offset
    /// nil where uncommitted records were asked for too.
    package var aborted: [AbortedTransaction]?
    /// The replica that is to be asked instead (KIP-392). The slice is empty then.
    package var preferred: BrokerID?
    /// For a follower: it is in sync, has all records, and all are committed.
    package var isSettled = false
    /// For a follower whose log is another one: where this one's part of its last epoch ends. The slice
    /// is empty then.
    package var diverging: EpochEnd?

    package init(
        slice: LogSlice, highWatermark: Offset, aborted: [AbortedTransaction]? = nil,
        preferred: BrokerID? = nil, isSettled: Bool = false, diverging: EpochEnd? = nil
    ) {
        self.slice = slice
        self.highWatermark = highWatermark
        self.aborted = aborted
        self.preferred = preferred
        self.isSettled = isSettled
        self.diverging = diverging
    }
}

/// Somebody who is told when there is news of a partition, or it goes away.
package protocol PartitionWaiter: AnyObject, Sendable {
    /// From any thread, outside the partition's lock.
    ///
    /// - Parameter place: what the waiter called the partition when it was parked.
    func wake(at place: Int)
}

/// What the partitions of a broker share.
package final class PartitionContext: Sendable {
    package let node: BrokerID
    /// Of this process' registration. That in the metadata may be a successor's.
    package let epoch: BrokerEpoch
    package let clock: any Clock
    /// `replica.lag.time.max.ms`
    let maxLag: Int64
    /// What is known of a broker; nil where it is not registered.
    package let life: @Sendable (BrokerID) -> BrokerLife?
    /// Asks the controller for another in-sync set. It answers by `proposalAnswered`.
    let propose: @Sendable (LeaderRole.Proposal, Partition) -> Void
    /// Tells the controller where replicas lie, if it does not know.
    let place: @Sendable (ReplicaPlaces) -> Void
    /// Tells the operator of lost records.
    package let warn: @Sendable (String) -> Void
    /// Of records to followers.
    package let sending = ReplicationThrottle()
    /// Of records from leaders.
    let receiving = ReplicationThrottle()
    /// For their `Verifications`.
    let tokenMemory = MemoryAllowance(limit: 4 << 20)

    package init(
        node: BrokerID, epoch: BrokerEpoch, clock: any Clock, maxLag: Int64,
        life: @escaping @Sendable (BrokerID) -> BrokerLife?,
        propose: @escaping @Sendable (LeaderRole.Proposal, Partition) -> Void,
        place: @escaping @Sendable (ReplicaPlaces) -> Void = { _ in },
        warn: @escaping @Sendable (String) -> Void = { _ in }
    ) {
        self.node = node
        self.epoch = epoch
        self.clock = clock
        self.maxLag = maxLag
        self.life = life
        self.propose = propose
        self.place = place
        self.warn = warn
    }

    /// Whether a broker may be in sync, in the life that it says.
    func mayJoin(_ id: BrokerID, _ epoch: BrokerEpoch) -> Bool {
        guard let broker = life(id) else { return false }
        return broker.isActive && (epoch == .none || epoch == broker.epoch)
    }
}

extension PartitionContext {
    /// That of a broker that runs.
    package convenience init(
        node: BrokerID, epoch: BrokerEpoch, maxLag: Int64, _ cluster: any ClusterControl,
        _ world: World
    ) {
        let proposals = InSyncProposals(own: node, ownEpoch: epoch, cluster: cluster)
        let reports = DirectoryReports(node: node, epoch: epoch, cluster: cluster)
        self.init(
            node: node, epoch: epoch, clock: world.clock, maxLag: maxLag,
            life: { cluster.life(of: $0) },
            propose: { proposals.add($0, of: $1) },
            place: { reports.send($0) }, warn: { world.log(.warn, $0) })
    }
}

/// A partition of which this broker has a replica: its log, its role, and those who wait for it.
///
/// States: *leading*, in a leader epoch; *following* another broker; *idle*, while nobody leads. Which of
/// them it is says the metadata (`use`). Leading is in `Partition+Leading.swift`, following in
/// `Partition+Following.swift`.
///
/// Callable from any loop. One lock orders appends with the high watermark that follows from them,
/// so a reader never sees a high watermark beyond what is in the log.
package final class Partition: Sendable {
    package let id: TopicPartition
    package let topicID: TopicID
    /// The log as its files are. Whoever asks for leader epochs asks `leaderLog`.
    package let log: Log
    /// nil where nobody asks what goes through.
    package let meter: PartitionMeter?
    package let sent = SentPlaces()
    package let context: PartitionContext

    /// What the metadata says of the partition.
    package struct Leadership: Sendable {
        package fileprivate(set) var leader: BrokerID
        package let epoch: LeaderEpoch
        /// The leader was out of sync when it was elected.
        let isUnclean: Bool
        package var assignment: LeaderRole.Assignment
        /// acks=all never needs more replicas in sync than this. Replicas that a reassignment is adding
        /// do not count, so adding them never stops writes.
        ///
        /// They do count while some replica is eligible. Kafka's controller counts them, and relies on
        /// nothing being committed without its eligible replicas.
        fileprivate(set) var inSyncLimit: Int

        init(_ image: PartitionImage) {
            leader = image.leader
            epoch = image.leaderEpoch
            isUnclean = image.leaderRecoveryState == .recovering
            inSyncLimit =
                image.eligibleLeaderReplicas.isEmpty
                ? image.originalReplicaCount : image.replicas.count
            assignment = LeaderRole.Assignment(
                replicas: image.replicas, inSync: image.isr, partitionEpoch: image.partitionEpoch)
        }
    }

    package struct State {
        package let node: BrokerID
        var leadership: Leadership
        /// nil until something needs it, as to make it opens the log's files; and while this broker
        /// does not lead.
        package var role: LeaderRole?
        package var configuration: TopicConfiguration
        /// Those that wait for the high watermark.
        package var waiting = Waiters()
        /// Followers that wait for the log's end.
        package var followers = Waiters()
        package var commits = CommitWaits()
        var verifications = Verifications()
        /// The log is being cut for a leader: it takes no records until that is done.
        package var isBeingCut = false
        /// The partition was deleted: nobody may begin to wait.
        var hasEnded = false

        package var isLeading: Bool { leadership.leader == node }

        /// How many replicas must be in sync for acks=all: as many as `min.insync.replicas` says, but
        /// no more than `inSyncLimit`.
        var requiredInSync: Int {
            min(configuration.minInSyncReplicas, leadership.inSyncLimit)
        }
    }

    /// Who has to hear of a change, once the lock is free.
    package struct News {
        var parked: [Waiters.Parked] = []
        package var commits: [(wait: CommitWaits.Wait, refusal: Refusal?)] = []

        func tell() {
            for waiter in parked { waiter.wake() }
            for (wait, refusal) in commits { wait.body(refusal) }
        }
    }

    package let state: Mutex<State>
    /// As in `state`, to be read without the lock.
    private let leads: Atomic<Bool>

    package init(
        id: TopicPartition, topicID: TopicID, log: Log, leadership: Leadership,
        role: LeaderRole? = nil, verifications: Verifications = Verifications(),
        configuration: TopicConfiguration, context: PartitionContext,
        meter: PartitionMeter? = nil
    ) {
        self.id = id
        self.topicID = topicID
        self.log = log
        self.meter = meter
        self.context = context
        leads = Atomic(leadership.leader == context.node)
        state = Mutex(
            State(
                node: context.node, leadership: leadership, role: role,
                configuration: configuration, verifications: verifications
            ))
    }

    deinit { context.tokenMemory.take(-state.withLock { $0.verifications.taken }) }

    // MARK: Metadata

    /// Whether this broker leads it, as far as it knows.
    package var isLeading: Bool { leads.load(ordering: .relaxed) }

    package func hasReplica(on broker: BrokerID) -> Bool {
        state.withLock { $0.leadership.assignment.replicas.contains(broker) }
    }

    package var leaderEpoch: LeaderEpoch { state.withLock { $0.leadership.epoch } }

    /// Whom this broker follows; nil while it leads, or nobody does.
    var following: (leader: BrokerID, epoch: LeaderEpoch)? {
        state.withLock { state in
            let leadership = state.leadership
            if state.isLeading || leadership.leader == .none { return nil }
            return (leadership.leader, leadership.epoch)
        }
    }

    /// Other brokers that may have this partition's records, the likeliest first: its leader, those in
    /// sync, the others.
    var otherReplicas: [BrokerID] {
        state.withLock { state in
            let (leader, assignment) = (state.leadership.leader, state.leadership.assignment)
            var found: [BrokerID] = []
            for id in [leader] + assignment.inSync + assignment.replicas
            where id != state.node && id != .none && !found.contains(id) {
                found.append(id)
            }
            return found
        }
    }

    package var configuration: TopicConfiguration { state.withLock { $0.configuration } }

    package var validationSettings: ValidationSettings {
        state.withLock { ValidationSettings($0.configuration) }
    }

    /// Takes over new settings of the topic, for the log as well.
    package func use(_ configuration: TopicConfiguration, broker: BrokerConfiguration) {
        log.configuration = LogConfiguration(configuration, broker: broker)
        let news = state.withLock { state in
            state.configuration = configuration
            return applyMinimum(&state)
        }
        news.tell()
    }

    private func applyMinimum(_ state: inout State) -> News {
        let minimum = state.requiredInSync
        let moved = state.role?.timePassed(
            minimum: minimum, at: context.clock.monotonic(), mayJoin: context.mayJoin)
        return settle(&state, moved: moved == true)
    }

    /// Takes over what the metadata says. A new leader epoch ends everything that waits in the last one.
    package func use(_ new: Leadership) {
        let news = state.withLock { state in
            let old = state.leadership
            // An only replica that nobody has used has no mark: all is committed, and stays so beside others.
            if old.assignment.replicas.count == 1, new.assignment.replicas.count > 1,
                log.highWatermark == nil
            {
                log.highWatermark = log.knownEndOffset ?? .zero
            }
            if new.epoch > old.epoch {
                state.leadership = new
                state.role = nil
                state.verifications.outdateAll()
                leads.store(state.isLeading, ordering: .relaxed)
                let text = "the leader epoch of \(id) is over"
                return endWaits(&state, Refusal(.notLeaderOrFollower, text))
            }
            guard new.epoch == old.epoch,
                new.assignment.partitionEpoch >= old.assignment.partitionEpoch
            else { return News() }
            state.leadership.inSyncLimit = new.inSyncLimit
            if new.assignment.partitionEpoch > old.assignment.partitionEpoch {
                return use(new.assignment, &state)
            }
            // The response to AlterPartition came first, and does not say that a reassignment has ended.
            return new.inSyncLimit == old.inSyncLimit ? News() : applyMinimum(&state)
        }
        news.tell()
    }

    /// What another object with the same records goes on with. The controller may know of more replicas in sync
    /// than the metadata says here: a role recreated would commit without them.
    struct Legacy: Sendable {
        let leadership: Leadership
        let role: LeaderRole?
        /// Outdated: who waits for a coordinator is to try again.
        let verifications: Verifications
    }

    /// Serves nobody any more: another object takes its place. Returns nil, and does nothing, while the log
    /// is being cut.
    func retire() -> Legacy? {
        let (legacy, news) = state.withLock { state -> (Legacy?, News) in
            if state.isBeingCut { return (nil, News()) }
            state.verifications.outdateAll()
            let legacy = Legacy(
                leadership: state.leadership, role: state.role,
                verifications: exchange(&state.verifications, with: Verifications()))
            // So that it takes no records of a leader either.
            state.isBeingCut = true
            (state.leadership.leader, state.role) = (.none, nil)
            leads.store(false, ordering: .relaxed)
            let refusal = Refusal(.notLeaderOrFollower, "\(id) goes on in another log directory")
            return (legacy, endWaits(&state, refusal))
        }
        news.tell()
        return legacy
    }

    /// Asks the controller again for what the object before this one has heard no answer to.
    func proposeAgain() {
        if let proposal = openProposal { context.propose(proposal, self) }
    }

    private func endWaits(_ state: inout State, _ refusal: Refusal) -> News {
        var news = News(parked: state.waiting.all + state.followers.all)
        while let wait = state.commits.next(upTo: Offset(.max)) {
            news.commits.append((wait, refusal))
        }
        return news
    }

    // MARK: Reading

    /// What a consumer may read from `offset` on: up to the high watermark, and where it wants
    /// committed data only (KIP-98) up to the last stable offset.
    package func read(
        from offset: Offset, isolation: Isolation, maxBytes: Int, minOneBatch: Bool
    ) throws(Refusal) -> PartitionSlice {
        do throws(LogError) {
            let mark = try highWatermark
            switch isolation {
            case .uncommitted:
                let slice = try log.read(
                    from: offset, upTo: mark, maxBytes: maxBytes, minOneBatch: minOneBatch)
                return PartitionSlice(slice: slice, highWatermark: mark)
            case .committed:
                let read = try log.readCommitted(
                    from: offset, upTo: mark, maxBytes: maxBytes, minOneBatch: minOneBatch)
                return PartitionSlice(
                    slice: read.slice, highWatermark: mark, aborted: read.aborted)
            }
        } catch {
            throw Refusal(error)
        }
    }

    /// The offset after the last record that a consumer may read.
    package func end(_ isolation: Isolation) throws(LogError) -> Offset {
        let mark = try highWatermark
        return isolation == .committed ? min(mark, try log.lastStableOffset) : mark
    }

    /// Refuses a request of a client whose idea of the leader's epoch is older or newer than ours
    /// (KIP-320).
    package func check(currentLeaderEpoch claimed: Int32) throws(Refusal) {
        if claimed == LeaderEpoch.none.rawValue { return }
        let epoch = leaderEpoch
        if claimed < epoch.rawValue {
            throw Refusal(.fencedLeaderEpoch, "leader epoch \(claimed) is over, it is \(epoch)")
        }
        if claimed > epoch.rawValue {
            throw Refusal(
                .unknownLeaderEpoch, "leader epoch \(claimed) is not known here yet, it is \(epoch)"
            )
        }
    }

    /// What metrics show of a partition.
    package struct Status {
        package let extent: LogExtent
        package let highWatermark: Offset
        /// Replicas in sync beyond those that acks=all asks for; negative where some are missing.
        package let spareInSync: Int
    }

    /// Reads the status, and begins no leader epoch for it. Blocks where the log was not used since a
    /// clean stop: not for a loop.
    package func status() throws(LogError) -> Status {
        let extent = try log.extent
        return state.withLock { state in
            let isAlone = state.isLeading && state.leadership.assignment.replicas.count == 1
            let mark =
                state.role?.highWatermark
                ?? (isAlone ? extent.endOffset : log.highWatermark ?? log.restoredHighWatermark)
            return Status(
                extent: extent, highWatermark: mark ?? .zero,
                spareInSync: state.leadership.assignment.inSync.count - state.requiredInSync)
        }
    }

    // MARK: Those who wait

    /// - Parameter end: waits for the log's end, as followers do; else for the high watermark.
    package func park(_ waiter: any PartitionWaiter, at place: Int = 0, forEnd end: Bool = false) {
        state.withLock { state in
            if end {
                state.followers.add(waiter, at: place)
            } else {
                state.waiting.add(waiter, at: place)
            }
        }
    }

    package func unpark(_ waiter: any PartitionWaiter) {
        state.withLock { state in
            state.waiting.remove(waiter)
            state.followers.remove(waiter)
        }
    }

    /// The partition is gone: nobody waits for it any more.
    package func end() {
        let refusal = Refusal(.unknownTopicOrPartition, "\(id) was deleted")
        let news = state.withLock { state in
            state.hasEnded = true
            return endWaits(&state, refusal)
        }
        news.tell()
    }

    /// Lets every waiter look again: the broker stops, or the log start offset has moved.
    package func wakeAll() {
        for waiter in state.withLock({ $0.waiting.all + $0.followers.all }) { waiter.wake() }
    }
}
