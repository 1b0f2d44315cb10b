package import ApusPrimitives

extension Log {
    /// Returns when all records below `offset` are on disk. The sync is shared with the other waiters
    /// of the log directory, and appends go on meanwhile. Blocks.
    ///
    /// - Throws: `offline` if a sync has failed; `offsetOutOfRange` if the log was truncated below
    ///   `offset`; `io` if a file cannot be opened. Only the last may be retried.
    package func commit(upTo offset: Offset) throws(LogError) {
        if try isOnDisk(below: offset) { return }
        try commit(upTo: offset, .records)
    }

    /// Like `commit(upTo:)`, for a thread that must not block. It calls `body` once, with nil or an
    /// error.
    ///
    /// `body` usually runs on a background thread. It runs before this returns if the records are on
    /// disk already, or if the background queue is full (`syncRefused`). It must not block.
    ///
    /// - Parameter loop: the event loop that calls. The sync then starts when its turn ends, and `body` runs on it
    ///   instead of a background thread, unless it has ended.
    package func commit(
        upTo offset: Offset, on loop: (any JobLoop)? = nil,
        then body: @escaping @Sendable (LogError?) -> Void
    ) {
        do throws(LogError) {
            if try isOnDisk(below: offset) { return body(nil) }
        } catch {
            return body(error)
        }
        commits.commit((self, offset), .records, on: loop, then: body)
    }

    /// Returns when everything appended before the call is on disk, index entries too. Appends go
    /// on meanwhile. Blocks.
    ///
    /// A failed sync takes the directory offline: it is never tried again.
    package func flush() throws(LogError) {
        try commit(upTo: try logEndOffset, .everything)
    }

    /// Flushes, unless everything below `offset` is on disk already, with its leader epochs.
    func flush(below offset: Offset) throws(LogError) {
        let rebuildFrom = try withContents { (contents, _) throws(LogError) in contents.rebuildFrom
        }
        if try !isOnDisk(below: offset) || rebuildFrom ?? offset < offset { try flush() }
    }

    private func commit(upTo offset: Offset, _ depth: CommitDepth) throws(LogError) {
        let errors = commits.commit([(self, offset)], depth)
        if let error = errors.first ?? nil { throw error }
    }

    private func isOnDisk(below offset: Offset) throws(LogError) -> Bool {
        try withContents { (contents, _) throws(LogError) in
            guard offset <= contents.endOffset else {
                throw .offsetOutOfRange(
                    requested: offset, start: contents.startOffset, end: contents.endOffset)
            }
            return offset <= contents.recoveryPoint
        }
    }

    /// Returns when the journal has no entries of the segments that start below `bound`. Call it before they
    /// are truncated, rewritten, renamed or removed, once `admitToJournal` refuses them. Blocks.
    func releaseJournal(below bound: Offset = Offset(.max)) throws(LogError) {
        guard state.withLock({ $0.wasJournaled }) else { return }
        try commits.journal?.release(topicPartition, below: bound)
    }

    // MARK: Several logs of one directory

    /// As `commit(upTo:)`, with syncs that the logs share. Returns an error or nil for each target.
    package static func commit(_ targets: [(log: Log, offset: Offset)]) -> [LogError?] {
        targets.first?.log.commits.commit(targets.map { ($0.log, $0.offset) }, .records) ?? []
    }

    /// As `flush`, with syncs that the logs share. Returns the logs that could not be flushed.
    static func flush(_ logs: [Log]) -> [(log: Log, error: LogError)] {
        var targets: [(log: Log, offset: Offset)] = []
        var failures: [(log: Log, error: LogError)] = []
        for log in logs {
            do throws(LogError) {
                targets.append((log, try log.logEndOffset))
            } catch {
                failures.append((log, error))
            }
        }
        let errors = logs.first?.commits.commit(targets.map { ($0.log, $0.offset) }, .everything)
        for (target, error) in zip(targets, errors ?? []) {
            if let error { failures.append((target.log, error)) }
        }
        return failures
    }
}

extension Log: Flushable {
    func admitToJournal(_ tail: SegmentTail) -> Bool {
        state.withLock { state in
            guard !state.isMoving, state.contents?.admitToJournal(tail) == true else {
                return false
            }
            state.wasJournaled = true
            return true
        }
    }

    func noteUnsyncedNames() { state.withLock { $0.contents?.hasUnsyncedNames = true } }

