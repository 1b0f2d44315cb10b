internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol
internal import Synchronization

/// What the partitions of a broker share.
final class PartitionContext: Sendable {
    typealias AlterPartition =
        @Sendable (AlterPartitionRequest, @escaping @Sendable (AlterPartitionResponse?) -> Void) ->
        Void

    let node: BrokerID
    let clock: any Clock
    /// `replica.lag.time.max.ms`
    let maxLag: Int64
    /// What is known of a broker; nil where it is not registered.
    let life: @Sendable (BrokerID) -> BrokerIncarnation?
    /// Has the partition's `openProposal` sent to the controller.
    let propose: @Sendable (Partition) -> Void
    /// Queues a job for a loop, unless the broker stops. It may be called under a partition's lock.
    let soon: @Sendable (@escaping @Sendable () -> Void) -> Void
    /// The loops that serve clients.
    private let loops: [any JobLoop]
    /// Whether `__transaction_state` has `acknowledge.after.flush`.
    let syncsTransactions = Atomic(false)
    /// Of each log directory.
    let notes: [EpochNotes]
    /// Whether all registered brokers take them.
    let takesNotes = Atomic(false)
    /// Has the coordinators asked about the open transactions of a new leader. It takes no partition's lock.
    let whenTransactionsAreOpen = Guarded<@Sendable (TopicPartition) -> Void>({ _ in })
    let liveness: Liveness
    /// Sends a request to the controller on behalf of this broker. The completion gets nil if
    /// there is no response.
    let alterPartition: AlterPartition
    /// Tells the operator of lost records, or of a missing codec.
    let warn: @Sendable (String) -> Void
    /// The failures of codec libraries that have been logged. Clients retry, so each is logged once.
    let codecFailures = Guarded<Set<String>>([])
    /// nil without `remote.storage.url`.
    let bucket: Bucket?
    /// Has logs that await a refill replaced. `Publication` sets it.
    let whenRefillIsDue = Guarded<@Sendable () -> Void>({})
    /// Has the defects of these partitions' logs repaired. It takes no partition's lock. `DamageWatch` sets it.
    let whenDefectsAreFound = Guarded<@Sendable (Set<TopicPartition>) -> Void>({ _ in })
    /// Of records to followers.
    let sending = ReplicationThrottle()
    /// Of records from leaders.
    let receiving = ReplicationThrottle()
    /// Of records from leaders for replicas that a reassignment is adding.
    let filling = ReplicationThrottle()
    /// For their `Verifications`.
    let tokenMemory = MemoryAllowance(limit: 4 << 20)

    init(
        node: BrokerID, clock: any Clock, maxLag: Int64,
        life: @escaping @Sendable (BrokerID) -> BrokerIncarnation?,
        propose: @escaping @Sendable (Partition) -> Void,
        soon: @escaping @Sendable (@escaping @Sendable () -> Void) -> Void = { _ in },
        loops: [any JobLoop] = [], liveness: Liveness = Liveness(),
        alterPartition: @escaping AlterPartition = { $1(nil) },
        warn: @escaping @Sendable (String) -> Void = { _ in }, bucket: Bucket? = nil,
        notes: [EpochNotes] = []
    ) {
        self.node = node
        self.clock = clock
        self.maxLag = maxLag
        self.life = life
        self.propose = propose
        self.soon = soon
        self.loops = loops
        self.liveness = liveness
        self.alterPartition = alterPartition
        self.warn = warn
        self.bucket = bucket
        self.notes = notes
    }

    /// nil on any thread but a client loop.
    var currentLoop: (any JobLoop)? { loops.first { $0.isCurrent } }

    func fillGaps(of ids: Set<TopicPartition>) { whenDefectsAreFound.withLock { $0 }(ids) }

    func checkTransactions(in id: TopicPartition) {
        soon { [self] in whenTransactionsAreOpen.withLock { $0 }(id) }
    }

    /// Whether a broker may join the in-sync set with this broker epoch.
    func mayJoin(_ id: BrokerID, _ epoch: BrokerEpoch) -> Bool {
        guard let broker = life(id) else { return false }
        return broker.isActive && (epoch == .none || epoch == broker.epoch)
    }
}
