internal import ApusArchive
internal import ApusLogEngine
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusRecordFormat

/// Keeps a store's archive up to date, in passes. Blocks.
///
/// | step | after a crash |
/// |---|---|
/// | 1. take a snapshot, and sync it | the logs still have all that the archive may get |
/// | 2. check the archive's identity, and that no other store has written a catalog | |
/// | 3. upload pieces and manifests, and check all heads if the last catalog is gone | they are garbage, or the ledger's heads go on from them |
/// | 4. save the ledger with the next catalog's name | that catalog counts as this store's, whenever it lands |
/// | 5. upload the catalog, and then its copy | a restore gives the snapshot |
/// | 6. delete the older catalogs, except the base of the next sweep | the next pass does it |
///
/// A pass that finds nothing new makes no request, unless it evicts, a check is due, or the program has asked
/// for it.
final class Archiver: Sendable {
    struct Progress {
        /// The newest catalog, if this process has uploaded it and the ledger's heads are its heads.
        var published: (name: CatalogName, catalog: StoreCatalog)?
        var coverage: ArchiveCoverage
        var problem: String?
        /// What the last check of each archive has found and could not repair.
        var losses: [UUID128: (faults: [ArchiveLoss], records: [LostRecords])] = [:]
        /// The next pass checks that the objects of all heads are there.
        var isCheckDue = true
    }

    typealias Snapshots = () throws(LogStoreError) -> StoreSnapshot

    let archive: StoreArchive
    private let reserve: StoreReserve
    let world: World
    let uploads: ArchiveUploads
    let progress: Guarded<Progress>
    private let pass = Guarded((), rank: .control)

    var connection: ArchiveConnection { archive.connection }
    private static let attempts = 4

    init(_ archive: StoreArchive, _ reserve: StoreReserve, world: World) {
        self.archive = archive
        self.reserve = reserve
        self.world = world
        uploads = ArchiveUploads(archive.connection.reader)
        progress = Guarded(Progress(coverage: ArchiveCoverage(of: archive, world.clock)))
        saveCoverage()
    }

    /// Ends all use of the archive, and waits for a pass that is under way.
    func close() {
        archive.close()
        pass.withLock { _ in saveCoverage() }
    }

    private func saveCoverage() {
        progress.withLock { $0.coverage }.save(for: archive, world.clock)
    }

    /// Runs `body` while no other pass does. Its error is the archive's problem until a pass succeeds.
    func exclusively(_ body: () throws(LogStoreError) -> Void) throws(LogStoreError) {
        try pass.withLock { (_) throws(LogStoreError) in
            do throws(LogStoreError) { try body() } catch {
                if error != .closed { note(error.description) }
                // An object store that has failed may come back with less than it had.
                progress.withLock { $0.isCheckDue = true }
                throw error
            }
        }
    }

    /// Logs each new problem once.
    func note(_ problem: String?) {
        let earlier = progress.withLock { exchange(&$0.problem, with: problem) }
        if let problem, earlier == nil { world.log(.warn, "cannot archive the store: \(problem)") }
        if problem == nil, earlier != nil { world.log(.info, "the store is being archived again") }
    }

    func status(of logs: [Log]) -> ArchiveStatus {
        let known = progress.withLock { $0 }
        let pending = known.coverage.pendingRecords(in: logs)
        let since = known.coverage.currentAt
        let lag = pending == 0 ? 0 : world.clock.monotonic().milliseconds(since: since)
        return ArchiveStatus(
            pendingRecords: pending, lag: .milliseconds(lag), problem: known.problem)
    }

    func saveLedger() throws(LogStoreError) {
        try reserve.spend(.all) { () throws(LogStoreError) in try archive.save() }
    }

    // MARK: Uploading

    /// Returns when a restore would give the store as it was at some moment during the call.
    ///
    /// - Precondition: it runs `exclusively`.
    func upload(_ snapshots: Snapshots, _ compactor: Compactor) throws(LogStoreError) {
        guard archive.ledger.phase != .behind else {
            throw connection.refusal(
                "the store has lost records that its archive in \(connection.location) has: "
                    + "get them back with LogStore.restore, or " + Self.takeOverAdvice)
        }
        // What has been uploaded counts after a restart too.
        defer { try? saveLedger() }
        if try attempt(snapshots, isCompactionPaused: false) { return }
        for _ in 1..<Self.attempts {
            let isDone = try compactor.whilePaused { () throws(LogStoreError) in
                try attempt(snapshots, isCompactionPaused: true)
            }
            if isDone { return }
        }
        throw connection.refusal("records or topics are deleted faster than they can be archived")
    }

