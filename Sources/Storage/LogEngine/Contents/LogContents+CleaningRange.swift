internal import ApusPrimitives

extension LogContents {
    /// - Parameter checkpoint: the cleaner offset; nil if the log has never been cleaned.
    mutating func cleaningRange(
        checkpoint: Offset?, now: ClusterTime, _ configuration: LogConfiguration
    ) throws(LogError) -> CleaningRange {
        let known = checkpoint ?? startOffset
        let fits = known >= startOffset && known <= endOffset
        let firstDirty = fits ? known : startOffset
        let first = segmentIndex(for: firstDirty) ?? 0
        let last = try firstUncleanable(from: first, now, configuration)
        let clean = segments[first].baseOffset < firstDirty ? first + 1 : first
        return CleaningRange(
            firstDirty: firstDirty, end: segments[last].baseOffset,
            cleanBytes: segments[..<clean].reduce(0) { $0 + $1.size },
            dirtyBytes: first < last ? segments[first..<last].reduce(0) { $0 + $1.size } : 0,
            overdue: try overdue(from: first, now, configuration), isReset: !fits)
    }

    /// The index of the first uncleanable segment.
    private mutating func firstUncleanable(
        from first: Int, _ now: ClusterTime, _ configuration: LogConfiguration
    ) throws(LogError) -> Int {
        // The last stable offset is never above the high watermark.
        var last = min(segmentIndex(for: lastStableOffset) ?? 0, activeIndex)
        guard let youngest = configuration.youngestCleanable(at: now), first < last else {
            return last
        }
        for index in first..<last
        where try latestTimestamp(ofSegment: index, now: now.stamp) > youngest {
            last = index
            break
        }
        return last
    }

    private mutating func overdue(
        from first: Int, _ now: ClusterTime, _ configuration: LogConfiguration
    ) throws(LogError) -> Int64 {
        let lag = configuration.maxCompactionLagMilliseconds
        guard lag < .max, first < activeIndex else { return 0 }
        var oldest = Timestamp(.max)
        for index in first..<activeIndex {
            if let start = try segments[index].ageStart(context), start.rawValue > 0 {
                oldest = min(oldest, start)
            }
        }
        // The age of segments without timestamps is unknown.
        if oldest.rawValue == .max { return 0 }
        let (age, overflow) = now.earliest.rawValue.subtractingReportingOverflow(oldest.rawValue)
        return overflow || age < lag ? 0 : age - max(lag, 0)
    }
}
