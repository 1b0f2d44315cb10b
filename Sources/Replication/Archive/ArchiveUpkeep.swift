internal import ApusArchive
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSettings

/// One pass over tiered partitions on a background thread: retention of those that this broker leads, eviction by
/// the local retention, and eviction from disks that fill up.
struct ArchiveUpkeep: Sendable {
    struct Result: Sendable {
        var evictedBytes = 0
        /// The paths of log directories that were above the limit.
        var fullDirectories: Set<String> = []
        /// Their logs cannot evict until they have the archive's epochs.
        var lackingEpochs: [Partition] = []
    }

    /// A log's oldest segment that could be evicted.
    private struct Candidate {
        let partition: Partition
        let head: ArchiveHead
        let end: Offset
        let latest: Timestamp
    }

    let bucket: Bucket
    let storage: Storage
    let view: CurrentView
    let settings: ArchiveConfiguration
    /// Those whose heads have changed, or all of them.
    let due: [Partition]
    /// nil unless retention is due. The time is nil while the clock has not been compared with other brokers'.
    let retention: Timestamp??
    let mayEvict: Bool

    private var world: World { storage.world }

    /// Blocks.
    func run() -> Result {
        var result = Result()
        for partition in due where bucket.scope.isOpen {
            guard let head = partition.tier?.head else { continue }
            attempt(partition) { () throws(LogError) in try keep(partition, head, &result) }
        }
        for directory in storage.directories where !directory.isOffline && bucket.scope.isOpen {
            if excessBytes(in: directory) <= 0 { continue }
            result.fullDirectories.insert(directory.path)
            if mayEvict { result.evictedBytes += makeRoom(in: directory) }
        }
        // Eviction has withdrawn the inventory. Housekeeping reports a failure.
        if result.evictedBytes > 0 {
            for one in storage.directories { try? one.writeCheckpoints() }
        }
        return result
    }

    private func attempt(_ partition: Partition, _ work: () throws(LogError) -> Void) {
        do throws(LogError) { try work() } catch {
            // Deleted or moved meanwhile.
            if case .closed = error { return }
            bucket.report("housekeeping of log \(partition.id): \(error)")
        }
    }

    private func keep(
        _ partition: Partition, _ head: ArchiveHead, _ result: inout Result
    ) throws(LogError) {
        let (log, topic) = (partition.currentLog, partition.configuration)
        // While there is room for it.
        try log.storeArchiveFile()
        let standing = try log.standing(toward: head)
        if standing == .lacksEpochs { result.lackingEpochs.append(partition) }
        guard standing == .meets else { return }
        if let now = retention, topic.deletes { try applyRetention(partition, head, now: now) }
        guard mayEvict, !topic.isCopyDisabled else { return }
        // Readers get lost records from the archive once the log starts after them.
        if let end = log.gaps.last?.upperBound, end <= head.end {
            result.evictedBytes += try log.evict(
                under: head, keepingBytes: 0, milliseconds: -1, below: end, now: world.clock.wall())
            if try log.logStartOffset >= end { log.acceptGaps() }
        }
        result.evictedBytes += try log.evict(
            under: head, keepingBytes: topic.localRetentionBytes,
            milliseconds: topic.localRetentionMilliseconds, now: world.clock.wall())
    }

    /// The archive counts with its size, and the log only with what follows it.
    private func applyRetention(
        _ partition: Partition, _ head: ArchiveHead, now: Timestamp?
    ) throws(LogError) {
        let generation = partition.generation
        guard let log = partition.log(leadingIn: generation) else { return }
        var total = log.configuration
        total.cleanup = .delete
        let (id, epoch, bucket) = (head.archive, generation.leaderEpoch, bucket)
        guard !head.isEmpty else {
            let start = try log.startAfterRetention(
                total, now: now ?? world.clock.wall(), byAge: now != nil)
            if let start { bucket.trim(partition, of: id, in: epoch, ArchiveTrim(start: start)) }
            return
        }
        var sizeLimit: Int64?
        if total.retentionBytes >= 0 {
            let end = try log.logEndOffset
            sizeLimit = total.retentionBytes - (try log.storedBytes(from: head.end, upTo: end))
        }
        guard let archive = bucket.archive(of: partition, head) else { return }
        let oldest = now.flatMap { total.oldestKept(at: $0) }
        // For a bucket that fails. The log can judge by age only if it has all records: an evicted one may be younger.
        let knowsAges = try log.logStartOffset <= head.start && now != nil
        let expiredBelow = try? log.startAfterRetention(
            total, now: now ?? world.clock.wall(), byAge: knowsAges)
        bucket.reader.trim(of: archive, oldestKept: oldest, sizeLimit: sizeLimit) { result in
            switch result {
            case .success(let trim): if let trim { bucket.trim(partition, of: id, in: epoch, trim) }
            case .failure(let error):
                guard let expiredBelow else {
                    return bucket.report("retention of \(partition.id) waits: \(error)")
                }
                bucket.trim(partition, of: id, in: epoch, ArchiveTrim(start: expiredBelow))
            }
        }
    }

    // MARK: Disks that fill up

    private func excessBytes(in directory: LogDirectory) -> Int {
        guard let (total, free) = try? world.files.capacity(directory.path) else { return 0 }
        return total - free - total / 100 * min(settings.diskPercent, 100) - total % 100
    }

    /// Evicts the oldest segments until the disk is below the limit, and returns their bytes.
    private func makeRoom(in directory: LogDirectory) -> Int {
        directory.removeDeletedFiles()
        var (excess, evicted) = (excessBytes(in: directory), 0)
        if excess <= 0 { return 0 }
        let now = view.now
        let partitions = now.image.topics.values.filter { $0.archive != nil }
            .flatMap { now.partitions(of: $0.name).compactMap(\.self) }
            .filter { $0.currentLog.rootPath == directory.path }
        // The oldest is last.
        var candidates = partitions.compactMap(candidate).sorted { $0.latest > $1.latest }
        while excess > 0, bucket.scope.isOpen, let oldest = candidates.popLast() {
            var bytes = 0
            attempt(oldest.partition) { () throws(LogError) in
                bytes = try oldest.partition.currentLog.evict(
                    under: oldest.head, keepingBytes: 0, milliseconds: -1, below: oldest.end,
                    now: world.clock.wall())
            }
            directory.removeDeletedFiles()
            (excess, evicted) = (excess - bytes, evicted + bytes)
            guard let next = candidate(oldest.partition), next.end > oldest.end else { continue }
            let place = candidates.lastIndex { $0.latest >= next.latest }
            candidates.insert(next, at: place.map { $0 + 1 } ?? 0)
        }
        return evicted
    }

    private func candidate(_ partition: Partition) -> Candidate? {
        guard let head = partition.tier?.head, !partition.configuration.isCopyDisabled,
            let found = try? partition.currentLog.oldestEvictable(
                under: head, activeBytes: settings.smallPieceBytes, now: world.clock.wall())
        else { return nil }
        return Candidate(partition: partition, head: head, end: found.end, latest: found.latest)
    }
}
