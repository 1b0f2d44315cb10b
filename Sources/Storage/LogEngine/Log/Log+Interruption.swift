internal import ApusPrimitives

/// A crash of one log: it has lost its newest records or its directory, or a write has met a missing file.
///
/// The log refuses all calls, because its owner may have told others of records that it no longer has. It stays so until
/// the owner calls `reopen`, which recovers it as after a crash.
struct Interruption: Sendable {
    let cause: FileError
    let start: Offset
    let end: Offset
    /// The recovery point.
    let flushedEnd: Offset
    /// Recovery checks the records from here on, and truncates the log where they break off.
    let trustedEnd: Offset
    let truncationCount: Int
    /// The files that would make the log whole, with their sizes; nil if it is known to have lost records.
    var lacked: [(path: String, size: Int)]?
}

extension Log {
    /// What may become of an interrupted log that has lost its newest records.
    package enum LostEnd: Sendable {
        /// It stays interrupted, because others rely on those records.
        case refused
        /// It ends earlier, and fetches them again.
        case refetched
        /// It goes on after their offsets, because no other replica has them.
        case skipped
    }

    func interruptIfWriteFailed(_ state: inout State) {
        guard let cause = context.takeFailedWrite(in: state.directory) else { return }
        interrupt(&state, for: cause, lacking: [])
    }

    /// Throws the error, unless it is about a missing file of a broker's log.
    func interrupt(ifToBlameFor error: LogError) throws(LogError) {
        guard case .io(let cause) = error, context.blameLog(for: cause, isWrite: false) else {
            throw error
        }
        state.withLock { interrupt(&$0, for: cause, lacking: []) }
    }

    /// For a log that was closed while its owner kept running: a shorter one must not pass for whole.
    func requireSameEnd(_ loaded: LogContents, _ state: inout State) throws(LogError) {
        guard state.wasClosed, context.repairsLogs, LogInventory.covers(topicPartition),
            loaded.endOffset < plan.recoveryPoint
        else { return }
        let cause = FileError(
            operation: "find all its records", path: state.directory, code: FileError.shortRead)
        interrupt(&state, for: cause, lacking: nil)
        state.openingFailure = cause
        throw .io(cause)
    }

    /// - Parameter lacking: as `Interruption.lacked`. The file with the newest records is added.
    func interrupt(
        _ state: inout State, for cause: FileError, lacking: [(path: String, size: Int)]?,
        trustingBelow bound: Offset = Offset(.max)
    ) {
        switch state.phase {
        case .open, .unopened: break
        case .damaged, .interrupted, .closed: return
        }
        // A copy shares its partition's name, but not its place in the inventory.
        let inventory = state.directory.hasSuffix("-future") ? nil : context.inventory
        if let inventory { updateInventory(inventory, state) }
        // A recovery without that file would create others in its place, and would not be tried again.
        let lacked = lacking.map { $0 + placeOfNewestRecords(state) }
        let contents = state.contents.take()
        let flushed = contents?.checkpointedEnd
        state.phase = .interrupted(
            Interruption(
                cause: cause,
                start: inventory?[topicPartition]?.start ?? contents?.startOffset
                    ?? plan.startOffset, end: contents?.endOffset ?? plan.recoveryPoint,
                flushedEnd: flushed ?? plan.recoveryPoint,
                trustedEnd: min(flushed ?? plan.recoveryPoint, bound),
                truncationCount: contents?.truncationCount ?? 0, lacked: lacked))
        if let contents {
            state.highWatermarkBefore = contents.highWatermark
            state.epochBefore = contents.epochs.entries.last
        }
        guard let inventory else { return }
        inventory.update(topicPartition) { _, loss in loss.isInterrupted = true }
        context.forgetIncarnations()
        context.world.log(
            .error,
            "log \(topicPartition) is out of use until it has been recovered, because files were removed "
                + "or truncated: \(cause)")
        context.suspect(topicPartition)
        context.troubleObserver.withLock { $0 }()
    }

    /// Their segment, or the directory of a log that is not open. A log without records has none.
    private func placeOfNewestRecords(_ state: State) -> [(path: String, size: Int)] {
        guard let contents = state.contents else {
            return plan.startOffset < plan.recoveryPoint ? [(state.directory, 0)] : []
        }
        return contents.segments.last { $0.size > 0 }.map { [($0.path(.log), $0.size)] } ?? []
    }

