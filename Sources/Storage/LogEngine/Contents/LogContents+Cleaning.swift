internal import ApusPrimitives
internal import ApusRecordFormat

extension LogContents {
    /// The closed segments that end at or below `end`.
    mutating func cleanableSegments(upTo end: Offset) throws(LogError) -> [CleanableSegment] {
        var found: [CleanableSegment] = []
        for index in segments.indices where self.end(ofSegment: index) <= end {
            if index == activeIndex { break }
            let (offsets, times) = try context.reading { () throws(FileError) in
                (
                    try segments[index].offsetIndex.count(context.files),
                    try segments[index].timeIndex.count(context.files)
                )
            }
            found.append(
                CleanableSegment(
                    baseOffset: segments[index].baseOffset, size: segments[index].size,
                    end: self.end(ofSegment: index),
                    offsetIndexBytes: offsets * OffsetIndexEntry.size,
                    timeIndexBytes: times * TimeIndexEntry.size))
        }
        return found
    }

    /// Opens a segment's file for the cleaner, with a descriptor of its own. Also returns the position
    /// of the batch that reaches `offset`.
    ///
    /// - Throws: `cleaningAbandoned` if the segment has changed.
    mutating func open(
        _ segment: CleanableSegment, at offset: Offset?, truncationCount: Int
    ) throws(LogError) -> (file: any File, position: Int) {
        let index = try place(of: segment, truncationCount: truncationCount)
        let path = segments[index].path(.log)
        let file = try context.reading { () throws(FileError) in
            try files.open(path, .read).holding()
        }
        guard let offset, offset > segment.baseOffset else { return (file, 0) }
        return (file, try segments[index].locate(offset, context)?.position ?? segment.size)
    }

    private func place(
        of segment: CleanableSegment, truncationCount: Int
    ) throws(LogError) -> Int {
        guard truncationCount == self.truncationCount,
            let index = segmentIndex(for: segment.baseOffset),
            index < activeIndex, segments[index].baseOffset == segment.baseOffset,
            segments[index].size == segment.size
        else {
            throw .cleaningAbandoned(
                "segment \(segment.baseOffset) of log \(partition) was truncated or deleted meanwhile"
            )
        }
        return index
    }

    /// The batches that cleaning must keep for their producers.
    var lastBatches: [ProducerID: LastBatch] {
        producers.entries.mapValues {
            LastBatch(dataOffset: $0.batches.last?.lastOffset, epoch: $0.epoch)
        }
    }

    /// The last segment of a group. The cleaned result inherits its age.
    func model(
        of group: ArraySlice<CleanableSegment>, truncationCount: Int
    ) throws(LogError) -> Segment {
        segments[try places(of: group, truncationCount: truncationCount).upperBound]
    }

    private func places(
        of group: ArraySlice<CleanableSegment>, truncationCount: Int
    ) throws(LogError) -> ClosedRange<Int> {
        var places: [Int] = []
        for segment in group {
            places.append(try place(of: segment, truncationCount: truncationCount))
        }
        guard let first = places.first, let last = places.last, last - first == group.count - 1
        else {
            throw .cleaningAbandoned("the segments of log \(partition) have changed")
        }
        return first...last
    }

    /// Makes readers use a cleaned segment instead of its originals. Call `settle` once its files have
    /// their final names.
    ///
    /// Returns the originals, and the paths of the snapshots to remove. After an error nothing has
    /// changed.
    mutating func install(
        _ cleaned: CleanedSegment, inPlaceOf group: ArraySlice<CleanableSegment>,
        truncationCount: Int
    ) throws(LogError) -> (originals: [Segment], snapshots: [String]) {
        let places = try places(of: group, truncationCount: truncationCount)
        let originals = Array(segments[places])
        let end = end(ofSegment: places.upperBound)
        var installed = cleaned.installed
        installed.recordTimes = originals.reduce(.asInHeaders) { $0.joined($1.recordTimes) }
        precondition(
            installed.baseOffset == originals[0].baseOffset,
            "a cleaned segment has another base offset")
        segments.replaceSubrange(places, with: [installed])
        positions.clear()
        checkAll()
        // These snapshots may list an open transaction whose marker has been removed. A replay from
        // them would keep it open for ever.
        return (originals, forgetSnapshots { $0 < end })
    }

    /// Call this once the files of an installed segment have their final names.
    mutating func settle(_ cleaned: CleanedSegment) {
        let made = cleaned.segment
        guard let index = segmentIndex(for: made.baseOffset) else { return }
        segments[index] = Segment(
            baseOffset: made.baseOffset, directory: directory, size: made.size,
            recordTimes: segments[index].recordTimes, created: made.created, jitter: made.jitter)
        guard cleaned.hasAborted else { return }
        segments[index].transactionIndex = IndexFile(
            path: segments[index].path(.txnindex), count: made.transactionIndex?.knownCount)
    }
}
