package import ApusPrimitives

/// One entry of `log.dirs`: the logs in it, its lock, its checkpoints, its clean-stop marker.
///
/// A directory has one owner at a time, by the lock on `.lock`. After `close` the marker
/// `.kafka_cleanshutdown` says that all files are complete, and the next owner opens nothing but
/// checkpoints; without it the next owner checks what had not been flushed.
/// Every method may be called from any thread.
package final class LogDirectory: Sendable {
    package let path: String
    /// What opening found and did.
    package let report: RecoveryReport
    /// Whose records are all there.
    package let lives: UnbrokenLives
    /// The same, if batches that were cut for being partial were never acknowledged. That holds unless the disk
    /// has damaged a length.
    package let likelyLives: UnbrokenLives
    package let context: DirectoryContext
    let checkpoints: DirectoryCheckpoints
    let commits: GroupCommit
    let hooks: Hooks
    let state: Guarded<State>
    /// Held by whoever makes or deletes a log, so that `state` is never held while a disk is
    /// awaited.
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
    package static let markerName = ".kafka_cleanshutdown"

    private init(
        context: DirectoryContext, checkpoints: DirectoryCheckpoints, commits: GroupCommit,
        hooks: Hooks,
        logs: [TopicPartition: Log], lock: any FileLock, report: RecoveryReport
    ) {
        likelyLives =
            report.findings.allSatisfy(\.isPartialWrite)
            ? .read(in: context.path, after: report.brokerEpoch, context.world.files) : .none
        // What recovery has cut may have been acknowledged.
        let hasLoss =
            context.inventory?.losses.isEmpty == false
            || report.wasCleanStop && context.inventory?.missesLog { logs[$0] != nil } == true
        lives = report.findings.isEmpty && !hasLoss ? likelyLives : .none
        path = context.path
        self.context = context
        self.checkpoints = checkpoints
        self.commits = commits
        self.hooks = hooks
        self.report = report
        state = Guarded(State(logs: logs, lock: lock))
    }

    /// Gives up the directory as a crash would: the lock is released and nothing is written.
    package func abandon() { state.withLock { $0.lock = nil } }

    /// False after `close` or `abandon`. The directory may then have another owner.
    package var isLocked: Bool { state.withLock { $0.lock != nil } }

    // MARK: Opening

    /// Takes hold of the directory, made when missing, and finds its logs.
    ///
    /// After a crash every log is recovered before this returns, on all processors, which takes as
    /// long as reading what had not been flushed. A log with damage in what had been flushed stays
    /// as it is and throws `corrupt` at every call; the others are usable.
    ///
    /// Small files that are damaged keep nothing from being opened: what they said is found out
    /// from the logs, as far as these know it, and a line in the log says what is lost.
    ///
    /// - Parameters:
    ///   - openFiles: how many files may have a descriptor at a time; a quarter of what the process
    ///     may have if not given.
    ///   - producerBytes: memory for what all logs remember of producers.
    ///   - keepsInventory: logs are compared with what they had (`LogInventory`).
    ///   - defaults: what logs are opened with until somebody claims them (`Log.isClaimed`).
    ///   - configuration: a topic's settings, where the caller knows them: they claim its logs.
    ///   - progress: called while logs are recovered, from several threads, one at a time.
    /// - Throws: `lockedByAnotherProcess`; `directoryOfPartition`; `io`; `offline`; `corrupt` for a
    ///   backup that is not whole.
    package static func open(
        _ path: String, world: World, defaults: LogConfiguration = LogConfiguration(),
        openFiles: Int? = nil, producerBytes: Int = .max, hooks: Hooks = Hooks(),
        keepsInventory: Bool = false,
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
            // Its first owner makes the name durable, before anything in it is.
            if !hadOwner { try files.createDirectoryDurably(path) }
            lock = try files.lock(path + "/" + lockName)
            context = DirectoryContext(
                world: world, path: path, volume: try files.volume(path),
                descriptors: openFiles ?? files.descriptorLimit / 4, producerBytes: producerBytes,
                inventory: keepsInventory ? LogInventory() : nil)
        } catch {
            throw .io(error)
        }
        guard let lock else { throw .lockedByAnotherProcess(path: path + "/" + lockName) }
        try hooks.didLock(path, files)
        let commits = GroupCommit(context)
        let checkpoints = try DirectoryCheckpoints(reading: path, context)
        let marker = path + "/" + markerName
        let isClean = try context.reading { () throws(FileError) in
            try files.attributes(marker) != nil
        }
        let found = try FoundLog.list(context)
        try context.inventory?.read(found.map(\.partition), checkpoints.logStart, context)
        var report = RecoveryReport(wasCleanStop: isClean)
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
                    flushedUpTo: checkpoints.recoveryPoint[partition],
                    startOffset: checkpoints.logStart[partition] ?? .zero,
                    cleanedUpTo: checkpoints.cleaner[partition]),
                configuration: settings ?? defaults, isClaimed: settings != nil,
                context: context, checkpoints: checkpoints, commits: commits)
        }
        if isClean {
            // From here on a crash leaves no clean directory, whether a log was touched or not.
            try context.committing { () throws(FileError) in
                try files.remove(marker)
                try files.synchronizeDirectory(path)
            }
        } else if hadOwner || !found.isEmpty {
            // The last owner may have died before it had synced the names it made.
            try context.synchronizeNames(in: path)
        }
        // After a clean stop no log is opened here, unless it takes that to know where they end.
        if !isClean || checkpoints.recoveryPoint.wasLost {
            report.findings = try DirectoryRecovery(
                found.compactMap { logs[$0.partition] }, context, progress
            ).run()
        }
        let directory = LogDirectory(
            context: context, checkpoints: checkpoints, commits: commits, hooks: hooks, logs: logs,
            lock: lock, report: report)
        if checkpoints.recoveryPoint.wasLost { try directory.replaceLostCheckpoint() }
        if !isClean { try directory.lowerHighWatermarks() }
        return directory
    }

    /// Notes that a life of a broker begins here, before the broker is registered.
    package func begin(_ incarnation: UUID128) {
        lives.adding(incarnation, in: path, context.world.files)
    }

    /// The last number in the marker is the epoch.
    private static func brokerEpoch(in marker: String, _ files: any FileSystem) -> BrokerEpoch {
        let text = (try? files.readAll(marker, limit: 4096))?.text ?? ""
        let number = text.split { !$0.isNumber && $0 != "-" }.last
        return number.flatMap { Int64($0) }.map { BrokerEpoch($0) } ?? .none
    }

    /// Refuses to begin a log directory among a partition's files: who names such a place means the
    /// directory above.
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

    /// Writes recovery points for all logs. A file with some of them would say of the others that
    /// nothing of them had been flushed.
    private func replaceLostCheckpoint() throws(LogError) {
        do throws(LogError) {
            try checkpoints.recoveryPoint.replace(context) { gather { $0.recoveryPoint } }
        } catch .io(let error) {
            context.world.log(
                .warn, "cannot checkpoint the recovery points of \(path) yet: \(error)")
        }
    }

    /// A power cut may have taken records that were replicated. What takes their place is not.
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

    /// How many logs there are; costs nothing, however many.
    package var logCount: Int { state.withLock { $0.logs.count } }

    /// All logs, by topic and partition. Sorts them: not for what is done for each of many topics.
    package var logs: [Log] {
        state.withLock { $0.logs.values.sorted { $0.topicPartition < $1.topicPartition } }
    }

    /// The logs that `isWanted`, in no order worth mentioning; cheaper than all of them in order.
    package func logs(where isWanted: (Log) -> Bool) -> [Log] {
        state.withLock { $0.logs.values.inRepeatableOrder { $0.topicPartition } }.filter(isWanted)
    }
}