    func planFlush(
        _ depth: CommitDepth, descriptors: Int, defersEpochs: Bool
    ) throws(LogError) -> FlushPlan? {
        try withContents { (contents, _) throws(LogError) in
            try contents.planFlush(depth, descriptors: descriptors, defersEpochs: defersEpochs)
        }
    }

    /// Durably replaces `leader-epoch-checkpoint` if the epochs have changed. Blocks.
    ///
    /// - Throws: `io` for a full disk, with the file unchanged.
    func writeEpochs() throws(LogError) {
        // The epochs are read under this lock, so older ones never overwrite newer ones.
        try epochFile.withLock { (file) throws(LogError) in
            file.wasOvertaken = true
            try replaceEpochs()
        }
    }

    /// The first step of `writeEpochs`, for a round in which many logs share the syncs: writes the file
    /// under its temporary name. The caller syncs what this returns, and then calls `installEpochs`.
    /// Returns nil if nothing has to be written.
    func stageEpochs() throws(LogError) -> (any File)? {
        try epochFile.withLock { (file) throws(LogError) -> (any File)? in
            guard let (path, epochs) = try unwrittenEpochs() else { return nil }
            file = StagedEpochs(epochs: epochs)
            return try writeTemporary(epochs, for: path)
        }
    }

    /// Renames the staged file. If `writeEpochs` has run since, the staged epochs may be stale, so the
    /// file is written again. Blocks.
    ///
    /// - Parameter isNameSynced: the caller syncs the log's directory afterwards, before anything
    ///   counts as flushed.
    func installEpochs(isNameSynced: Bool) throws(LogError) {
        try epochFile.withLock { (file) throws(LogError) in
            let staged = exchange(&file, with: StagedEpochs())
            let path = try withContents { (contents, _) throws(LogError) in
                contents.path(LeaderEpochCheckpoint.fileName)
            }
            guard staged.wasOvertaken else {
                return try rename(staged.epochs, to: path, isNameSynced: isNameSynced)
            }
            try context.writing { () throws(FileError) in
                try context.files.removeIfPresent([path + ".tmp"])
            }
            try replaceEpochs()
        }
    }

    /// - Precondition: `epochFile` is held, as for the functions below.
    private func replaceEpochs() throws(LogError) {
        guard let (path, epochs) = try unwrittenEpochs() else { return }
        let file = try writeTemporary(epochs, for: path)
        try context.writing { () throws(FileError) in try file.synchronize() }
        try rename(epochs, to: path, isNameSynced: false)
    }

    private func unwrittenEpochs() throws(LogError) -> (String, LeaderEpochs)? {
        try withContents { (contents, _) throws(LogError) -> (String, LeaderEpochs)? in
            guard contents.epochs.isDirty(logEnd: contents.endOffset) else { return nil }
            return (contents.path(LeaderEpochCheckpoint.fileName), contents.epochs)
        }
    }

    private func writeTemporary(
        _ epochs: LeaderEpochs, for path: String
    ) throws(LogError) -> any File {
        try context.writing { () throws(FileError) -> any File in
            let file = try context.files.open(path + ".tmp", .replace).holding()
            try file.write(LeaderEpochCheckpoint.encode(epochs.entries), at: 0)
            return file
        }
    }

    private func rename(
        _ epochs: LeaderEpochs, to path: String, isNameSynced: Bool
    ) throws(LogError) {
        let directory = state.withLock { $0.directory }
        try context.writing { () throws(FileError) in
            try context.files.rename(path + ".tmp", to: path)
            if !isNameSynced { try context.files.synchronizeDirectory(directory) }
        }
        try withContents { (contents, _) throws(LogError) in contents.epochs.noteWrite(of: epochs) }
    }

    /// Call this after a plan has run, or with nil if there was none.
    ///
    /// - Throws: `offline` if a sync has failed meanwhile. Nothing counts as flushed then.
    func finish(_ plan: FlushPlan?) throws(LogError) -> CommitProgress {
        try withContents { (contents, _) throws(LogError) in
            if let plan { contents.finish(plan) }
            return contents.commitProgress(after: plan)
        }
    }
}

/// What a round has written under the temporary name of `leader-epoch-checkpoint`.
struct StagedEpochs: Sendable {
    var epochs = LeaderEpochs()
    /// A truncation has brought the file up to date since, and may have used the temporary name.
    var wasOvertaken = false
}
