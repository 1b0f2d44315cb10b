internal import ApusArchive
internal import ApusLogEngine
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusRecordFormat

/// Deletes the objects that had become garbage by the base catalog, once that is older than the delay. The
/// newest catalog is then the next base. Passes go on during most of it.
///
/// It spares what the store, its newest catalog or an archive that was set aside needs.
extension Archiver {
    private struct DueSweep {
        let base: ArchiveLedger.Base
        let entries: [ArchiveLedger.Entry]
        /// By archive, the highest version that a catalog names which was set aside.
        let spared: [UUID128: Int64]
    }

    func sweep() throws(LogStoreError) {
        var found: DueSweep?
        try exclusively { () throws(LogStoreError) in found = try sweepDroppedArchives() }
        guard let due = found else { return }
        let reader = connection.reader
        for first in stride(from: 0, to: due.entries.count, by: ArchiveConnection.width) {
            let round = Array(due.entries[first...].prefix(ArchiveConnection.width))
            let results: [Result<Int, ArchiveError>] = try connection.outcomes(for: round) {
                reader.sweep(base: $0.archive, above: due.spared[$0.head.archive], then: $1)
            }
            // A base that has lost an object must not stop all later sweeps.
            for case .failure(let error) in results where !error.isLoss {
                throw connection.translate(error)
            }
        }
        try exclusively { () throws(LogStoreError) in
            guard let newest = progress.withLock({ $0.published?.name }) else { return }
            let next = ArchiveLedger.Base(name: newest, since: world.clock.wall())
            archive.update {
                if $0.base == due.base { $0.base = newest == due.base.name ? nil : next }
            }
            try saveLedger()
        }
    }

    /// Returns nil if no sweep is due.
    private func sweepDroppedArchives() throws(LogStoreError) -> DueSweep? {
        let now = world.clock.wall().rawValue
        guard let base = archive.ledger.base, let newest = progress.withLock({ $0.published }),
            now &- base.since.rawValue >= archive.settings.deleteDelay.milliseconds
        else { return nil }
        let listed = try requireOwnership()
        progress.withLock { $0.isCheckDue = true }
        // The older ones are all that a restore has until the next pass has written it again.
        guard listed.names.contains(newest.name) else { return nil }
        try deleteCatalogs(listed, except: newest.name)
        guard let written = listed.objects.first(where: { $0.name == base.name })?.modified,
            let catalog = try StoreCatalog.sound(base.name, from: connection)
        else {
            // The delay begins again.
            archive.update { $0.base = .init(name: newest.name, since: Timestamp(now)) }
            return nil
        }
        let spared = try versionsSetAside(in: listed)
        let entries = catalog.entries + newest.catalog.entries + archive.ledger.sortedEntries
        try deleteArchives(except: Set(entries.map(\.head.archive) + spared.keys), begunBy: written)
        return DueSweep(base: base, entries: catalog.entries, spared: spared)
    }

    private func versionsSetAside(in listed: CatalogListing) throws(LogStoreError)
        -> [UUID128: Int64]
    {
        var versions: [UUID128: Int64] = [:]
        for name in listed.replaced {
            guard let catalog = try StoreCatalog.sound(name, as: [.replaced], from: connection)
            else {
                throw connection.refusal(
                    "nothing is deleted from \(connection.location), because "
                        + "\(CatalogListing.Role.replaced.key(name)) cannot be read: put it back, or "
                        + "call discardReplacedArchives")
            }
            for head in catalog.entries.map(\.head) {
                versions[head.archive] = max(versions[head.archive] ?? 0, head.version)
            }
        }
        return versions
    }

    /// An archive that has begun after `time` may be in a catalog that is younger than the delay, or may belong to
    /// a copy of the store that has yet to write its first.
    private func deleteArchives(except live: Set<UUID128>, begunBy time: Int64)
        throws(LogStoreError)
    {
        let keys = ArchiveLedger.keys
        let add: @Sendable (inout Set<UUID128>, ObjectPage.Entry) -> Void = { dropped, object in
            guard object.modified <= time, let id = keys.object(ofKey: object.key)?.archive,
                !live.contains(id)
            else { return }
            dropped.insert(id)
        }
        // A deletion that `close` has abandoned must not go on beside the next owner.
        let isGarbage: @Sendable (String) -> Bool = {
            !self.connection.isStopped && keys.object(ofKey: $0) != nil
        }
        let dropped = try connection.request {
            $0.reduce(prefix: keys.logs, into: [], add, then: $1)
        }
        for id in dropped.sorted() {
            _ = try connection.request {
                $0.delete(prefix: keys.prefix(archive: id), where: isGarbage, then: $1)
            }
        }
    }
}
