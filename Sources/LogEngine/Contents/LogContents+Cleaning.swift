internal import ApusPrimitives
internal import ApusRecordFormat

extension LogContents {
    /// The segments from the first on that end at or below `end`, as cleaning has to know them.
    mutating func cleanableSegments(upTo end: Offset) throws(LogError) -> [CleanableSegment] {
        var found: [CleanableSegment] = []
        for index in segments.indices where self.end(ofSegment: index) <= end {
            if index == activeIndex { break }
            let (offsets, times) = try context.reading { () throws(FileError) in
                (
                    try segments[index].offsetIndex.count(files),
                    try segments[index].timeIndex.count(files)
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

    /// Opens a segment's file for cleaning, beside the one that readers share, and finds where the
    /// batch that reaches `offset` begins.
    ///
    /// - Throws: `cleaningAbandoned` where the segment is no longer there as it was.
    mutating func open(
        _ segment: CleanableSegment, at offset: Offset?, cutCount: Int
    ) throws(LogError) -> (file: any File, position: Int) {
        let index = try place(of: segment, cutCount: cutCount)
        let path = segments[index].path(.log)
        let file = try context.reading { () throws(FileError) in
            try files.open(path, .read).holding()
        }
        guard let offset, offset > segment.baseOffset else { return (file, 0) }
        return (file, try segments[index].locate(offset, context)?.position ?? segment.size)
    }

    private func place(
        of segment: CleanableSegment, cutCount: Int
    ) throws(LogError) -> Int {
        guard cutCount == self.cutCount, let index = segmentIndex(for: segment.baseOffset),
            index < activeIndex, segments[index].baseOffset == segment.baseOffset,
            segments[index].size == segment.size
        else {
            throw .cleaningAbandoned(
                "segment \(segment.baseOffset) of log \(partition) was truncated or deleted meanwhile"
            )
        }
        return index
    }

    /// The batches that must stay for their producers' sake.
    var lastBatches: [ProducerID: LastBatch] {
        producers.entries.mapValues {
            LastBatch(dataOffset: $0.batches.last?.lastOffset, epoch: $0.epoch)
        }
    }

    /// The segment whose age and place the result of a group takes over: its last one.
    func model(
        of group: ArraySlice<CleanableSegment>, cutCount: Int
    ) throws(LogError) -> Segment {
        segments[try places(of: group, cutCount: cutCount).upperBound]
    }

    private func places(
        of group: ArraySlice<CleanableSegment>, cutCount: Int
    ) throws(LogError) -> ClosedRange<Int> {
        var places: [Int] = []
        for segment in group { places.append(try place(of: segment, cutCount: cutCount)) }
        guard let first = places.first, let last = places.last, last - first == group.count - 1
        else {
            throw .cleaningAbandoned("the segments of log \(partition) have changed")
        }
        return first...last
    }

    /// Has reads use a finished segment in the place of those it was made from. Its files are open;
    /// `settle` follows when they have their names.
    ///
    /// Returns the originals, and the paths of snapshots that have to go. After a throw nothing has
    /// changed.
    mutating func install(
        _ cleaned: CleanedSegment, inPlaceOf group: ArraySlice<CleanableSegment>, cutCount: Int
    ) throws(LogError) -> (originals: [Segment], snapshots: [String]) {
        let places = try places(of: group, cutCount: cutCount)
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
        // They may tell of an open transaction whose marker the result no longer holds: replayed
        // from there, it would stay open for ever.
        return (originals, forgetSnapshots { $0 < end })
    }

    /// Takes note that the files of an installed segment have the names of a segment in use.
    mutating func settle(_ cleaned: CleanedSegment) {
        let made = cleaned.segment
        guard let index = segmentIndex(for: made.baseOffset) else { return }
        segments[index] = Segment(
            baseOffset: made.baseOffset, directory: directory, size: made.size,
            isTransactional: cleaned.hasAborted, recordTimes: segments[index].recordTimes,
            created: made.created, jitter: made.jitter)
    }
}
