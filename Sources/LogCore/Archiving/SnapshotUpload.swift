internal import ApusArchive
internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// Brings each partition's head to the end that it has in a `StoreSnapshot`.
///
/// It holds up neither writers nor retention. If they take away what the snapshot needs, it asks for a new
/// one, and what has been uploaded still counts.
///
/// Compaction may run as long as all new records of a compacted log are in its active segment. A log that was
/// compacted beyond its head starts a new archive, because a record that deletes a key may be gone. So does one
/// whose archive has grown to twice its size.
struct SnapshotUpload {
    enum Outcome {
        case complete(StoreCatalog)
        /// Take a new snapshot, with compaction paused.
        case outdated
        /// An object that an upload goes on from is missing or damaged.
        case broken(ArchiveError)
    }

    private struct Job {
        let partition: StoreSnapshot.Partition
        let isCompacted: Bool
        var head: ArchiveHead

        var log: Log { partition.core.log }
        var isDone: Bool { head.nextOffset >= partition.listing.end }
    }

    let archive: StoreArchive
    let uploads: ArchiveUploads
    let snapshot: StoreSnapshot
    let isCompactionPaused: Bool
    /// As it was before the snapshot. A later deletion may rest on a later cursor commit.
    let ledger: ArchiveLedger
    let world: World

    private var partitions: [StoreSnapshot.Partition] {
        // A single broker that has had the directory leaves its metadata log in it.
        snapshot.partitions.filter { $0.core.topic != PartitionDirectoryName.metadataTopic }
    }

    /// The catalog of the snapshot if no record or deletion waits for its upload; otherwise nil.
    func catalogIfArchived(time: Timestamp) -> StoreCatalog? {
        let jobs = partitions.map(plan)
        return jobs.allSatisfy(\.isDone) ? catalog(of: jobs, time: time) : nil
    }

    /// - Precondition: the snapshot is on disk.
    func run(time: Timestamp) throws(LogStoreError) -> Outcome {
        var jobs = partitions.map(plan)
        guard jobs.allSatisfy({ $0.isDone || isUntouched($0) }) else { return .outdated }
        adopt(jobs)
        var waiting = jobs.indices.filter { !jobs[$0].isDone }[...]
        while !waiting.isEmpty {
            let round = Array(waiting.prefix(ArchiveConnection.width))
            waiting = waiting.dropFirst(round.count)
            let reports = try archive.connection.outcomes(for: round.map { jobs[$0] }, upload)
            var (failure, isOutdated): (ArchiveError?, Bool) = (nil, false)
            for (index, report) in zip(round, reports) {
                switch report {
                case .proposal(let head, _):
                    guard isUntouched(jobs[index]) else { fallthrough }
                    jobs[index].head = head
                    archive.update(jobs[index].log) { $0.head = head }
                    if !jobs[index].isDone { waiting.append(index) }
                case .gap: isOutdated = true
                case .failure(let error):
                    if hasChanged(jobs[index]) { isOutdated = true } else { failure = error }
                // Only a gap is left, unless the log has changed.
                case .idle: isOutdated = isOutdated || hasChanged(jobs[index])
                }
            }
            if let failure, failure.isLoss { return .broken(failure) }
            if let failure { throw archive.connection.translate(failure) }
            if isOutdated { return .outdated }
        }
        return .complete(catalog(of: jobs, time: time))
    }

    private func plan(_ partition: StoreSnapshot.Partition) -> Job {
        let log = partition.core.log
        let known = ledger.entry(log.topicPartition, of: log.topicID)
        let start = known?.start(ofLogAt: partition.listing.start) ?? partition.listing.start
        let isCompacted = log.configuration.cleanup.contains(.compact)
        var head = known?.head.trimming(ArchiveTrim(start: start))
        if let old = head, !old.isEmpty, start >= partition.listing.start {
            let size = Int64(partition.listing.segments.reduce(0) { $0 + $1.size })
            let isLarge = old.size > 2 * size + Int64(archive.settings.sizes.smallPieceBytes)
            if log.cleanedUpTo ?? .zero > old.end || (isCompacted && isLarge) { head = nil }
        }
        return Job(
            partition: partition, isCompacted: isCompacted,
            head: head ?? ArchiveHead(archive: .random(world.random), start: start))
    }

    /// Makes the ledger list these partitions and no others.
    private func adopt(_ jobs: [Job]) {
        let planned = jobs.map(entry)
        archive.update { ledger in
            var entries: [TopicPartition: ArchiveLedger.Entry] = [:]
            for var entry in planned {
                if let known = ledger.entry(entry.partition, of: entry.topicID) {
                    (entry.deletedBelow, entry.evictedBelow) = (
                        known.deletedBelow, known.evictedBelow
                    )
                }
                entries[entry.partition] = entry
            }
            ledger.entries = entries
        }
    }

    private func entry(of job: Job) -> ArchiveLedger.Entry {
        ArchiveLedger.Entry(
            partition: job.log.topicPartition, topicID: job.log.topicID, head: job.head,
            stableEnd: job.partition.stableEnd)
    }

    private func catalog(of jobs: [Job], time: Timestamp) -> StoreCatalog {
        var topics = snapshot.catalog
        for line in topics.lines {
            if line.state == .live {
                topics[line.name]?.adding = nil
            } else {
                topics[line.name] = nil
            }
        }
        return StoreCatalog(
            time: time, topics: topics,
            entries: jobs.map(entry).sorted { $0.partition < $1.partition })
    }

    /// Whether compaction cannot have reached the records after the head.
    private func isUntouched(_ job: Job) -> Bool {
        let log = job.log
        let mayCompact =
            job.isCompacted || log.configuration.cleanup.contains(.compact) || log.isBeingCleaned
        if isCompactionPaused || !mayCompact { return true }
        return (try? log.activeSegmentOffset).map { $0 <= job.head.nextOffset } ?? false
    }

    /// Whether the topic, or records after the head, have been deleted or compacted since the snapshot.
    private func hasChanged(_ job: Job) -> Bool {
        job.partition.core.ending != nil || !isUntouched(job)
            || (try? job.log.firstStoredOffset) ?? .zero > job.head.nextOffset
    }

    /// Gives the first thing that a new uploader reports.
    private func upload(_ job: Job, then: @escaping @Sendable (UploadReport) -> Void) {
        let running = Locked<ArchiveUploader?>(nil)
        let uploader = ArchiveUploader(
            job.log, keys: ArchiveLedger.keys, uploads, allowsGaps: false
        ) {
            report in
            guard let uploader = running.withLock({ $0.take() }) else { return }
            uploader.stop()
            then(report)
        }
        running.withLock { $0 = uploader }
        uploader.poll(job.head, upTo: job.partition.listing.end, intervalMilliseconds: 0)
    }
}
