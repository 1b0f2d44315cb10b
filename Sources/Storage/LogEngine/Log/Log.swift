package import ApusPrimitives
internal import ApusRecordFormat
internal import Synchronization

/// One partition's log. Every method may be called from any thread.
///
/// Durability: a record is on disk once a later `commit` or `flush` has returned, or when its append
/// returns if `flushMessages` is 1. Until then it survives the death of the process, but not that of
/// the machine.
///
/// After a clean stop, a log opens its files at the first call that needs them. That call may throw
/// `corrupt` or `io`. After a failed write or sync, every call throws `offline`. While a broker's log is
/// interrupted (`Interruption`), every call throws `io`.
///
/// Locks, in order:
/// 1. `restructuring` is held to rename, remove or truncate files. Its holder may wait for the disk.
/// 2. `epochFile` is held to write `leader-epoch-checkpoint`. Its holder may wait for the disk.
/// 3. `state` is held by appends and reads. Nothing is synced, renamed or removed under it, except
///    while the log is opened, and after a failed write of several batches.
package final class Log: Sendable {
    package let topicPartition: TopicPartition
    package let context: DirectoryContext
    let checkpoints: DirectoryCheckpoints
    let commits: GroupCommit
    /// The state of compaction. Its lock is never held during disk work.
    let cleaning = Guarded(CleaningRecord())
    /// What the checkpoints said when the directory was opened.
    let plan: OpeningPlan
    let restructuring = Guarded((), rank: .restructuring)
    let epochFile = Guarded(StagedEpochs(), rank: .epochFile)
    /// See `holdEnd`.
    let isEndHeld = Atomic(false)
    /// The topic's id. It is outside `state`, so that reading it does not wait while the log is opened.
    private let identity: Guarded<TopicID>
    let state: Guarded<State>

    struct State: Sendable {
        var phase: Phase
        /// Set while the phase is `open`. It is not a payload of the phase, so that it can be changed
        /// in place.
        var contents: LogContents?
        var configuration: LogConfiguration
        /// The topic's settings have been set.
        var isClaimed: Bool
        /// The high watermark while the log is not open.
        var highWatermarkBefore: Offset?
        /// The newest leader epoch while the log is not open. The file omits an epoch without records.
        var epochBefore: LeaderEpochs.Entry?
        var restoredHighWatermark: Offset?
        var stableLimit = Offset(.max)
        var directory: String
        /// The contents' version when they were opened after a clean stop.
        var found: LogContents.Version?
        /// No housekeeping is due before this time, unless the log is opened.
        var quietUntil: Timestamp?
        /// The directory is being closed.
        var refusesAppends = false
        /// The last reason that was logged for a failure to open the log.
        var openingFailure: FileError?
        /// A close or a deletion is waiting.
        var isEnding = false
        /// The log's directory is being renamed, so its paths are not valid.
        var isMoving = false
        /// The directory's journal has had entries of the log.
        var wasJournaled = false
        /// The log end offset, if opening or a truncation has left it below a checkpoint. The next append lowers those.
        var shortenedEnd: Offset?
        var archiveNote = ArchiveNote.unknown
        var startMark = StartMark.Knowledge.unknown
        /// Housekeeping has closed the log, so it has been compared with the checkpoints before.
        var wasClosed = false
        /// The sizes of files that have appeared in a gap without fitting it.
        var unfitSegments: [Offset: Int] = [:]

        var highWatermark: Offset? {
            get { contents == nil ? highWatermarkBefore : contents?.highWatermark }
            set {
                if contents == nil {
                    highWatermarkBefore = newValue
                } else {
                    contents?.highWatermark = newValue
                }
            }
        }
    }

    enum Phase: Sendable {
        /// Only the checkpoints have been read.
        case unopened
        case open
        /// `flushedUpTo` is the log's value for the recovery point's checkpoint.
        case damaged(LogError, flushedUpTo: Offset?)
        indirect case interrupted(Interruption)
        case closed
    }

    init(
        _ partition: TopicPartition, topicID: TopicID, directory: String, plan: OpeningPlan,
        configuration: LogConfiguration, isClaimed: Bool, context: DirectoryContext,
        checkpoints: DirectoryCheckpoints, commits: GroupCommit
    ) {
        self.commits = commits
        topicPartition = partition
        self.context = context
        self.checkpoints = checkpoints
        self.plan = plan
        identity = Guarded(topicID)
        state = Guarded(
            State(
                phase: .unopened, contents: nil, configuration: configuration, isClaimed: isClaimed,
                restoredHighWatermark: plan.highWatermark, directory: directory), rank: .log)
    }

    // MARK: The locks

    /// Opens the log if needed, and runs `body` under its lock.
    ///
    /// - Parameter appending: waits for a truncation that is under way. It throws once the directory is
    ///   being closed, because the new records could not be flushed any more.
    func withContents<Result: Sendable>(
        appending: Bool = false,
        _ body: (inout LogContents, LogConfiguration) throws(LogError) -> Result
    ) throws(LogError) -> Result {
        while true {
            let result = try state.withLock { (state) throws(LogError) -> Result? in
                try context.requireOnline()
                if context.hasFailedWrites.load(ordering: .acquiring) {
                    interruptIfWriteFailed(&state)
                }
                if state.isMoving { throw .closed(topicPartition) }
                if state.contents == nil { _ = try open(&state) }
                guard state.contents != nil, !(appending && state.refusesAppends) else {
                    throw .closed(topicPartition)
                }
                if appending, state.contents?.isBeingTruncated == true || state.shortenedEnd != nil
                {
                    return nil
                }
                // In place, because taking the contents out would copy them.
                return try body(&state.contents!, state.configuration)
            }
            if let result { return result }
            // A truncation holds this lock until it is on disk.
            try restructure { () throws(LogError) in try lowerCheckpointsToShortenedEnd() }
        }
    }

    /// Without this, records that replace lost ones would count as flushed, committed, cleaned or deleted after a
    /// crash. Not done while the log is opened: a checkpoint's lock comes before the log's.
    ///
    /// - Precondition: `restructuring` is held.
    private func lowerCheckpointsToShortenedEnd() throws(LogError) {
        guard let end = state.withLock({ $0.shortenedEnd }) else { return }
        for file in [checkpoints.recoveryPoint, checkpoints.highWatermark, checkpoints.cleaner] {
            try file.lower(topicPartition, to: end, context)
        }
        // The log may have been emptied since, and then continues at a higher offset.
        try checkpoints.logStart.lower(topicPartition, to: try logStartOffset, context)
        state.withLock { $0.shortenedEnd = nil }
    }

    /// Runs `body` while no other thread renames, removes or truncates the log's files. Blocks.
    func restructure<Result: Sendable>(
        _ body: () throws(LogError) -> Result
    ) throws(LogError) -> Result {
        try restructuring.withLock { (_) throws(LogError) in try body() }
    }

    func open(
        _ state: inout State, isSynced: Bool = false, scanned: (Int) -> Void = { _ in }
    ) throws(LogError) -> [RecoveryReport.Finding.Kind] {
        switch state.phase {
        case .unopened:
            var loader = LogLoader(
                context: context, partition: topicPartition, directory: state.directory,
                plan: plan, configuration: state.configuration,
                highWatermark: state.highWatermarkBefore, now: context.world.clock.wall())
            do throws(LogError) {
                var contents = try loader.load(isSynced: isSynced, scanned: scanned)
                try requireSameEnd(contents, &state)
                try compareWithInventory(&contents, loader)
                use(contents, isTrusted: loader.isTrusted, flushedEnd: plan.recoveryPoint, &state)
                return loader.findings
            } catch .corrupt(let file, let position, let reason) {
                let error = LogError.corrupt(file: file, position: position, reason: reason)
                noteDamaged(error, flushedUpTo: loader.flushedUpTo, &state)
                throw error
            } catch {
                logFailure(error, &state)
                throw error
            }
        case .open: return []
        case .damaged(let error, _): throw error
        case .interrupted(let interruption): throw .io(interruption.cause)
        case .closed: throw .closed(topicPartition)
        }
    }

    /// Puts loaded contents in use.
    ///
    /// - Parameter flushedEnd: no checkpoint of the log is above this offset.
    func use(_ loaded: LogContents, isTrusted: Bool, flushedEnd: Offset, _ state: inout State) {
        var contents = loaded
        contents.apply(state.archiveNote)
        contents.stableLimit = state.stableLimit
        if let begun = state.epochBefore.take(), begun.start == contents.endOffset {
            contents.epochs.find(begun.epoch, from: begun.start)
        }
        // What takes the place of lost records is not replicated.
        let end = contents.endOffset
        if let mark = contents.highWatermark, mark > end { contents.highWatermark = end }
        state.restoredHighWatermark = state.restoredHighWatermark.map { min($0, end) }
        if end < flushedEnd { state.shortenedEnd = end }
        state.found = isTrusted ? contents.version : nil
        state.contents = contents
        state.phase = .open
        state.openingFailure = nil
    }

    func noteDamaged(_ error: LogError, flushedUpTo: Offset?, _ state: inout State) {
        let advice =
            context.inventory?.lossAdvice
            ?? "restore its files from a copy, or move its directory away to start with an empty log"
        context.world.log(
            .error,
            "log \(topicPartition) is not usable: \(error); nothing was truncated: \(advice)")
        state.phase = .damaged(error, flushedUpTo: flushedUpTo)
        noteUnreadable()
    }

    /// Logs why the log cannot be opened, once for each reason.
    private func logFailure(_ error: LogError, _ state: inout State) {
        // The directory itself logs a full disk, and that it goes offline.
        guard case .io(let cause) = error, !cause.isNoSpace, cause != state.openingFailure else {
            return
        }
        state.openingFailure = cause
        context.world.log(
            .error,
            "log \(topicPartition) cannot be opened: \(error); calls are refused until it can be")
    }

    /// Opens the log now, recovers it after a crash, and returns the findings.
    ///
    /// The parameters are those of `LogLoader.load`.
    func load(
        isSynced: Bool, scanned: (Int) -> Void
    ) throws(LogError) -> [RecoveryReport.Finding.Kind] {
        let (findings, end) = try state.withLock { (state) throws(LogError) in
            let findings =
                state.contents == nil ? try open(&state, isSynced: isSynced, scanned: scanned) : []
            return (findings, state.contents?.endOffset)
        }
        // If recovery has truncated the log, the cleaner offset must not stay above its end.
        if let end { try checkpoints.cleaner.lower(topicPartition, to: end, context) }
        return findings
    }

    /// An estimate of the bytes that recovery will check, for progress reports.
    func bytesToRecover() -> Int {
        let directory = state.withLock { $0.directory }
        return LogLoader.bytesToRecover(in: directory, from: plan.recoveryPoint, context.files)
    }

    // MARK: Whose it is

    /// The topic's id from `partition.metadata`. It is zero if that file is missing or damaged, until
    /// `LogDirectory.adoptLog` restores it.
    package var topicID: TopicID { identity.withLock { $0 } }

    /// Call this after `partition.metadata` has been rewritten.
    func noteTopicID(_ id: TopicID) { identity.withLock { $0 = id } }

    /// The topic's settings. A change applies from the next call on. Setting them claims the log.
    package var configuration: LogConfiguration {
        get { state.withLock { $0.configuration } }
        set {
            state.withLock { state in
                state.configuration = newValue
                state.isClaimed = true
                state.quietUntil = nil
            }
        }
    }

    /// Whether the log has been given its topic's settings: at its creation, when the directory was
    /// opened, or through `configuration`.
    ///
    /// Without them it is unknown how long to keep the records. So retention, cleaning and rolling by
    /// age skip an unclaimed log.
    package var isClaimed: Bool { state.withLock { $0.isClaimed } }
}
