internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusSettings

/// The file work of the set: opening, deleting and replacing logs, in the batches of its `LogBacklog`.
///
/// A batch has three steps. `prepare` reads the metadata, and `install` changes the view, both on the publication
/// lane. Between them, its `LogWork` waits for the disk on any thread, and the metadata may change meanwhile.
extension PartitionSet {
    /// May call `replaceLog`.
    typealias Replacement = @Sendable (PartitionSet) -> Void
    typealias Backlog = LogBacklog<Replacement, @Sendable () -> Void>
    typealias LogWork = @Sendable () -> Outcome

    /// What a batch has opened.
    struct Outcome: Sendable {
        fileprivate var missing: [Missing] = []
        fileprivate var logs: [Result<Log, ReplicaProblem>] = []
        /// Of the metadata that `missing` is from.
        fileprivate var offset = Offset.none
    }

    /// A replica of this broker that has no partition yet.
    fileprivate struct Missing: Sendable {
        let replica: Replica
        let image: PartitionImage
        let position: Int
        let configuration: TopicConfiguration
        let tier: Tier?
    }

    /// The most logs that the publication lane opens or deletes itself, if no other work waits. So an ordinary topic has
    /// its partitions as soon as the view shows it.
    private static let fewLogs = 64

    /// Whether the backlog is small enough for the publication lane.
    var hasLittleWork: Bool {
        backlog.withLock { $0.count <= Self.fewLogs && $0.replacementCount == 0 }
    }

    // MARK: Batches

    /// Starts the next batch; nil if one is running or there is none. `complete` ends it.
    func startBatch() -> LogWork? {
        let now = view.now
        return backlog.withLock { $0.start() }.map { prepare($0, now.image, now.settings) }
    }

    /// Publishes the partitions that a batch has opened, and has the replicas fetch whose logs it has replaced.
    /// Returns whether there were any.
    func complete(_ outcome: Outcome) -> Bool {
        let now = view.now
        var replicas = now.replicas
        let opened = install(outcome, now.image, now.settings, &replicas)
        for partition in opened { partition.noteLateOpening() }
        if !outcome.logs.isEmpty {
            view.publish(ClusterView(image: now.image, settings: now.settings, replicas: replicas))
        }
        let changed = replaced.withLock { exchange(&$0, with: []) }.filter {
            (try? now.replica($0.id.topic, $0.id.partition.rawValue)) === $0
        }
        if opened.isEmpty, changed.isEmpty { return false }
        follow(opened + changed)
        for partition in changed {
            guard let place = storage.directoryID(of: partition.currentLog) else { continue }
            control.report([place: [(partition.topicID, partition.id.partition)]])
        }
        return true
    }

    /// Works off the backlog on this thread, for a view that is not published yet.
    func runBacklog(
        _ image: MetadataImage, _ settings: BrokerConfiguration, _ replicas: inout LocalReplicas
    ) {
        while let batch = backlog.withLock({ $0.start(isWhole: true) }) {
            _ = install(prepare(batch, image, settings)(), image, settings, &replicas)
            finishBatch()
        }
    }

    /// Lets the next batch start, and calls those who waited for this one.
    func finishBatch() { for waiter in backlog.withLock({ $0.finish() }) { waiter() } }

    private func prepare(
        _ batch: Backlog.Batch, _ image: MetadataImage, _ settings: BrokerConfiguration
    ) -> LogWork {
        switch batch {
        case .open(let names):
            let missing = describe(names, image, settings)
            return { [storage, offset = image.provenance.offset] in
                let logs = storage.openLogs(of: missing.map(\.replica), settings)
                return Outcome(missing: missing, logs: logs, offset: offset)
            }
        case .delete(let names):
            return { [storage] in
                storage.deleteLogs(names)
                return Outcome()
            }
        case .replace(let replacement):
            return { [self] in
                replacement(self)
                return Outcome()
            }
        }
    }

