internal import ApusArchive
internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// Builds a store's directory from a catalog of an archive. It only reads the archive. Blocks.
///
/// It first checks that all objects are there. A lost manifest or page is rebuilt in memory, and lost records
/// fail the restore unless the caller accepts that.
///
/// It clears the directory only if that holds an unfinished restore. The restored store needs a
/// takeover before it uploads, unless it has the newest catalog without losses and is not a drill.
struct StoreRestore {
    private let path: String
    private let settings: ArchiveSettings
    private let options: RestoreOptions
    private let world: World
    private let connection: ArchiveConnection
    private let cancellation: Cancellation

    private static let attempts = 6

    init(
        to path: String, from settings: ArchiveSettings, _ options: RestoreOptions, world: World,
        cancellation: Cancellation
    ) {
        self.cancellation = cancellation
        self.options = options
        self.path = path
        self.settings = settings
        self.world = world
        connection = ArchiveConnection(settings, world: world)
    }

    func run() throws(LogStoreError) -> RestoreSummary {
        let target = try engine { () throws(LogError) in try RestoreDirectory(path, world.files) }
        let choice = try chosenCatalog()
        let unsound = try checkPlan(choice.catalog)
        do throws(LogStoreError) {
            return try fill(target, from: choice, unsound: unsound)
        } catch {
            // If this fails too, the next restore removes the files.
            try? target.undo()
            throw error
        }
    }

    private func fill(_ target: RestoreDirectory, from choice: Choice, unsound: Set<TopicPartition>)
        throws(LogStoreError) -> RestoreSummary
    {
        let (name, catalog, isNewest) = choice
        var ledger = ArchiveLedger(
            phase: .restoring,
            identity: try retrying(connection.soundIdentity) ?? .random(world.random),
            writer: world.random.next())
        let finished = Guarded(ledger)
        var hooks = LogDirectory.Hooks()
        hooks.didLock = { [ledger] (_, _) throws(LogError) in try target.begin(ledger) }
        hooks.willMarkClean = { (context, _) throws(LogError) in
            try context.writing { () throws(FileError) in
                try finished.withLock { $0 }.write(in: context.path, context.files)
            }
        }
        let directory = try engine { () throws(LogError) in
            try LogDirectory.open(
                path, world: world, hooks: hooks, keepsInventory: true,
                lossAdvice: LogStoreError.lossAdvice)
        }
        defer { directory.abandon() }

        let new = catalog.entries.map { entry in
            let settings = catalog.topics[entry.partition.topic]?.settings ?? TopicSettings()
            return LogDirectory.NewLog(
                partition: entry.partition, topicID: entry.topicID,
                configuration: settings.logConfiguration)
        }
        let logs = try engine { () throws(LogError) in try directory.createLogs(new) }
        var (copied, losses) = (0, [LostRecords]())
        for (var entry, log) in zip(catalog.entries, logs) {
            let isSound = !unsound.contains(entry.partition)
            if isNewest, isSound, staysInArchive(entry, catalog) {
                entry.evictedBelow = entry.head.end
            }
            let (bytes, head) = try copy(entry, to: log, isSound: isSound, &losses)
            copied += bytes
            // Any other partition starts a new archive.
            if isNewest, head == entry.head { ledger.entries[entry.partition] = entry }
        }
        // Otherwise all catalogs count as another store's, and only a takeover replaces them.
        if isNewest, losses.isEmpty, !options.isDrill {
            (ledger.attempted, ledger.settled) = (name, name.number)
        }
        ledger.phase = .active
        finished.withLock { [ledger] in $0 = ledger }
        try catalog.topics.write(in: path, world.files)
        try engine { () throws(LogError) in try directory.close() }
        return RestoreSummary(time: catalog.time.rawValue, copiedBytes: copied, losses: losses)
    }

    private func engine<Success>(_ body: () throws(LogError) -> Success) throws(LogStoreError)
        -> Success
    {
        do throws(LogError) { return try body() } catch { throw LogStoreError(error) }
    }

