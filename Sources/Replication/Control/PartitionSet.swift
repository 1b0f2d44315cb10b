package import ApusConnections
internal import ApusLogEngine
package import ApusMetadata
internal import ApusNetworking
package import ApusPrimitives
package import ApusSettings
internal import ApusWireProtocol

/// Reconciles this broker's partitions with the metadata: makes logs, changes settings, removes logs.
/// Works on what changed and on nothing else.
///
/// `apply`, `retry` and `replaceLog` are called by `Publication`, one at a time. They do file work, and requests
/// use the previous view meanwhile.
package final class PartitionSet: Sendable {
    package let view: CurrentView
    let storage: Storage
    private let willServe: @Sendable (MetadataImage) -> Void
    let control: ControlLoop
    /// As the broker was started.
    private let configuration: BrokerConfiguration
    private let traffic: TrafficTotals?
    let context: PartitionContext
    /// nil without `remote.storage.url`.
    package let archives: ArchiveService?

    private var node: BrokerID { context.node }
    private var world: World { storage.world }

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
            life: { cluster.life(of: $0) }, propose: control.propose, liveness: view.liveness,
            alterPartition: { request, done in
                var request = request
                (request.brokerId, request.brokerEpoch) = (node.rawValue, epoch.rawValue)
                // The completion takes a partition's lock, which the control loop must not.
                cluster.send(request) { result in
                    network.loops[0].execute { done(try? result.get()) }
                }
            }, warn: { world.log(.warn, $0) }, bucket: archives?.bucket)
    }

    /// Publishes a view of `image`. When it returns, requests see it.
    ///
    /// - Parameter changes: how `image` differs from the one before.
    func apply(_ image: MetadataImage, _ changes: MetadataChanges) {
        let before = view.now
        var replicas = before.replicas
        let isStart = before.image.provenance == .none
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
        let moved = topics.flatMap { giveUp($0, from: &replicas) }
        reconcile(topics, image, settings, &replicas)
        // Before anybody can delete one of them.
        if isStart { willServe(image) }
        view.publish(ClusterView(image: image, settings: settings, replicas: replicas))
        for partition in deleted { partition.step(.retired(isDeleted: true)) }
        follow(topics, without: deleted + moved)
        // Last, as nobody reads or fills them any more.
        storage.deleteMoved(
            isStart ? storage.movedLogs(image, node: node) : moved.map { ($0.id, $0.topicID) })
        // At the start all topics are new.
        if isStart { return }
        for topic in removed { world.log(.info, "topic \(topic.name) deleted") }
        for topic in changes.topics(.made).compactMap({ image.topic($0) }) {
            let count = topic.partitions.count
            world.log(
                .info, "topic \(topic.name) created, \(count) partition\(count == 1 ? "" : "s")")
        }
    }

    /// Follows the leaders of the topics' partitions as they are now.
    private func follow(_ topics: [TopicImage], without removed: [Partition] = []) {
        let partitions = topics.flatMap { view.now.partitions(of: $0.name).compactMap { $0 } }
        control.follow(partitions, without: removed.map(\.id))
        archives?.update(partitions, removed: removed.map(\.id))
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

    /// Ends fetching, proposals, reports, moves and uploads. The network may be shut down after `done`.
    package func stop(_ done: @escaping @Sendable () -> Void = {}) {
        archives?.stop()
        control.stop(done)
    }

    /// Retries the logs that failed to open or to be created, as on a full disk. Replaces those that are
    /// damaged or have gaps, if other replicas have the records. Returns whether there were any.
    func retry() -> Bool {
        let isRenewed = renewDamaged()
        return reopen() || isRenewed
    }

    /// Whether a replica has asked for an empty log, and has not got it yet.
    var awaitsRefill: Bool {
        storage.incompleteReplicas.sorted().contains {
            (try? view.now.replica($0.topic, $0.partition.rawValue))?.awaitsRefill == true
        }
    }

    func whenRefillIsDue(_ body: @escaping @Sendable () -> Void) {
        context.whenRefillIsDue.withLock { $0 = body }
    }

    private func renewDamaged() -> Bool {
        let now = view.now
        var isRenewed = false
        for topic in now.image.topicsByName {
            for partition in now.partitions(of: topic.name) {
                guard let partition, case let log = partition.currentLog,
                    log.isDamaged || partition.awaitsRefill || storage.directoryID(of: log) == nil,
                    let image = now.image.partition(partition.id), canBeFilled(image)
                else { continue }
                replaceLog(of: partition) { storage.renew($0, now.settings) ?? $0 }
                isRenewed = true
            }
        }
        return isRenewed
    }

    /// Another broker leads the partition, and this one's replica is neither in sync nor eligible to lead:
    /// whatever it had, it can be made anew and filled from there.
    private func canBeFilled(_ partition: PartitionImage) -> Bool {
        ![node, .none].contains(partition.leader) && !partition.isr.contains(node)
            && !partition.eligibleLeaderReplicas.contains(node)
    }

    private func reopen() -> Bool {
        let before = view.now
        let failed = before.replicas.problems.filter { _, problem in
            if case .log = problem { true } else { false }
        }
        if failed.isEmpty { return false }
        var replicas = before.replicas
        let topics = Set(failed.keys.map(\.topic)).sorted().compactMap {
            before.image.topic(named: $0)
        }
        reconcile(topics, before.image, before.settings, &replicas)
        view.publish(
            ClusterView(image: before.image, settings: before.settings, replicas: replicas))
        follow(topics)
        return true
    }

    /// As `Partition.replaceLog`. Afterwards the replica fetches again, and the controller learns where it is.
    func replaceLog(of partition: Partition, by next: (Log) -> Log) {
        guard partition.replaceLog(by: next) else { return }
        control.follow([partition])
        archives?.update([partition])
        if let place = storage.directoryID(of: partition.currentLog) {
            control.report([place: [(partition.topicID, partition.id.partition)]])
        }
    }

    /// Deletes a topic's logs. Returns the partitions that were served.
    private func remove(_ topic: TopicImage, from replicas: inout LocalReplicas) -> [Partition] {
        let served = replicas.partitions[topic.name] ?? []
        replicas.partitions[topic.name] = nil
        for partition in topic.partitions {
            let id = TopicPartition(topic: topic.name, partition: partition.index)
            replicas.problems[id] = nil
            storage.deleteLog(id, of: topic.id)
        }
        return served.compactMap { $0 }
    }

    /// Takes the topic's replicas out of use that other brokers have now. Returns their partitions.
    private func giveUp(_ topic: TopicImage, from replicas: inout LocalReplicas) -> [Partition] {
        let served = replicas.partitions[topic.name] ?? []
        if served.isEmpty, replicas.problems.isEmpty { return [] }
        var moved: [Partition] = []
        for (position, partition) in topic.partitions.enumerated()
        where partition.directory(on: node) == nil {
            let id = TopicPartition(topic: topic.name, partition: partition.index)
            if replicas.problems[id] != nil { replicas.problems[id] = nil }
            guard position < served.count, let old = served[position] else { continue }
            old.step(.retired(isDeleted: false))
            replicas.partitions.update(topic.name) { $0[position] = nil }
            moved.append(old)
        }
        return moved
    }

    /// A replica of this broker that has no partition yet.
    private struct Missing {
        let replica: Replica
        let image: PartitionImage
        let position: Int
        let configuration: TopicConfiguration
        let tier: Tier?
    }

    /// Gives the partitions of topics their present settings and leader epochs, and opens or makes the
    /// logs of those that are new here, all together.
    private func reconcile(
        _ topics: [TopicImage], _ image: MetadataImage, _ settings: BrokerConfiguration,
        _ replicas: inout LocalReplicas
    ) {
        var missing: [Missing] = []
        for topic in topics {
            var served = replicas.partitions[topic.name] ?? []
            served += Array(repeating: nil, count: max(topic.partitions.count - served.count, 0))
            missing += update(topic, served, image, settings)
            replicas.partitions[topic.name] = served
        }
        let logs = storage.openLogs(
            of: missing.map(\.replica), settings)
        var places: ReplicaPlaces = [:]
        for (new, log) in zip(missing, logs) {
            let id = new.replica.partition
            switch log {
            case .success(let log):
                replicas.problems[id] = nil
                if let place = storage.directoryID(of: new.replica), place != new.replica.directory
                {
                    places[place, default: []].append((new.replica.topicID, id.partition))
                }
                let partition = makePartition(new, log)
                replicas.partitions.update(id.topic) { $0[new.position] = partition }
            case .failure(let problem): note(problem, of: id, in: &replicas)
            }
        }
        if !places.isEmpty { control.report(places) }
    }

    /// Returns the topic's replicas that have no partition yet.
    private func update(
        _ topic: TopicImage, _ served: [Partition?], _ image: MetadataImage,
        _ settings: BrokerConfiguration
    ) -> [Missing] {
        let own = image.configuration(of: ConfigResource(.topic, topic.name)).dictionary
        let configuration = TopicConfiguration(overrides: own, broker: settings)
        var logConfiguration = LogConfiguration(configuration, broker: settings)
        // Only Trims and eviction delete the records of a tiered topic.
        if topic.archive != nil { logConfiguration.cleanup = [] }
        var missing: [Missing] = []
        for (position, partition) in topic.partitions.enumerated() {
            if let known = served[position] {
                // Settings first, so that an earlier min.insync.replicas accepts no smaller in-sync set.
                known.configure(configuration, log: logConfiguration)
                if archives != nil { known.apply(Tier(of: partition.index, in: topic)) }
                known.apply(Leadership(partition))
            } else if let directory = partition.directory(on: node) {
                let replica = Replica(
                    partition: TopicPartition(topic: topic.name, partition: partition.index),
                    topicID: topic.id, directory: directory, configuration: logConfiguration,
                    canBeFilled: canBeFilled(partition), hasPeers: partition.replicas.count > 1)
                missing.append(
                    Missing(
                        replica: replica, image: partition, position: position,
                        configuration: configuration, tier: Tier(of: partition.index, in: topic)))
            }
        }
        return missing
    }

    private func makePartition(_ new: Missing, _ log: Log) -> Partition {
        Partition(
            id: new.replica.partition, topicID: new.replica.topicID, log: log,
            leadership: Leadership(new.image), configuration: new.configuration, context: context,
            meter: traffic?.makeMeter(), tier: new.tier)
    }

    private func note(
        _ problem: ReplicaProblem, of partition: TopicPartition, in replicas: inout LocalReplicas
    ) {
        let isNew = replicas.problems.updateValue(problem, forKey: partition) == nil
        // Which directories are missing was said at the start.
        if case .log(let error) = problem, isNew {
            world.log(.error, "partition \(partition) cannot be served: \(error)")
        }
    }
}
