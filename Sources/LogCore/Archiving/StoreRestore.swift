internal import ApusArchive
internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// Builds a store's directory from the newest catalog of an archive. It only reads the archive. Blocks.
///
/// The ledger says `restoring` from before the first file until all are on disk. Until then nothing opens
/// the directory, and another restore starts afresh in it.
struct StoreRestore {
    private let path: String
    private let settings: ArchiveSettings
    private let world: World
    private let connection: ArchiveConnection

    private static let attempts = 6
    private static let harmless = [
        LogDirectory.lockName, ArchiveLedger.fileName + ".tmp", "lost+found",
    ]

    init(to path: String, from settings: ArchiveSettings, world: World) {
        self.path = path
        self.settings = settings
        self.world = world
        connection = ArchiveConnection(settings, world: world)
    }

    func run() throws(LogStoreError) -> RestoreSummary {
        let files = world.files
        // Checked before the lock too, which would leave a file in somebody else's directory.
        try engine { () throws(LogError) in _ = try Self.leftovers(in: path, files) }
        let (name, catalog) = try newestCatalog()
        guard let identity = try retrying(connection.identity) else { throw noArchive }
        var ledger = ArchiveLedger(
            phase: .restoring, identity: identity, writer: world.random.next(), attempted: name,
            settled: name.number)
        var hooks = LogDirectory.Hooks()
        hooks.didLock = { [ledger] (path, files) throws(LogError) in
            try Self.begin(in: path, ledger, files)
        }
        for var entry in catalog.entries {
            if staysInArchive(entry, catalog) { entry.evictedBelow = entry.head.end }
            ledger.entries[entry.partition] = entry
        }
        ledger.phase = .active
        hooks.willMarkClean = { [ledger] (context, _) throws(LogError) in
            try context.writing { () throws(FileError) in
                try ledger.write(in: context.path, context.files)
            }
        }
        let directory = try engine { () throws(LogError) in
            try LogDirectory.open(path, world: world, hooks: hooks)
        }
        defer { directory.abandon() }

        let entries = ledger.sortedEntries
        let new = entries.map { entry in
            let settings = catalog.topics[entry.partition.topic]?.settings ?? TopicSettings()
            return LogDirectory.NewLog(
                partition: entry.partition, topicID: entry.topicID,
                configuration: settings.logConfiguration)
        }
        var copied = 0
        for (entry, log) in zip(
            entries, try engine { () throws(LogError) in try directory.createLogs(new) })
        {
            copied += try copy(entry, to: log)
        }
        try catalog.topics.write(in: path, files)
        try engine { () throws(LogError) in try directory.close() }
        return RestoreSummary(time: catalog.time.rawValue, copiedBytes: copied)
    }

    private var noArchive: LogStoreError {
        connection.refusal("\(connection.location) has no archive of a store")
    }

    private func engine<Success>(_ body: () throws(LogError) -> Success) throws(LogStoreError)
        -> Success
    {
        do throws(LogError) { return try body() } catch { throw LogStoreError(error) }
    }

    /// One failed request must not waste a long download.
    private func retrying<Success>(_ body: () throws(LogStoreError) -> Success)
        throws(LogStoreError)
        -> Success
    {
        var backoff = Backoff(100...2000)
        for _ in 1..<Self.attempts {
            do throws(LogStoreError) { return try body() } catch {
                world.clock.pause(milliseconds: backoff.next())
            }
        }
        return try body()
    }

    private func newestCatalog() throws(LogStoreError) -> (CatalogName, StoreCatalog) {
        let found = try retrying { () throws(LogStoreError) -> (CatalogName, StoreCatalog)? in
            guard let name = try connection.catalogNames().last else { return nil }
            guard let catalog = try StoreCatalog(name, from: connection) else {
                throw connection.refusal("the store at \(connection.location) keeps changing")
            }
            return (name, catalog)
        }
        guard let found else { throw noArchive }
        return found
    }

    // MARK: The directory

    /// What an earlier restore has left.
    ///
    /// - Throws: for a directory that holds anything else.
    private static func leftovers(in path: String, _ files: any FileSystem) throws(LogError)
        -> [String]
    {
        let names: [String]
        do throws(FileError) {
            guard try files.attributes(path) != nil else { return [] }
            names = try files.list(path).filter { !harmless.contains($0) }
        } catch {
            throw .io(error)
        }
        if names.isEmpty { return [] }
        guard try ArchiveLedger.read(in: path, files)?.phase == .restoring else {
            throw .unusableDirectory(
                path, reason: "a restore needs a directory that is missing or empty")
        }
        return names.filter { $0 != ArchiveLedger.fileName }
    }

    private static func begin(in path: String, _ ledger: ArchiveLedger, _ files: any FileSystem)
        throws(LogError)
    {
        let names = try leftovers(in: path, files)
        do throws(FileError) {
            for item in names.map({ path + "/" + $0 }) {
                guard try files.attributes(item)?.kind == .directory else {
                    try files.remove(item)
                    continue
                }
                for name in try files.list(item) { try files.remove(item + "/" + name) }
                try files.removeDirectory(item)
            }
            try ledger.write(in: path, files)
        } catch {
            throw .io(error)
        }
    }

    // MARK: Records

    /// Whether the partition can start at the archive's end, as if all of it had been evicted. Not if a broker
    /// has left an open transaction or leader epochs in it, which an empty log would forget.
    private func staysInArchive(_ entry: ArchiveLedger.Entry, _ catalog: StoreCatalog) -> Bool {
        settings.localBytes != nil && !entry.head.isEmpty && entry.stableEnd >= entry.head.end
            && entry.head.lastEpoch <= .zero
            && catalog.topics[entry.partition.topic]?.allowsEviction == true
    }

    /// Returns the bytes that it has downloaded.
    private func copy(_ entry: ArchiveLedger.Entry, to log: Log) throws(LogStoreError) -> Int {
        let head = entry.head
        var (next, copied) = (max(head.start, entry.evictedBelow), 0)
        if next >= head.end, next > .zero {
            try engine { () throws(LogError) in try log.truncateFully(startingAt: next) }
        }
        let segmentBytes = log.configuration.segmentBytes
        while next < head.end {
            let read = ArchiveRead(from: next, maxBytes: min(segmentBytes, 4 << 20))
            let slice = try retrying { () throws(LogStoreError) in
                try connection.call { connection.reader.read(read, in: entry.archive, then: $0) }
            }
            guard let first = try? RecordBatchHeader(reading: slice.records), slice.end > next
            else {
                throw connection.refusal("the archive of \(entry.partition) has nothing at \(next)")
            }
            // A batch may be older than a setting that has made the segments smaller.
            log.configuration.segmentBytes = max(segmentBytes, slice.records.count)
            try engine { () throws(LogError) in
                let start = min(first.baseOffset, head.start)
                if copied == 0, start > .zero { try log.truncateFully(startingAt: start) }
                try log.appendAsFollower(slice.records)
            }
            (next, copied) = (slice.end, copied + slice.records.count)
        }
        try engine { () throws(LogError) in try log.advanceLogStart(to: head.start) }
        return copied
    }
}
