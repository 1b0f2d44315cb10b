package import ApusConnections
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
package import ApusPrimitives
package import ApusSettings

/// Reads this broker's closed segments in rounds, and passes all defects that anybody finds to the `RepairQueue`.
/// Callable from any thread; the work is done on a loop.
package final class DamageWatch: Sendable {
    /// Milliseconds before the first round at most, because a start is busy enough.
    private static let firstRound: Int64 = 600_000
    /// Milliseconds between the beginnings of two rounds at least.
    private static let leastInterval: Int64 = 100

    /// Ends when the broker stops.
    let scope: Scope
    private let settings: ReplicaConfiguration
    private let queue: LoopBound<RepairQueue>

    package init(
        _ configuration: BrokerConfiguration, storage: Storage, view: CurrentView,
        network: PeerNetwork, meter: DamageMeter?
    ) {
        scope = Scope(on: network.loops[0])
        settings = configuration.replicas
        queue = LoopBound(
            RepairQueue(storage: storage, view: view, network: network, meter: meter, scope: scope),
            on: scope.loop)
    }

    /// From now on, it repairs the defects that the logs of a broker's partitions list.
    func repairDefects(foundIn context: PartitionContext) {
        let repair: @Sendable (Set<TopicPartition>) -> Void = { [weak self] ids in
            guard let self else { return }
            scope.execute { [queue] in queue.value.addDefects(of: ids) }
        }
        context.whenDefectsAreFound.withLock { $0 = repair }
    }

    package func start() {
        guard let interval = settings.checkInterval else { return }
        scope.execute { [self] in
            scope.schedule(after: min(interval, Self.firstRound)) { [self] in beginRound() }
        }
    }

    package func stop() {
        scope.execute { [scope, queue] in
            scope.end()
            queue.value.stop()
        }
    }

    /// Somebody may have found damage there.
    package func suspect(_ partition: Partition, at offset: Offset) {
        scope.execute { [queue] in queue.value.suspect(partition, at: offset) }
    }

    /// As `suspect`, for damage that was found: it is never skipped, so the caller bounds its calls.
    ///
    /// - Parameter done: called on the loop after the attempt, whatever its result, unless the broker stops.
    func repair(
        _ partition: Partition, at offset: Offset, then done: @escaping @Sendable () -> Void
    ) {
        scope.execute { [queue] in
            queue.value.add(.init(partition: partition, offset: offset, done: done))
        }
    }

    private func beginRound() {
        let topics = queue.value.view.now.image.topicsByName.map(\.name)
        let interval = max(settings.checkInterval ?? .max, Self.leastInterval)
        read(
            CheckRound(topics, first: queue.value.world.random.next()),
            nextRound: scope.loop.now.adding(milliseconds: interval))
    }

    /// Reads a part of the round. The next part waits for the rate limit, and for the repair of what this one found.
    private func read(_ round: CheckRound, nextRound: MonotonicTime) {
        let rate = settings.checkBytesPerSecond
        let byteCount = min(
            max(rate, CheckRound.partBytes.lowerBound), CheckRound.partBytes.upperBound)
        let due = scope.loop.now.adding(milliseconds: Int64(byteCount) * 1000 / Int64(rate))
        let job = { @Sendable [view = queue.value.view] () -> (CheckRound.Step, CheckRound) in
            var round = round
            let step = round.step(view.now, byteCount: byteCount)
            return (step, round)
        }
        queue.value.inBackground(.maintenance, job) { [self] step, rest in
            let goOn: RepairQueue.Completion = { [self] in
                scope.schedule(at: due) { [self] in read(rest, nextRound: nextRound) }
            }
            switch step {
            case .passed: goOn()
            case .damaged(let place, let partition):
                queue.value.add(
                    .init(partition: partition, offset: place.offset, place: place, done: goOn))
            case .finished: scope.schedule(at: nextRound) { [self] in beginRound() }
            }
        }
    }
}
