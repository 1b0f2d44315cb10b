internal import ApusArchive
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSettings
internal import ApusWireProtocol

/// The archive of a partition during one generation in which this broker leads it. One loop owns it.
///
/// States: *unchecked*; *busy*, while the log is compared with the head or installs it; *ready*. The partition
/// takes no requests while its log differs from the head. Once ready, it asks for the first head, and then
/// lets an `ArchiveUploader` run whenever the cluster and the topic allow uploads.
///
/// Inputs: `poll`, at a steady interval and when the head changes; the uploader's reports.
final class LedArchive {
    /// What the service knows at a poll.
    struct Conditions {
        let settings: ArchiveConfiguration
        /// nil while nothing may be uploaded.
        let folder: String?
        /// The paths of log directories that are filling up.
        let fullDirectories: Set<String>
        /// An upload would spoil such a partition's repair.
        let isRepairing: (TopicPartition) -> Bool
    }

    private enum Phase { case unchecked, busy, ready }

    let partition: Partition
    let generation: ReplicaGeneration
    let archive: UUID128
    private let bucket: Bucket
    private let appends: HeadChanges
    private let bucketCheck: BucketCheck
    private let scope: Scope
    private var phase = Phase.unchecked
    private var uploader: (running: ArchiveUploader, folder: String, scope: Scope)?
    private var installProblem: String?
    /// The backlog while no uploader measures it.
    private var measured: (bytes: Int64, since: Timestamp?, offsets: Range<Offset>?) = (0, nil, nil)

    init(
        _ partition: Partition, in generation: ReplicaGeneration, archive: UUID128, bucket: Bucket,
        appends: HeadChanges, check: BucketCheck
    ) {
        self.partition = partition
        self.generation = generation
        self.archive = archive
        self.bucket = bucket
        self.appends = appends
        bucketCheck = check
        scope = bucket.scope.makeChild()
    }

    func stop() {
        stopUploader()
        scope.end()
    }

    /// Committed bytes that wait for their upload, since when, and why.
    var backlog: (bytes: Int64, since: Timestamp?, problem: String?) {
        guard let (bytes, since, error) = uploader?.running.backlog else {
            return (measured.bytes, measured.since, installProblem)
        }
        // The uploader has not seen the records waiting before it began.
        let earliest = bytes > 0 ? measured.since ?? since : since
        return (bytes, earliest, error.map { "cannot upload \(partition.id): \($0)" })
    }

    func poll(_ conditions: Conditions) {
        if phase == .unchecked { return check(conditions) }
        guard phase == .ready, let tier = partition.tier, tier.id == archive else { return }
        guard let offsets = partition.archivable(from: tier.head?.nextOffset, in: generation) else {
            phase = .unchecked
            return
        }
        guard let head = tier.head else {
            let first = ArchiveTrim(start: offsets.lowerBound)
            return bucket.trim(partition, of: archive, in: generation.leaderEpoch, first)
        }
        if head.nextOffset > measured.offsets?.lowerBound ?? .zero { measured = (0, nil, nil) }
        if partition.configuration.isCopyDisabled {
            measured = (0, nil, nil)
            return stopUploader()
        }
        guard let folder = conditions.folder else {
            if let since = backlog.since { measured.since = since }
            stopUploader()
            return measure(offsets)
        }
        guard !conditions.isRepairing(partition.id), let running = uploader(in: folder) else {
            return
        }
        // Only what is archived can make room on a disk.
        let isUrgent =
            !conditions.fullDirectories.isEmpty
            && conditions.fullDirectories.contains(partition.currentLog.rootPath)
            && running.backlog.bytes >= conditions.settings.smallPieceBytes
        running.poll(
            head, upTo: offsets.upperBound,
            intervalMilliseconds: isUrgent ? 0 : conditions.settings.intervalMilliseconds)
    }

    // MARK: Meeting the head

    private func check(_ conditions: Conditions) {
        phase = .busy
        partition.meetArchive(in: generation, scope) { [self] refusal in
            installProblem = refusal?.code == .kafkaStorageError ? refusal?.message : nil
            phase = refusal == nil ? .ready : .unchecked
            if refusal == nil { poll(conditions) }
        }
    }

    // MARK: Uploading

    private func uploader(in folder: String) -> ArchiveUploader? {
        if let uploader, uploader.folder == folder { return uploader.running }
        stopUploader()
        guard let log = partition.log(leadingIn: generation) else { return nil }
        let own = scope.makeChild()
        let running = ArchiveUploader(
            log, keys: ArchiveKeys(folder: folder), bucket.uploads,
            report: own.callback { [self] in handle($0) })
        uploader = (running, folder, own)
        return running
    }

    private func stopUploader() {
        guard let (running, _, scope) = uploader.take() else { return }
        running.stop()
        scope.end()
    }

    private func handle(_ report: UploadReport) {
        switch report {
        case .idle: break
        case .proposal(let head, let isAdoption):
            let change = AlterArchivesRequest.Change(
                isAdoption ? .adopt : .append, head, of: partition, in: generation.leaderEpoch)
            appends.add(change) { [running = uploader?.running] isAccepted in
                if !isAccepted { running?.refuse() }
            }
        case .failure(let error):
            if case .damagedLog(let place) = error { bucket.suspect(partition, at: place.offset) }
            bucket.report("cannot upload \(partition.id): \(error)")
            bucket.suspectArchive(of: partition.id, after: error)
            // The whole folder may be gone.
            if error.isLoss || error.isRefusal, bucketCheck.finding == .right { bucketCheck.run() }
        case .gap(let offsets):
            guard partition.skipArchiveGap(in: generation) else { return }
            bucket.world.log(
                .error,
                "offsets \(offsets.lowerBound) to \(offsets.upperBound.advanced(by: -1)) of "
                    + "\(partition.id) are neither in its archive nor in its leader's log: "
                    + "consumers skip them")
        }
    }

    private func measure(_ offsets: Range<Offset>) {
        if offsets == measured.offsets { return }
        measured.offsets = offsets
        if offsets.isEmpty { return }
        measured.since = measured.since ?? bucket.world.clock.wall()
        let job: @Sendable () -> Int64? = { [log = partition.currentLog] in
            try? log.storedBytes(from: offsets.lowerBound, upTo: offsets.upperBound)
        }
        let isTaken = scope.submit(to: .archiving, of: bucket.world.background, job) { [self] in
            if let bytes = $0, measured.offsets?.lowerBound == offsets.lowerBound {
                measured.bytes = bytes
            }
        }
        if !isTaken { measured.offsets = nil }
    }
}
