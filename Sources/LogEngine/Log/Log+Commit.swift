package import ApusPrimitives

extension Log {
    /// Returns when all records below `offset` are on disk, by a sync shared with whoever else
    /// waits in the log directory. Appends go on meanwhile. Blocks.
    ///
    /// - Throws: `offline` when a sync failed, which is never tried again; `offsetOutOfRange` where
    ///   the log was cut below `offset`; `io` for a full disk that kept the leader epochs from
    ///   being written, after which it can be called again.
    package func commit(upTo offset: Offset) throws(LogError) {
        if try isOnDisk(below: offset) { return }
        try commit(upTo: offset, .records)
    }

    /// As `commit(upTo:)`, for a thread that must not block: calls `body` once, when the records
    /// are on disk (nil) or will not be.
    ///
    /// `body` is called from a background thread, or from this one before the call returns: when
    /// the records are on disk already, or there is no hope of a sync (`syncRefused`, with too much
    /// work in the background). It must neither block nor call what blocks.
    package func commit(upTo offset: Offset, then body: @escaping @Sendable (LogError?) -> Void) {
        do throws(LogError) {
            if try isOnDisk(below: offset) { return body(nil) }
        } catch {
            return body(error)
        }
        commits.commit((self, offset), .records, then: body)
    }

    /// Returns when everything appended before the call is on disk, index entries too. Appends go
    /// on meanwhile. Blocks.
    ///
    /// A failed sync takes the directory offline: it is never tried again.
    package func flush() throws(LogError) {
        try commit(upTo: try logEndOffset, .everything)
    }

    /// As `flush`, for who needs no more than what lies below `offset`.
    func flush(below offset: Offset) throws(LogError) {
        if try !isOnDisk(below: offset) { try flush() }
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
    func noteUnsyncedNames() { state.withLock { $0.contents?.hasUnsyncedNames = true } }

    func planFlush(_ depth: CommitDepth, descriptors: Int) throws(LogError) -> FlushPlan? {
        try withContents { (contents, _) throws(LogError) in
            try contents.planFlush(depth, descriptors: descriptors)
        }
    }

    /// Replaces `leader-epoch-checkpoint`, durably, where the log knows something else. Blocks.
    ///
    /// - Throws: `io` for a full disk: the file says what it said before.
    func writeEpochs() throws(LogError) {
        // Who comes later writes what is later.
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

    /// Gives the staged file its name. If `writeEpochs` came in between, what was staged may tell of
    /// records that are gone, so the file is written again. Blocks.
    ///
    /// - Parameter isNameSynced: the caller syncs the log's directory afterwards, before anything counts
    ///   as flushed.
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

    /// Takes note that a plan, if there was one, has been carried out.
    ///
    /// - Throws: `offline` if a sync has failed meanwhile: then nothing counts as flushed any more.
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
