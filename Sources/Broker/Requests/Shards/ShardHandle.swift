internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// How long a stop waits for the steps under way. After that, the closed log refuses their records.
private let stopMilliseconds: Int64 = 5000

/// A step that is in the background for so long is reported to the health check.
private let stallSeconds: Int64 = 30

/// The way to a `ShardDriver` from any thread. Each call becomes a job of the driver's `StepQueue`.
final class ShardHandle<Shard: CoordinatorShard & ~Copyable>: Sendable {
    typealias Step = ShardDriver<Shard>.Step
    typealias Estimate = ShardDriver<Shard>.Estimate

    let partition: Partition
    /// The one in which the shard is led here.
    let generation: ReplicaGeneration
    private let steps: StepQueue
    private let driver: LoopBound<ShardDriver<Shard>>

    init(
        of partition: Partition, _ loader: ShardLoader<Shard>, steps: StepQueue,
        topic: CoordinatorTopic, cluster: MetadataImage,
        handleOrder: @escaping ShardLease<Shard>.OrderHandler
    ) {
        self.partition = partition
        generation = partition.generation
        self.steps = steps
        driver = LoopBound(
            ShardDriver(
                of: partition, in: generation, loader, steps: steps, topic: topic,
                cluster: cluster, handleOrder: handleOrder), on: steps)
    }

    /// Begins to load, and lets requests wait for that meanwhile. Once.
    func start() { steps.run { [self] in driver.value.start() } }

    /// Takes a step for a request. One of the step's answers is for the request: `answer` gets it,
    /// or the reason why there is none, on any thread, maybe before this returns.
    ///
    /// - Parameter connection: of the request, if there is one.
    func submit(
        version: Int16, client: ShardClient, on connection: (any Connection)?,
        isLong: Estimate? = nil, step body: @escaping Step,
        answer: @escaping @Sendable (Result<Shard.Answer, Refusal>) -> Void
    ) {
        // Away from its loop the connection is muted already, or the request's first step is over.
        let held = connection?.loop.isCurrent == true ? connection : nil
        let job: StepQueue.Job = { [self] in
            driver.hotValue.accept(version, client, body, isLong, answer)
        }
        guard let isLong else { return steps.run(for: held, job) }
        steps.run(for: held, job, isLong: { [self] in driver.hotValue.isLong(by: isLong) })
    }

    /// Appends the marker that ends a transaction in this partition, and lets the shard know.
    ///
    /// - Parameters:
    ///   - batch: with the marker alone.
    ///   - done: called once, from any thread: when the marker is committed (nil), or will not be.
    func appendMarker(
        _ batch: Bytes, _ marker: AppendedMarker, _ done: @escaping @Sendable (Refusal?) -> Void
    ) {
        steps.run { [self] in driver.hotValue.appendMarker(batch, marker, done) }
    }

    /// Gives `body` an overview of the shard, on any loop; nil if it is not loaded.
    func overview(_ body: @escaping @Sendable (Shard.Overview?) -> Void) {
        steps.run { [self] in body(driver.value.overview) }
    }

    /// The cluster's topics, or settings that concern the shard, have changed.
    func metadataChanged(_ image: MetadataImage) {
        steps.run { [self] in driver.value.metadataChanged(image) }
    }

    /// Refuses everyone who waits, because the partition is led elsewhere.
    func resign() { steps.run { [self] in driver.value.resign() } }

    /// As `resign`, because the broker stops. Calls `done` when the loops may be shut down.
    func stop(_ done: @escaping @Sendable () -> Void) {
        steps.finish(with: { [self] in driver.value.resign() }, within: stopMilliseconds, done)
    }

    /// The broker keeps its partitions during such a stall, because the step may take as long on any other.
    var stall: BrokerTrouble? {
        let seconds = steps.backgroundMilliseconds / 1000
        if seconds < stallSeconds { return nil }
        return BrokerTrouble(.stalled, "the coordinator for \(partition.id)", seconds)
    }
}

/// The way back to one load of a shard, from any thread. It does nothing once that load has been given up: the
/// next load repeats the orders that are still open, and numbers them again.
final class ShardLease<Shard: CoordinatorShard & ~Copyable>: Sendable {
    /// Called by a job of the driver, when the records that the order rests on are committed.
    typealias OrderHandler = @Sendable (Shard.Order, ShardLease<Shard>) -> Void

    /// The leader epoch in which the shard is led here.
    let epoch: LeaderEpoch
    let scope: Scope
    private let steps: StepQueue
    private let driver: LoopBound<ShardDriver<Shard>>
    private let handleOrder: OrderHandler

    init(
        _ driver: LoopBound<ShardDriver<Shard>>, on steps: StepQueue, in scope: Scope,
        epoch: LeaderEpoch, handleOrder: @escaping OrderHandler
    ) {
        self.driver = driver
        self.steps = steps
        self.scope = scope
        self.epoch = epoch
        self.handleOrder = handleOrder
    }

    /// Takes a step that nobody waits for.
    func perform(_ body: @escaping @Sendable (inout Shard, ShardTime) -> [Shard.Effect]) {
        whileOpen { $0.driver.hotValue.perform(body) }
    }

    func run(_ job: @escaping @Sendable (ShardDriver<Shard>) -> Void) {
        whileOpen { job($0.driver.hotValue) }
    }

    /// Each order gets a job of its own, because thousands may be due at once.
    func handle(_ order: Shard.Order) {
        whileOpen { $0.handleOrder(order, $0) }
    }

    /// A late job is not even queued: after the broker's stop it would wait for good, and keep the queue in memory.
    @inline(__always) private func whileOpen(_ job: @escaping @Sendable (ShardLease) -> Void) {
        if scope.isOpen { steps.run { [self] in if scope.isOpen { job(self) } } }
    }
}
