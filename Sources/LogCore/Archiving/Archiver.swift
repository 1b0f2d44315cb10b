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
/// | 3. upload pieces and manifests | they are garbage, or the ledger's heads go on from them |
/// | 4. save the ledger with the next catalog's name | that catalog counts as this store's, whenever it lands |
/// | 5. upload the catalog | a restore gives the snapshot |
/// | 6. delete the older catalogs, except the base of the next sweep | the next pass does it |
///
/// A pass that finds nothing new makes no request.
final class Archiver: Sendable {
    private struct Progress {
        /// The newest catalog, if this process has uploaded it and the ledger's heads are its heads.
        var published: (name: CatalogName, catalog: StoreCatalog)?
        /// Where a restore would end.
        var ends: [TopicPartition: (topicID: TopicID, end: Offset)]
        /// Nothing that was appended before this is missing from the archive.
        var currentAt: MonotonicTime
        var problem: String?
    }

    typealias Snapshots = () throws(LogStoreError) -> StoreSnapshot

    let archive: StoreArchive
    private let reserve: StoreReserve
    private let world: World
    private let uploads: ArchiveUploads
    private let progress: Guarded<Progress>
    private let pass = Guarded((), rank: .control)

    private var connection: ArchiveConnection { archive.connection }
    private static let attempts = 4

    init(_ archive: StoreArchive, _ reserve: StoreReserve, world: World) {
        self.archive = archive
        self.reserve = reserve
        self.world = world
        uploads = ArchiveUploads(archive.connection.reader)
        let ends = archive.ledger.entries.mapValues { ($0.topicID, $0.head.nextOffset) }
        progress = Guarded(Progress(ends: ends, currentAt: world.clock.monotonic()))
    }

