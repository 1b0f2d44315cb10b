package import ApusConnections
internal import ApusLogEngine
package import ApusMetadata
internal import ApusNetworking
package import ApusPrimitives
package import ApusSettings
internal import ApusWireProtocol
internal import Synchronization

/// Reconciles this broker's partitions with the metadata: makes logs, changes settings, removes logs.
/// Works on what changed and on nothing else.
///
/// `Publication` calls it on the publication lane. Roles and settings change there at once. File work goes through
/// the `backlog` (`PartitionSet+Logs.swift`), so that no election waits for more than a few logs.
package final class PartitionSet: Sendable {
    package let view: CurrentView
    let storage: Storage
    private let willServe: @Sendable (MetadataImage) -> Void
    let control: ControlLoop
    /// As the broker was started.
    private let configuration: BrokerConfiguration
    /// Of this process's registration.
    private let epoch: BrokerEpoch
    let traffic: TrafficTotals?
    let context: PartitionContext
    /// nil without `remote.storage.url`.
    package let archives: ArchiveService?
    let backlog = Guarded(Backlog())
    /// The partitions whose logs the running batch has replaced.
    let replaced = Guarded<[Partition]>([])

    var node: BrokerID { context.node }
    var world: World { storage.world }

    /// Starts without partitions.
    ///
    /// - Parameters:
    ///   - epoch: of this process's registration. The one in the metadata may be a successor's.
    ///   - traffic: nil without metrics.
    ///   - willServe: called with the first image, before any request sees it.
    package init(
        _ configuration: BrokerConfiguration, epoch: BrokerEpoch, storage: Storage,
        cluster: any ClusterControl, network: PeerNetwork, traffic: TrafficTotals? = nil,
        bucket: ArchiveService.Access? = nil,
        willServe: @escaping @Sendable (MetadataImage) -> Void = { _ in }
    ) {
        self.willServe = willServe
        let (node, world) = (configuration.nodeID, storage.world)
        self.storage = storage
        self.configuration = configuration
        self.epoch = epoch
        self.traffic = traffic
        view = CurrentView(
            ClusterView(
                image: MetadataImage(clusterID: storage.clusterID), settings: configuration,
                replicas: LocalReplicas()))
        control = ControlLoop(
            node: node, epoch: epoch, cluster: cluster, view: view, network: network, world: world)
        archives = bucket.flatMap { [view] in
            ArchiveService(
                $0, storage: storage, view: view, cluster: cluster, epoch: epoch,
                loop: network.loops[0])
        }
        context = PartitionContext(
            node: node, clock: world.clock, maxLag: configuration.replicaLagMilliseconds,
            life: { cluster.life(of: $0) }, propose: control.propose, soon: control.soon,
            loops: network.loops, liveness: view.liveness,
            alterPartition: { request, done in
                var request = request
                (request.brokerId, request.brokerEpoch) = (node.rawValue, epoch.rawValue)
                // The completion takes a partition's lock, which the control loop must not.
                cluster.send(request) { result in
                    network.loops[0].execute { done(try? result.get()) }
                }
            }, warn: { world.log(.warn, $0) }, bucket: archives?.bucket, notes: storage.epochNotes)
    }

    /// Publishes a view of `image`. When it returns, requests see it, and every partition has its new role. Logs
    /// may still wait in the backlog to be opened or deleted, except after the first image.
    ///
    /// - Parameter changes: how `image` differs from the one before.
    func apply(_ image: MetadataImage, _ changes: MetadataChanges) {
        let before = view.now
        var replicas = before.replicas
        let isStart = before.image.provenance == .none
        let hadBacklog = !backlog.withLock { $0.isIdle }
        // First, so that a new topic finds its name free.
        if isStart { storage.deleteLogs(ofTopics: changes.unseenTopics) }
        let removed = changes.topics(.removed).compactMap { before.image.topic($0) }
        let deleted = removed.flatMap { remove($0, from: &replicas) }
        let settings =
            changes.hasBrokerSettings ? image.settings(of: configuration) : before.settings
        if isStart || changes.hasBrokerSettings {
            context.sending.use(bytesPerSecond: settings.replicas.leaderBytesPerSecond)
            context.receiving.use(bytesPerSecond: settings.replicas.followerBytesPerSecond)
            context.filling.use(bytesPerSecond: settings.replicas.fillBytesPerSecond ?? .max)
        }
        archives?.bucket.use(image, settings)
        // The broker's settings are the defaults of every topic.
        let ids = changes.topics(.made) + changes.topics(.changed)
        let topics =
            changes.hasBrokerSettings
            ? Array(image.topicsByName) : ids.compactMap { image.topic($0) }
        storage.withdrawUnsynced(topics, image, settings)
        if let topic = topics.first(where: { $0.name == CoordinatorTopic.transactions }) {
            let isSynced = configurations(of: topic, image, settings).topic.acknowledgesAfterFlush
            context.syncsTransactions.store(isSynced, ordering: .relaxed)
        }
        context.takesNotes.store(image.allFollowRecoveryRules, ordering: .relaxed)
        if isStart { deleteLogsOfArrivingReplicas(image, settings) }
        let moved = topics.flatMap { giveUp($0, after: before.image, from: &replicas) }
        if image.standbyChanged != before.image.standbyChanged {
            applyStandbyRoles(image, to: replicas)
        }
        let missing = topics.flatMap { update($0, image, settings, &replicas) }
        backlog.withLock { for name in missing { $0.open(name) } }
        if isStart || !hadBacklog && !missing.isEmpty && hasLittleWork {
            // Their requests must not wait for the disk.
            for partition in deleted { partition.step(.retired(isDeleted: true)) }
            runBacklog(image, settings, &replicas)
        }
        // Before anybody can delete one of them.
        if isStart { willServe(image) }
        view.publish(ClusterView(image: image, settings: settings, replicas: replicas))
        // After the view, in which a fetch that is woken finds that the topic is gone.
        for partition in deleted { partition.step(.retired(isDeleted: true)) }
        follow(
            topics.flatMap { (replicas.partitions[$0.name] ?? []).compactMap { $0 } },
            without: deleted + moved)
        if isStart {
            // These partitions were given to other brokers while this one was away.
            let logs = storage.logs(in: image) { $1.directory(on: node) == nil }
            storage.deleteLogs(logs)
            // At the start all topics are new.
            return logMoved(logs.map(\.partition))
        }
        logMoved(moved.map(\.id))
        for topic in removed { world.log(.info, "topic \(topic.name) deleted") }
        for topic in changes.topics(.made).compactMap({ image.topic($0) }) {
            let count = topic.partitions.count
            world.log(
                .info, "topic \(topic.name) created, \(count) partition\(count == 1 ? "" : "s")")
        }
    }

    /// Has each compacted replica that is being moved to this broker start with an empty log. Its old one may be from
    /// before the replica was moved away, and keep records whose tombstones the others have dropped since.
    ///
    /// Nothing needs such a log: another broker leads, and the replica is neither in sync nor eligible. Metadata from
    /// before this registration could be wrong about that.
    private func deleteLogsOfArrivingReplicas(
        _ image: MetadataImage, _ settings: BrokerConfiguration
    ) {
        guard image.broker(node)?.epoch == epoch else { return }
        let logs = storage.logs(in: image) { topic, partition in
            partition.addingReplicas.contains(node) && partition.canRefill(node)
                && configurations(of: topic, image, settings).topic.compacts
        }
        if logs.isEmpty { return }
        let ids = logs.map(\.partition)
        world.log(
            .info,
            "these compacted replicas are being moved here, and are copied from their start: "
                + ids.firstFew)
        storage.withdrawSynced(ids)
        storage.deleteLogs(logs)
    }

    /// Before the leader epochs that come with them.
    private func applyStandbyRoles(_ image: MetadataImage, to replicas: LocalReplicas) {
        for topic in image.topics.values {
            for case let partition? in replicas.partitions[topic.name] ?? [] {
                partition.apply(image.standbyRole(of: topic, partition.id.partition))
            }
        }
    }

    private func logMoved(_ ids: [TopicPartition]) {
        if ids.isEmpty { return }
        world.log(
            .info,
            "other brokers have these replicas now, and their logs here are deleted: "
                + ids.firstFew)
    }

    /// Follows the leaders of the partitions as they are now.
    func follow(_ partitions: [Partition], without removed: [Partition] = []) {
        control.follow(partitions, without: removed.map(\.id))
        archives?.update(partitions, removed: removed.map(\.id))
        storage.addSynced(partitions, view.now.image, node: node)
    }

    /// Proposes that replicas leave the in-sync sets of this broker's partitions that lag for too long.
    func checkLag() {
        let now = view.now
        var lagging: [TopicPartition] = []
        // Also with one in sync: the high watermark may wait for another that was about to join.
        for topic in now.image.topics.values
        where topic.partitions.contains(where: { $0.replicas.count > 1 }) {
            for case let partition? in now.ledPartitions(of: topic.name) {
                if partition.checkLag() { lagging.append(partition.id) }
            }
        }
        if lagging.isEmpty { return }
        world.log(
            .warn,
            "followers have lagged for longer than replica.lag.time.max.ms, and are to leave the in-sync "
                + "replicas of \(lagging.sorted().firstFew); see `apus topic describe`")
    }

    /// From now on, `damage` repairs the logs' defects, and the damage that uploads find.
    package func use(_ damage: DamageWatch) {
        damage.repairDefects(foundIn: context)
        archives?.use(damage)
    }

    /// Calls `body`, on a loop, whenever a leader epoch starts in a log with open transactions.
    package func whenTransactionsAreOpen(_ body: @escaping @Sendable (TopicPartition) -> Void) {
        context.whenTransactionsAreOpen.withLock { $0 = body }
    }

    /// Ends fetching, proposals, reports, moves and uploads. The network may be shut down after `done`.
    package func stop(_ done: @escaping @Sendable () -> Void = {}) {
        whenTransactionsAreOpen { _ in }
        archives?.stop()
        control.stop(done)
    }

    /// Takes a topic out of use, and has its logs deleted. Returns the partitions that were served.
    private func remove(_ topic: TopicImage, from replicas: inout LocalReplicas) -> [Partition] {
        let served = replicas.partitions[topic.name] ?? []
        replicas.partitions[topic.name] = nil
        for partition in topic.partitions {
            let id = TopicPartition(topic: topic.name, partition: partition.index)
            replicas.problems[id] = nil
            guard
                partition.directory(on: node) != nil
                    || storage.directories.contains(where: { $0.log(id) != nil })
            else { continue }
            backlog.withLock { $0.delete(LogName(partition: id, topicID: topic.id)) }
        }
        return served.compactMap { $0 }
    }

    /// Takes the topic's replicas out of use that other brokers have now, and has their logs deleted. Returns the
    /// partitions that were served.
    private func giveUp(
        _ topic: TopicImage, after before: MetadataImage, from replicas: inout LocalReplicas
    ) -> [Partition] {
        guard let earlier = before.topic(topic.id) else { return [] }
        let served = replicas.partitions[topic.name] ?? []
        var moved: [Partition] = []
        for (position, new) in topic.partitions.enumerated()
        where new.directory(on: node) == nil && earlier[new.index]?.directory(on: node) != nil {
            let id = TopicPartition(topic: topic.name, partition: new.index)
            if replicas.problems[id] != nil { replicas.problems[id] = nil }
            backlog.withLock { $0.delete(LogName(partition: id, topicID: topic.id)) }
            guard position < served.count, let partition = served[position] else { continue }
            partition.step(.retired(isDeleted: false))
            replicas.partitions.update(topic.name) { $0[position] = nil }
            moved.append(partition)
        }
        return moved
    }

    /// Gives the topic's partitions their present settings and leader epochs. Returns the replicas of this broker that
    /// have no partition yet.
    private func update(
        _ topic: TopicImage, _ image: MetadataImage, _ settings: BrokerConfiguration,
        _ replicas: inout LocalReplicas
    ) -> [LogName] {
        var served = replicas.partitions[topic.name] ?? []
        served += Array(repeating: nil, count: max(topic.partitions.count - served.count, 0))
        replicas.partitions[topic.name] = served
        lazy var current = configurations(of: topic, image, settings)
        var missing: [LogName] = []
        for (partition, known) in zip(topic.partitions, served) {
            if let known {
                // Settings first, so that an earlier min.insync.replicas accepts no smaller in-sync set.
                known.configure(current.topic, log: current.log)
                if archives != nil { known.apply(Tier(of: partition.index, in: topic)) }
                known.apply(Leadership(partition))
            } else if partition.directory(on: node) != nil {
                let id = TopicPartition(topic: topic.name, partition: partition.index)
                missing.append(LogName(partition: id, topicID: topic.id))
            }
        }
        return missing
    }

    func configurations(
        of topic: TopicImage, _ image: MetadataImage, _ settings: BrokerConfiguration
    ) -> (topic: TopicConfiguration, log: LogConfiguration) {
        let own = image.settingsInForce(of: topic)
        let configuration = TopicConfiguration(overrides: own, broker: settings)
        var log = LogConfiguration(configuration, broker: settings)
        // Only Trims and eviction delete the records of a tiered topic.
        if topic.archive != nil { log.cleanup = [] }
        return (configuration, log)
    }
}
