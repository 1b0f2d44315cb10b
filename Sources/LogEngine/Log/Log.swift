package import ApusPrimitives
internal import ApusRecordFormat
internal import Synchronization

/// One partition's log. Every method may be called from any thread; a short lock inside orders
/// them.
///
/// Durability: a record is on disk after a `commit` up to its offset, or a `flush`, that began
/// after its append has returned, or as soon as the append returns where `flushMessages` is 1.
/// Otherwise the operating system writes it when it likes: it outlives the process, not the
/// machine.
///
/// A log of a cleanly stopped directory opens its files at the first call that needs them, so that
/// call may fail with `corrupt` or `io`. After a failed write or sync everything throws `offline`.
///
/// Locks, in the order in which they are taken:
/// 1. `restructuring`, by whoever renames, removes or cuts files: truncation, retention, the end of
///    a cleaning, deletion, closing. A disk may be awaited under it.
/// 2. `epochFile`, by whoever writes `leader-epoch-checkpoint`. A disk may be awaited under it.
/// 3. `state`, which appends and reads take. No sync, rename or removal happens under it, except
///    for repairs while the log is opened.
package final class Log: Sendable {
    package let topicPartition: TopicPartition
    package let context: DirectoryContext
    let checkpoints: DirectoryCheckpoints
    let commits: GroupCommit
    /// What cleaning does with the log, has its own lock: nobody waits there for a disk.
    let cleaning = Guarded(CleaningRecord())
    /// What the checkpoints said when the directory was opened.
    let plan: OpeningPlan
    let restructuring = Guarded((), rank: .restructuring)
    let epochFile = Guarded(StagedEpochs(), rank: .epochFile)
    /// See `holdEnd`.
    let isEndHeld = Atomic(false)
    /// The topic's id. Not in `state`: who asks for it does not wait until the log is open.
    private let identity: Guarded<TopicID>
    let state: Guarded<State>

    struct State: Sendable {
        var phase: Phase
        /// Set while the phase is `open`. Beside it, so that it is changed in place.
        var contents: LogContents?
        var configuration: LogConfiguration
        /// Somebody has said what the topic's settings are.
        var isClaimed: Bool
        /// For when the log is opened; from then on the contents have it.
        var highWatermarkBefore: Offset?
        /// The same for the newest leader epoch: no file has one without records.
        var epochBefore: LeaderEpochs.Entry?
        var restoredHighWatermark: Offset?
        var directory: String
        /// What the log was like when it was opened after a clean stop.
        var found: LogContents.Version?
        /// Until then housekeeping has nothing to do, as long as nobody opens the log.
        var quietUntil: Timestamp?
        /// The directory is being closed.
        var refusesAppends = false
        /// Why the log could not be opened, where that has been logged.
        var openingFailure: FileError?
        /// Somebody waits to close or delete the log.
        var isEnding = false
        /// The log's directory is being renamed: its files cannot be found by their paths.
        var isMoving = false
        /// The log was found to end here, below what its checkpoints say. Appends lower them first.
        var shortenedEnd: Offset?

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
        /// Nothing is known yet beyond the checkpoints.
        case unopened
        case open
        /// `flushedUpTo` is what the recovery point's checkpoint is to say of the log.
        case damaged(LogError, flushedUpTo: Offset?)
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

    /// Runs `body` under the lock with the log open.
    ///
    /// - Parameter appending: what it adds could no longer be flushed once the directory is being
    ///   closed, so it is refused then. It waits for a truncation that is under way.
    func withContents<Result: Sendable>(
        appending: Bool = false,
        _ body: (inout LogContents, LogConfiguration) throws(LogError) -> Result
    ) throws(LogError) -> Result {
        while true {
            let result = try state.withLock { (state) throws(LogError) -> Result? in
                try context.requireOnline()
                if state.isMoving { throw .closed(topicPartition) }
                if state.contents == nil { _ = try open(&state) }
                guard state.contents != nil, !(appending && state.refusesAppends) else {
                    throw .closed(topicPartition)
                }
                if appending, state.contents?.isBeingCut == true || state.shortenedEnd != nil {
                    return nil
                }
                // In place: taking the contents out would copy them.
                return try body(&state.contents!, state.configuration)
            }
            if let result { return result }
            // Whoever truncates the log holds this until the cut is on disk.
            restructuring.withLock { _ in }
            try lowerCheckpointsToShortenedEnd()
        }
    }

    /// Without this, records that replace lost ones would count as flushed, committed and cleaned after a
    /// crash. Not done while the log is opened: a checkpoint's lock comes before the log's.
    private func lowerCheckpointsToShortenedEnd() throws(LogError) {
        guard let end = state.withLock({ $0.shortenedEnd }) else { return }
        for file in [checkpoints.recoveryPoint, checkpoints.highWatermark, checkpoints.cleaner] {
            try file.lower(topicPartition, to: end, context)
        }
        state.withLock { $0.shortenedEnd = nil }
    }

    /// Runs `body` while nobody else renames, removes or cuts the log's files. Blocks.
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
                try compareWithInventory(&contents, isLeftByKafka: loader.wasLeftByKafka)
                if let begun = state.epochBefore.take(), begun.start == contents.endOffset {
                    contents.epochs.find(begun.epoch, from: begun.start)
                }
                // What takes the place of lost records is not replicated.
                let end = contents.endOffset
                if let mark = contents.highWatermark, mark > end { contents.highWatermark = end }
                state.restoredHighWatermark = state.restoredHighWatermark.map { min($0, end) }
                if end < plan.recoveryPoint { state.shortenedEnd = end }
                state.found = loader.isTrusted ? contents.version : nil
                state.contents = contents
                state.phase = .open
                state.openingFailure = nil
                return loader.findings
            } catch .corrupt(let file, let position, let reason) {
                let error = LogError.corrupt(file: file, position: position, reason: reason)
                context.world.log(
                    .error,
                    "log \(topicPartition) is not usable: \(error); nothing was truncated: "
                        + "restore its files from a copy, or move its directory away to start "
                        + "with an empty log")
                state.phase = .damaged(error, flushedUpTo: loader.flushedUpTo)
                noteUnreadable()
                throw error
            } catch {
                logFailure(error, &state)
                throw error
            }
        case .open: return []
        case .damaged(let error, _): throw error
        case .closed: throw .closed(topicPartition)
        }
    }

    /// Says why the log cannot be opened: once, however many calls meet the same reason.
    private func logFailure(_ error: LogError, _ state: inout State) {
        // A full disk, and a directory that goes offline, are told by the directory.
        guard case .io(let cause) = error, !cause.isNoSpace, cause != state.openingFailure else {
            return
        }
        state.openingFailure = cause
        context.world.log(
            .error,
            "log \(topicPartition) cannot be opened: \(error); calls are refused until it can be")
    }

    /// Opens the log now, and after a crash recovers it. Returns what that found.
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
        // What was cut off takes what cleaning had done there with it.
        if let end { try checkpoints.cleaner.lower(topicPartition, to: end, context) }
        return findings
    }

    /// Bytes of the segments that recovery will check. A guess, for nothing but progress.
    func bytesToRecover() -> Int {
        let directory = state.withLock { $0.directory }
        return LogLoader.bytesToRecover(in: directory, from: plan.recoveryPoint, context.files)
    }

    // MARK: Whose it is

    /// The topic's id as `partition.metadata` has it. Zero where that file is missing or damaged:
    /// `LogDirectory.adoptLog` gives such a log to its topic.
    package var topicID: TopicID { identity.withLock { $0 } }

    /// Takes note that `partition.metadata` names a topic now.
    func noteTopicID(_ id: TopicID) { identity.withLock { $0 = id } }

    /// The topic's settings; a change holds from the next call on. Setting them claims the log.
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

    /// Whether somebody has given the log its topic's settings: who made it, who opened the
    /// directory, or who set `configuration` since.
    ///
    /// Nobody knows how long the records of any other log are to be kept. So retention, cleaning
    /// and rolling by age leave it alone.
    package var isClaimed: Bool { state.withLock { $0.isClaimed } }
}