    /// - Precondition: the image gives these replicas to this broker.
    private func describe(
        _ names: [LogName], _ image: MetadataImage, _ settings: BrokerConfiguration
    ) -> [Missing] {
        var last: (topic: TopicID, own: TopicConfiguration, log: LogConfiguration)?
        return names.map { name in
            guard let topic = image.topic(name.topicID),
                let position = topic.position(of: name.partition.partition),
                case let partition = topic.partitions[position],
                let directory = partition.directory(on: node)
            else { preconditionFailure("\(name.partition) is opened after it was given up") }
            let known = last?.topic == topic.id ? last.map { ($0.own, $0.log) } : nil
            let (own, log) = known ?? configurations(of: topic, image, settings)
            last = (topic.id, own, log)
            let replica = Replica(
                partition: name.partition, topicID: topic.id, directory: directory,
                configuration: log, canBeFilled: partition.canRefill(node),
                hasPeers: partition.replicas.count > 1)
            return Missing(
                replica: replica, image: partition, position: position, configuration: own,
                tier: Tier(of: partition.index, in: topic))
        }
    }

    /// Gives the opened logs their partitions, as the metadata has them now, and returns those.
    private func install(
        _ outcome: Outcome, _ image: MetadataImage, _ settings: BrokerConfiguration,
        _ replicas: inout LocalReplicas
    ) -> [Partition] {
        let wanted = backlog.withLock { backlog in
            Array(zip(outcome.missing, outcome.logs)).filter {
                backlog.didOpen($0.0.replica.partition)
            }
        }
        let names = wanted.map {
            LogName(partition: $0.0.replica.partition, topicID: $0.0.replica.topicID)
        }
        let isOutdated = outcome.offset != image.provenance.offset
        let current = isOutdated ? describe(names, image, settings) : wanted.map(\.0)
        var (opened, places): ([Partition], ReplicaPlaces) = ([], [:])
        for ((asked, result), (name, new)) in zip(wanted, zip(names, current)) {
            let id = name.partition
            switch result {
            case .success(let log):
                replicas.problems[id] = nil
                if isOutdated { log.configuration = new.replica.configuration }
                if let place = storage.directoryID(of: new.replica), place != new.replica.directory
                {
                    places[place, default: []].append((name.topicID, id.partition))
                }
                let partition = Partition(
                    id: id, topicID: name.topicID, log: log, leadership: Leadership(new.image),
                    configuration: new.configuration, context: context,
                    meter: traffic?.makeMeter(), tier: new.tier,
                    standby: image.topic(name.topicID).flatMap {
                        image.standbyRole(of: $0, id.partition)
                    })
                replicas.partitions.update(id.topic) { $0[new.position] = partition }
                opened.append(partition)
            case .failure(let problem):
                note(problem, of: id, in: &replicas)
                // The newer metadata may allow what the older did not.
                if new.image != asked.image { backlog.withLock { $0.open(name) } }
            }
        }
        if !places.isEmpty { control.report(places) }
        return opened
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

    // MARK: Retries and replacements

    /// Adds to the backlog the logs that failed to open or to be created, as on a full disk. It also adds those that are
    /// damaged or have gaps, if other replicas have the records.
    func retry() {
        let now = view.now
        var failed: [LogName] = []
        for (id, problem) in now.replicas.problems.sorted(by: { $0.key < $1.key }) {
            guard case .log = problem, let topic = now.image.topic(named: id.topic) else {
                continue
            }
            failed.append(LogName(partition: id, topicID: topic.id))
        }
        let damaged = now.image.topicsByName.flatMap { topic in
            now.partitions(of: topic.name).compactMap { $0 }.filter { isRenewable($0, in: now) }
        }
        backlog.withLock { backlog in
            for name in failed { backlog.open(name) }
            // They may be waiting there already.
            if backlog.replacementCount > 0 { return }
            for partition in damaged { backlog.replace { $0.renew(partition) } }
        }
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

    private func isRenewable(_ partition: Partition, in now: ClusterView) -> Bool {
        let log = partition.currentLog
        guard log.isDamaged || partition.awaitsRefill || storage.directoryID(of: log) == nil,
            let image = now.image.partition(partition.id)
        else { return false }
        return RefillPlan(.unreadable, .init(canRefill: image.canRefill(node))).step == .replaceLog
    }

    private func renew(_ partition: Partition) {
        let now = view.now
        // The replica may have become eligible to lead while this waited.
        guard isRenewable(partition, in: now) else { return }
        replaceLog(of: partition) { storage.renew($0, now.settings) ?? $0 }
    }

    /// As `Partition.replaceLog`, for a `Replacement`. Afterwards the replica fetches again, and the controller learns
    /// where it is.
    func replaceLog(of partition: Partition, by next: (Log) -> Log) {
        storage.withdrawSynced([partition.id])
        if partition.replaceLog(by: next) { replaced.withLock { $0.append(partition) } }
    }
}
