internal import ApusArchive
internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// The archive of an open store, as its partitions see it: the ledger, and reading what has been evicted.
///
/// A log knows nothing of it. An eviction moves the log's start, and the ledger says that the records below
/// are still there.
final class StoreArchive: Sendable {
    let settings: ArchiveSettings
    let connection: ArchiveConnection
    let directory: LogDirectory

    private static let lossAdvice =
        "; put the objects back and call verifyArchive, or call the store's skipLostRecords, which "
        + "repairs what it can and lets every cursor, consumer and job pass the rest"

    private let disk: DiskQueue
    private let current: Guarded<ArchiveLedger>
    /// What the file holds, and whether the directory is about to be closed. Held while the file is written.
    private let file: Guarded<(stored: ArchiveLedger?, isClosed: Bool)>

    /// Notes in the ledger if a log has lost archived records, before appends can take their offsets.
    init(_ settings: ArchiveSettings, in directory: LogDirectory, _ disk: DiskQueue)
        throws(LogStoreError)
    {
        let world = directory.context.world
        let stored: ArchiveLedger?
        do throws(LogError) {
            stored = try ArchiveLedger.read(in: directory.path, world.files)
        } catch {
            throw LogStoreError(error)
        }
        var ledger =
            stored
            ?? ArchiveLedger(
                phase: .founding, identity: .random(world.random), writer: world.random.next())
        for entry in ledger.sortedEntries {
            guard let log = directory.log(entry.partition), log.topicID == entry.topicID,
                let end = try? log.logEndOffset, end < entry.head.nextOffset
            else { continue }
            ledger.phase = .behind
        }
        self.settings = settings
        self.directory = directory
        self.disk = disk
        connection = ArchiveConnection(settings, world: world)
        current = Guarded(ledger)
        file = Guarded((stored, false), rank: .checkpoint)
        if ledger.phase == .behind { try save() }
    }

    // MARK: The ledger

    var ledger: ArchiveLedger { current.withLock { $0 } }

    /// Changes it in memory.
    func update(_ change: (inout ArchiveLedger) -> Void) { current.withLock { change(&$0) } }

    /// The ledger is on disk when this returns.
    func save() throws(LogStoreError) {
        try file.withLock { (file) throws(LogStoreError) in
            let ledger = ledger
            if ledger == file.stored { return }
            if file.isClosed { throw .closed }
            // A failed write may have replaced the file.
            file.stored = nil
            do throws(FileError) {
                try ledger.write(in: directory.path, directory.context.world.files)
            } catch {
                throw LogStoreError(error)
            }
            file.stored = ledger
        }
    }

    /// Ends all waits, and refuses to write from now on.
    func close() {
        connection.stop()
        file.withLock { $0.isClosed = true }
    }

    func entry(of log: Log) -> ArchiveLedger.Entry? {
        let id = log.topicID
        return current.withLock { $0.entry(log.topicPartition, of: id) }
    }

    /// Changes the log's entry in memory, if it has one.
    func update(_ log: Log, _ change: (inout ArchiveLedger.Entry) -> Void) {
        let id = log.topicID
        update { ledger in
            guard var entry = ledger.entry(log.topicPartition, of: id) else { return }
            change(&entry)
            ledger.entries[entry.partition] = entry
        }
    }

    // MARK: Evicted records

    /// The first offset that can be read, given where the log starts on the disk.
    func start(of log: Log, local: Offset) -> Offset {
        entry(of: log)?.start(ofLogAt: local) ?? local
    }

    /// The archive of a log that has evicted records, and where those end; nil for any other log.
    func evicted(from log: Log) throws(LogError) -> (archive: PartitionArchive, end: Offset)? {
        // In this order, because an eviction changes the ledger first.
        let local = try log.logStartOffset
        guard var entry = entry(of: log), entry.start(ofLogAt: local) < local else { return nil }
        entry.head.start = entry.start(ofLogAt: local)
        return (entry.archive, entry.evictedBelow)
    }

    /// Whether some of the log's records may be only in the archive. It does not open the log.
    func hasEvicted(_ log: Log) -> Bool { entry(of: log)?.hasEvicted == true }

    /// Blocks. Meanwhile the store's other async calls get another thread.
    func read<Value: Sendable>(_ start: (ArchiveReader, @escaping ArchiveCompletion<Value>) -> Void)
        throws(LogStoreError) -> Value
    {
        disk.widen()
        defer { disk.narrow() }
        switch try connection.outcome(of: { start(connection.reader, $0) }) {
        case .success(let value): return value
        case .failure(.damaged(let key, let reason)):
            throw connection.translate(.damaged(key: key, reason: reason + Self.lossAdvice))
        case .failure(let error):
            throw error.isLoss
                ? connection.refusal(error.description + Self.lossAdvice)
                : connection.translate(error)
        }
    }
}
