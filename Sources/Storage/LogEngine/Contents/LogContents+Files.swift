internal import ApusPrimitives

/// Brings the list of segments in line with files that were changed by hand. The leader epochs and the producers
/// stay, because the records still exist on other replicas.
extension LogContents {
    var expectedSegments: [ExpectedSegment] {
        segments.indices.map {
            segments[$0].expectation(end: end(ofSegment: $0), isActive: $0 == activeIndex)
        }
    }

    func index(ofSegmentAt base: Offset) -> Int? {
        segmentIndex(for: base).flatMap { segments[$0].baseOffset == base ? $0 : nil }
    }

    /// Makes `found` the closed segment at its base offset, or drops that segment if `found` is empty. The caller
    /// removes the old index files.
    mutating func replaceSegment(with found: WholeBatches, now: Timestamp) {
        let base = found.offsets.lowerBound
        let place = segments.firstIndex { $0.baseOffset >= base } ?? activeIndex
        precondition(base < segments[activeIndex].baseOffset, "the active segment is replaced")
        truncationCount += 1
        if segments[place].baseOffset == base { segments.remove(at: place) }
        if found.size > 0 {
            var segment = Segment(
                baseOffset: base, directory: directory, size: found.size,
                recordTimes: .unread(modified: now), created: now, jitter: 0)
            segment.forgetIndexes()
            if found.hasMarkers { segment.markAbortedMissing() }
            segments.insert(segment, at: place)
        }
        startOffset = max(startOffset, segments[0].baseOffset)
        positions.clear()
        checkAll()
    }

    /// Moves the log start offset back into a first segment that has come back.
    mutating func restoreStart(to offset: Offset, epochs earlier: LeaderEpochs) {
        startOffset = min(startOffset, max(offset, segments[0].baseOffset))
        guard startOffset < epochs.entries.first?.start ?? endOffset else { return }
        var merged = earlier
        for entry in epochs.entries { merged.find(entry.epoch, from: entry.start) }
        merged.truncate(toStart: earliestOffset)
        epochs.replace(with: merged)
        checkAll()
    }

    /// Creates the file of an empty segment again. Returns false if the segment has records by now.
    mutating func recreateEmptySegment(at base: Offset) throws(LogError) -> Bool {
        guard let index = index(ofSegmentAt: base), segments[index].size == 0 else { return false }
        releaseSpaceAhead()
        let old = segments[index]
        segments[index] = try context.writing { () throws(FileError) in
            try Segment(
                creatingAt: base, directory: directory, created: old.created, jitter: old.jitter,
                files: files)
        }
        hasUnsyncedNames = true
        return true
    }

    /// Rolls if the segment is the active one, so that its indexes can be rebuilt without the log's lock. Returns its
    /// index; nil if it has no records.
    mutating func closeSegment(
        at base: Offset, now: Timestamp, _ configuration: LogConfiguration
    ) throws(LogError) -> Int? {
        guard let index = index(ofSegmentAt: base) else { return nil }
        guard segments[index].size > 0 else {
            (segments[index].lacksIndexes, segments[index].lacksAborted) = (false, false)
            return nil
        }
        if index == activeIndex { try roll(at: endOffset, now: now, configuration) }
        return index
    }

    /// Continues a sole replica at the offset where it ended before it lost its newest records. An empty batch takes
    /// their offsets, so that none is used twice and consumers get past them.
    mutating func skip(
        to end: Offset, epoch: LeaderEpoch, now: Timestamp, _ configuration: LogConfiguration
    ) throws(LogError) {
        epochs.find(epoch, from: endOffset)
        let isHeld = try appendEmptyBatch(
            from: endOffset, to: end, inSegment: activeIndex, configuration)
        if isHeld { endOffset = end } else { try roll(at: end, now: now, configuration) }
        checkAll()
    }
}
