internal import ApusPrimitives
internal import ApusRecordFormat

/// What the directory's marker and checkpoints say about a log.
struct OpeningPlan: Sendable {
    /// The last owner stopped cleanly, so only the end of the log is read.
    var isClean: Bool
    /// The checkpoint could not be read. The whole log is scanned, and nothing that may have been
    /// flushed is truncated.
    var isRecoveryPointLost = false
    /// From the checkpoint. `Log.highWatermark` overrides it if it is set before the log is opened.
    var highWatermark: Offset?
    /// The recovery point; nil if the checkpoint does not list the log.
    var flushedUpTo: Offset?
    /// The log start offset, if it is inside a segment.
    var startOffset: Offset = .zero
    /// The cleaner offset. Gaps below it are legal whatever the settings say, because a broker learns a
    /// topic's settings only after its logs are open.
    var cleanedUpTo: Offset?

    var recoveryPoint: Offset { flushedUpTo ?? .zero }
    var wasCleaned: Bool { cleanedUpTo != nil }
}

/// Opens a log. It finishes what a crash interrupted, finds the segments, and after a crash checks the
/// unflushed records.
struct LogLoader {
    let context: DirectoryContext
    let partition: TopicPartition
    let directory: String
    let plan: OpeningPlan
    let configuration: LogConfiguration
    /// As `Log.highWatermark`. If that is not set yet, the checkpoint's value is used during loading,
    /// so that transactions above it count as not replicated.
    let highWatermark: Offset?
    let now: Timestamp
    /// The files are as a clean stop left them; otherwise the log is recovered.
    private(set) var isTrusted = false
    /// Kafka crashed with the log open. Only found out for a directory with an inventory.
    private(set) var wasLeftByKafka = false
    /// The recovery point for the next start, if the log turns out to be damaged.
    var flushedUpTo: Offset?
    /// The records below it were on disk: the recovery point, or after a store's crash its `SyncMark`.
    private(set) var syncedEnd: Offset
    private(set) var findings: [RecoveryReport.Finding.Kind] = []
    /// Segments with transaction markers that have come without any index.
    private(set) var doubtful: Set<Offset> = []

    init(
        context: DirectoryContext, partition: TopicPartition, directory: String,
        plan: OpeningPlan, configuration: LogConfiguration, highWatermark: Offset?, now: Timestamp
    ) {
        self.context = context
        self.partition = partition
        self.directory = directory
        self.plan = plan
        flushedUpTo = plan.flushedUpTo
        syncedEnd = plan.recoveryPoint
        self.configuration = configuration
        self.highWatermark = highWatermark
        self.now = now
    }

    var files: any FileSystem { context.files }
    /// The open log rebuilds its transaction indexes, which a store has to do at once.
    private var rebuildsLater: Bool { context.repairsLogs && LogInventory.covers(partition) }

    /// Stands in for a transaction index that the open log has yet to rebuild, so that a later start knows of it.
    private static var placeholder: Bytes { Bytes([0]) }

