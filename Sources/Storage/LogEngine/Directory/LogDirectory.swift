package import ApusPrimitives

/// One entry of `log.dirs`, with its logs, its lock, its checkpoints and its clean-shutdown marker.
///
/// The lock on `.lock` gives it one owner at a time. After `close`, the marker `.kafka_cleanshutdown`
/// says that all files are complete, and the next owner reads only the checkpoints. Without the marker,
/// the next owner checks the unflushed records.
///
/// Every method may be called from any thread.
package final class LogDirectory: Sendable {
    package let path: String
    /// What opening found and did.
    package let report: RecoveryReport
    /// The broker incarnations that have lost no record here.
    package let intactIncarnations: IntactIncarnations
    /// The same, assuming that the partial batches which recovery has truncated were never
    /// acknowledged. That is true unless the disk has damaged a length.
    package let likelyIntactIncarnations: IntactIncarnations
    package let context: DirectoryContext
    let checkpoints: DirectoryCheckpoints
    let commits: GroupCommit
    let hooks: Hooks
    let state: Guarded<State>
    /// Held to create or delete a log, so that `state` is never held during disk work.
    let changes = Guarded((), rank: .logDirectory)

    /// For an owner that keeps files of its own in the directory. An error fails the opening or closing.
    package struct Hooks: Sendable {
        /// Called with the directory's path once it is locked, before anything in it is read.
        package var didLock: @Sendable (String, any FileSystem) throws(LogError) -> Void = { _, _ in
        }
        /// Called with the open logs once they are on disk, before the clean-shutdown marker is written.
        package var willMarkClean: @Sendable (DirectoryContext, [Log]) throws(LogError) -> Void = {
            _, _ in
        }

        package init() {}
    }

    struct State: Sendable {
        var logs: [TopicPartition: Log]
        /// Held until the directory is closed.
        var lock: (any FileLock)?
    }

    package static let lockName = ".lock"
    package static let markerName = CleanShutdownMarker.fileName

    private init(
        context: DirectoryContext, checkpoints: DirectoryCheckpoints, commits: GroupCommit,
        hooks: Hooks,
        logs: [TopicPartition: Log], lock: any FileLock, report: RecoveryReport, neighbors: [String]
    ) {
        likelyIntactIncarnations =
            report.keptJournal == nil && report.findings.allSatisfy(\.isPartialWrite)
            ? .read(in: context.path, after: report.brokerEpoch, context.world.files) : .none
        func isPresent(_ id: TopicPartition) -> Bool {
            logs[id] != nil
                || neighbors.contains { Self.findsWhole(id, in: $0, context, checkpoints) }
        }
        // Records that recovery has truncated may have been acknowledged.
        let hasLoss =
            context.inventory?.losses.isEmpty == false
            || report.wasCleanStop && context.inventory?.missesLog(isPresent) == true
        intactIncarnations = report.findings.isEmpty && !hasLoss ? likelyIntactIncarnations : .none
        path = context.path
        self.context = context
        self.checkpoints = checkpoints
        self.commits = commits
        self.hooks = hooks
        self.report = report
        state = Guarded(State(logs: logs, lock: lock))
    }

    /// Gives up the directory as a crash would: the lock is released and nothing is written.
    package func abandon() {
        commits.journal?.abandon()
        endBackgroundWork()
        state.withLock { $0.lock = nil }
    }

    /// False after `close` or `abandon`. The directory may then have another owner.
    package var isLocked: Bool { state.withLock { $0.lock != nil } }

    // MARK: Opening

    /// Locks the directory, creating it if it is missing, and finds its logs.
    ///
    /// After a crash it replays the journal and recovers every log before it returns, on all processors. That takes as long as
    /// reading the unflushed records. A log whose flushed records are damaged is left unchanged, and
    /// throws `corrupt` at every call. The other logs are usable.
    ///
    /// A damaged checkpoint or metadata file does not fail the opening. It is rebuilt from the logs as far
    /// as possible, and a warning says what is lost.
    ///
    /// - Parameters:
    ///   - defaults: the settings of logs until they are claimed (`Log.isClaimed`).
    ///   - openFiles: how many files may be open at a time; by default a quarter of the process's limit.
    ///   - producerBytes: the memory for the producer tables of all logs.
    ///   - keepsInventory: logs are compared with what they had (`LogInventory`).
    ///   - lossAdvice: with an inventory, a log that lacks records is damaged, and this is logged as the next step.
    ///   - neighbors: the owner's other log directories, because a log may have been moved between them by hand.
    ///   - journalBytes: the most that each half of the `Journal` grows to.
    ///   - pageCache: nil leaves writing back and evicting to the kernel, and removes files without pauses.
    ///   - configuration: a topic's settings, if the caller knows them. They claim its logs.
    ///   - progress: called during recovery, from several threads but one at a time.
    /// - Throws: `lockedByAnotherProcess`, `directoryOfPartition`, `io`, `offline`, and what a hook throws.
    package static func open(
        _ path: String, world: World, defaults: LogConfiguration = LogConfiguration(),
        openFiles: Int? = nil, producerBytes: Int = .max, hooks: Hooks = Hooks(),
        keepsInventory: Bool = false, lossAdvice: String? = nil, neighbors: [String] = [],
        journalBytes: Int = JournalFile.sizeLimit, pageCache: PageCacheSizes? = .standard,
        configuration: (TopicPartition) -> LogConfiguration? = { _ in nil },
        progress: @escaping @Sendable (RecoveryReport.Progress) -> Void = { _ in }
    ) throws(LogError) -> LogDirectory {
        let files = world.files
        try refusePartition(path, files)
        let context: DirectoryContext
        let lock: (any FileLock)?
        let hadOwner: Bool
        do throws(FileError) {
            hadOwner = try files.attributes(path + "/" + lockName) != nil
            // The first owner makes the directory's name durable, before any of its contents.
            if !hadOwner { try files.createDirectoryDurably(path) }
            lock = try files.lock(path + "/" + lockName)
            context = DirectoryContext(
                world: world, path: path, volume: try files.volume(path),
                descriptors: openFiles ?? files.descriptorLimit / 4, producerBytes: producerBytes,
                inventory: keepsInventory ? LogInventory(lossAdvice: lossAdvice) : nil,
                pageCache: pageCache)
        } catch {
            throw .io(error)
        }
        guard let lock else { throw .lockedByAnotherProcess(path: path + "/" + lockName) }
        try hooks.didLock(path, files)
        let commits = GroupCommit(context, journalBytes: journalBytes)
        let checkpoints = try DirectoryCheckpoints(reading: path, context)
        let marker = path + "/" + markerName
        let markerKind = try context.reading { () throws(FileError) in
            try CleanShutdownMarker.kind(in: path, files)
        }
        let isClean = markerKind != nil && markerKind != .directory
        var report = RecoveryReport(wasCleanStop: isClean)
        report.keptJournal = try JournalReplay(context: context).run(marker: markerKind)
        let found = try FoundLog.list(context, checkpoints)
        try context.inventory?.read(found.map(\.partition), checkpoints.logStart, context)
        let arrivals = context.inventory?.noteArrivals(
            among: found.map(\.partition), isSettled: isClean || !hadOwner, neighbors: neighbors,
            files)
        report.logCount = found.count
        report.isNew = !hadOwner && found.isEmpty
        if isClean { report.brokerEpoch = brokerEpoch(in: marker, files) }
        var logs: [TopicPartition: Log] = [:]
        logs.reserveCapacity(found.count)
        for (partition, topicID) in found.map({ ($0.partition, $0.topicID) }) {
            let settings = configuration(partition)
            logs[partition] = Log(
                partition, topicID: topicID, directory: path + "/\(partition)",
                plan: OpeningPlan(
                    isClean: isClean, isRecoveryPointLost: checkpoints.recoveryPoint.wasLost,
                    highWatermark: checkpoints.highWatermark[partition],
                    flushedUpTo: checkpoints.recoveryPoint[partition]
                        ?? arrivals?[partition]?.flushedUpTo,
                    startOffset: checkpoints.logStart[partition] ?? arrivals?[partition]?.start
                        ?? .zero,
                    cleanedUpTo: checkpoints.cleaner[partition]),
                configuration: settings ?? defaults, isClaimed: settings != nil,
                context: context, checkpoints: checkpoints, commits: commits)
        }
        if isClean {
            // Remove the marker now, so that any crash from here on leads to recovery.
            try context.committing { () throws(FileError) in
                try files.remove(marker)
                try files.synchronizeDirectory(path)
            }
        } else if hadOwner || !found.isEmpty {
            // The last owner may have died before it synced the directories that it created.
            try context.synchronizeNames(in: path)
        }
        // After a clean stop no log is opened here, unless the recovery points are lost.
        if !isClean || checkpoints.recoveryPoint.wasLost {
            report.findings = try DirectoryRecovery(
                found.compactMap { logs[$0.partition] }, context, progress
            ).run()
        }
        let directory = LogDirectory(
            context: context, checkpoints: checkpoints, commits: commits, hooks: hooks, logs: logs,
            lock: lock, report: report, neighbors: neighbors)
        if checkpoints.recoveryPoint.wasLost { try directory.replaceLostCheckpoint() }
        if !isClean { try directory.lowerHighWatermarks() }
        commits.setServing(true)
        return directory
    }

    /// Records a new broker incarnation. Call it before the broker registers.
    package func begin(_ incarnation: UUID128) {
        intactIncarnations.adding(incarnation, in: path, context.world.files)
    }

    /// The last number in the marker is the epoch.
    private static func brokerEpoch(in marker: String, _ files: any FileSystem) -> BrokerEpoch {
        let text = (try? files.readAll(marker, limit: 4096))?.text ?? ""
        let number = text.split { !$0.isNumber && $0 != "-" }.last
        return number.flatMap { Int64($0) }.map { BrokerEpoch($0) } ?? .none
    }

    /// Rejects the path of a partition's directory. The user probably means its parent.
    private static func refusePartition(
        _ path: String, _ files: any FileSystem
    ) throws(LogError) {
        let names: [String]
        do throws(FileError) {
            guard try files.attributes(path + "/" + lockName) == nil,
                try files.attributes(path)?.kind == .directory
            else { return }
            names = try files.list(path)
        } catch {
            throw .io(error)
        }
        let isPartition = names.contains { name in
            if case .live(_, .log) = LogFileName(name) { return true }
            return name == PartitionMetadata.fileName
        }
        if isPartition { throw .directoryOfPartition(path) }
    }

    /// Writes the recovery points of all logs. A partial file would say that the other logs were never
    /// flushed.
    private func replaceLostCheckpoint() throws(LogError) {
        do throws(LogError) {
            try checkpoints.recoveryPoint.replace(context) { gather { $0.recoveryPoint } }
        } catch .io(let error) {
            context.world.log(
                .warn, "cannot checkpoint the recovery points of \(path) yet: \(error)")
        }
    }

    /// A power cut may have lost replicated records. The records that replace them are not replicated
    /// yet.
    private func lowerHighWatermarks() throws(LogError) {
        do throws(LogError) {
            try checkpoints.highWatermark.lower(to: gather { $0.highWatermark }, context)
        } catch .io(let error) {
            context.world.log(
                .warn, "cannot checkpoint the high watermarks of \(path) yet: \(error)")
        }
    }

    // MARK: Logs

    package func log(_ partition: TopicPartition) -> Log? {
        state.withLock { $0.logs[partition] }
    }

    /// The number of logs, in constant time.
    package var logCount: Int { state.withLock { $0.logs.count } }

    /// All logs, by topic and partition. It sorts them, so do not call it once per topic.
    package var logs: [Log] {
        state.withLock { $0.logs.values.sorted { $0.topicPartition < $1.topicPartition } }
    }

    /// The logs that satisfy `isWanted`, in no particular order. It is cheaper than `logs`.
    package func logs(where isWanted: (Log) -> Bool) -> [Log] {
        state.withLock { $0.logs.values.inRepeatableOrder { $0.topicPartition } }.filter(isWanted)
    }
}