    /// One failed request must not waste a long download. All requests pass here, so this notices a cancellation.
    private func retrying<Success>(_ body: () throws(LogStoreError) -> Success)
        throws(LogStoreError)
        -> Success
    {
        var backoff = Backoff(100...2000)
        for _ in 1..<Self.attempts {
            try cancellation.check()
            do throws(LogStoreError) { return try body() } catch {
                world.clock.pause(milliseconds: backoff.next())
            }
        }
        return try body()
    }

    // MARK: The plan

    private typealias Choice = (name: CatalogName, catalog: StoreCatalog, isNewest: Bool)

    private func chosenCatalog() throws(LogStoreError) -> Choice {
        // The store may delete a catalog just after it was listed.
        let found = try retrying { () throws(LogStoreError) -> Choice? in
            let newest = try CatalogListing(connection).names.last
            guard let name = options.point?.catalog ?? newest else { return nil }
            guard let catalog = try StoreCatalog.sound(name, from: connection) else {
                throw .damaged(
                    file: connection.location + "/" + ArchiveLedger.keys.catalog(name), position: 0,
                    reason: "no copy of it can be read; set RestoreOptions.point to another one of "
                        + "LogStore.restorePoints")
            }
            return (name, catalog, name == newest)
        }
        guard let found else {
            throw connection.refusal("\(connection.location) has no archive of a store")
        }
        return found
    }

    /// Returns the partitions that lack an object. Damage among the batches shows only when they are copied.
    private func checkPlan(_ catalog: StoreCatalog) throws(LogStoreError) -> Set<TopicPartition> {
        var (unsound, lost, isDamaged) = (Set<TopicPartition>(), [LostRecords](), false)
        for entry in catalog.entries {
            var repair = repairInMemory(entry)
            if try retrying({ () throws(LogStoreError) in try repair.check(reading: nil) }) {
                continue
            }
            unsound.insert(entry.partition)
            if options.acceptsLoss { continue }
            isDamaged = isDamaged || repair.faults.contains { $0.damage != nil }
            lost += try retrying { () throws(LogStoreError) in try repair.lostRecords() }
        }
        try accept(lost, isDamaged: isDamaged)
        return unsound
    }

    /// It has a cache of its own, and leaves the archive as it is.
    private func repairInMemory(_ entry: ArchiveLedger.Entry) -> PartitionRepair {
        let reader = ArchiveReader(
            OverlayStore(settings.objects), world: world, sizes: settings.sizes,
            cacheBytes: max(settings.cacheBytes, 0), after: { _, job in job() })
        return PartitionRepair(entry, log: nil, ArchiveUploads(reader), connection)
    }

    private func accept(_ lost: [LostRecords], isDamaged: Bool) throws(LogStoreError) {
        if lost.isEmpty || options.acceptsLoss { return }
        let reason =
            "\(lost.summary): put the objects back, or set RestoreOptions.acceptsLoss to get all "
            + "the rest"
        throw isDamaged
            ? .damaged(file: connection.location, position: 0, reason: reason)
            : connection.refusal(reason)
    }

    // MARK: Records

    /// Whether the partition can start at the archive's end, as if all of it had been evicted. Not if a broker
    /// has left an open transaction or leader epochs in it, which an empty log would forget.
    private func staysInArchive(_ entry: ArchiveLedger.Entry, _ catalog: StoreCatalog) -> Bool {
        settings.localBytes != nil && !entry.head.isEmpty && entry.stableEnd >= entry.head.end
            && entry.head.lastEpoch <= .zero
            && catalog.topics[entry.partition.topic]?.allowsEviction == true
    }