    /// - Parameters:
    ///   - isSynced: all that the last owner wrote has been synced since, and nothing has changed after that.
    ///   - scanned: called for each segment that was checked after a crash, with its size.
    mutating func load(
        isSynced: Bool, scanned: (Int) -> Void
    ) throws(LogError) -> LogContents {
        let found = try listFiles(isSynced: isSynced || plan.isClean)
        let usesMarks = context.refusesLoss && !plan.isClean
        if usesMarks { syncedEnd = max(syncedEnd, found.syncMarks.max() ?? .zero) }
        if found.logs.isEmpty { try requireFlushedRecords(from: .zero) }
        var contents = LogContents(
            context: context, partition: partition, directory: directory,
            segments: try segments(found), startOffset: plan.startOffset,
            endOffset: .zero, recoveryPoint: plan.recoveryPoint,
            highWatermark: highWatermark ?? plan.highWatermark,
            producers: ProducerTable(
                limit: configuration.maximumProducers, memory: context.producerMemory))
        contents.snapshots = found.snapshots
        contents.syncMarks = found.syncMarks.sorted()
        contents.markedUpTo = syncedEnd
        contents.isMarkOfEarlierRun = usesMarks
        if found.hasArchiveFile { contents.archive = try readArchiveFile().map(ArchiveLink.init) }
        var epochs = try readEpochs()
        if epochs?.latest ?? .none < context.inventory?[partition]?.epoch ?? .none { epochs = nil }
        contents.epochs = epochs ?? LeaderEpochs()
        contents.startOffset = max(plan.startOffset, contents.segments[0].baseOffset)
        if !configuration.toleratesLoss { try requireWhole(contents) }
        if !plan.isClean, context.inventory != nil { wasLeftByKafka = try isLeftByKafka(contents) }
        if plan.isClean { isTrusted = try measure(&contents, found) }
        // After a crash, the last owner's new files may not be synced. Recovery may also remove a
        // transaction index.
        let areNamesOnDisk =
            isTrusted || (isSynced && !found.wasRepaired && found.transactional.isEmpty)
        contents.hasUnsyncedNames =
            !areNamesOnDisk || found.indexed.count < max(found.logs.count, 1)
        if !isTrusted {
            // A clean stop has flushed every segment, also if an older checkpoint has been put back since.
            if plan.isClean, context.refusesLoss {
                syncedEnd = max(syncedEnd, contents.segments[contents.activeIndex].baseOffset)
            }
            // A crash before the first checkpoint: nothing is known to be replicated.
            contents.highWatermark = contents.highWatermark ?? .zero
            if !plan.isClean { try repairUnwrittenPages(contents) }
            // Recovery rebuilds all indexes of the later segments.
            let flushed = contents.segmentIndex(for: plan.recoveryPoint) ?? 0
            try rebuildMissingIndexes(&contents, flushed, found)
            try recover(&contents, isSynced: isSynced, scanned)
            try requireFlushedRecords(from: contents.endOffset)
        }
        if context.inventory != nil, !usesMarks { try contents.removeSyncMarks() }
        if !isTrusted || epochs == nil { try readEarlierEpochs(&contents) }
        try settle(&contents)
        if highWatermark == nil { contents.highWatermark = nil }
        contents.checkAll()
        return contents
    }

    /// Throws for a store's log that ends at `end`, below `syncedEnd`. Call it before a file is changed on account
    /// of that end, so that the missing ones can still be put back.
    ///
    /// - Parameter next: where the next segment begins, if there is one.
    func requireFlushedRecords(from end: Offset, to next: Offset = .zero) throws(LogError) {
        let first = max(end, plan.startOffset)
        guard context.refusesLoss, LogInventory.covers(partition), first < syncedEnd else {
            return
        }
        throw .lost([first..<(next > first ? next : syncedEnd)], in: directory)
    }

    private func listFiles(isSynced: Bool) throws(LogError) -> PartitionFiles {
        let found = try PartitionFiles(in: directory, isSynced: isSynced, context)
        guard let end = found.installEnd else { return found }
        try StagedInstall(directory: directory, end: end).resume(context)
        return try PartitionFiles(in: directory, isSynced: true, context)
    }

    /// Returns nil if the file is damaged. The head and the manifest say the same.
    private func readArchiveFile() throws(LogError) -> ArchiveFile? {
        let path = directory + "/" + ArchiveFile.fileName
        do throws(LogError) {
            guard let bytes = try context.readSmallFile(path) else { return nil }
            return try ArchiveFile.decode(bytes, file: path)
        } catch .corrupt {
            context.world.log(.warn, "\(path) is damaged, and will be written again")
            return nil
        }
    }

    /// Finds the end of a cleanly stopped log. Returns false if that is not its recovery point, which
    /// means that its files have changed since.
    private mutating func measure(
        _ contents: inout LogContents, _ found: PartitionFiles
    ) throws(LogError) -> Bool {
        try rebuildMissingIndexes(&contents, contents.segments.count, found)
        let end = try contents.segments[contents.activeIndex].findEnd(context)
        // Recovery finds the batch whose base offset is damaged.
        if end == .none { return false }
        contents.endOffset = end
        guard let point = plan.flushedUpTo, point != end else { return true }
        context.world.log(
            .warn,
            "log \(partition) ends at \(end), though it was stopped cleanly at \(point): it is "
                + "checked as after a crash")
        return false
    }

