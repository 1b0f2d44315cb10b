internal import ApusArchive
internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// Checks one partition's archive past all caches, and makes up for what is missing or damaged: from the log if
/// there is one, and from pieces that no manifest names any more. Blocks.
///
/// It commits nothing. Its owner takes the head from `entry`.
struct PartitionRepair {
    private(set) var entry: ArchiveLedger.Entry
    /// The objects that the last check has found missing or damaged.
    private(set) var faults: [ArchiveLoss]
    let uploads: ArchiveUploads

    private let log: Log?
    private let connection: ArchiveConnection
    private var findings: ArchiveFindings?

    /// - Parameter known: from an earlier check. Damage among them counts until it is downloaded again.
    init(
        _ entry: ArchiveLedger.Entry, log: Log?, known: [ArchiveLoss] = [],
        _ uploads: ArchiveUploads, _ connection: ArchiveConnection
    ) {
        (self.entry, self.log, faults) = (entry, log, known)
        (self.uploads, self.connection) = (uploads, connection)
    }

    /// Returns whether the archive is sound. It writes nothing.
    ///
    /// - Parameter offsets: their batches are read. Other pieces only have to be there.
    mutating func check(reading offsets: Range<Offset>?) throws(LogStoreError) -> Bool {
        var check = ArchiveCheck(entry.archive)
        check.known = faults
        check.isWanted = { [connection] in !connection.isStopped }
        if let offsets { check.downloaded = offsets }
        let found = try connection.call { check.run(uploads.reader, then: $0) }
        (findings, faults) = (found, found.losses)
        return faults.isEmpty
    }

    /// The records that no repair can bring back, by the last check. It writes nothing.
    func lostRecords() throws(LogStoreError) -> [LostRecords] {
        guard let repair else { return [] }
        return try connection.call { repair.plan(then: $0) }.map { offsets in
            LostRecords(
                topic: entry.partition.topic, partition: Int(entry.partition.partition.rawValue),
                offsets: offsets.lowerBound.rawValue..<offsets.upperBound.rawValue,
                reason: faults.first { $0.offsets.overlaps(offsets) }?.description ?? "")
        }
    }

    /// Repairs what the last check has found, and returns the records that stay lost.
    ///
    /// - Parameter isSkipping: gives those up, so that readers pass them.
    mutating func run(reading offsets: Range<Offset>?, isSkipping: Bool) throws(LogStoreError)
        -> [LostRecords]
    {
        // A lost manifest has hidden the pieces from the first check.
        if try write(isSkipping: false), try check(reading: offsets) { return [] }
        let lost = try lostRecords()
        guard isSkipping || lost.isEmpty else { return lost }
        if try write(isSkipping: isSkipping) { _ = try check(reading: nil) }
        return lost
    }

    private var repair: ArchiveRepair? {
        guard let findings, !faults.isEmpty else { return nil }
        var repair = ArchiveRepair(findings, log: log, topic: entry.partition.topic, uploads)
        repair.isWanted = { [connection] in !connection.isStopped }
        return repair
    }

    /// Returns whether there is a new head.
    private mutating func write(isSkipping: Bool) throws(LogStoreError) -> Bool {
        guard var repair else { return false }
        if isSkipping { repair.skipped = Offset.zero..<entry.head.end }
        let proposal = try connection.call { repair.run(then: $0) }
        guard let head = proposal.flatMap({ entry.head.repaired(by: $0) }) else { return false }
        entry.head = head
        return true
    }
}
