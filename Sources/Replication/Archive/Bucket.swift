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
    /// Set while the broker runs.
    let damage = Guarded<DamageWatch?>(nil)
    let installCount = Atomic(0)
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
            case .failure(let error): then(.failure(refusal("install the archive of \(id)", error)))
            }
        }
    }

    /// Has damage repaired that holds up an upload.
    func suspect(_ partition: Partition, at offset: Offset) {
        damage.withLock { $0 }?.suspect(partition, at: offset)
    }

    /// Reports a failure, and returns it as clients get it.
    func refusal(_ action: String, _ error: ArchiveError) -> Refusal {
        let sentence = "cannot \(action): \(error)"
        report(sentence)
        return Refusal(.kafkaStorageError, sentence)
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
