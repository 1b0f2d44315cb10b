internal import ApusPrimitives
internal import ApusRecordFormat

extension LogContents {
    /// The gaps that a leader has written (`OffsetGap`). It reads only segments that span enough
    /// offsets for one, so most logs need no read.
    ///
    /// - Parameter gapEnd: beyond it, only full gaps are looked for.
    mutating func offsetGaps(gapEnd: Offset) throws(LogError) -> OffsetGaps {
        guard OffsetGaps.mayExist(below: endOffset) else { return .none }
        var found: [Range<Offset>] = []
        for index in segments.indices where end(ofSegment: index) > startOffset {
            let least = segments[index].baseOffset < gapEnd ? OffsetGap.unit : OffsetGap.size
            found += try offsetGaps(inSegment: index, ofAtLeast: least)
        }
        return OffsetGaps(found)
    }

    /// Where the gaps begin that end the first `count` segments; nil if those end with a record.
    mutating func startOfGaps(endingSegments count: Int) throws(LogError) -> Offset? {
        var start: Offset?
        for index in (0..<count).reversed() {
            var end = end(ofSegment: index)
            let gaps: [Range<Offset>]
            do throws(LogError) {
                gaps = try offsetGaps(inSegment: index, ofAtLeast: OffsetGap.unit)
            } catch .corrupt {
                // Damage must not keep an expired segment.
                break
            }
            for gap in gaps.reversed() where gap.upperBound == end {
                end = gap.lowerBound
                start = end
            }
            if end > segments[index].baseOffset { break }
        }
        return start
    }

    /// Checks one offset in every `size`. Each gap of at least that size holds one of those.
    private mutating func offsetGaps(inSegment index: Int, ofAtLeast size: Int64) throws(LogError)
        -> [Range<Offset>]
    {
        let end = end(ofSegment: index)
        var found: [Range<Offset>] = []
        var last = segments[index].baseOffset.advanced(by: -1)
        while end.distance(from: last) > size {
            last = last.advanced(by: size)
            guard let header = try segments[index].locate(last, context)?.header else { break }
            if OffsetGap.isGap(header) { found.append(header.baseOffset..<header.nextOffset) }
            last = max(last, header.lastOffset)
        }
        return found
    }
}