    /// Returns the bytes that it has copied, and the head under which it has read the last of them.
    private func copy(
        _ entry: ArchiveLedger.Entry, to log: Log, isSound: Bool, _ losses: inout [LostRecords]
    ) throws(LogStoreError) -> (bytes: Int, head: ArchiveHead) {
        var copy = try engine { () throws(LogError) in try PartitionCopy(entry, to: log) }
        var source = repairInMemory(entry)
        var (lost, restarts) = ([LostRecords](), 0)
        if !isSound, try !mend(&source, reading: nil).isEmpty {
            (source, lost) = try mendInFull(entry)
        }
        while copy.next < entry.head.end {
            let head = source.entry.head
            guard let loss = try copySlice(from: source, into: &copy) else { continue }
            let isWhole = try mend(&source, reading: loss.from..<head.end).isEmpty
            if source.entry.head == head { throw connection.translate(loss.error) }
            if isWhole { continue }
            let known = lost.map(\.offsets)
            (source, lost) = try mendInFull(entry)
            restarts += 1
            if restarts == Self.attempts || (!lost.isEmpty && lost.map(\.offsets) == known) {
                throw connection.translate(loss.error)
            }
            // The log may have records that are now given up, and whose abort is no longer known.
            copy = try engine { () throws(LogError) -> PartitionCopy in
                try log.truncateFully(startingAt: .zero)
                return try PartitionCopy(entry, to: log)
            }
        }
        try engine { () throws(LogError) in try copy.finish() }
        losses += lost
        return (copy.copiedBytes, source.entry.head)
    }

    /// Lost aborts are inferred from the pieces around them, so records are given up only by one repair that has read
    /// all of the partition.
    private func mendInFull(_ entry: ArchiveLedger.Entry) throws(LogStoreError)
        -> (PartitionRepair, [LostRecords])
    {
        var source = repairInMemory(entry)
        let lost = try mend(&source, reading: Offset.zero..<entry.head.end)
        return (source, lost)
    }

    /// Makes all offsets readable, and returns those that it had to give up.
    private func mend(_ source: inout PartitionRepair, reading offsets: Range<Offset>?)
        throws(LogStoreError) -> [LostRecords]
    {
        if try retrying({ () throws(LogStoreError) in try source.check(reading: offsets) }) {
            return []
        }
        let (checked, isDamaged) = (source, source.faults.contains { $0.damage != nil })
        let lost = try retrying { () throws(LogStoreError) in
            source = checked
            return try source.run(reading: offsets, isSkipping: true)
        }
        try accept(lost, isDamaged: isDamaged)
        return lost
    }

    /// - Returns: the error and the offset of the read, if an object is missing or damaged.
    private func copySlice(from source: PartitionRepair, into copy: inout PartitionCopy)
        throws(LogStoreError) -> (error: ArchiveError, from: Offset)?
    {
        let slice: ArchiveSlice
        switch try download(copy.nextRead, from: source) {
        case .success(let found): slice = found
        case .failure(let loss): return (loss, copy.next)
        }
        guard let first = try? RecordBatchHeader(reading: slice.records), slice.end > copy.next
        else {
            throw connection.refusal(
                "the archive of \(source.entry.partition) has nothing at \(copy.next)")
        }
        var open: [PartitionCopy.OpenTransaction] = []
        for producer in try engine({ () throws(LogError) in try copy.producers(cutOffBy: first) }) {
            let start = producer.transactionStart
            var read = ArchiveRead(from: max(start, source.entry.head.start), maxBytes: 1)
            read.isCommitted = true
            switch try download(read, from: source) {
            case .failure(let loss): return (loss, start)
            case .success(let found):
                // The log may lack the transaction's first batches, or have a marker for an earlier gap.
                let abort = found.aborted.first {
                    $0.producerID == producer.id && $0.firstOffset <= start
                        && start <= $0.lastOffset
                }
                open.append((producer, abort))
            }
        }
        try engine { () throws(LogError) in
            if open.isEmpty { return try copy.append(slice, first: first) }
            try copy.end(open, in: first)
        }
        return nil
    }

    /// The failure is a missing or damaged object. Any other is thrown.
    private func download(_ read: ArchiveRead, from source: PartitionRepair) throws(LogStoreError)
        -> Result<ArchiveSlice, ArchiveError>
    {
        var loss: ArchiveError?
        do throws(LogStoreError) {
            return .success(
                try retrying { () throws(LogStoreError) -> ArchiveSlice in
                    let result = try connection.outcome {
                        source.uploads.reader.read(read, in: source.entry.archive, then: $0)
                    }
                    if case .failure(let error) = result { loss = error.isLoss ? error : nil }
                    return try result.mapError(connection.translate).get()
                })
        } catch {
            guard let loss else { throw error }
            return .failure(loss)
        }
    }
}
