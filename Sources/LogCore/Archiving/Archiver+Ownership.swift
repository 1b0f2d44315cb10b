internal import ApusArchive
internal import ApusLogEngine
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusRecordFormat

/// Whose the place is. A store writes, evicts and deletes only in an archive that it has just found to be its own.
///
/// A takeover destroys nothing. If the archive may have what the store lacks, its newest catalog is set aside
/// first, and can be restored until the program discards it. All of this runs `exclusively`.
extension Archiver {
    static let takeOverAdvice =
        "call takeOverArchive to go on with this store, which sets that archive aside"

    /// Writes the identity if the archive is new, or if only that object is lost.
    func requireOwnership() throws(LogStoreError) -> CatalogListing {
        let (ledger, found) = (archive.ledger, try connection.soundIdentity())
        let (listed, location) = (try CatalogListing(connection), connection.location)
        let hasForeign = listed.names.contains(where: ledger.isForeign)
        if found.map({ $0 != ledger.identity }) ?? (hasForeign && ledger.phase == .founding) {
            throw connection.refusal(
                "\(location) has the archive of another store: if this one has lost its directory, "
                    + "get that back with LogStore.restore; otherwise choose another place, or "
                    + Self.takeOverAdvice)
        }
        if hasForeign, ledger.attempted.number == 0 {
            throw connection.refusal(
                "this store does not write to \(location), because it is a drill or lacks some of "
                    + "what is there: " + Self.takeOverAdvice)
        }
        if hasForeign {
            throw connection.refusal(
                "a copy of this store has written to \(location) since, or this directory is from an "
                    + "older disk: stop the copy if there is one, and get the newer records with "
                    + "LogStore.restore, or " + Self.takeOverAdvice)
        }
        if found == nil {
            guard ledger.phase == .founding || hasOwnCatalog(listed, ledger) else {
                throw connection.refusal(
                    "\(location) does not have this store's archive: check the place, or call "
                        + "takeOverArchive to begin a new one there")
            }
            if !hasOwnCatalog(listed, ledger) { try requireNoIdentity() }
            try saveLedger()
            try connection.call {
                ArchiveLedger.keys.writeIdentity(
                    ledger.identity, to: connection.reader.store, then: $0)
            }
        }
        archive.update { $0.phase = .active }
        return listed
    }

    /// Without a catalog of this store, an object under that key may be a user's. One with an identity's size
    /// counts as a damaged identity.
    private func requireNoIdentity() throws(LogStoreError) {
        let (key, size) = (ArchiveLedger.keys.identity, ArchiveLedger.keys.identitySize)
        let check: @Sendable (inout Bool, ObjectPage.Entry) -> Void = { isTaken, object in
            if object.key == key, object.size != size { isTaken = true }
        }
        let isTaken = try connection.request {
            $0.reduce(prefix: key, into: false, check, then: $1)
        }
        guard isTaken else { return }
        throw connection.refusal(
            "\(connection.location) has an object \(key) that is not an archive's: move it away, "
                + "or choose another place")
    }

    /// An original alone proves nothing, because it may have been written while a volume was not mounted. That
    /// does not hold for the one from which the store was restored.
    private func hasOwnCatalog(_ listed: CatalogListing, _ ledger: ArchiveLedger) -> Bool {
        listed.names.contains { name in
            name.token.high == ledger.writer
                ? listed.hasBothCopies(of: name) : name == ledger.attempted
        }
    }

    // MARK: Taking over

    /// Makes the place this store's, whatever it holds. Each partition starts a new archive, except those with
    /// evicted records, which must all be there.
    func takeOver(_ logs: [Log]) throws(LogStoreError) {
        let (identity, listed) = (try connection.soundIdentity(), try CatalogListing(connection))
        let earlier = archive.ledger
        let mayHaveMore =
            earlier.phase == .behind || listed.names.contains(where: earlier.isForeign)
            || identity.map { $0 != earlier.identity } == true
        var kept: Set<TopicPartition> = []
        for log in logs {
            guard let entry = archive.entry(of: log), entry.hasEvicted else { continue }
            try requireEvictedRecords(of: log, entry, mayRestore: mayHaveMore)
            kept.insert(entry.partition)
        }
        if mayHaveMore { try setAside(newestOf: listed) }
        let (writer, fresh) = (world.random.next(), UUID128.random(world.random))
        progress.withLock { progress in
            progress.published = nil
            progress.coverage.ends = [:]
            progress.isCheckDue = true
        }
        archive.update { ledger in
            let number = max(ledger.attempted.number, listed.objects.last?.name.number ?? 0)
            ledger = ArchiveLedger(
                phase: identity == nil ? .founding : .active, identity: identity ?? fresh,
                writer: writer, attempted: CatalogName(number: number, token: .zero),
                settled: number, entries: ledger.entries.filter { kept.contains($0.key) })
        }
        try saveLedger()
    }

    private func setAside(newestOf listed: CatalogListing) throws(LogStoreError) {
        for name in listed.names.reversed() {
            if listed.replaced.contains(name) { return }
            guard let catalog = try StoreCatalog.sound(name, from: connection) else { continue }
            try catalog.upload(as: .replaced, name, to: connection)
            return world.log(
                .warn,
                "the archive that was in \(connection.location) is set aside: LogStore.restorePoints "
                    + "lists it, and it takes space until discardReplacedArchives is called")
        }
    }

    private func requireEvictedRecords(of log: Log, _ entry: ArchiveLedger.Entry, mayRestore: Bool)
        throws(LogStoreError)
    {
        let start = "\(entry.partition) has evicted records, and "
        guard archive.ledger.phase != .behind else {
            throw connection.refusal(
                start + "the store has lost others: get them back with LogStore.restore")
        }
        var repair = PartitionRepair(entry, log: log, uploads, connection)
        _ = try repair.check(reading: nil)
        let evicted = entry.deletedBelow.rawValue..<entry.evictedBelow.rawValue
        guard let last = try repair.lostRecords().last(where: { $0.offsets.overlaps(evicted) })
        else { return }
        let end = min(last.offsets.upperBound, evicted.upperBound)
        let remedy =
            mayRestore ? "get the store from there with LogStore.restore" : "copy the archive there"
        throw connection.refusal(
            start + "\(connection.location) does not have all of them: \(remedy), or give them up "
                + "with deleteRecords(before: \(end))")
    }

    /// Lets the sweep have what takeovers have set aside, after the delay.
    ///
    /// - Precondition: the newest catalog is published.
    func discardReplaced() throws(LogStoreError) {
        let replaced = try requireOwnership().objects.filter { $0.role == .replaced }
        guard !replaced.isEmpty, let newest = progress.withLock({ $0.published?.name }) else {
            return
        }
        let base = ArchiveLedger.Base(name: newest, since: world.clock.wall())
        archive.update { $0.base = base }
        try saveLedger()
        for object in replaced { try connection.request { $0.delete(object.key, then: $1) } }
    }
}
