package import ApusPrimitives

/// Compares a log with what the inventory says that it had.
extension Log {
    /// nil if nothing is known to be missing. A log that has not been opened has not been compared.
    package var loss: LogLoss? { context.inventory?.loss(of: topicPartition) }

    /// Offsets below the log's end whose records are lost, ascending. Cheap while the directory has none.
    package var gaps: [Range<Offset>] { context.inventory?.gaps(of: topicPartition) ?? [] }

    /// Takes the log as it is from now on, because no other replica has what is missing.
    package func acceptGaps() {
        context.inventory?.update(topicPartition) { entry, loss in
            if let start = loss.start { entry?.start = start.upperBound }
            if let last = loss.middle.last { entry?.gaplessFrom = last.upperBound }
            (loss.start, loss.middle) = (nil, [])
        }
    }

    /// Has the next start take the log as it finds it: with its gaps, or with the files that were restored.
    package func forgetGaps() {
        context.inventory?.update(topicPartition) { entry, loss in
            if !loss.gaps.isEmpty { (entry, loss.start, loss.middle) = (nil, nil, []) }
        }
    }

    /// For a log that has just been loaded.
    ///
    /// - Parameter isLeftByKafka: Kafka crashed here, perhaps before it had written a checkpoint.
    func compareWithInventory(_ contents: inout LogContents, isLeftByKafka: Bool) throws(LogError) {
        guard let inventory = context.inventory, LogInventory.covers(topicPartition) else { return }
        let expected =
            isLeftByKafka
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
        let missing = found.gaps + (end < plan.recoveryPoint ? [end..<plan.recoveryPoint] : [])
        var isNews = false
        inventory.update(topicPartition) { entry, loss in
            found.isCertain = loss.isCertain || !missing.isEmpty
            found.isShorter = end < max(plan.recoveryPoint, plan.highWatermark ?? .zero)
            isNews = !missing.isEmpty && found != loss
            (entry, loss) = (contents.inventoryEntry(gaplessFrom: gaplessFrom, found), found)
        }
        guard isNews else { return }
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
            (loss.isUnreadable, loss.isCertain) = (true, true)
        }
        context.troubleObserver.withLock { $0 }()
    }

    /// Brings the log's entry up to date, and returns its start; nil without an entry.
    func updateInventory(_ inventory: LogInventory) -> Offset? {
        state.withLock { state in
            guard let contents = state.contents else { return }
            inventory.update(topicPartition) { entry, loss in
                guard let gaplessFrom = entry?.gaplessFrom else { return }
                // What has been deleted since is not missed.
                if let gap = loss.start, gap.upperBound < contents.startOffset { loss.start = nil }
                loss.middle.removeAll { $0.upperBound <= contents.startOffset }
                entry = contents.inventoryEntry(gaplessFrom: gaplessFrom, loss)
            }
        }
        return inventory[topicPartition]?.start
    }
}
