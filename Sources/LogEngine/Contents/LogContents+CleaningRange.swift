internal import ApusPrimitives

extension LogContents {
    /// - Parameter checkpoint: up to where the log was cleaned before; nil: never.
    mutating func cleaningRange(
        checkpoint: Offset?, now: Timestamp, _ configuration: LogConfiguration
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

    /// The number of the first segment that must stay as it is.
    private mutating func firstUncleanable(
        from first: Int, _ now: Timestamp, _ configuration: LogConfiguration
    ) throws(LogError) -> Int {
        // Not above the high watermark, either.
        var last = min(segmentIndex(for: lastStableOffset) ?? 0, activeIndex)
        guard let youngest = configuration.youngestCleanable(at: now), first < last else {
            return last
        }
        for index in first..<last
        where try latestTimestamp(ofSegment: index, now: now) > youngest {
            last = index
            break
        }
        return last
    }

    private mutating func overdue(
        from first: Int, _ now: Timestamp, _ configuration: LogConfiguration
    ) throws(LogError) -> Int64 {
        let lag = configuration.maxCompactionLagMilliseconds
        guard lag < .max, first < activeIndex else { return 0 }
        var oldest = Timestamp(.max)
        for index in first..<activeIndex {
            if let start = try segments[index].ageStart(context), start.rawValue > 0 {
                oldest = min(oldest, start)
            }
        }
        // Of a segment without timestamps nobody knows the age.
        if oldest.rawValue == .max { return 0 }
        let (age, overflow) = now.rawValue.subtractingReportingOverflow(oldest.rawValue)
        return overflow || age < lag ? 0 : age - max(lag, 0)
    }
}
