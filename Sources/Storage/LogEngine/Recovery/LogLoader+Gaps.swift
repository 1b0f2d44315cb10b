internal import ApusPrimitives
internal import ApusRecordFormat

/// Gaps between two segments of a log that is being recovered.
///
/// On a leader, each segment starts where the previous one ends. So a gap usually means that a crash
/// has lost the end of the earlier segment, and the later ones have to be removed. These gaps are
/// legal:
/// - One below the recovery point or the cleaner offset. It was there before the crash.
/// - One that ends beyond the offsets that the earlier segment can hold.
/// - One in a copy of a compacted log, which also has gaps inside its segments.
/// - Any gap if Kafka was the last owner. Kafka starts a follower's segment at its first batch, so its
///   gaps look like those of a crash. Kafka keeps them too.
extension LogLoader {
    /// Everything below this offset had been flushed or cleaned.
    var settledEnd: Offset { max(plan.recoveryPoint, plan.cleanedUpTo ?? .zero) }

    /// Whether segment `index` is kept although the previous one ends at `end`.
    ///
    /// If nothing else shows that the gap is legal, it is filled with an empty batch. The next recovery
    /// then finds no gap.
    mutating func acceptsGap(
        from end: Offset, toSegment index: Int, _ contents: inout LogContents
    ) throws(LogError) -> Bool {
        let base = contents.segments[index].baseOffset
        // The segments overlap.
        if end > base { return false }
        let path = contents.segments[index].path(.log)
        if base <= settledEnd || plan.isRecoveryPointLost {
            if !plan.wasCleaned, !configuration.cleanup.contains(.compact) {
                report(.missing(file: path, from: end, to: base))
            }
            return true
        }
        let reach = contents.segments[index - 1].baseOffset.advanced(by: Int64(Int32.max) + 1)
        if base <= reach, !contents.hasCopiedGaps, try !isLeftByKafka(contents) { return false }
        contents.hasCopiedGaps = true
        context.world.log(
            .info,
            "log \(partition) has no offsets from \(end) to \(base.advanced(by: -1)), like "
                + "the log that it was copied from")
        try fill(from: end, to: base, inSegment: index - 1, &contents)
        return true
    }

    /// Throws `corrupt` if there is a gap between two flushed segments.
    ///
    /// This is for a log that tolerates no loss. Otherwise opening never reads the segments below the
    /// recovery point.
    func requireWhole(_ contents: LogContents) throws(LogError) {
        for (index, next) in contents.segments.enumerated().dropFirst() {
            if next.baseOffset > plan.recoveryPoint { return }
            var segment = contents.segments[index - 1]
            let end = try segment.findEnd(context)
            if end == next.baseOffset { continue }
            throw .corrupt(
                file: next.path(.log), position: 0,
                reason: "the segment before it ends at offset \(end), though all had been flushed")
        }
    }

    private func fill(
        from start: Offset, to end: Offset, inSegment index: Int, _ contents: inout LogContents
    ) throws(LogError) {
        do throws(LogError) {
            _ = try contents.appendEmptyBatch(from: start, to: end, inSegment: index, configuration)
        } catch .io(let error) where error.isNoSpace {
            // The next recovery checks the gap again.
            return
        }
        try context.committing { () throws(FileError) in
            try contents.segments[index].writeIndexes(files)
            for file in try contents.segments[index].filesToSynchronize(files) {
                try file.synchronize()
            }
        }
        contents.segments[index].noteSync()
    }

    /// Whether Kafka was the last owner and did not stop cleanly. It then leaves the indexes of the
    /// active segment at full size, padded with zeros.
    func isLeftByKafka(_ contents: LogContents) throws(LogError) -> Bool {
        let newest = contents.segments[contents.activeIndex]
        return try context.reading { () throws(FileError) in
            var sizes: [Int] = []
            for kind in [LogFileName.Kind.index, .timeindex] {
                let path = newest.path(kind)
                guard let size = try files.attributes(path)?.size, size >= 4096 else {
                    return false
                }
                let end = try files.open(path, .read).read(
                    count: TimeIndexEntry.size, at: size - TimeIndexEntry.size)
                guard end.array.allSatisfy({ $0 == 0 }) else { return false }
                sizes.append(size)
            }
            // Kafka rounds both sizes down from the same limit.
            return abs(sizes[0] - sizes[1]) < TimeIndexEntry.size
        }
    }
}
