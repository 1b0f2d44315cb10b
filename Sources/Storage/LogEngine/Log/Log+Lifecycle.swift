internal import ApusPrimitives

/// What the directory needs from a log to write checkpoints, to stop cleanly and to delete it.
extension Log {
    /// The log's values for the checkpoints; nil once it is closed.
    func checkpointValues() -> (
        recoveryPoint: Offset?, start: Offset?, highWatermark: Offset
    )? {
        state.withLock { state in
            if let contents = state.contents {
                // While the log is being emptied, its files still hold the old records.
                let ceiling = contents.recoveryCeiling
                let hidesStart =
                    ceiling != nil || contents.isDeletingOldest
                    || contents.startOffset > contents.segments[0].baseOffset
                // Until the log is claimed, it is not known whether it has replicas.
                let unset =
                    state.isClaimed ? contents.endOffset : state.restoredHighWatermark ?? .zero
                return (
                    contents.checkpointedEnd,
                    hidesStart ? contents.startOffset : nil,
                    min(state.highWatermark ?? unset, contents.endOffset)
                )
            }
            var recoveryPoint = plan.flushedUpTo
            switch state.phase {
            case .unopened: break
            // The next start also needs this to tell flushed records from a torn write.
            case .damaged(_, let flushedUpTo): recoveryPoint = flushedUpTo
            // By these the next start notices what the log has lost.
            case .interrupted(let interruption):
                return (
                    interruption.flushedEnd, interruption.start,
                    min(state.highWatermark ?? interruption.end, interruption.end)
                )
            case .open, .closed: return nil
            }
            // Keep the values that the checkpoints have.
            return (
                recoveryPoint, plan.startOffset > .zero ? plan.startOffset : nil,
                state.highWatermark ?? state.restoredHighWatermark ?? plan.recoveryPoint
            )
        }
    }

    /// The log is closed, or its directory is being renamed.
    var isClosed: Bool {
        state.withLock { state in
            if case .closed = state.phase { return true }
            return state.isMoving
        }
    }

    /// The next owner may trust its files without recovery.
    package var isSound: Bool {
        state.withLock { state in
            interruptIfWriteFailed(&state)
            return switch state.phase {
            case .open, .closed: true
            case .damaged, .interrupted: false
            // After a crash every log is opened, unless its files cannot be read or written.
            case .unopened: plan.isClean
            }
        }
    }

    /// Opening has found damage and truncated nothing. Every call throws that error.
    package var isDamaged: Bool { damage != nil }

    /// What every call to a damaged log throws.
    package var damage: LogError? {
        state.withLock { state in
            if case .damaged(let error, _) = state.phase { error } else { nil }
        }
    }

    /// The log has been loaded, and not closed since.
    package var isOpen: Bool { state.withLock { $0.contents != nil } }

    /// The log is unused since a clean stop, and no housekeeping is due for it.
    func isQuiet(at now: Timestamp) -> Bool {
        state.withLock { state in
            guard case .unopened = state.phase, let until = state.quietUntil else { return false }
            return now < until
        }
    }

    /// Closes a log that has not changed since a clean stop. The next call opens it again.
    ///
    /// A log with many producers stays open. Each opening restarts their expiry, so they would never
    /// expire.
    ///
    /// - Parameter next: returns when housekeeping is due again.
    func closeIfUnchanged(
        _ next: (inout LogContents, LogConfiguration) throws(LogError) -> Timestamp
    ) throws(LogError) {
        try restructure { () throws(LogError) in
            try state.withLock { (state) throws(LogError) in
                // A cleaning round has files in the directory that the next opening would remove.
                guard let found = state.found, state.contents?.version == found,
                    state.contents?.isOnDisk == true, state.contents?.producers.isSmall == true,
                    !isBeingCleaned
                else { return }
                let until = try next(&state.contents!, state.configuration)
                state.highWatermarkBefore = state.contents?.highWatermark
                state.epochBefore = state.contents?.epochs.entries.last
                state.contents = nil
                state.phase = .unopened
                state.wasClosed = true
                state.quietUntil = until
            }
        }
    }

    /// Rejects appends from now on, because the log is about to be closed.
    package func endAppends() {
        state.withLock { state in
            state.refusesAppends = true
            state.isEnding = true
        }
    }

    /// A close or a deletion is waiting. Long work that can be repeated should stop.
    var isEnding: Bool { state.withLock { $0.isEnding } }

    /// Writes the index entries and the producer snapshot of a clean stop. They are durable after the
    /// next flush.
    func prepareToClose() throws(LogError) {
        try restructure { () throws(LogError) in
            try withContents { (contents, _) throws(LogError) in
                contents.releaseSpaceAhead()
                try context.writing { () throws(FileError) in
                    let active = contents.activeIndex
                    try contents.segments[active].appendTimeEntry(context.files)
                    try contents.segments[active].writeIndexes(context.files)
                    try contents.takeSnapshot()
                }
            }
        }
    }

    /// The last step of a clean stop, after the checkpoints.
    func removeSyncMarks() throws(LogError) {
        try state.withLock { (state) throws(LogError) in try state.contents?.removeSyncMarks() }
    }

    /// Rejects further calls and closes the files. Slices that are being sent stay readable. After this
    /// returns, nothing writes to the log's directory.
    func shut() {
        restructuring.withLock { _ in epochFile.withLock { _ in close() } }
    }

    private func close() {
        state.withLock { state in
            state.contents = nil
            state.phase = .closed
            state.isMoving = false
            _ = context.takeFailedWrite(in: state.directory)
        }
    }

    /// Renames the log's directory and closes the log. If that fails, the log is unchanged. Calls throw
    /// `closed` meanwhile.
    ///
    /// A directory that is gone counts as renamed, unless the log is a copy that is to replace another.
    func renameAndClose(to target: String) throws(LogError) {
        state.withLock { $0.isEnding = true }
        try restructure { () throws(LogError) in
            let directory = try state.withLock { (state) throws(LogError) in
                if case .closed = state.phase { throw .closed(topicPartition) }
                state.isMoving = true
                state.contents?.releaseSpaceAhead()
                return state.directory
            }
            do throws(LogError) {
                try releaseJournal()
                try epochFile.withLock { (_) throws(LogError) in
                    // A rename is atomic.
                    try context.writing { () throws(FileError) in
                        do throws(FileError) {
                            try context.files.rename(directory, to: target)
                        } catch {
                            guard error.isMissing, !directory.hasSuffix("-future"),
                                try context.files.attributes(context.path) != nil
                            else { throw error }
                        }
                    }
                }
            } catch {
                state.withLock { state in
                    state.isMoving = false
                    state.isEnding = false
                }
                throw error
            }
            close()
        }
    }
}
