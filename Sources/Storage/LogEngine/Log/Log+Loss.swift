package import ApusPrimitives
internal import ApusRecordFormat

/// Compares a log with what the inventory says that it had.
extension Log {
    /// nil if nothing is known to be missing. A log that has not been opened has not been compared.
    package var loss: LogLoss? { context.inventory?.loss(of: topicPartition) }

    /// Offsets below the log's end whose records are lost, ascending. Cheap while the directory has none.
    package var gaps: [Range<Offset>] { context.inventory?.gaps(of: topicPartition) ?? [] }

    /// For a sole replica. Nothing waits for its gaps any more, and the next start takes the log as it finds it: with
    /// them, or with the files that were restored.
    package func forgetGaps() {
        context.inventory?.update(topicPartition) { entry, loss in
            if !loss.gaps.isEmpty { entry = nil }
            if loss.isCertain { loss.isAccepted = true }
        }
    }

    /// For a log that has just been loaded.
    func compareWithInventory(_ contents: inout LogContents, _ loader: LogLoader) throws(LogError) {
        guard let inventory = context.inventory, LogInventory.covers(topicPartition) else { return }
        let plan = loader.plan
        // Kafka may have crashed before it had written a checkpoint.
        let expected =
            loader.wasLeftByKafka
            ? nil
            : inventory.expectation(
                of: topicPartition, start: plan.startOffset, wasFlushed: plan.flushedUpTo != nil)
        let (first, end) = (contents.segments[0].baseOffset, contents.endOffset)
        var found = LogLoss()
        var gaplessFrom = expected?.gaplessFrom ?? .zero
        let installed = contents.archive?.stored?.installedAt ?? .zero
        if let expected, max(expected.start, installed) < first, contents.startOffset == first {
            found.start = max(expected.start, installed)..<first
        }
        if expected?.fingerprint != contents.fingerprint {
            let gaps = try contents.gapsBetweenSegments(
                from: max(gaplessFrom, contents.startOffset))
            // Kafka's cleaner leaves gaps, and Kafka keeps the entry of a log that starts within a segment.
            if expected != nil, !(plan.wasCleaned && plan.startOffset > first) {
                found.middle = gaps
            } else {
                gaplessFrom = gaps.last?.upperBound ?? gaplessFrom
            }
        }
        if end < plan.recoveryPoint { found.end = end..<plan.recoveryPoint }
        let missing = found.gaps + (found.end.map { [$0] } ?? [])
        if context.refusesLoss, !found.gaps.isEmpty {
            inventory.noteRefusal(of: topicPartition, by: expected)
            throw .lost(missing, in: contents.directory)
        }
        let indexes = inventory.transactionIndexes(of: topicPartition)
        if context.repairsLogs, contents.markMissingAborted(indexes, doubtful: loader.doubtful) {
            context.suspect(topicPartition)
        }
        inventory.note(contents.transactionIndexes, of: topicPartition)
        var isNews = false
        inventory.update(topicPartition) { entry, loss in
            // A sole replica's loss is still reported after the log has been closed and opened.
            if loss.isAccepted, missing.isEmpty {
                (found.start, found.middle, found.end) = (loss.start, loss.middle, loss.end)
                found.isAccepted = true
            }
            found.isShorter = end < max(plan.recoveryPoint, plan.highWatermark ?? .zero)
            isNews = !missing.isEmpty && found != loss
            (entry, loss) = (contents.inventoryEntry(gaplessFrom: gaplessFrom, found), found)
        }
        if isNews, context.repairsLogs { reportLoss(of: missing) }
    }

    func reportLoss(of missing: [Range<Offset>]) {
        let ranges = missing.map { "\($0.lowerBound) to \($0.upperBound.advanced(by: -1))" }
        context.world.log(
            .error,
            "log \(topicPartition) has lost records that it had, at offsets "
                + "\(ranges.prefix(5).joined(separator: ", ")): files were removed or damaged. "
                + "It is refilled if another replica has them")
        context.troubleObserver.withLock { $0 }()
    }

    func noteUnreadable() {
        guard LogInventory.covers(topicPartition), let inventory = context.inventory else { return }
        inventory.update(topicPartition) { _, loss in
            (loss.isUnreadable, loss.isInterrupted) = (true, false)
        }
        context.troubleObserver.withLock { $0 }()
    }

    /// Brings the log's entry up to date, and returns its start; nil without an entry.
    func updateInventory(_ inventory: LogInventory) -> Offset? {
        state.withLock { updateInventory(inventory, $0) }
        return inventory[topicPartition]?.start
    }

    func updateInventory(_ inventory: LogInventory, _ state: State) {
        guard let contents = state.contents, LogInventory.covers(topicPartition) else { return }
        var archived = Offset.zero
        if case .head(let head) = state.archiveNote { archived = head.end }
        inventory.note(contents.transactionIndexes, of: topicPartition)
        inventory.update(topicPartition) { entry, loss in
            loss.forgetPassed(by: contents.startOffset..<contents.endOffset, archived: archived)
            guard let gaplessFrom = entry?.gaplessFrom else { return }
            entry = contents.inventoryEntry(gaplessFrom: gaplessFrom, loss)
        }
    }
}