    /// Runs `body` while no other pass does. Its error is the archive's problem until a pass succeeds.
    func exclusively(_ body: () throws(LogStoreError) -> Void) throws(LogStoreError) {
        try pass.withLock { (_) throws(LogStoreError) in
            do throws(LogStoreError) { try body() } catch {
                if error != .closed { note(error.description) }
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
        let (ends, since, problem) = progress.withLock { ($0.ends, $0.currentAt, $0.problem) }
        var pending: Int64 = 0
        for log in logs where log.topicPartition.topic != PartitionDirectoryName.metadataTopic {
            guard let extent = try? log.extent else { continue }
            let known = ends[log.topicPartition].flatMap {
                $0.topicID == log.topicID ? $0.end : nil
            }
            let count = extent.endOffset.distance(from: max(known ?? .zero, extent.startOffset))
            pending += min(max(count, 0), .max - pending)
        }
        let lag = pending == 0 ? 0 : world.clock.monotonic().milliseconds(since: since)
        return ArchiveStatus(pendingRecords: pending, lag: .milliseconds(lag), problem: problem)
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
                    + "restore it from there, or call takeOverArchive to give them up")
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
            progress.withLock { $0.currentAt = began }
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
        guard case .complete(let catalog) = try upload.run(time: time) else { return false }
        let name = try publish(catalog)
        let ends = snapshot.partitions.map {
            ($0.core.log.topicPartition, ($0.core.log.topicID, $0.listing.end))
        }
        progress.withLock { progress in
            (progress.published, progress.currentAt) = ((name, catalog), began)
            progress.ends = Dictionary(ends) { first, _ in first }
        }
        // The next pass, or the sweep, tries again.
        try? deleteCatalogs(listed, except: name)
        return true
    }

    /// Returns the listed catalogs.
    private func requireOwnership() throws(LogStoreError) -> [CatalogName] {
        let (ledger, found) = (archive.ledger, try connection.identity())
        let location = connection.location
        if found == nil, ledger.phase == .founding {
            try saveLedger()
            try connection.call {
                ArchiveLedger.keys.writeIdentity(
                    ledger.identity, to: connection.reader.store, then: $0)
            }
        } else if found == nil {
            throw connection.refusal(
                "\(location) does not have this store's archive: check the place, or call "
                    + "takeOverArchive to begin a new one there")
        } else if found != ledger.identity {
            throw connection.refusal(
                "\(location) has the archive of another store: restore that with LogStore.restore, "
                    + "choose another place, or call takeOverArchive to replace it")
        }
        archive.update { $0.phase = .active }
        let listed = try connection.catalogNames()
        if listed.contains(where: ledger.isForeign) {
            throw connection.refusal(
                "a copy of this store has written to \(location) since: stop one of the two, and "
                    + "restore from the archive or call takeOverArchive")
        }
        return listed
    }

    private func publish(_ catalog: StoreCatalog) throws(LogStoreError) -> CatalogName {
        let ledger = archive.ledger
        guard ledger.attempted.number < .max else {
            throw connection.refusal("\(connection.location) has a catalog with the last number")
        }
        let name = CatalogName(
            number: ledger.attempted.number + 1,
            token: UUID128(high: ledger.writer, low: world.random.next()))
        archive.update { $0.attempted = name }
        try saveLedger()
        let key = ArchiveLedger.keys.catalog(name)
        try connection.request {
            $0.put(key, ObjectData(bytes: catalog.sealed(key: key)), then: $1)
        }
        // A directory takes writes while its volume is not mounted, and the next mount hides them.
        guard try connection.identity() == ledger.identity else {
            throw connection.refusal("\(connection.location) has gone away during an upload")
        }
        let base = ArchiveLedger.Base(name: name, since: world.clock.wall())
        archive.update { ($0.settled, $0.base) = (name.number - 1, $0.base ?? base) }
        return name
    }

    private func deleteCatalogs(_ listed: [CatalogName], except newest: CatalogName)
        throws(LogStoreError)
    {
        let base = archive.ledger.base?.name
        for name in listed where name.number < newest.number && name != base {
            try connection.request { $0.delete(ArchiveLedger.keys.catalog(name), then: $1) }
        }
    }

    // MARK: Sweeping

    /// Deletes the objects that had become garbage by the base catalog, once that is older than the delay. The
    /// newest catalog is then the next base. Passes go on during most of it.
    func sweep() throws(LogStoreError) {
        var due: (base: ArchiveLedger.Base, entries: [ArchiveLedger.Entry])?
        try exclusively { () throws(LogStoreError) in due = try sweepDroppedArchives() }
        guard let (base, entries) = due else { return }
        let reader = connection.reader
        for first in stride(from: 0, to: entries.count, by: ArchiveConnection.width) {
            let round = Array(entries[first...].prefix(ArchiveConnection.width))
            let results: [Result<Int, ArchiveError>] = try connection.outcomes(for: round) {
                reader.sweep(base: $0.archive, then: $1)
            }
            // A base that has lost an object must not stop all later sweeps.
            for case .failure(let error) in results where !error.isLoss {
                throw connection.translate(error)
            }
        }
        try exclusively { () throws(LogStoreError) in
            guard let newest = progress.withLock({ $0.published?.name }) else { return }
            let next = ArchiveLedger.Base(name: newest, since: world.clock.wall())
            archive.update { if $0.base == base { $0.base = newest == base.name ? nil : next } }
            try saveLedger()
        }
    }

    /// Returns nil if no sweep is due.
    private func sweepDroppedArchives() throws(LogStoreError)
        -> (base: ArchiveLedger.Base, entries: [ArchiveLedger.Entry])?
    {
        let now = world.clock.wall().rawValue
        guard let base = archive.ledger.base, let newest = progress.withLock({ $0.published }),
            now &- base.since.rawValue >= archive.settings.deleteDelay.milliseconds
        else { return nil }
        try deleteCatalogs(try requireOwnership(), except: newest.name)
        let catalog: StoreCatalog?
        do throws(LogStoreError) { catalog = try StoreCatalog(base.name, from: connection) } catch {
            guard case .damaged = error else { throw error }
            catalog = nil
        }
        guard let catalog else {
            // The delay begins again.
            archive.update { $0.base = .init(name: newest.name, since: Timestamp(now)) }
            return nil
        }
        let live = Set((catalog.entries + newest.catalog.entries).map(\.head.archive))
        let isDropped: @Sendable (String) -> Bool = { key in
            // A deletion that `close` has abandoned must not reach the next owner's archives.
            !self.connection.isStopped
                && ArchiveLedger.keys.object(ofKey: key).map { !live.contains($0.archive) } == true
        }
        _ = try connection.request {
            $0.delete(prefix: ArchiveLedger.keys.logs, where: isDropped, then: $1)
        }
        return (base, catalog.entries)
    }

    // MARK: Taking over

    /// Makes the place this store's, whatever it holds. Each partition starts a new archive, except those with
    /// evicted records, whose objects must all be there.
    ///
    /// - Precondition: it runs `exclusively`.
    func takeOver(_ logs: [Log]) throws(LogStoreError) {
        var kept: Set<TopicPartition> = []
        for log in logs {
            guard let entry = archive.entry(of: log), entry.hasEvicted else { continue }
            try requireIntact(entry)
            kept.insert(entry.partition)
        }
        let (identity, newest) = (try connection.identity(), try connection.catalogNames().last)
        let (writer, fresh) = (world.random.next(), UUID128.random(world.random))
        progress.withLock { ($0.published, $0.ends) = (nil, [:]) }
        archive.update { ledger in
            let number = max(ledger.attempted.number, newest?.number ?? 0)
            ledger = ArchiveLedger(
                phase: identity == nil ? .founding : .active, identity: identity ?? fresh,
                writer: writer, attempted: CatalogName(number: number, token: .zero),
                settled: number, entries: ledger.entries.filter { kept.contains($0.key) })
        }
        try saveLedger()
    }

    private func requireIntact(_ entry: ArchiveLedger.Entry) throws(LogStoreError) {
        let start = "\(entry.partition) has evicted records, and "
        guard archive.ledger.phase != .behind else {
            throw connection.refusal(
                start + "the store has lost others: restore it from its archive")
        }
        let needed = try connection.outcome {
            connection.reader.neededObjects(of: entry.archive, then: $0)
        }
        if case .failure(let error) = needed, !error.isLoss { throw connection.translate(error) }
        let remove: @Sendable (inout Set<ObjectName>, ObjectPage.Entry) -> Void = { names, object in
            if let name = ArchiveLedger.keys.object(ofKey: object.key)?.name { names.remove(name) }
        }
        let missing = try connection.request {
            let names = (try? needed.get()) ?? [entry.archive.manifestName]
            $0.reduce(prefix: entry.archive.prefix, into: names, remove, then: $1)
        }
        guard missing.isEmpty, case .success = needed else {
            throw connection.refusal(
                start + "\(connection.location) does not have all of them: copy the archive there, "
                    + "or give them up with deleteRecords(before: \(entry.evictedBelow))")
        }
    }
}
