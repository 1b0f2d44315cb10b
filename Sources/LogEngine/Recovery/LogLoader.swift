internal import ApusPrimitives
internal import ApusRecordFormat

/// How a log is to be opened, from what the directory's checkpoints say.
struct OpeningPlan: Sendable {
    /// Files are as their last owner left them: nothing is scanned but the tail.
    var isClean: Bool
    /// The checkpoint could not be read: nobody knows what had been flushed. All is scanned, and
    /// nothing is cut that may have been on disk.
    var isRecoveryPointLost = false
    /// What the checkpoint says of it; somebody may know better by the time the log is opened.
    var highWatermark: Offset?
    /// All below had been flushed; nil where the checkpoint says nothing of the log.
    var flushedUpTo: Offset?
    /// The log's start, where records were deleted within a segment.
    var startOffset: Offset = .zero
    /// Cleaning has been at the log up to here, so that offsets may be missing below whatever the
    /// settings say now: a broker learns a topic's settings only after its logs are open.
    var cleanedUpTo: Offset?

    var recoveryPoint: Offset { flushedUpTo ?? .zero }
    var wasCleaned: Bool { cleanedUpTo != nil }
}

/// Opens the log in a partition's directory: finishes what a crash left half done, finds the
/// segments, and after a crash checks what had not been flushed.
struct LogLoader {
    let context: DirectoryContext
    let partition: TopicPartition
    let directory: String
    let plan: OpeningPlan
    let configuration: LogConfiguration
    /// As `Log.highWatermark`. Where nobody has set it yet, the checkpoint's holds while the log is
    /// opened: transactions decided above count as such for who sets it later.
    let highWatermark: Offset?
    let now: Timestamp
    /// The files are as a clean stop left them; otherwise the log is recovered.
    private(set) var isTrusted = false
    /// Kafka crashed with the log open. Only found out for a directory with an inventory.
    private(set) var wasLeftByKafka = false
    /// What the next start is to take for flushed, where the log turns out to be damaged.
    var flushedUpTo: Offset?
    private(set) var findings: [RecoveryReport.Finding.Kind] = []

    init(
        context: DirectoryContext, partition: TopicPartition, directory: String,
        plan: OpeningPlan, configuration: LogConfiguration, highWatermark: Offset?, now: Timestamp
    ) {
        self.context = context
        self.partition = partition
        self.directory = directory
        self.plan = plan
        flushedUpTo = plan.flushedUpTo
        self.configuration = configuration
        self.highWatermark = highWatermark
        self.now = now
    }

    var files: any FileSystem { context.files }

    /// - Parameters:
    ///   - isSynced: all that the last owner wrote has been synced since, and nothing has changed after that.
    ///   - scanned: called for each segment that was checked after a crash, with its size.
    mutating func load(
        isSynced: Bool, scanned: (Int) -> Void
    ) throws(LogError) -> LogContents {
        let found = try PartitionFiles(in: directory, context)
        var contents = LogContents(
            context: context, partition: partition, directory: directory,
            segments: try segments(found), startOffset: plan.startOffset,
            endOffset: .zero, recoveryPoint: plan.recoveryPoint,
            highWatermark: highWatermark ?? plan.highWatermark,
            producers: ProducerTable(
                limit: configuration.maximumProducers, memory: context.producerMemory))
        contents.snapshots = found.snapshots
        var epochs = try readEpochs()
        if epochs?.latest ?? .none < context.inventory?[partition]?.epoch ?? .none { epochs = nil }
        contents.epochs = epochs ?? LeaderEpochs()
        contents.startOffset = max(plan.startOffset, contents.segments[0].baseOffset)
        if !configuration.toleratesLoss { try requireWhole(contents) }
        if !plan.isClean, context.inventory != nil { wasLeftByKafka = try isLeftByKafka(contents) }
        if plan.isClean { isTrusted = try measure(&contents, found) }
        // After a crash also what the last owner made and did not sync. Recovery may remove a
        // transaction index.
        let areNamesOnDisk =
            isTrusted || (isSynced && !found.wasRepaired && found.transactional.isEmpty)
        contents.hasUnsyncedNames =
            !areNamesOnDisk || found.indexed.count < max(found.logs.count, 1)
        if !isTrusted {
            // A crash before the first checkpoint: nothing is known to be replicated.
            contents.highWatermark = contents.highWatermark ?? .zero
            // Those that are not scanned below.
            try rebuildMissingIndexes(&contents, firstToScan(contents), found)
            try recover(&contents, isSynced: isSynced, scanned)
        }
        if !isTrusted || epochs == nil { try recallEpochs(&contents) }
        try settle(&contents)
        if highWatermark == nil { contents.highWatermark = nil }
        contents.checkAll()
        return contents
    }