    private func attempt(_ snapshots: Snapshots, isCompactionPaused: Bool) throws(LogStoreError)
        -> Bool
    {
        let (ledger, began, time) = (archive.ledger, world.clock.monotonic(), world.clock.wall())
        let snapshot = try snapshots()
        let upload = SnapshotUpload(
            archive: archive, uploads: uploads, snapshot: snapshot,
            isCompactionPaused: isCompactionPaused, ledger: ledger, world: world)
        if let last = progress.withLock({ $0.published?.catalog }),
            upload.catalogIfArchived(time: time)?.matches(last) == true
        {
            progress.withLock { $0.coverage.currentAt = began }
            return true
        }
        do throws(LogStoreError) {
            try reserve.spend(.half) { () throws(LogStoreError) in try snapshot.synchronize() }
        } catch {
            if case .unknownTopic = error { return false }
            throw error
        }
        progress.withLock { $0.published = nil }
        let listed = try requireOwnership()
        let catalog: StoreCatalog
        switch try upload.run(time: time) {
        case .complete(let uploaded): catalog = uploaded
        case .outdated: return false
        case .broken(let error):
            if try repairHeads(of: snapshot, readsLastPiece: true) { return false }
            throw connection.translate(error)
        }
        // A place that lacks the last catalog may have been put back, and then lacks other objects too.
        let lacksCatalog = ledger.attempted.number > 0 && !listed.names.contains(ledger.attempted)
        // Pieces that no catalog names yet may be gone even if the last catalog is there.
        let covered = progress.withLock { $0.coverage.ends }
        let hasUnpublished = ledger.entries.contains {
            $0.value.head.nextOffset > covered[$0.key]?.end ?? .zero
        }
        if lacksCatalog || hasUnpublished, try repairHeads(of: snapshot, readsLastPiece: false) {
            return false
        }
        let name = try publish(catalog, after: listed)
        let ends = snapshot.partitions.map {
            ($0.core.log.topicPartition, ($0.core.log.topicID, $0.listing.end))
        }
        progress.withLock { progress in
            progress.published = (name, catalog)
            progress.coverage.currentAt = began
            progress.coverage.ends = Dictionary(ends) { first, _ in first }
        }
        saveCoverage()
        // The next pass, or the sweep, tries again.
        try? deleteCatalogs(listed, except: name)
        return true
    }

    /// Checks that the objects of all heads are there. Returns whether a repair has changed a head.
    ///
    /// - Parameter readsLastPiece: also finds damage in the piece that an upload goes on from.
    private func repairHeads(of snapshot: StoreSnapshot, readsLastPiece: Bool)
        throws(LogStoreError) -> Bool
    {
        let heads = archive.ledger.entries.mapValues(\.head)
        for log in snapshot.partitions.map(\.core.log) {
            let end = heads[log.topicPartition]?.end ?? .zero
            try repair(log, reading: readsLastPiece ? end.advanced(by: -1)..<end : nil)
        }
        return archive.ledger.entries.mapValues(\.head) != heads
    }

    private func publish(_ catalog: StoreCatalog, after listed: CatalogListing)
        throws(LogStoreError) -> CatalogName
    {
        let ledger = archive.ledger
        guard ledger.attempted.number < .max else {
            throw connection.refusal("\(connection.location) has a catalog with the last number")
        }
        let name = CatalogName(
            number: ledger.attempted.number + 1,
            token: UUID128(high: ledger.writer, low: world.random.next()))
        archive.update { $0.attempted = name }
        try saveLedger()
        try catalog.upload(as: .original, name, to: connection)
        // A directory takes writes while its volume is not mounted, and the next mount hides them.
        guard try connection.soundIdentity() == ledger.identity else {
            throw connection.refusal("\(connection.location) has gone away during an upload")
        }
        try catalog.upload(as: .copy, name, to: connection)
        // After a quiet time, the store as it was before this change can be restored for the delay.
        let first = listed.names.contains(ledger.attempted) ? ledger.attempted : name
        let base = ArchiveLedger.Base(name: first, since: world.clock.wall())
        archive.update { ($0.settled, $0.base) = (name.number - 1, $0.base ?? base) }
        return name
    }

    func deleteCatalogs(_ listed: CatalogListing, except newest: CatalogName) throws(LogStoreError)
    {
        let base = archive.ledger.base?.name
        for object in listed.objects
        where object.name.number < newest.number && object.name != base && object.role != .replaced
        {
            try connection.request { $0.delete(object.key, then: $1) }
        }
    }
}
