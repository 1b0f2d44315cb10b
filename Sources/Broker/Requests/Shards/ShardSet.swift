package import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// The consumer groups that this broker coordinates.
package typealias GroupCoordinator = ShardSet<GroupShard>

/// The coordinator's shards that this broker runs: one for each partition of their topic that it
/// leads.
///
/// Callable from any thread. A request goes to the driver of the partition that its id (a group's, or a
/// transactional id) belongs to; which drivers there are follows from the metadata, by `apply`.
package final class ShardSet<Shard: CoordinatorShard & ~Copyable>: Sendable {
    typealias Driver = ShardHandle<Shard>

    private struct State {
        var drivers: [Int32: Driver] = [:]
        /// Of the topic; 0 while it does not exist.
        var partitionCount = 0
        /// The metadata that the drivers have.
        var image: MetadataImage?
        /// Metadata is still published for a moment after `stop`.
        var isStopped = false

        /// In the order of their partitions, so that a run can be repeated.
        var inOrder: [Driver] { drivers.keys.sorted().compactMap { drivers[$0] } }
    }
    private let state = Guarded(State(), rank: .registry)
    private let view: CurrentView
    private let loops: [any EventLoop]
    private let world: World
    private let damage: DamageWatch?
    let topic: CoordinatorTopic
    private let make: @Sendable (MetadataImage) -> Shard
    private let handleOrder: ShardLease<Shard>.OrderHandler

    /// - Parameters:
    ///   - make: a shard without state, from the metadata as it is then.
    ///   - handleOrder: does what a shard wants done outside of it.
    init(
        _ topic: CoordinatorTopic, view: CurrentView, loops: [any EventLoop], world: World,
        damage: DamageWatch? = nil, make: @escaping @Sendable (MetadataImage) -> Shard,
        handleOrder: @escaping ShardLease<Shard>.OrderHandler
    ) {
        self.topic = topic
        self.view = view
        self.loops = loops
        self.world = world
        self.damage = damage
        self.make = make
        self.handleOrder = handleOrder
    }
}

// MARK: The drivers

extension ShardSet where Shard: ~Copyable {
    /// Tells the shards of metadata before the view has it: a topic that a request finds, its shard knows.
    /// By one thread at a time.
    func announce(_ image: MetadataImage) {
        let drivers = state.withLock { state in
            defer { state.image = image }
            return state.image?.differsForCoordinators(from: image) == false ? [] : state.inOrder
        }
        for driver in drivers { driver.metadataChanged(image) }
    }

    /// Reconciles the drivers with the view: starts one for each partition that is led here now,
    /// and ends those of partitions that are not. By one thread at a time, after each new view.
    func apply() {
        let now = view.now
        let (resigning, starting) = state.withLock { state in
            let led = state.isStopped ? [] : now.ledPartitions(of: topic.name)
            let leaving = state.drivers.keys.sorted().filter { index in
                // Another leader may have written before a later epoch.
                !led.indices.contains(Int(index))
                    || led[Int(index)] !== state.drivers[index]?.partition
                    || led[Int(index)]?.generation != state.drivers[index]?.generation
            }
            let resigning = leaving.compactMap { state.drivers.removeValue(forKey: $0) }
            var starting: [Driver] = []
            for (index, partition) in led.enumerated() {
                guard let partition, state.drivers[Int32(index)] == nil else { continue }
                let driver = makeDriver(of: partition, on: loops[index % loops.count], now.image)
                state.drivers[Int32(index)] = driver
                starting.append(driver)
            }
            state.partitionCount = now.image.topic(named: topic.name)?.partitions.count ?? 0
            return (resigning, starting)
        }
        for driver in resigning { driver.resign() }
        for driver in starting { driver.start() }
    }

    private func makeDriver(
        of partition: Partition, on loop: any EventLoop, _ image: MetadataImage
    ) -> Driver {
        var loader = ShardLoader(
            world: world, clocks: view.clocks, pieceBytes: topic.loadBytes, make: make)
        loader.reportDamage = { [damage] in damage?.suspect(partition, at: $0) }
        return Driver(
            of: partition, loader, steps: StepQueue(home: loop, among: loops, world: world),
            topic: topic, cluster: image, handleOrder: handleOrder)
    }

    /// Refuses everyone who waits: the broker stops. Calls `done` when the loops may be shut down.
    func stop(_ done: @escaping @Sendable () -> Void = {}) {
        let drivers = state.withLock { state in
            defer { (state.drivers, state.isStopped) = ([:], true) }
            return state.inOrder
        }
        let gathered = Gathered<Void>(drivers.count) { _ in done() }
        for (index, driver) in drivers.enumerated() { driver.stop { gathered.put((), at: index) } }
    }

    /// The shards that a step in the background has held up for too long.
    var stalls: [BrokerTrouble] { state.withLock { $0.inOrder }.compactMap { $0.stall } }

