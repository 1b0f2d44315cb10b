internal import ApusArchive
internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat
internal import Dispatch

extension LogStore {
    /// How far the archive is behind; nil without `Options.archive`, and once the store is closed.
    public var archiveStatus: ArchiveStatus? {
        let status = archiver?.status(of: directory.logs { _ in true })
        return directory.isLocked ? status : nil
    }

    /// Uploads what is new, and returns when a restore would have every append, transaction and cursor commit
    /// that had returned before the call. Writers go on meanwhile. If the archive was put back to an older copy,
    /// it uploads again what is missing. `archiveStatus.problem` names evicted records that are lost.
    ///
    /// It then evicts, applies retention to evicted records, and deletes objects that are no longer needed.
    /// All of it runs by itself at `ArchiveSettings.interval`.
    ///
    /// - Throws: `io` if the object store fails or holds another store's archive; `invalidSettings` without
    ///   `Options.archive`; `damaged`, `storageFull`, `closed`, `offline`.
    public func archiveNow() throws {
        try runArchivePass(isConfirming: true)
        try archiver?.sweep()
    }

    /// As the form that blocks.
    public func archiveNow() async throws {
        // On its own thread: it may take hours, and appends need those of the store.
        try await DiskQueue(width: 1).run { try self.archiveNow() }
    }

    /// Makes the archive's place this store's, and uploads the store to it. A store that still writes to it
    /// stops archiving. If the archive there may have what this store lacks, it is set aside: `restorePoints`
    /// lists it until `discardReplacedArchives` is called.
    ///
    /// Call it when archiving has stopped because the place is new, holds another store's archive, or has
    /// records that this store has lost.
    ///
    /// - Throws: `io` if the place lacks records that this store has evicted; otherwise as `archiveNow`.
    public func takeOverArchive() throws {
        let archiver = try requireArchiver()
        try archiver.exclusively { () throws(LogStoreError) in
            try archiver.takeOver(directory.logs)
        }
        try runArchivePass()
    }

    /// As the form that blocks.
    public func takeOverArchive() async throws {
        try await DiskQueue(width: 1).run { try self.takeOverArchive() }
    }

    /// Gives up the archives that `takeOverArchive` has set aside. Their objects are deleted after
    /// `ArchiveSettings.deleteDelay`.
    ///
    /// - Throws: as `archiveNow`.
    public func discardReplacedArchives() throws {
        let archiver = try requireArchiver()
        try archiver.exclusively { () throws(LogStoreError) in
            try upload(archiver)
            try archiver.discardReplaced()
        }
    }

    /// As the form that blocks.
    public func discardReplacedArchives() async throws {
        try await DiskQueue(width: 1).run { try self.discardReplacedArchives() }
    }

    /// Reads the whole archive, and uploads again what is missing or damaged there and still on the disk.
    /// Other uploads wait for one partition at a time.
    ///
    /// - Returns: the records that are in neither place. Reading them throws until their objects are put
    ///   back, or until `skipLostRecords`.
    /// - Throws: as `archiveNow`.
    public func verifyArchive() throws -> [LostRecords] { try repairArchive(isSkipping: false) }

    /// As the form that blocks.
    public func verifyArchive() async throws -> [LostRecords] {
        try await DiskQueue(width: 1).run { try self.verifyArchive() }
    }

    /// As `verifyArchive`, and **gives up the records that it returns**. Readers then pass their offsets.
    @discardableResult
    public func skipLostRecords() throws -> [LostRecords] { try repairArchive(isSkipping: true) }

    /// As the form that blocks.
    @discardableResult
    public func skipLostRecords() async throws -> [LostRecords] {
        try await DiskQueue(width: 1).run { try self.skipLostRecords() }
    }

    private func repairArchive(isSkipping: Bool) throws(LogStoreError) -> [LostRecords] {
        let archiver = try requireArchiver()
        try archiver.exclusively { () throws(LogStoreError) in
            try upload(archiver)
            try archiver.confirmCatalog()
        }
        var lost: [LostRecords] = []
        for log in directory.logs {
            try archiver.exclusively { () throws(LogStoreError) in
                lost += try archiver.repair(
                    log, reading: Offset.zero..<Offset(.max), isSkipping: isSkipping)
            }
        }
        try runArchivePass()
        return lost
    }

    // MARK: Passes

    private func requireArchiver() throws(LogStoreError) -> Archiver {
        guard let archiver else {
            throw .invalidSettings("the store has no archive: open it with Options.archive")
        }
        return archiver
    }

    /// `archiveNow` without the sweep.
    ///
    /// - Parameter isConfirming: checks that the last upload is still there, even if nothing is new.
    func runArchivePass(isConfirming: Bool = false) throws(LogStoreError) {
        let archiver = try requireArchiver()
        try archiver.exclusively { () throws(LogStoreError) in
            if isConfirming, archiver.isPublished { try archiver.confirmCatalog() }
            try upload(archiver)
            try archiver.checkIfDue(directory.logs)
            for topic in try withState({ $0.topics.values.sorted { $0.name < $1.name } }) {
                for partition in topic.present {
                    if !archiver.isPublished { try upload(archiver) }
                    do throws(LogStoreError) {
                        try evict(partition, of: topic, archiver)
                        try expireEvicted(partition, archiver.archive)
                    } catch {
                        if case .unknownTopic = error { continue }
                        throw error
                    }
                }
            }
            if !archiver.isPublished { try upload(archiver) }
            archiver.note(archiver.describeLosses())
        }
    }

