package import ApusPrimitives

extension LogDirectory {
    /// Of the logs that have been opened. Takes no log's lock.
    package var losses: [TopicPartition: LogLoss] {
        context.inventory?.losses.filter { log($0.key) != nil } ?? [:]
    }

    /// Writes the log start offsets. With an inventory, every log that it describes has one, and `StartMark`s follow.
    func checkpointStarts() throws(LogError) {
        guard let inventory = context.inventory else {
            return try checkpoints.logStart.replace(context) { gather { $0.start } }
        }
        try inventory.write(context) { () throws(LogError) in
            let all = logs(where: { _ in true })
            try checkpoints.logStart.replace(context) {
                var starts = gather { $0.start }
                for log in all {
                    if let start = log.updateInventory(inventory) {
                        starts[log.topicPartition] = start
                    }
                }
                return starts
            }
            return all.map(\.topicPartition)
        }
        // The syncs come last, so that the file system can commit all the names at once.
        var changed: [String] = []
        for log in logs { if let directory = try log.markStart() { changed.append(directory) } }
        for directory in changed { try context.synchronizeNames(in: directory) }
    }

    /// Whether the checkpoints list a partition that has no log here, also an empty one.
    package func missesLog(of partition: TopicPartition) -> Bool {
        log(partition) == nil
            && (checkpoints.highWatermark[partition] ?? checkpoints.recoveryPoint[partition]) != nil
    }

    /// Adds a damaged log for a partition that should have a directory here, and has none.
    package func addMissingLog(_ partition: TopicPartition, topicID: TopicID) {
        let plan = OpeningPlan(
            isClean: false, highWatermark: checkpoints.highWatermark[partition],
            flushedUpTo: checkpoints.recoveryPoint[partition],
            startOffset: checkpoints.logStart[partition] ?? .zero)
        let log = Log(
            partition, topicID: topicID, directory: path + "/\(partition)", plan: plan,
            configuration: LogConfiguration(), isClaimed: false, context: context,
            checkpoints: checkpoints, commits: commits)
        log.refuseCalls(
            with: .lost(
                [log.checkpointedOffsets], in: log.directoryPath,
                "the directory of this partition is missing"))
        state.withLock { $0.logs[partition] = log }
    }

    // MARK: Files that are changed by hand

    /// Calls `body` when `adoptFileChanges` has work. It may be called under a log's lock, so it must not block or use a
    /// log.
    package func onSuspicion(_ body: @escaping @Sendable () -> Void) {
        let hasSuspects = context.missingFiles.withLock { state in
            state.observer = body
            return !state.suspects.isEmpty
        }
        if hasSuspects { body() }
    }

    /// Compares the next logs with their files, until it has looked at about `fileCount` files or at every log. It reads
    /// only names and sizes, and opens no log. Blocks.
    package func compareWithFiles(fileCount: Int) {
        guard context.inventory != nil, !isOffline, isLocked else { return }
        if context.missingFiles.withLock({ $0.unvisited.isEmpty }) {
            let all = logs.map(\.topicPartition).filter(LogInventory.covers)
            context.missingFiles.withLock { $0.unvisited = all }
        }
        var left = fileCount
        while left > 0, let id = context.missingFiles.withLock({ $0.unvisited.popLast() }) {
            left -= log(id)?.compareWithFiles() ?? 0
        }
    }

    /// Has the logs that are under suspicion act on what has become of their files. It may read whole segments. Blocks.
    package func adoptFileChanges() {
        let suspects = context.missingFiles.withLock { exchange(&$0.suspects, with: []) }
        for id in suspects.sorted() where !isOffline && isLocked && context.isPresent {
            do throws(LogError) {
                guard let log = log(id) else {
                    // Its creation has failed.
                    changes.withLock { _ in
                        if log(id) == nil { _ = context.takeFailedWrite(in: path + "/\(id)") }
                    }
                    continue
                }
                try log.adoptFileChanges()
            } catch {
                // The periodic comparison comes back to it.
                context.world.log(.debug, "log \(id) cannot be compared with its files: \(error)")
            }
        }
    }

    /// Records the incarnation as intact again, once no log is interrupted any more. Blocks.
    package func resume(_ incarnation: UUID128) {
        func isWhole() -> Bool { !isOffline && !losses.values.contains(where: \.isInterrupted) }
        guard context.missingFiles.withLock({ $0.hasForgottenIncarnations }), isLocked, isWhole()
        else { return }
        context.missingFiles.withLock { $0.hasForgottenIncarnations = false }
        beginAfterLoss(incarnation)
        // Another log may have been interrupted meanwhile.
        if !isWhole() { context.forgetIncarnations() }
    }

    /// As `begin`, after a loss was found: no earlier incarnation has all its records any more.
    package func beginAfterLoss(_ incarnation: UUID128) {
        try? context.world.files.remove(path + "/" + IntactIncarnations.fileName)
        IntactIncarnations.none.adding(incarnation, in: path, context.world.files)
    }

    /// Whether another log directory has all the segments that a log had here at the clean stop. Blocks.
    static func findsWhole(
        _ id: TopicPartition, in neighbor: String, _ context: DirectoryContext,
        _ checkpoints: DirectoryCheckpoints
    ) -> Bool {
        let directory = neighbor + "/\(id)"
        let files = context.world.files
        let bases = Log.segmentBases(among: (try? files.list(directory)) ?? []).sorted()
        let sizes = bases.map {
            (try? files.attributes(directory + "/" + LogFileName.name($0, .log)))?.size ?? 0
        }
        let fingerprint = LogInventory.Entry.fingerprint(of: zip(bases, sizes).map { ($0, $1) })
        guard let newest = bases.last, context.inventory?[id]?.fingerprint == fingerprint,
            let whole = try? WholeBatches(at: newest, in: directory, files)
        else { return false }
        return whole.offsets.upperBound == checkpoints.recoveryPoint[id]
    }
}