    /// The partition that the id belongs to; nil while the topic does not exist.
    func partition(of id: String, in image: MetadataImage) -> TopicPartition? {
        image.partition(coordinating: id, in: topic.name)
    }

    /// The leader of that partition, which coordinates the id.
    func coordinator(of id: String, in image: MetadataImage) -> BrokerID? {
        partition(of: id, in: image).flatMap { image.partition($0)?.leader }
    }

    /// The driver of a partition that is led here; nil where it is not.
    func driver(ofPartition index: PartitionIndex) -> Driver? {
        state.withLock { $0.drivers[index.rawValue] }
    }

    /// Whether the id's shard runs on this broker.
    func isHere(_ id: String) -> Bool { driver(for: id) != nil }

    private func driver(for id: String) -> Driver? {
        state.withLock { state in
            if state.partitionCount == 0 { return nil }
            return state.drivers[
                PartitionIndex(coordinating: id, of: state.partitionCount).rawValue]
        }
    }

    private func absence(of id: String) -> Refusal {
        partition(of: id, in: view.now.image) == nil
            ? Refusal(.coordinatorNotAvailable, "\(topic.name) does not exist yet")
            : Refusal(.notCoordinator, "'\(id)' is coordinated by another broker")
    }
}

extension MetadataImage {
    fileprivate func differsForCoordinators(from other: MetadataImage) -> Bool {
        topicsChanged != other.topicsChanged || groupSettingsChanged != other.groupSettingsChanged
            || features != other.features || standby?.state != other.standby?.state
            || standby?.choice != other.standby?.choice
            || standby?.topics.count != other.standby?.topics.count
    }
}

// MARK: Requests

extension ShardSet where Shard: ~Copyable {
    /// Takes a step in the id's shard. `answer` gets what the step answers, or why there is none, on
    /// whichever thread.
    ///
    /// - Precondition: the step answers with an `Answer`.
    func submit<Answer: Sendable, Response>(
        _ id: String, for call: Call<Response>, _ step: @escaping Driver.Step,
        isLong: Driver.Estimate? = nil,
        answer: @escaping @Sendable (Result<Answer, Refusal>) -> Void
    ) {
        submit(
            id, version: call.version, client: call.shardClient, on: call.connection, step,
            isLong: isLong, answer: answer)
    }

    /// As above, also for a request without a connection: this broker asks itself.
    func submit<Answer: Sendable>(
        _ id: String, version: Int16, client: ShardClient, on connection: (any Connection)? = nil,
        _ step: @escaping Driver.Step, isLong: Driver.Estimate? = nil,
        answer: @escaping @Sendable (Result<Answer, Refusal>) -> Void
    ) {
        guard let driver = driver(for: id) else { return answer(.failure(absence(of: id))) }
        driver.submit(version: version, client: client, on: connection, isLong: isLong, step: step)
        {
            answer($0.content())
        }
    }

    /// Takes a step in every shard of this broker. `answer` gets all answers at once.
    func submitToAll<Answer: Sendable, Response>(
        for call: Call<Response>, _ step: @escaping Driver.Step,
        answer: @escaping @Sendable ([Result<Answer, Refusal>]) -> Void
    ) {
        let drivers = state.withLock { $0.inOrder }
        let gathered = Gathered(drivers.count, then: answer)
        for (index, driver) in drivers.enumerated() {
            driver.submit(
                version: call.version, client: call.shardClient, on: call.connection, step: step
            ) {
                gathered.put($0.content(), at: index)
            }
        }
    }

    /// Gives `body` an overview of every shard that is loaded, in the order of the partitions, on
    /// whichever thread.
    package func overviews(_ body: @escaping @Sendable ([Shard.Overview]) -> Void) {
        placedOverviews { body($0.map(\.overview)) }
    }

    typealias PlacedOverview = (index: PartitionIndex, epoch: LeaderEpoch, overview: Shard.Overview)

    /// The same, with each shard's partition and leader epoch.
    func placedOverviews(_ body: @escaping @Sendable ([PlacedOverview]) -> Void) {
        let drivers = state.withLock { $0.inOrder }
        let gathered = Gathered<[PlacedOverview]>(drivers.count) { body($0.flatMap { $0 }) }
        for (place, driver) in drivers.enumerated() {
            let (index, epoch) = (driver.partition.id.partition, driver.generation.leaderEpoch)
            driver.overview { gathered.put($0.map { [(index, epoch, $0)] } ?? [], at: place) }
        }
    }
}

extension Call {
    fileprivate var shardClient: ShardClient {
        ShardClient(id: head.clientID ?? "", host: "/\(connection.peerAddress)")
    }
}

extension Result where Success: ShardAnswer, Failure == Refusal {
    /// What is in the answer.
    ///
    /// - Precondition: the step answers with a `Content`.
    fileprivate func content<Content: Sendable>() -> Result<Content, Refusal> {
        map { answer in
            guard let content = answer.content as? Content else {
                preconditionFailure("a step answered with \(answer)")
            }
            return content
        }
    }
}