    /// One segment for each `.log` file. If there is none, it creates one.
    private func segments(_ found: PartitionFiles) throws(LogError) -> [Segment] {
        try context.writing { () throws(FileError) in
            var segments: [Segment] = []
            segments.reserveCapacity(max(found.logs.count, 1))
            for base in found.logs {
                let path = directory + "/" + LogFileName.name(base, .log)
                let attributes = try files.attributes(path)
                let size = attributes?.size ?? 0
                segments.append(
                    Segment(
                        baseOffset: base, directory: directory, size: size,
                        isTransactional: found.transactional.contains(base),
                        recordTimes: size == 0
                            ? .asInHeaders : .unread(modified: attributes?.modified ?? now),
                        created: now, jitter: LogContents.jitter(configuration, context.world)))
            }
            if segments.isEmpty {
                segments.append(
                    try Segment(
                        creatingAt: plan.startOffset, directory: directory, created: now,
                        jitter: LogContents.jitter(configuration, context.world), files: files))
                // If a crash lost this file but kept a later one, the log would start at that one.
                try files.synchronizeDirectory(directory)
            }
            return segments
        }
    }

    /// Returns nil if the file is damaged. The epochs are then read from the batches.
    private func readEpochs() throws(LogError) -> LeaderEpochs? {
        let path = directory + "/" + LeaderEpochCheckpoint.fileName
        do throws(LogError) {
            guard let bytes = try context.readSmallFile(path) else { return LeaderEpochs() }
            return LeaderEpochs(checkpoint: try LeaderEpochCheckpoint.decode(bytes, file: path))
        } catch .corrupt(let file, let position, let reason) {
            let error = LogError.corrupt(file: file, position: position, reason: reason)
            context.world.log(.warn, "\(error): the leader epochs are taken from the batches")
            return nil
        }
    }

    /// Rebuilds the missing indexes of the first `count` segments, as Kafka does.
    private mutating func rebuildMissingIndexes(
        _ contents: inout LogContents, _ count: Int, _ found: PartitionFiles
    ) throws(LogError) {
        for index in 0..<count where contents.segments[index].size > 0 {
            let base = contents.segments[index].baseOffset
            if found.indexed.contains(base) { continue }
            context.world.log(
                .warn,
                "log \(partition): the indexes of segment \(base) are missing, and are rebuilt")
            // Not in place, because no later start would notice that a crash has left them incomplete.
            try context.writing { () throws(FileError) in
                try contents.segments[index].beginTemporaryIndexes(files)
            }
            var hasMarkers = false
            let scan = try contents.segments[index].scanForDamage(
                trusted: base, before: contents.successor(ofSegment: index), context, configuration
            ) { if $0.attributes.isControl { hasMarkers = true } }
            // Its transaction index may have been removed with the others.
            if hasMarkers, !found.transactional.contains(base) { doubtful.insert(base) }
            // Recovery truncates damage that follows the flushed records.
            if let reason = scan.damage, plan.isClean || scan.nextOffset < plan.recoveryPoint {
                throw .corrupt(
                    file: contents.segments[index].path(.log), position: scan.end, reason: reason)
            }
            // The transaction index comes first, because only the lack of the others shows that it is needed.
            if doubtful.contains(base), rebuildsLater {
                // The open log rebuilds it once it knows its gaps.
                try context.writing { () throws(FileError) in
                    try files.replaceDurably(
                        contents.segments[index].path(.txnindex), with: Self.placeholder,
                        directory: directory)
                }
            } else if doubtful.contains(base), !context.repairsLogs, scan.damage == nil {
                // Without a high watermark, the replay starts at the segment's own snapshot.
                let mark = contents.highWatermark.take()
                defer { contents.highWatermark = mark }
                contents.endOffset = scan.nextOffset
                try contents.rebuildTransactionIndexes(index..<index + 1, now: now)
            }
            try context.writing { () throws(FileError) in
                // The file may have just been copied here.
                try contents.segments[index].opened(files).synchronize()
                try contents.segments[index].publishIndexes(files)
            }
        }
    }

    mutating func report(_ kind: RecoveryReport.Finding.Kind) {
        findings.append(kind)
        let finding = RecoveryReport.Finding(partition: partition, kind: kind)
        context.world.log(.warn, finding.description)
    }

