package import ApusPrimitives
internal import Synchronization

/// What a log once had, and lacked when it was opened. Only a directory with a `LogInventory` knows.
package struct LogLoss: Sendable, Equatable {
    /// Offsets before the first segment.
    var start: Range<Offset>?
    /// Offsets between two segments, ascending.
    var middle: [Range<Offset>] = []
    /// The log cannot be opened.
    var isUnreadable = false
    /// Records that were on disk are gone. A power cut does not do that.
    package internal(set) var isCertain = false
    /// The log ends below what had been flushed or committed.
    var isShorter = false

    package var gaps: [Range<Offset>] { (start.map { [$0] } ?? []) + middle }

    /// Whether following a leader from the log's end cannot make it whole.
    package var needsRefill: Bool { isUnreadable || start != nil || !middle.isEmpty }
}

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

    /// For a log that has just been loaded.
    ///
    /// - Parameter isLeftByKafka: Kafka crashed here, perhaps before it had written a checkpoint.
    func compareWithInventory(_ contents: inout LogContents, isLeftByKafka: Bool) throws(LogError) {
        guard let inventory = context.inventory, LogInventory.covers(topicPartition) else { return }
        let expected = isLeftByKafka ? nil : inventory.expectation(of: topicPartition, plan)
        let (first, end) = (contents.segments[0].baseOffset, contents.endOffset)
        var found = LogLoss()
        var gaplessFrom = expected?.gaplessFrom ?? .zero
        if let expected, expected.start < first, contents.startOffset == first {
            found.start = expected.start..<first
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
    fileprivate func updateInventory(_ inventory: LogInventory) -> Offset? {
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

extension LogContents {
    /// An entry by which the next start finds the same gaps again.
    fileprivate func inventoryEntry(gaplessFrom: Offset, _ loss: LogLoss) -> LogInventory.Entry {
        LogInventory.Entry(
            start: loss.start?.lowerBound ?? startOffset, gaplessFrom: min(gaplessFrom, endOffset),
            fingerprint: loss.middle.isEmpty ? fingerprint : LogInventory.Entry.noFingerprint,
            epoch: epochs.epoch(of: recoveryPoint.advanced(by: -1)))
    }

    /// A hash of where the segments begin, and of the sizes of the closed ones. Never negative.
    fileprivate var fingerprint: Int64 {
        var hash: UInt64 = 0xcbf2_9ce4_8422_2325
        for index in segments.indices {
            let size = index < activeIndex ? segments[index].size : 0
            for number in [segments[index].baseOffset.rawValue, Int64(size)] {
                hash = (hash ^ hash >> 29 ^ UInt64(bitPattern: number)) &* 0x100_0000_01b3
            }
        }
        return Int64(hash >> 1)
    }

    /// Reads the end of each closed segment that reaches past `start`. One whose end cannot be read counts as a gap.
    fileprivate mutating func gapsBetweenSegments(
        from start: Offset
    ) throws(LogError) -> [Range<Offset>] {
        var gaps: [Range<Offset>] = []
        for index in 0..<activeIndex where end(ofSegment: index) > start {
            let (base, next) = (segments[index].baseOffset, end(ofSegment: index))
            // A follower's offsets may jump further than a segment reaches.
            if next.distance(from: base) > Int64(Int32.max) { continue }
            var end = base
            do throws(LogError) { end = try segments[index].measureTail(context) } catch .corrupt {}
            if end < next { gaps.append(max(end, start)..<next) }
        }
        return gaps
    }
}

extension LogDirectory {
    /// Of the logs that have been opened. Takes no log's lock.
    package var losses: [TopicPartition: LogLoss] {
        context.inventory?.losses.filter { log($0.key) != nil } ?? [:]
    }

    /// Writes the log start offsets. With an inventory, every log that it describes has one.
    func checkpointStarts() throws(LogError) {
        guard let inventory = context.inventory else {
            return try checkpoints.logStart.replace(context) { gather { $0.start } }
        }
        try inventory.write(context) { () throws(LogError) in
            let all = logs(where: { _ in true })
            try checkpoints.logStart.replace(context) {
                var starts = gather { $0.start }
                for log in all {
                    if let start = log.updateInventory(inventory) {
                        starts[log.topicPartition] = start
                    }
                }
                return starts
            }
            return all.map(\.topicPartition)
        }
    }

    /// As `begin`, after a loss was found: no earlier incarnation has all its records any more.
    package func beginAfterLoss(_ incarnation: UUID128) {
        try? context.world.files.remove(path + "/" + UnbrokenLives.fileName)
        UnbrokenLives.none.adding(incarnation, in: path, context.world.files)
    }
}

extension LogSlice {
    /// The same, with another log start offset.
    package func claimingStart(_ start: Offset) -> LogSlice {
        LogSlice(
            region: region, startOffset: startOffset, logStartOffset: start,
            logEndOffset: logEndOffset, lastStableOffset: lastStableOffset,
            isTruncatedByLimit: isTruncatedByLimit, trust: trust)
    }
}
