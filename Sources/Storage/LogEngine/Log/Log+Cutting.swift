package import ApusPrimitives
internal import ApusRecordFormat

/// Reading for an archive. It sees the batches that are still stored, including those below the log start
/// offset. All of it blocks.
extension Log {
    /// The base offset of the oldest segment.
    package var firstStoredOffset: Offset {
        get throws(LogError) {
            try withContents { (contents, _) throws(LogError) in contents.segments[0].baseOffset }
        }
    }

    /// What is archived is final, so an upload must not skip records that may come back.
    ///
    /// - Throws: `corrupt` if the log has a gap among these offsets.
    package func requireNoGap(from offset: Offset, upTo bound: Offset) throws(LogError) {
        guard let gap = gaps.first(where: { offset < $0.upperBound && $0.lowerBound < bound })
        else { return }
        throw .corrupt(
            file: "log \(topicPartition)", position: 0,
            reason: "offset \(gap.lowerBound) is missing, and another replica may have it")
    }

    /// Whole batches of one segment, from the one that reaches `offset` up to the one that reaches `bound`.
    /// nil if there are none.
    ///
    /// - Throws: `offsetOutOfRange` if the segment of `offset` has been deleted; as `requireNoGap`.
    package func storedRegion(from offset: Offset, upTo bound: Offset) throws(LogError)
        -> FileRegion?
    {
        try withContents { (contents, _) throws(LogError) -> FileRegion? in
            try requireNoGap(from: offset, upTo: bound)
            guard let first = contents.segmentIndex(for: offset) else {
                throw .offsetOutOfRange(
                    requested: offset, start: contents.startOffset, end: contents.endOffset)
            }
            for index in first..<contents.segments.count {
                let range = try positions(from: offset, upTo: bound, inSegment: index, &contents)
                if range.isEmpty { continue }
                let file = try context.reading { () throws(FileError) in
                    try contents.segments[index].opened(context.files).holding()
                }
                return FileRegion(file: file, position: range.lowerBound, count: range.count)
            }
            return nil
        }
    }

    /// The size of the stored batches from the one that reaches `offset` up to the one that reaches `bound`.
    package func storedBytes(from offset: Offset, upTo bound: Offset) throws(LogError) -> Int64 {
        try withContents { (contents, _) throws(LogError) in
            var count = 0
            for index in (contents.segmentIndex(for: offset) ?? 0)..<contents.segments.count {
                count += try positions(from: offset, upTo: bound, inSegment: index, &contents).count
            }
            return Int64(count)
        }
    }

    private func positions(
        from offset: Offset, upTo bound: Offset, inSegment index: Int, _ contents: inout LogContents
    ) throws(LogError) -> Range<Int> {
        func position(_ target: Offset) throws(LogError) -> Int {
            let size = contents.segments[index].size
            if target <= contents.segments[index].baseOffset { return 0 }
            if target >= contents.end(ofSegment: index) { return size }
            return try contents.segments[index].locate(target, context)?.position ?? size
        }
        let start = try position(offset)
        return start..<max(start, try position(bound))
    }

    /// The producers as of the newest readable snapshot at or below `offset`, and where their replay has to
    /// begin. Without a snapshot that is the oldest segment.
    package func producerSnapshot(atMost offset: Offset) throws(LogError)
        -> (producers: ProducerReplay, offset: Offset)
    {
        let (listing, limit) = (try listing, configuration.maximumProducers)
        let first = listing.segments[0].base
        for candidate in listing.producerSnapshots.reversed() where candidate <= offset {
            let path = directoryPath + "/" + LogFileName.name(candidate, .snapshot)
            let bytes: Bytes
            do throws(FileError) {
                bytes = try context.files.readAll(path, limit: ProducerSnapshot.sizeLimit)
            } catch {
                throw .io(error)
            }
            // A crash may leave a partial snapshot.
            if let producers = try? ProducerReplay(snapshot: bytes, limit: limit) {
                return (producers, max(candidate, first))
            }
        }
        return (ProducerReplay(limit: limit), first)
    }

    /// The snapshot of a replay, without the producers that this log has forgotten since.
    package func snapshot(of producers: ProducerReplay) throws(LogError) -> Bytes {
        let known = try withContents { (contents, _) throws(LogError) in contents.producers.entries
        }
        return producers.snapshot { known[$0] != nil }
    }
}
