internal import ApusPrimitives
internal import ApusRecordFormat

/// Offsets that are missing between two segments of a log that is being recovered.
///
/// Where a log has been led, a segment begins where the one before it ends. So a gap means that a
/// crash has taken the end of the earlier segment, and what follows has to go. Three kinds of gaps
/// are legal, and nothing goes for their sake:
/// - below what had been flushed, or cleaned, when the crash came: the gap was there before;
/// - further than the earlier segment reaches: no record of it can be missing there;
/// - in a copy of a compacted log: Kafka begins a follower's segment with the first batch that it
///   appends to it. Such a copy has gaps within its segments as well. And where Kafka was the last
///   owner nobody can tell its gaps from a crash's; it keeps them all.
extension LogLoader {
    /// Below it everything was on disk, or cleaning has been there.
    var settledEnd: Offset { max(plan.recoveryPoint, plan.cleanedUpTo ?? .zero) }

    /// Whether segment number `index` stays, though the one before it does not end where it begins.
    ///
    /// A legal gap that nothing else tells of is filled with a batch without records: then it needs
    /// no judging after the next crash.
    mutating func bridge(
        from end: Offset, toSegment index: Int, _ contents: inout LogContents
    ) throws(LogError) -> Bool {
        let base = contents.segments[index].baseOffset
        // Records are in both.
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

    /// Throws `corrupt` where offsets are missing between two segments that had been flushed.
    ///
    /// For a log that tolerates no loss: neither a clean stop nor a recovery point at the log's end
    /// has anybody else look at the earlier segments.
    func requireWhole(_ contents: LogContents) throws(LogError) {
        for (index, next) in contents.segments.enumerated().dropFirst() {
            if next.baseOffset > plan.recoveryPoint { return }
            var segment = contents.segments[index - 1]
            let end = try segment.measureTail(context)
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
            _ = try contents.holdOffsets(from: start, to: end, inSegment: index, configuration)
        } catch .io(let error) where error.isNoSpace {
            // It is judged again after the next crash.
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

    /// Whether Kafka was the log's last owner and did not stop cleanly: it keeps the indexes of the
    /// newest segment at their full size, the rest of them zeros.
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
            // Both are as large as whole entries allow.
            return abs(sizes[0] - sizes[1]) < TimeIndexEntry.size
        }
    }
}
