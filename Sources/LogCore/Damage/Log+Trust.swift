package import ApusPrimitives
internal import ApusRecordFormat

/// How much of a slice may be sent without a check (`TrustedRanges`).
package struct SliceTrust: Sendable {
    /// Trusted bytes at the start of the slice: all of it, or whole batches.
    package var byteCount = 0
    /// That holds only after this part of the file has been probed (`Log.noteProbe`).
    package var probe: Range<Int>?
    /// The base offset of the slice's segment.
    var segment = Offset.none
}

/// What the operating system says about a part of a segment's file.
package struct FileProbe: Sendable {
    let modified: Timestamp
    /// All of the part is in the page cache.
    let isCached: Bool

    package init(modified: Timestamp, isCached: Bool) {
        self.modified = modified
        self.isCached = isCached
    }
}

extension LogSlice {
    /// The first bytes of the slice. An empty result does not count as truncated: nothing more can be
    /// read for now.
    package func prefix(_ count: Int) -> LogSlice {
        let kept = region.flatMap {
            count > 0 ? FileRegion(file: $0.file, position: $0.position, count: count) : nil
        }
        return LogSlice(
            region: kept, startOffset: startOffset, logStartOffset: logStartOffset,
            logEndOffset: logEndOffset, lastStableOffset: lastStableOffset,
            isTruncatedByLimit: count > 0, trust: trust)
    }
}

/// Deciding which records have to be checked before they are sent, and checking them.
extension Log {
    /// The log directory (`log.dirs`) that holds this log.
    package var rootPath: String { context.path }

    /// Applies the probe that a slice asked for. Returns how many of the slice's bytes are still trusted.
    package func noteProbe(_ probe: FileProbe, for slice: LogSlice) throws(LogError) -> Int {
        guard let probed = slice.trust.probe else { return slice.trust.byteCount }
        let now = context.world.clock.wall()
        return try withContents { (contents, _) throws(LogError) in
            guard let index = contents.segmentIndex(for: slice.trust.segment) else { return 0 }
            contents.segments[index].trusted.noteProbe(of: probed, probe, at: now)
            // The segment may have been replaced since the slice was found.
            let range = probed.lowerBound..<probed.lowerBound + slice.trust.byteCount
            let count = contents.segments[index].trusted.count(atStartOf: range, now: now)
            return count == range.count ? count : 0
        }
    }

    /// Has the slice that `read` gives for these arguments checked before it is sent again.
    package func distrust(from offset: Offset, byteCount: Int) throws(LogError) {
        try withContents { (contents, _) throws(LogError) in
            guard let found = try contents.bytes(from: offset, byteCount) else { return }
            contents.segments[found.segment].trusted.forget(found.range)
        }
    }

    /// Checks the slice that `read` gives for these arguments: checksums, and the order of offsets with
    /// the batches before and after it. It is trusted afterwards, up to the damage if there is any. Blocks.
    package func verify(
        from offset: Offset, byteCount: Int, checksEpochs: Bool = true
    ) throws(LogError) -> DamagedPlace? {
        // No segment is truncated, replaced or repaired meanwhile.
        try restructure { () throws(LogError) in
            let plan = try withContents { (contents, _) throws(LogError) in
                try contents.planCheck(from: offset, byteCount, checksEpochs: checksEpochs)
            }
            guard let plan else { return nil }
            if let earlier = plan.earlier,
                case .damage(let place, let reason) = earlier.check(byteCount: earlier.size)
            {
                return try noteDamage(at: place, reason, in: earlier)
            }
            let finding = plan.part.check(byteCount: plan.range.count)
            var damage: DamagedPlace?
            if case .damage(let place, let reason) = finding {
                damage = try noteDamage(at: place, reason, in: plan.part)
            }
            let (start, end) = (plan.range.lowerBound, plan.soundEnd(after: finding))
            let now = context.world.clock.wall()
            try withContents { (contents, _) throws(LogError) in
                guard let index = contents.segmentIndex(for: plan.part.target) else { return }
                contents.segments[index].trusted.noteCheck(start..<max(start, end), at: now)
            }
            return damage
        }
    }
}

/// What `Log.verify` reads.
private struct CheckPlan: Sendable {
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
    fileprivate mutating func bytes(
        from offset: Offset, _ byteCount: Int
    ) throws(LogError) -> (segment: Int, range: Range<Int>)? {
        guard offset >= startOffset, offset < endOffset else { return nil }
        let (slice, index) = try locateSlice(
            from: offset, upTo: nil, maxBytes: byteCount, minOneBatch: true, withTrust: false)
        guard let region = slice.region, let index else { return nil }
        return (index, region.position..<region.position + region.count)
    }

    fileprivate mutating func planCheck(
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
}
