internal import ApusArchive
internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// Noticing that the archive has lost something, and uploading it again. All of this runs `exclusively`.
///
/// A repair leaves the ledger ahead of the newest catalog, so an upload has to follow.
///
/// Records are given up only if neither a piece nor the log has them.
extension Archiver {
    /// Whether the newest catalog has the ledger's heads.
    var isPublished: Bool { progress.withLock { $0.published != nil } }

    /// Checks that the place is still this store's, and that it has both objects of the newest catalog.
    func confirmCatalog() throws(LogStoreError) {
        _ = try requireOwnership()
        guard let name = progress.withLock({ $0.published?.name }) else { return }
        for role in [CatalogListing.Role.original, .copy]
        where try StoreCatalog.sound(name, as: [role], from: connection) == nil {
            progress.withLock { $0.published = nil }
        }
    }

    /// If a check is due, makes sure that all objects are there. It reads no batch.
    func checkIfDue(_ logs: [Log]) throws(LogStoreError) {
        guard progress.withLock({ $0.isCheckDue }) else { return }
        try confirmCatalog()
        for log in logs { try repair(log, reading: nil) }
        progress.withLock { $0.isCheckDue = false }
    }

    /// Whether these records can be read from the archive now, so that the disk may lose them.
    func confirmCopy(of offsets: Range<Offset>, in log: Log) throws(LogStoreError) -> Bool {
        // Otherwise each pass would download them again.
        if hasFault(in: offsets, of: log) { return false }
        try confirmCatalog()
        try repair(log, reading: offsets)
        return isPublished && !hasFault(in: offsets, of: log)
    }

    private func hasFault(in offsets: Range<Offset>, of log: Log) -> Bool {
        guard let id = archive.entry(of: log)?.head.archive else { return false }
        return progress.withLock { $0.losses[id]?.faults ?? [] }
            .contains { $0.offsets.overlaps(offsets) }
    }

    /// Checks the log's archive, repairs it, and returns the records that stay lost.
    ///
    /// - Parameters:
    ///   - offsets: their batches are read.
    ///   - isSkipping: gives the lost records up.
    @discardableResult
    func repair(_ log: Log, reading offsets: Range<Offset>?, isSkipping: Bool = false)
        throws(LogStoreError) -> [LostRecords]
    {
        guard let entry = archive.entry(of: log) else { return [] }
        let id = entry.head.archive
        let known = progress.withLock { $0.losses[id]?.faults ?? [] }
        var repair = PartitionRepair(entry, log: log, known: known, uploads, connection)
        var lost: [LostRecords] = []
        if try !repair.check(reading: offsets) {
            // In the wrong place everything is missing.
            _ = try requireOwnership()
            if known.isEmpty, let first = repair.faults.first {
                world.log(.warn, "the archive of \(entry.partition) needs a repair: \(first)")
            }
            // Pieces from a compacted log could lack a record that deletes a key.
            let isCompacted = log.cleanedUpTo != nil || log.configuration.cleanup != .delete
            if isCompacted, !entry.hasEvicted {
                progress.withLock { ($0.published, $0.losses[id]) = (nil, nil) }
                archive.update { $0.entries[entry.partition] = nil }
                return []
            }
            lost = try repair.run(reading: offsets, isSkipping: isSkipping)
        }
        let (head, faults) = (repair.entry.head, repair.faults)
        progress.withLock { progress in
            progress.losses[id] = faults.isEmpty ? nil : (faults, lost)
            if head != entry.head { progress.published = nil }
        }
        archive.update(log) { $0.head = head }
        return lost
    }

    /// Names the lost records that have not been deleted since; nil without any.
    func describeLosses() -> String? {
        let entries = archive.ledger.sortedEntries
        let lost = progress.withLock { progress in
            let live = Set(entries.map(\.head.archive))
            progress.losses = progress.losses.filter { live.contains($0.key) }
            return entries.flatMap { entry in
                (progress.losses[entry.head.archive]?.records ?? []).filter {
                    $0.offsets.upperBound > entry.head.start.rawValue
                }
            }
        }
        if lost.isEmpty { return nil }
        return "\(lost.summary): put the objects back and call verifyArchive, or give the records "
            + "up with skipLostRecords"
    }
}