    /// A pass that neither evicts nor applies retention.
    func uploadToArchive() throws(LogStoreError) {
        let archiver = try requireArchiver()
        try archiver.exclusively { () throws(LogStoreError) in try upload(archiver) }
    }

    private func upload(_ archiver: Archiver) throws(LogStoreError) {
        let snapshots: Archiver.Snapshots = { () throws(LogStoreError) in
            try self.changes.withLock { (_) throws(LogStoreError) in try self.snapshot() }
        }
        try archiver.upload(snapshots, compactor)
    }

    /// Uploads the last records if the object store lets it in time. All waits for the archive end after
    /// `closeTimeout`.
    func finishArchiving(isEvicting: Bool) {
        guard let archiver, !archiver.archive.connection.isStopped else { return }
        let archive = archiver.archive
        let limit = min(max(archive.settings.closeTimeout.milliseconds, 0), Int64(Int32.max))
        DispatchQueue(label: "apus.store.closing").asyncAfter(
            deadline: .now() + .milliseconds(Int(limit))
        ) {
            [weak connection = archive.connection] in connection?.stop()
        }
        do throws(LogStoreError) {
            try uploadToArchive()
            // A program that runs only briefly would never do these otherwise.
            try? archiver.sweep()
            if isEvicting { try? runArchivePass() }
        } catch {
            let reason = error == .closed ? "closeTimeout is over" : error.description
            world.log(.warn, "the store is closed before all of it is archived: \(reason)")
        }
    }

    // MARK: Eviction

    /// Moves the log's start past the archived segments that it need not keep, once it has read them back.
    /// Housekeeping deletes them.
    ///
    /// - Precondition: the newest catalog has the ledger's heads.
    private func evict(_ partition: PartitionCore, of topic: TopicCore, _ archiver: Archiver)
        throws(LogStoreError)
    {
        let (archive, log) = (archiver.archive, partition.log)
        guard let localBytes = archive.settings.localBytes, let entry = archive.entry(of: log),
            try withState({ $0.catalog[topic.name]?.allowsEviction }) == true
        else { return }
        let listing = try partition.calling { () throws(LogError) in try log.listing }
        var (size, target) = (listing.segments.reduce(0) { $0 + $1.size }, listing.start)
        for (segment, next) in zip(listing.segments, listing.segments.dropFirst()) {
            size -= segment.size
            guard size >= localBytes, next.base <= min(entry.head.end, entry.stableEnd) else {
                break
            }
            target = max(target, next.base)
        }
        guard target > listing.start, try archiver.confirmCopy(of: listing.start..<target, in: log)
        else { return }
        // Not beside retention, a backup or a change of the settings.
        try retention.withLock { [target] (_) throws(LogStoreError) in
            try changes.withLock { (_) throws(LogStoreError) in
                guard try withState({ $0.catalog[topic.name]?.allowsEviction }) == true else {
                    return
                }
                let start = Offset(try partition.startOffset)
                archive.update(log) {
                    ($0.deletedBelow, $0.evictedBelow) = (
                        max($0.deletedBelow, start), max($0.evictedBelow, target)
                    )
                }
                try archiver.saveLedger()
                try partition.calling { () throws(LogError) in try log.advanceLogStart(to: target) }
            }
        }
    }

    /// Applies retention to a partition that has evicted records. Its log cannot: it does not know their age.
    private func expireEvicted(_ partition: PartitionCore, _ archive: StoreArchive)
        throws(LogStoreError)
    {
        let log = partition.log
        guard let entry = archive.entry(of: log), entry.hasEvicted else { return }
        let configuration = log.configuration
        var sizeLimit: Int64?
        if configuration.retentionBytes >= 0 {
            let unarchived = try partition.calling { () throws(LogError) in
                try log.storedBytes(from: entry.head.end, upTo: Offset(.max))
            }
            sizeLimit = configuration.retentionBytes - unarchived
        }
        let (now, age) = (world.clock.wall().rawValue, configuration.retentionMilliseconds)
        let oldestKept = age >= 0 && age <= now ? Timestamp(now - age) : nil
        if oldestKept == nil, sizeLimit == nil { return }
        let trim = try archive.connection.call {
            archive.connection.reader.trim(
                of: entry.archive, oldestKept: oldestKept, sizeLimit: sizeLimit, then: $0)
        }
        guard let start = trim?.start.rawValue, try start > partition.startOffset else { return }
        prepareReaders(of: partition, forStart: start)
        try partition.deleteRecords(before: start)
        try checkpoint()
    }

    /// Refuses what would miss the evicted records of these topics.
    func requireNothingEvicted(from topics: [TopicCore], _ refusal: (String) -> LogStoreError)
        throws(LogStoreError)
    {
        guard let archive = archiver?.archive else { return }
        for log in topics.flatMap(\.present).map(\.log) where archive.hasEvicted(log) {
            throw refusal("some records of \(log.topicPartition) are only in the archive")
        }
    }
}
