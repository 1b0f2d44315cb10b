internal import ApusPrimitives
internal import ApusRecordFormat

/// What `Log.verify` reads.
struct CheckPlan: Sendable {
    /// The slice's bytes in `part`.
    let range: Range<Int>
    let part: SegmentPart
    /// The end of the segment that should hold the offset, if the slice begins in a later one. Compaction
    /// leaves such gaps, but so does a base offset that was flipped to a lower one.
    let earlier: SegmentPart?
    /// A place in `part` before the slice's first batch, unless that is the segment's first.
    let earlierStart: SegmentPart.Place

    /// The position up to which batches may be sent. If the offsets of two batches do not ascend, a
    /// finding names the first. The batch before that one may show that the fault is in the second.
    func soundEnd(after finding: SegmentPart.Finding) -> Int {
        let position = finding.place.position
        guard case .damage = finding else { return position }
        var longer = part
        longer.start = earlierStart
        let place = longer.check(byteCount: range.count).place
        guard place.position == position else { return position }
        return longer.endOfContiguousBatch(at: place) ?? position
    }
}

extension LogContents {
    /// Where the slice lies; nil if it is empty, or the offset has left the log.
    mutating func bytes(
        from offset: Offset, _ byteCount: Int
    ) throws(LogError) -> (segment: Int, range: Range<Int>)? {
        guard offset >= startOffset, offset < endOffset else { return nil }
        let (slice, index) = try locateSlice(
            from: offset, upTo: nil, maxBytes: byteCount, minOneBatch: true, withTrust: false)
        guard let region = slice.region, let index else { return nil }
        return (index, region.position..<region.position + region.count)
    }

    mutating func planCheck(
        from offset: Offset, _ byteCount: Int, checksEpochs: Bool
    ) throws(LogError) -> CheckPlan? {
        guard let (index, range) = try bytes(from: offset, byteCount) else { return nil }
        func part(of index: Int) throws(LogError) -> SegmentPart {
            var part = try segments[index].part(
                from: max(offset, segments[index].baseOffset), end: end(ofSegment: index),
                withPrevious: true, context)
            if checksEpochs { part.epochs = epochs }
            return part
        }
        var earlier: SegmentPart?
        if let home = segmentIndex(for: offset), home < index { earlier = try part(of: home) }
        var own = try part(of: index)
        let earlierStart = own.start
        // Such a batch needs no earlier one to confirm its offset, so a reader can skip a damaged header.
        if (try? segments[index].batch(at: range.lowerBound, context))?.baseOffset == offset {
            own.start = SegmentPart.Place(position: range.lowerBound, offset: offset)
        }
        return CheckPlan(range: range, part: own, earlier: earlier, earlierStart: earlierStart)
    }

    /// The rest of the segment from the batch that holds `offset` on; nil if there is nothing to read.
    mutating func part(
        from offset: Offset, isClosedOnly: Bool
    ) throws(LogError) -> SegmentPart? {
        let target = max(offset, startOffset)
        guard target < endOffset, let index = segmentIndex(for: target),
            !isClosedOnly || index < activeIndex
        else { return nil }
        return try segments[index].part(from: target, end: end(ofSegment: index), context)
    }

    /// The first indexed offset after a damaged place, or else the next segment's base offset.
    mutating func offset(
        after place: SegmentPart.Place, beyond target: Offset
    ) throws(LogError) -> Offset {
        guard let index = segmentIndex(for: target) else { return endOffset }
        let end = end(ofSegment: index)
        let entry = try context.reading { () throws(FileError) in
            try segments[index].offsetIndex.split(
                files, where: { Int($0.position) <= place.position }
            ).above
        }
        guard let entry else { return end }
        let next = segments[index].baseOffset.advanced(by: Int64(entry.relativeOffset))
        return next > max(target, place.offset) && next < end ? next : end
    }
}
