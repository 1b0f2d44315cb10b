internal import ApusArchive
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSettings

/// One pass over tiered partitions on a background thread: retention of those that this broker leads, eviction by
/// the local retention, and eviction from disks that fill up.
///
/// It evicts only records that `EvictionChecks` has just found in the bucket, and asks for the others.
struct ArchiveUpkeep: Sendable {
    struct Result: Sendable {
        var evictedBytes = 0
        /// The paths of log directories that were above the limit.
        var fullDirectories: Set<String> = []
        /// Their logs cannot evict until they have the archive's epochs.
        var lackingEpochs: [Partition] = []
        /// What would have been evicted if it were known to be in the bucket.
        var unconfirmed: [EvictionChecks.Request] = []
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
    /// nil unless retention is due.
    let retention: ClusterTime?
    /// While it is false, only records below an archive's start go.
    let mayEvict: Bool
    let checks: EvictionChecks.Results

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
            if mayEvict { makeRoom(in: directory, &result) }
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
        guard !topic.isCopyDisabled else { return }
        // Readers get lost records from the archive once the log starts after them.
        if let end = log.gaps.last?.upperBound, end <= head.end {
            try evict(partition, head, keeping: (0, -1), below: end, &result)
            if try log.logStartOffset >= end { log.acceptGaps() }
        }
        let limits = (topic.localRetentionBytes, topic.localRetentionMilliseconds)
        try evict(partition, head, keeping: limits, &result)
    }

    private func safeEnd(_ partition: Partition, _ head: ArchiveHead) -> Offset {
        checks.safeEnd(of: partition.id, under: head, at: world.clock.monotonic())
    }

    private func evict(
        _ partition: Partition, _ head: ArchiveHead,
        keeping limits: (bytes: Int64, milliseconds: Int64), below bound: Offset = Offset(.max),
        _ result: inout Result
    ) throws(LogError) {
        let (log, now) = (partition.currentLog, view.clocks.time(by: world.clock))
        let wanted = try log.evictionEnd(
            under: head, keepingBytes: limits.bytes, milliseconds: limits.milliseconds,
            below: mayEvict ? bound : min(bound, head.start), now: now)
        guard let wanted else { return }
        result.evictedBytes += try log.evict(
            under: head, keepingBytes: limits.bytes, milliseconds: limits.milliseconds,
            below: min(wanted, safeEnd(partition, head)), now: now)
        let start = try log.logStartOffset
        if start < wanted, safeEnd(partition, head) < wanted {
            result.unconfirmed.append(.init(partition: partition, offsets: start..<wanted))
        }
    }

    /// The archive counts with its size, and the log only with what follows it.
    private func applyRetention(
        _ partition: Partition, _ head: ArchiveHead, now: ClusterTime
    ) throws(LogError) {
        let generation = partition.generation
        guard let log = partition.log(leadingIn: generation) else { return }
        var total = log.configuration
        total.cleanup = .delete
        let (id, epoch, bucket) = (head.archive, generation.leaderEpoch, bucket)
        guard !head.isEmpty else {
            let start = try log.startAfterRetention(total, now: now, byAge: true)
            if let start { bucket.trim(partition, of: id, in: epoch, ArchiveTrim(start: start)) }
            return
        }
        var sizeLimit: Int64?
        if total.retentionBytes >= 0 {
            let end = try log.logEndOffset
            sizeLimit = total.retentionBytes - (try log.storedBytes(from: head.end, upTo: end))
        }
        guard let archive = bucket.archive(of: partition, head) else { return }
        let oldest = total.oldestKept(at: now)
        // For a bucket that fails. The log can judge by age only if no evicted record may be younger than its own.
        let isAllOld = head.newest > .none && head.newest < oldest ?? .none
        let knowsAges = try log.logStartOffset <= head.start || isAllOld
        let expiredBelow = try? log.startAfterRetention(total, now: now, byAge: knowsAges)
        bucket.reader.trim(
            of: archive, oldestKept: oldest, agesFromArrival: total.agesFromArrival,
            sizeLimit: sizeLimit
        ) { result in
            switch result {
            case .success(let trim): if let trim { bucket.trim(partition, of: id, in: epoch, trim) }
            case .failure(let error):
                bucket.suspectArchive(of: partition.id, after: error)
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

    /// Evicts the oldest segments until the disk is below the limit, or the oldest has to be confirmed.
    private func makeRoom(in directory: LogDirectory, _ result: inout Result) {
        directory.removeDeletedFiles()
        var excess = excessBytes(in: directory)
        if excess <= 0 { return }
        let now = view.now
        let partitions = now.image.topics.values.filter { $0.archive != nil }
            .flatMap { now.partitions(of: $0.name).compactMap(\.self) }
            .filter { $0.currentLog.rootPath == directory.path }
        // The oldest is last.
        var candidates = partitions.compactMap(candidate).sorted { $0.latest > $1.latest }
        while excess > 0, bucket.scope.isOpen, let oldest = candidates.popLast() {
            if safeEnd(oldest.partition, oldest.head) < oldest.end {
                if checks.isRefused(oldest.partition.id) { continue }
                let next = [oldest] + candidates.suffix(2 * EvictionChecks.width).reversed()
                result.unconfirmed += next.compactMap(request)
                return
            }
            let before = result.evictedBytes
            attempt(oldest.partition) { () throws(LogError) in
                try evict(
                    oldest.partition, oldest.head, keeping: (0, -1), below: oldest.end, &result)
            }
            directory.removeDeletedFiles()
            excess -= result.evictedBytes - before
            guard let next = candidate(oldest.partition), next.end > oldest.end else { continue }
            let place = candidates.lastIndex { $0.latest >= next.latest }
            candidates.insert(next, at: place.map { $0 + 1 } ?? 0)
        }
    }

    /// nil if the segment needs no check.
    private func request(for one: Candidate) -> EvictionChecks.Request? {
        guard safeEnd(one.partition, one.head) < one.end,
            let start = try? one.partition.currentLog.logStartOffset
        else { return nil }
        return EvictionChecks.Request(
            partition: one.partition, offsets: min(start, one.end)..<one.end)
    }

    private func candidate(_ partition: Partition) -> Candidate? {
        guard let head = partition.tier?.head, !partition.configuration.isCopyDisabled,
            let found = try? partition.currentLog.oldestEvictable(
                under: head, activeBytes: settings.smallPieceBytes, now: world.clock.wall())
        else { return nil }
        return Candidate(partition: partition, head: head, end: found.end, latest: found.latest)
    }
}
