internal import ApusPrimitives

/// What the log's directory asks of it: for its checkpoints, for a clean stop, for a deletion.
extension Log {
    /// What the checkpoints are to say of the log; nil when it is closed.
    func checkpointValues() -> (
        recoveryPoint: Offset?, start: Offset?, highWatermark: Offset
    )? {
        state.withLock { state in
            if let contents = state.contents {
                // While it is being emptied, its files are still those of the old records.
                let ceiling = contents.recoveryCeiling
                let hidesStart =
                    ceiling != nil || contents.startOffset > contents.segments[0].baseOffset
                // Until it is claimed, nobody knows whether others have to replicate it.
                let unset =
                    state.isClaimed ? contents.endOffset : state.restoredHighWatermark ?? .zero
                return (
                    min(contents.recoveryPoint, ceiling ?? contents.recoveryPoint),
                    hidesStart ? contents.startOffset : nil,
                    min(state.highWatermark ?? unset, contents.endOffset)
                )
            }
            var recoveryPoint = plan.flushedUpTo
            switch state.phase {
            case .unopened: break
            // At the next start, too, this tells what had been flushed from what a crash may have
            // torn.
            case .damaged(_, let flushedUpTo): recoveryPoint = flushedUpTo
            case .open, .closed: return nil
            }
            // What the files say stays.
            return (
                recoveryPoint, plan.startOffset > .zero ? plan.startOffset : nil,
                state.highWatermark ?? state.restoredHighWatermark ?? plan.recoveryPoint
            )
        }
    }

    /// Its files are no longer where they were, or are about to be moved.
    var isShut: Bool {
        state.withLock { state in
            if case .closed = state.phase { return true }
            return state.isMoving
        }
    }

    /// Its files may be trusted by who opens them next.
    package var isSound: Bool {
        state.withLock { state in
            switch state.phase {
            case .open, .closed: true
            case .damaged: false
            // After a crash recovery opens each log, unless its files cannot be read or written.
            case .unopened: plan.isClean
            }
        }
    }

    /// It could not be opened for damage, which was not cut: every call says so.
    package var isDamaged: Bool {
        state.withLock { state in
            if case .damaged = state.phase { true } else { false }
        }
    }

    /// Its files have been looked at, and it has not been closed.
    package var isOpen: Bool { state.withLock { $0.contents != nil } }

    /// Nobody has opened the log since a clean stop, and housekeeping had nothing to do for it.
    func isQuiet(at now: Timestamp) -> Bool {
        state.withLock { state in
            guard case .unopened = state.phase, let until = state.quietUntil else { return false }
            return now < until
        }
    }

    /// Forgets what was learnt of a log that is still as a clean stop left it, and closes its
    /// files: the next call learns it again. A log with many producers stays open, or they would never
    /// expire: each opening counts them as heard of then.
    ///
    /// - Parameter next: returns when housekeeping is due again.
    func closeIfUnchanged(
        _ next: (inout LogContents, LogConfiguration) throws(LogError) -> Timestamp
    ) throws(LogError) {
        try restructure { () throws(LogError) in
            try state.withLock { (state) throws(LogError) in
                // A round of cleaning has files of its own there, which the next opening would
                // remove.
                guard let found = state.found, state.contents?.version == found,
                    state.contents?.isOnDisk == true, state.contents?.producers.isSmall == true,
                    !isBeingCleaned
                else { return }
                let until = try next(&state.contents!, state.configuration)
                state.highWatermarkBefore = state.contents?.highWatermark
                state.epochBefore = state.contents?.epochs.entries.last
                state.contents = nil
                state.phase = .unopened
                state.quietUntil = until
            }
        }
    }

    /// Refuses appends from now on: the log is about to be closed.
    package func endAppends() {
        state.withLock { state in
            state.refusesAppends = true
            state.isEnding = true
        }
    }

    /// Somebody waits to close or delete the log: what takes long and can be done again gives up.
    var isEnding: Bool { state.withLock { $0.isEnding } }

    /// Writes what a clean stop leaves behind, of a log that is open. It is on disk after the next
    /// flush.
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

    /// Refuses further calls and lets the files go; those being sent stay readable. On return
    /// nobody writes to the log's directory any more.
    func shut() {
        restructuring.withLock { _ in epochFile.withLock { _ in close() } }
    }

    private func close() {
        state.withLock { state in
            state.contents = nil
            state.phase = .closed
            state.isMoving = false
        }
    }

    /// Renames the log's directory and closes the log. Where that fails, the log is as it was;
    /// calls made meanwhile throw `closed`.
    func moveAway(to target: String) throws(LogError) {
        state.withLock { $0.isEnding = true }
        try restructure { () throws(LogError) in
            let directory = try state.withLock { (state) throws(LogError) in
                if case .closed = state.phase { throw .closed(topicPartition) }
                state.isMoving = true
                state.contents?.releaseSpaceAhead()
                return state.directory
            }
            do throws(LogError) {
                try epochFile.withLock { (_) throws(LogError) in
                    // In one step, or not at all.
                    try context.writing { () throws(FileError) in
                        try context.files.rename(directory, to: target)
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