    /// Finds where a cleanly stopped log ends. Returns whether that is where it had been flushed
    /// to; if not, something has happened to its files since.
    private mutating func measure(
        _ contents: inout LogContents, _ found: PartitionFiles
    ) throws(LogError) -> Bool {
        try rebuildMissingIndexes(&contents, contents.segments.count, found)
        let end = try contents.segments[contents.activeIndex].measureTail(context)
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

    /// The segments by their `.log` files; a first one where there is none.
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
                // Were it lost, and one after it not, the log would begin there.
                try files.synchronizeDirectory(directory)
            }
            return segments
        }
    }

    /// nil for a file that cannot be believed: the batches know their epochs, too.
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

    /// Makes the indexes of those of the first `count` segments that have none, as Kafka does.
    private mutating func rebuildMissingIndexes(
        _ contents: inout LogContents, _ count: Int, _ found: PartitionFiles
    ) throws(LogError) {
        for index in 0..<count where contents.segments[index].size > 0 {
            let base = contents.segments[index].baseOffset
            if found.indexed.contains(base) { continue }
            contents.segments[index].distrust()
            context.world.log(
                .warn,
                "log \(partition): the indexes of segment \(base) are missing, and are rebuilt")
            let scan = try contents.segments[index].scanForDamage(
                trusted: base, before: contents.successor(ofSegment: index), context, configuration
            ) { _ in }
            if let reason = scan.damage {
                throw .corrupt(
                    file: contents.segments[index].path(.log), position: scan.end, reason: reason)
            }
            try context.writing { () throws(FileError) in
                try contents.segments[index].appendTimeEntry(files)
                try contents.segments[index].writeIndexes(files)
                // Now: after the next crash nobody looks at this segment's indexes.
                for file in try contents.segments[index].filesToSynchronize(files) {
                    try file.synchronize()
                }
                contents.segments[index].noteSync()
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
            // Records were deleted up to a point that the log, cut, no longer reaches.
            context.world.log(
                .warn,
                "log \(partition) ends at \(contents.endOffset), below its start offset "
                    + "\(contents.startOffset): it continues empty from there")
            return try restart(&contents)
        }
        contents.recoveryPoint = min(plan.recoveryPoint, contents.endOffset)
        if isTrusted { contents.recoveryPoint = contents.endOffset }
        contents.epochs.truncate(toEnd: contents.endOffset)
        contents.epochs.truncate(toStart: contents.startOffset)
        let end = contents.endOffset
        let bases = Set(contents.segments.map(\.baseOffset))
        let newest = contents.snapshots.last { $0 <= end }
        // One for each segment, and the newest: a clean stop leaves it at the end.
        try contents.removeSnapshots { $0 > end || ($0 != newest && !bases.contains($0)) }
        try restoreProducers(&contents)
    }

    private func restart(_ contents: inout LogContents) throws(LogError) {
        let old = contents.forgetRecords(
            startingAt: contents.startOffset, now: now, configuration)
        contents.segments = [try old.replace(context)]
        contents.isBeingCut = false
        try context.synchronizeNames(in: directory)
    }

    /// Fills the producer table. Transaction indexes that cannot be believed are recreated: after a
    /// crash those of the segments scanned, else such as do not look right.
    private func restoreProducers(_ contents: inout LogContents) throws(LogError) {
        let scanned =
            isTrusted
            ? contents.segments.count : contents.segmentIndex(for: plan.recoveryPoint) ?? 0
        for index in 0..<min(scanned, contents.segments.count)
        where try !contents.segments[index].isTransactionIndexSound(context) {
            let path = contents.segments[index].path(.txnindex)
            context.world.log(.warn, "\(path) is damaged, and is rebuilt")
            try contents.remakeTransactionIndexes(index..<index + 1, now: now)
        }
        if scanned < contents.segments.count {
            // Later snapshots were not synced; they are recreated on the way.
            let base = contents.segments[scanned].baseOffset
            try contents.removeSnapshots { $0 > base }
            try contents.remakeTransactionIndexes(scanned..<contents.segments.count, now: now)
        } else {
            try contents.rebuildProducers(now: now)
        }
    }
}
