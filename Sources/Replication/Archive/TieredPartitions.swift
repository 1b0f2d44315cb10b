internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSettings

/// The tiered partitions of a broker. One client loop owns them.
///
/// It keeps a `LedArchive` for each one that the broker leads, and runs one `ArchiveUpkeep` at a time. While there
/// are any, it ticks once a second. Inputs: changed partitions, housekeeping, and that tick.
final class TieredPartitions {
    private static let tickMilliseconds: Int64 = 1000

    private let bucket: Bucket
    private let storage: Storage
    private let view: CurrentView
    private let shown: ArchiveService.Shown
    private let check: BucketCheck
    private let appends: HeadChanges
    private let tick: Alarm

    private var all = PlacedMap<TopicPartition, Partition>()
    private var led = PlacedMap<TopicPartition, LedArchive>()
    /// For the next upkeep.
    private var due: Set<TopicPartition> = []
    private var retention: Timestamp??
    private var isKeeping = false
    private var fullDirectories: Set<String> = []
    private var brokerWithoutBucket: BrokerID?
    private var restoringEpochs: Set<TopicPartition> = []

    private var scope: Scope { bucket.scope }

    init(
        _ bucket: Bucket, storage: Storage, view: CurrentView, send: @escaping HeadChanges.Send,
        shown: ArchiveService.Shown
    ) {
        self.bucket = bucket
        self.storage = storage
        self.view = view
        self.shown = shown
        let check = BucketCheck(bucket)
        self.check = check
        let pause = view.now.settings.archive?.appendIntervalMilliseconds ?? 0
        appends = HeadChanges(in: bucket.scope, send: send, pause: pause) { decide in
            check.run { finding in
                switch finding {
                case .right: decide(.granted)
                case .unreachable: decide(.later)
                case .unchecked, .reachable, .wrong: decide(.denied)
                }
            }
        }
        tick = Alarm(in: bucket.scope)
        check.changed = { [weak self] in
            guard let self else { return }
            due = Set(all.keys)
            setTick(after: 0)
        }
    }

    // MARK: Inputs

    /// The metadata has changed, or the logs of these partitions have.
    func update(_ changed: [Partition], removed: [TopicPartition]) {
        check.use(view.now.image.archiveFolder)
        warnOfBrokerWithoutBucket()
        for id in removed { remove(id) }
        for partition in changed { update(partition) }
        if let conditions {
            for partition in changed { led[partition.id]?.poll(conditions) }
        }
        setTick(after: interval)
    }

    func keepHouse(now: Timestamp?) {
        (due, retention) = (Set(all.keys), .some(now))
        startUpkeep()
    }

    func stop() {
        for partition in all.values { remove(partition.id) }
        appends.removeAll()
        bucket.trims.value.removeAll()
        scope.end()
        bucket.reads.removeAll()
    }

    private func update(_ partition: Partition) {
        let id = partition.id
        guard let tier = partition.tier else { return remove(id) }
        if all[id] !== partition {
            remove(id)
            all.insert(partition, forKey: id)
        }
        due.insert(id)
        let generation = partition.electedGeneration
        if let old = led[id], old.generation == generation, old.archive == tier.id { return }
        led.removeValue(forKey: id)?.stop()
        guard let generation else { return }
        led.insert(
            LedArchive(
                partition, in: generation, archive: tier.id, bucket: bucket, appends: appends,
                check: check),
            forKey: id)
    }

    private func remove(_ id: TopicPartition) {
        all.removeValue(forKey: id)
        led.removeValue(forKey: id)?.stop()
    }

    /// New topics would stay untiered without a word.
    private func warnOfBrokerWithoutBucket() {
        let level = FeatureLevel(name: SupportedFeatures.archives.name, level: 1)
        let found = view.now.image.brokers.values.first { !$0.features.allows(level) }?.id
        guard exchange(&brokerWithoutBucket, with: found) != found, let found else { return }
        storage.world.log(
            .warn,
            "tiered storage: no topic is tiered until broker \(found) has remote.storage.url too")
    }

    // MARK: The tick

    private var interval: Int64 {
        let wanted = view.now.settings.archive?.intervalMilliseconds ?? .max
        return max(min(Self.tickMilliseconds, wanted), 10)
    }

    private var conditions: LedArchive.Conditions? {
        let now = view.now
        let folder = now.image.archiveFolder
        let mayUpload = folder?.isWritable == true && check.finding == .right
        return now.settings.archive.map {
            LedArchive.Conditions(
                settings: $0, folder: mayUpload ? folder?.name : nil,
                fullDirectories: fullDirectories)
        }
    }

    private func setTick(after delay: Int64) {
        tick.set(noLaterThan: scope.loop.now.adding(milliseconds: delay)) { [self] in
            guard let conditions else { return }
            var backlog = ArchiveService.Backlog(problem: check.problem)
            for one in led.values {
                one.poll(conditions)
                let (bytes, since, problem) = one.backlog
                if bytes > 0 { backlog.partitions.append((one.partition.id, bytes, since)) }
                backlog.problem = backlog.problem ?? problem
            }
            shown.backlog.withLock { [backlog] in $0 = backlog }
            if all.isEmpty { return }
            startUpkeep()
            setTick(after: interval)
        }
    }

    private func startUpkeep() {
        let now = view.now
        guard !isKeeping, !all.isEmpty, let settings = now.settings.archive else { return }
        let mayEvict = now.image.archiveFolder?.isWritable == true && check.allowsEviction
        let upkeep = ArchiveUpkeep(
            bucket: bucket, storage: storage, view: view, settings: settings,
            due: due.sorted().compactMap { all[$0] }, retention: retention, mayEvict: mayEvict)
        isKeeping = scope.submit(to: .maintenance, of: storage.world.background, upkeep.run) {
            [self] result in
            (isKeeping, fullDirectories) = (false, result.fullDirectories)
            shown.evictedBytes.withLock { $0 &+= result.evictedBytes }
            for partition in result.lackingEpochs { restoreEpochs(of: partition) }
        }
        if isKeeping { (due, retention) = ([], nil) }
    }

    /// After a failure, the next housekeeping tries again.
    private func restoreEpochs(of partition: Partition) {
        guard restoringEpochs.insert(partition.id).inserted else { return }
        partition.meetArchive(in: nil, scope) { [self] refusal in
            restoringEpochs.remove(partition.id)
            if refusal == nil { due.insert(partition.id) }
        }
    }
}
