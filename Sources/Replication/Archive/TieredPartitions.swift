internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSettings
internal import ApusWireProtocol

/// The tiered partitions of a broker. One client loop owns them.
///
/// It keeps a `LedArchive` for each one that the broker leads, runs one `ArchiveUpkeep` at a time, and has an
/// `ArchiveWatch` look for losses. While there are any, it ticks once a second. Inputs: changed partitions,
/// housekeeping, an operator's requests, and that tick.
final class TieredPartitions {
    private static let tickMilliseconds: Int64 = 1000

    private let bucket: Bucket
    private let storage: Storage
    private let view: CurrentView
    private let shown: ArchiveService.Shown
    private let check: BucketCheck
    private let appends: HeadChanges
    private let repairs: HeadChanges
    private let watch: ArchiveWatch
    private let evictions: EvictionChecks
    private let tick: Alarm

    private var all = PlacedMap<TopicPartition, Partition>()
    private var led = PlacedMap<TopicPartition, LedArchive>()
    /// For the next upkeep.
    private var due: Set<TopicPartition> = []
    private var retention: ClusterTime?
    private var isKeeping = false
    /// They have arrived while an upkeep was running.
    private var hasConfirmations = false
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
        let settings = view.now.settings.archive
        let check = BucketCheck(
            bucket, intervalMilliseconds: settings?.catalogIntervalMilliseconds ?? 300_000)
        self.check = check
        let clear: (@escaping (HeadChanges.Clearance) -> Void) -> Void = { decide in
            check.run { finding in
                switch finding {
                case .right: decide(.granted)
                case .unreachable: decide(.later)
                case .unchecked, .reachable, .wrong: decide(.denied)
                }
            }
        }
        let pause = settings?.appendIntervalMilliseconds ?? 0
        appends = HeadChanges(in: bucket.scope, send: send, pause: pause, clear: clear)
        repairs = HeadChanges(in: bucket.scope, send: send, clear: clear)
        watch = ArchiveWatch(
            ArchiveInspection.Context(
                bucket: bucket, view: view, bucketCheck: check, repairs: repairs))
        evictions = EvictionChecks(bucket, check, watch)
        tick = Alarm(in: bucket.scope)
        connect()
    }

    private func connect() {
        check.changed = { [weak self] in
            guard let self else { return }
            due = Set(all.keys)
            evictions.forgetAll()
            setTick(after: 0)
        }
        check.returned = { [weak self] in self?.watch.suspectAll() }
        watch.changed = { [weak self] id in
            guard let self else { return }
            if !watch.losses(of: id).isEmpty { evictions.forget(id) }
            showLosses()
        }
        evictions.ready = { [weak self] id in
            guard let self else { return }
            due.insert(id)
            hasConfirmations = isKeeping
            startUpkeep()
        }
    }

    // MARK: Inputs

    /// The metadata has changed, or the logs of these partitions have.
    func update(_ changed: [Partition], removed: [TopicPartition]) {
        check.use(view.now.image.archiveFolder)
        warnOfBrokerWithoutBucket()
        for id in removed { remove(id) }
        for partition in changed { update(partition) }
        check.isNeeded = !all.isEmpty
        if let conditions {
            for partition in changed { led[partition.id]?.poll(conditions) }
        }
        setTick(after: interval)
    }

    func keepHouse(now: ClusterTime) {
        (due, retention) = (Set(all.keys), now)
        startUpkeep()
    }

    func suspect(_ id: TopicPartition, key: String?) { watch.suspect(id, key: key) }

    func verify(_ request: VerifyArchiveRequest, _ answer: @escaping WatchedArchive.Answer) {
        switch VerifyAction(rawValue: request.action) {
        case .verify?: watch.verify(request, skips: false, answer)
        case .skipLost?: watch.verify(request, skips: true, answer)
        case .recreate?:
            check.recreate { result in
                switch result {
                case .success(let isRecreated): answer(.with { $0.isRecreated = isRecreated })
                case .failure(let refusal): answer(.init(refusal))
                }
            }
        case nil:
            answer(.init(Refusal(.invalidRequest, "\(request.action) is not a known action.")))
        }
    }

    func stop() {
        for partition in all.values { remove(partition.id) }
        appends.removeAll()
        repairs.removeAll()
        watch.stop()
        evictions.forgetAll()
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
        watch.update(partition, archive: tier.id)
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
        guard all.removeValue(forKey: id) != nil else { return }
        watch.remove(id)
        evictions.forget(id)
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
                fullDirectories: fullDirectories, isRepairing: watch.isRepairing)
        }
    }

    private func setTick(after delay: Int64) {
        tick.set(noLaterThan: scope.loop.now.adding(milliseconds: delay)) { [self] in
            guard let conditions else { return }
            var backlog = ArchiveService.Backlog(problem: check.problem)
            // A drill uploads nothing, so nothing is late.
            let isDrill = view.now.image.archiveFolder?.isDrill == true
            for one in led.values {
                one.poll(conditions)
                let (bytes, since, problem) = one.backlog
                if bytes > 0, !isDrill {
                    backlog.partitions.append((one.partition.id, bytes, since))
                }
                backlog.problem = backlog.problem ?? problem
            }
            shown.backlog.withLock { [backlog] in $0 = backlog }
            showLosses()
            if all.isEmpty { return }
            watch.poll()
            startUpkeep()
            setTick(after: interval)
        }
    }

    private func showLosses() {
        let losses = watch.losses
        let wrong: String? = if case .wrong(let sentence) = check.finding { sentence } else { nil }
        shown.losses.withLock { $0 = losses }
        shown.wrongBucket.withLock { [isNeeded = check.isNeeded] in $0 = isNeeded ? wrong : nil }
    }

    private func startUpkeep() {
        let now = view.now
        guard !isKeeping, !all.isEmpty, let settings = now.settings.archive else { return }
        let mayEvict = now.image.archiveFolder?.isWritable == true && check.finding == .right
        let upkeep = ArchiveUpkeep(
            bucket: bucket, storage: storage, view: view, settings: settings,
            due: due.sorted().compactMap { all[$0] }, retention: retention, mayEvict: mayEvict,
            checks: evictions.results)
        isKeeping = scope.submit(to: .maintenance, of: storage.world.background, upkeep.run) {
            [self] result in
            (isKeeping, fullDirectories) = (false, result.fullDirectories)
            shown.evictedBytes.withLock { $0 &+= result.evictedBytes }
            for partition in result.lackingEpochs { restoreEpochs(of: partition) }
            evictions.ask(result.unconfirmed)
            if exchange(&hasConfirmations, with: false) { startUpkeep() }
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
