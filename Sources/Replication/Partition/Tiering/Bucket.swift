package import ApusArchive
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
package import ApusObjectStorage
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSettings
internal import ApusWireProtocol
internal import Synchronization

/// What the tiered partitions of a broker share: the store, its cache, and the way to the controller.
/// Callable from any thread.
package final class Bucket: Sendable {
    private struct Reports {
        var sentence = ""
        var loggedAt: MonotonicTime?
    }

    /// Reads that have failed without a long pause between them.
    private struct FailedReads {
        let sentence: String
        let first: MonotonicTime
        let last: MonotonicTime
    }

    /// Reads count as failing for this many milliseconds after one has failed.
    private static let failedReadMilliseconds: Int64 = 15_000
    /// A problem is logged again after this many milliseconds, and another one after a tenth.
    private static let reportMilliseconds: Int64 = 60_000

    package let store: any ObjectStore
    package let reader: ArchiveReader
    package let uploads: ArchiveUploads
    /// On a client loop. Ends when the broker stops.
    let scope: Scope
    let world: World
    let reads: ArchiveReads
    let trims: LoopBound<HeadChanges>
    /// Set while the broker runs. It gets a partition whose log seems to be damaged at an offset.
    let damage = Guarded<(@Sendable (Partition, Offset) -> Void)?>(nil)
    let installCount = Atomic(0)
    /// Set while the broker runs. It gets a partition whose archive seems to have lost an object, and the object's
    /// key if that is damaged.
    let suspicion = Guarded<(@Sendable (TopicPartition, String?) -> Void)?>(nil)
    /// The losses that this broker's last inspection of each archive has not repaired.
    let unrepaired = Guarded([TopicPartition: [ArchiveLoss]]())
    let repairedCount = Atomic(0)
    private let failedReads = Guarded<FailedReads?>(nil)
    private let folder = Guarded<ArchiveFolder?>(nil)
    private let reports = Guarded(Reports())

    init(
        _ store: any ObjectStore, _ settings: ArchiveConfiguration, cacheBytes: Int,
        send: @escaping HeadChanges.Send, loop: any EventLoop, world: World
    ) {
        let scope = Scope(on: loop)
        let sizes = ArchiveSizes(
            pieceBytes: settings.pieceBytes, smallPieceBytes: settings.smallPieceBytes,
            pageEntries: settings.pageEntries, rangeBytes: settings.rangeBytes)
        self.store = store
        self.scope = scope
        self.world = world
        reader = ArchiveReader(store, world: world, sizes: sizes, cacheBytes: cacheBytes) {
            delay, job in
            scope.execute { scope.schedule(after: delay, job) }
        }
        uploads = ArchiveUploads(reader, memoryBytes: cacheBytes)
        reads = ArchiveReads(reader, scope: scope, clock: world.clock)
        trims = LoopBound(HeadChanges(in: scope, send: send), on: loop)
    }

    /// Before the partitions get the image's heads.
    func use(_ image: MetadataImage, _ settings: BrokerConfiguration) {
        folder.withLock { $0 = image.archiveFolder }
        func limit(_ rate: Int64?) -> Int64? { rate == .max ? nil : rate }
        reader.setRate(bytesPerSecond: limit(settings.archive?.fetchBytesPerSecond))
        uploads.setRate(bytesPerSecond: limit(settings.archive?.copyBytesPerSecond))
    }

    /// nil if the cluster has no folder any more.
    func archive(of partition: Partition, _ head: ArchiveHead) -> PartitionArchive? {
        guard let name = folder.withLock({ $0?.name }) else { return nil }
        return PartitionArchive(
            ArchiveKeys(folder: name), partition: partition.id.partition, head: head)
    }

    /// Has the controller raise an archive's start. The head shows when it has.
    func trim(
        _ partition: Partition, of archive: UUID128, in epoch: LeaderEpoch, _ trim: ArchiveTrim
    ) {
        let head = ArchiveHead(
            archive: archive, version: trim.version, start: trim.start, size: trim.size,
            oldest: trim.oldest)
        let change = AlterArchivesRequest.Change(.trim, head, of: partition, in: epoch)
        scope.execute { [trims] in trims.value.add(change) { _ in } }
    }

    /// Fetches what a log needs to continue the archive from the head.
    func loadState(
        of partition: Partition, _ head: ArchiveHead,
        then: @escaping @Sendable (Result<ArchiveState, Refusal>) -> Void
    ) {
        guard let archive = archive(of: partition, head) else {
            return then(.failure(Refusal(.notLeaderOrFollower, "the archive has been dropped")))
        }
        let id = partition.id
        reader.installation(of: archive) { [self] result in
            switch result {
            case .success(let found):
                then(
                    .success(
                        ArchiveState(head: head, epochs: found.epochs, producers: found.producers)))
            case .failure(let error): then(.failure(refusal("install", archiveOf: id, error)))
            }
        }
    }

    /// Checks that the bucket has the records that an install would delete. Gives the offset from which they have to
    /// be set aside, if any. It refuses until a repair has had its chance to upload them.
    func confirmInstall(
        of partition: Partition, _ head: ArchiveHead, deleting offsets: Range<Offset>,
        then: @escaping @Sendable (Result<Offset?, Refusal>) -> Void
    ) {
        guard !offsets.isEmpty, let archive = archive(of: partition, head) else {
            return then(.success(nil))
        }
        let (id, known) = (partition.id, unrepaired.withLock { $0[partition.id] } ?? [])
        ArchiveCheck.confirm(offsets, in: archive, known: known, reader) { [self] result in
            switch result {
            case .failure(let error): then(.failure(refusal("install", archiveOf: id, error)))
            case .success(let findings):
                guard let loss = findings.losses.first else { return then(.success(nil)) }
                if known.contains(where: { $0.offsets == loss.offsets }) {
                    return then(.success(max(loss.offsets.lowerBound, offsets.lowerBound)))
                }
                suspicion.withLock { $0 }?(id, loss.key)
                let reason = "the install of \(id) waits for a repair: \(loss)"
                then(.failure(Refusal(.kafkaStorageError, reason)))
            }
        }
    }

    /// Has damage repaired that holds up an upload.
    func suspect(_ partition: Partition, at offset: Offset) {
        damage.withLock { $0 }?(partition, offset)
    }

    /// Has the partition's archive inspected if the error is a loss.
    func suspectArchive(of id: TopicPartition, after error: ArchiveError) {
        guard error.isLoss else { return }
        let key: String? = if case .damaged(let key, _) = error { key } else { nil }
        suspicion.withLock { $0 }?(id, key)
    }

    func noteRepair(ofObjects count: Int) {
        repairedCount.add(count, ordering: .relaxed)
        failedReads.withLock { $0 = nil }
    }

    /// Reports a failed read, and returns it as clients get it.
    func refusal(_ verb: String, archiveOf id: TopicPartition, _ error: ArchiveError) -> Refusal {
        let (sentence, now) = (
            "cannot \(verb) the archive of \(id): \(error)", world.clock.monotonic()
        )
        report(sentence)
        suspectArchive(of: id, after: error)
        let goesOn = readFailure != nil
        failedReads.withLock { failed in
            let first = goesOn ? failed?.first ?? now : now
            failed = FailedReads(sentence: sentence, first: first, last: now)
        }
        return Refusal(.kafkaStorageError, sentence)
    }

    /// The last failed read and how long reads had been failing by then, if it was a moment ago.
    var readFailure: (sentence: String, milliseconds: Int64)? {
        let now = world.clock.monotonic()
        guard let failed = failedReads.withLock({ $0 }),
            now.milliseconds(since: failed.last) < Self.failedReadMilliseconds
        else { return nil }
        return (failed.sentence, failed.last.milliseconds(since: failed.first))
    }

    /// Logs a problem, without a line for each partition and attempt.
    func report(_ sentence: String) {
        let now = world.clock.monotonic()
        let isDue = reports.withLock { last in
            let pause = Self.reportMilliseconds / (last.sentence == sentence ? 1 : 10)
            if let time = last.loggedAt, now.milliseconds(since: time) < pause { return false }
            last = Reports(sentence: sentence, loggedAt: now)
            return true
        }
        if isDue { world.log(.warn, "tiered storage: \(sentence)") }
    }
}