    /// Recovers an interrupted log, and creates its directory if that is gone. Blocks.
    ///
    /// - Throws: `io`, and the log stays interrupted; `corrupt`, and it is damaged; `offline`.
    package func reopen(lostEnd: LostEnd) throws(LogError) {
        try restructure { () throws(LogError) in
            try context.requireOnline()
            guard case .interrupted(var interruption) = state.withLock({ $0.phase }), !isEnding,
                context.isPresent, lostEnd != .refused || looksWhole(interruption)
            else { return }
            try releaseJournal()
            try restoreDirectory()
            let highWatermark = highWatermark
            var loader = LogLoader(
                context: context, partition: topicPartition, directory: directoryPath,
                plan: OpeningPlan(
                    isClean: false, highWatermark: highWatermark ?? restoredHighWatermark,
                    flushedUpTo: interruption.trustedEnd, startOffset: interruption.start,
                    cleanedUpTo: cleanedUpTo.map { min($0, interruption.trustedEnd) }),
                configuration: configuration, highWatermark: highWatermark,
                now: context.world.clock.wall())
            do throws(LogError) {
                let contents = try loader.load(isSynced: false) { _ in }
                guard lostEnd != .refused || contents.endOffset >= interruption.end else {
                    interruption.lacked = nil
                    return state.withLock { [interruption] in $0.phase = .interrupted(interruption)
                    }
                }
                try resume(with: contents, from: loader, after: interruption, lostEnd)
            } catch .corrupt(let file, let position, let reason) {
                let error = LogError.corrupt(file: file, position: position, reason: reason)
                let flushed = interruption.flushedEnd
                state.withLock { noteDamaged(error, flushedUpTo: flushed, &$0) }
                throw error
            }
        }
    }

    private func looksWhole(_ interruption: Interruption) -> Bool {
        interruption.lacked?.allSatisfy { path, size in
            (try? context.files.attributes(path))?.size ?? -1 >= size
        } ?? false
    }

    private func restoreDirectory() throws(LogError) {
        let (directory, files) = (directoryPath, context.files)
        let metadata = directory + "/" + PartitionMetadata.fileName
        _ = context.takeFailedWrite(in: directory)
        // A flush that is under way must not rename the epochs that it has staged.
        epochFile.withLock { $0.wasOvertaken = true }
        try context.writing { () throws(FileError) in
            guard try files.attributes(metadata) == nil else { return }
            if try files.attributes(directory) == nil { try files.createDirectory(directory) }
            try files.replaceDurably(
                metadata, with: PartitionMetadata.encode(topicID), directory: directory)
            try files.synchronizeDirectory(context.path)
        }
    }

    private func resume(
        with loaded: LogContents, from loader: LogLoader, after interruption: Interruption,
        _ lostEnd: LostEnd
    ) throws(LogError) {
        var contents = loaded
        // Flushes and cleaning rounds from before the interruption are void.
        contents.truncationCount = interruption.truncationCount + 1
        let lost = min(contents.endOffset, interruption.end)..<interruption.end
        if lostEnd == .skipped, !lost.isEmpty {
            let epoch = state.withLock { $0.epochBefore?.epoch } ?? .none
            try contents.skip(to: lost.upperBound, epoch: epoch, now: loader.now, configuration)
        }
        try state.withLock { [contents] (state) throws(LogError) in
            var contents = contents
            try compareWithInventory(&contents, loader)
            if let mark = state.highWatermarkBefore { contents.highWatermark = mark }
            use(contents, isTrusted: false, flushedEnd: interruption.end, &state)
            context.inventory?.update(topicPartition) { _, loss in
                if lost.isEmpty { return }
                loss.end = lost
                if lostEnd == .skipped, loss.holes.isEmpty { loss.isAccepted = true }
            }
        }
        resumeCleaning()
        context.world.log(
            .warn,
            "log \(topicPartition) is in use again"
                + (lost.isEmpty
                    ? ""
                    : ", without offsets \(lost.lowerBound) to \(lost.upperBound.advanced(by: -1))")
        )
        context.troubleObserver.withLock { $0 }()
    }
}
