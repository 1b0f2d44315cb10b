internal import ApusMetadata
package import ApusNetworking
internal import ApusPrimitives
internal import ApusSettings
internal import ApusWireProtocol

/// Keeps followers from holding up the partitions that this broker leads.
///
/// - One that lags for `replica.lag.time.max.ms` leaves the in-sync set.
/// - One that sends no Fetch at all is *silent*, much sooner. If a commit waits for it, it leaves the in-sync set,
///   provided that acks=all can do without it.
/// - If several followers are in sync and all are silent, the fault is more likely this broker's. It asks the controller
///   to let one of them lead. Where that is refused, they leave as above.
///
/// Silence is counted in ticks, so that a paused process does not blame its followers. The checks take partitions'
/// locks, so they run on a client loop and not on the control loop.
package final class LagCheck: Sendable {
    private final class State {
        /// The partitions that this broker leads with followers in sync, as of the metadata at `offset`.
        var led: [(partition: Partition, image: PartitionImage)] = []
        var followers: Set<BrokerID> = []
        var offset = Offset.none
        var isHandingOver = false
    }

    private static let tickMilliseconds: Int64 = 1000
    /// Ticks for which the controller may take up a handover.
    private static let handoverTicks = 3
    /// Partitions in one request.
    private static let limit = 2000

    private let partitions: PartitionSet
    private let silenceTicks: Int
    private let scope: Scope
    private let bound: LoopBound<State>

    private var state: State { bound.value }

    package init(_ partitions: PartitionSet, silenceSeconds: Int, loop: any EventLoop) {
        self.partitions = partitions
        silenceTicks = silenceSeconds
        scope = Scope(on: loop)
        bound = LoopBound(State(), on: loop)
    }

    /// - Parameter milliseconds: between two checks for lag.
    package func start(every milliseconds: Int64) {
        scope.execute { [self] in
            repeatedly(after: max(milliseconds, 1), partitions.checkLag)
            repeatedly(after: Self.tickMilliseconds, checkSilence)
        }
    }

    package func stop() {
        scope.execute { [self] in
            scope.end()
            state.led = []
        }
    }

    private func repeatedly(after milliseconds: Int64, _ check: @escaping () -> Void) {
        scope.schedule(after: milliseconds) { [self] in
            check()
            repeatedly(after: milliseconds, check)
        }
    }

    private func checkSilence() {
        let view = partitions.view.now
        if state.offset != view.image.provenance.offset { findFollowers(in: view) }
        let ticks = partitions.view.liveness.tick(expecting: state.followers)
        let silent = Set(ticks.filter { $0.value >= silenceTicks }.keys)
        if silent.isEmpty { return }
        let (node, minimum) = (view.settings.nodeID, view.settings.topicDefaults.minInSyncReplicas)
        var handovers: [(topic: TopicID, partition: PartitionImage)] = []
        var shrinking: [TopicPartition] = []
        for (partition, image) in state.led where image.isr.contains(where: silent.contains) {
            let followers = image.isr.filter { $0 != node }
            let shortest = followers.map { ticks[$0] ?? 0 }.min() ?? 0
            // Followers that lose their links together are found silent a tick apart.
            if followers.count > 1, shortest >= silenceTicks - 1, partition.hasUncommitted,
                view.image.mayWithdraw(
                    node, from: image, of: partition.topicID, brokerMinimum: minimum)
            {
                handovers.append((partition.topicID, image))
                if shortest < silenceTicks + Self.handoverTicks { continue }
            }
            if partition.remove(silent) { shrinking.append(partition.id) }
        }
        let names = silent.sorted().map { "\($0)" }.joined(separator: ", ")
        if !shrinking.isEmpty {
            partitions.context.warn(
                "followers do not fetch (\(names)), and are to leave the in-sync replicas of \(shrinking.firstFew)"
            )
        }
        if handovers.isEmpty || state.isHandingOver { return }
        partitions.context.warn(
            "no follower fetches (\(names)): this broker offers them its partitions")
        state.isHandingOver = true
        partitions.context.alterPartition(
            AlterPartitionRequest(withdrawingFrom: handovers.prefix(Self.limit)),
            scope.callback { [self] _ in state.isHandingOver = false })
    }

    private func findFollowers(in view: ClusterView) {
        state.led = view.image.topicsByName.flatMap { topic in
            zip(view.ledPartitions(of: topic.name), topic.partitions).compactMap {
                partition, image in
                image.isr.count > 1 ? partition.map { ($0, image) } : nil
            }
        }
        state.followers = Set(state.led.lazy.flatMap(\.image.isr)).subtracting([
            view.settings.nodeID
        ])
        state.offset = view.image.provenance.offset
    }
}