    /// Reconciles start, end, epochs, snapshots and producers with one another.
    private func settle(_ contents: inout LogContents) throws(LogError) {
        if contents.startOffset > contents.endOffset {
            // Recovery has truncated the log below its start offset.
            context.world.log(
                .warn,
                "log \(partition) ends at \(contents.endOffset), below its start offset "
                    + "\(contents.startOffset): it continues empty from there")
            return try restart(&contents)
        }
        contents.recoveryPoint = min(plan.recoveryPoint, contents.endOffset)
        if isTrusted { contents.recoveryPoint = contents.endOffset }
        contents.epochs.truncate(toEnd: contents.endOffset)
        contents.epochs.truncate(toStart: startOfEpochs(in: contents))
        let end = contents.endOffset
        let bases = Set(contents.segments.map(\.baseOffset))
        let newest = contents.snapshots.last { $0 <= end }
        // Keep one for each segment, and the newest, which a clean stop writes at the end.
        try contents.removeSnapshots { $0 > end || ($0 != newest && !bases.contains($0)) }
        try restoreProducers(&contents)
    }

    /// A log that has lost its oldest segments keeps their leader epochs. Only those show whether another replica
    /// has the same records there.
    private func startOfEpochs(in contents: LogContents) -> Offset {
        guard !wasLeftByKafka, LogInventory.covers(partition),
            contents.earliestOffset == contents.segments[0].baseOffset,
            let expected = context.inventory?.expectation(
                of: partition, start: plan.startOffset, wasFlushed: plan.flushedUpTo != nil)
        else { return contents.earliestOffset }
        let installed = contents.archive?.stored?.installedAt ?? .zero
        return min(max(expected.start, installed), contents.earliestOffset)
    }

    private func restart(_ contents: inout LogContents) throws(LogError) {
        // No later start could find the loss again, so the files that call this log complete go first.
        if !findings.allSatisfy(\.isTornEnd) {
            context.forgetIncarnations()
            try context.committing { () throws(FileError) in
                try files.removeIfPresent([context.path + "/" + DirectoryContext.syncedLogsName])
                try files.synchronizeDirectory(context.path)
            }
        }
        // A snapshot that outlived the segments would be applied to the new log.
        try contents.removeSnapshots { _ in true }
        try context.synchronizeNames(in: directory)
        // The checkpoint still calls these records flushed. They go oldest first, so that a crash leaves neither a
        // gap nor an earlier end, which the next start would report as a loss.
        for segment in contents.segments {
            try context.committing { () throws(FileError) in
                try files.removeIfPresent([segment.path(.log)])
                try files.synchronizeDirectory(directory)
            }
        }
        let old = contents.forgetRecords(
            startingAt: contents.startOffset, now: now, configuration)
        contents.segments = [try old.replace(context)]
        contents.isBeingTruncated = false
        try context.synchronizeNames(in: directory)
    }

    /// Fills the producer table, and rebuilds the transaction indexes that are damaged or above the
    /// recovery point.
    private func restoreProducers(_ contents: inout LogContents) throws(LogError) {
        let scanned =
            isTrusted
            ? contents.segments.count : contents.segmentIndex(for: plan.recoveryPoint) ?? 0
        let listed = rebuildsLater ? [] : context.inventory?.transactionIndexes(of: partition) ?? []
        let checked = 0..<min(scanned, contents.segments.count)
        var unsound: Set<Int> = []
        for index in checked where try !contents.segments[index].isTransactionIndexSound(context) {
            unsound.insert(index)
        }
        // Only now, because the size of an index is unknown until it has been read.
        unsound.formUnion(contents.segmentsLackingAborted(listed))
        for index in checked where unsound.contains(index) {
            let path = contents.segments[index].path(.txnindex)
            if rebuildsLater, (try? files.attributes(path))?.size == Self.placeholder.count {
                contents.segments[index].markAbortedMissing()
                continue
            }
            context.world.log(.warn, "\(path) is damaged, and is rebuilt")
            try contents.rebuildTransactionIndexes(index..<index + 1, now: now)
        }
        if scanned < contents.segments.count {
            // Later snapshots were not synced. The replay writes them again.
            let base = contents.segments[scanned].baseOffset
            try contents.removeSnapshots { $0 > base }
            try contents.rebuildTransactionIndexes(scanned..<contents.segments.count, now: now)
        } else {
            try contents.rebuildProducers(now: now)
        }
    }
}
