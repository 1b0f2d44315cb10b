internal import ApusPrimitives
internal import ApusRecordFormat

extension Segment {
    /// The first batch whose last offset is at or above `target`; nil when there is none.
    mutating func locate(
        _ target: Offset, _ context: DirectoryContext
    ) throws(LogError) -> LocatedBatch? {
        if size == 0 { return nil }
        let file = try context.reading { () throws(FileError) in try opened(context.files) }
        var scanner = try scanner(of: file, before: target, context)
        return try walk(&scanner, context) { (found) throws(LogError) in
            found.header.lastOffset < target
        }
    }

    /// The position and base offset of the first batch that reaches `target`, and the end offset of the
    /// batch before it.
    mutating func boundary(
        before target: Offset, _ context: DirectoryContext
    ) throws(LogError) -> (position: Int, next: Offset?, end: Offset) {
        if size == 0 { return (0, nil, baseOffset) }
        let file = try context.reading { () throws(FileError) in try opened(context.files) }
        // Start one batch earlier, so that the walk sees the batch before the boundary.
        var scanner = try scanner(of: file, before: target.advanced(by: -1), context)
        var end = baseOffset
        let found = try walk(&scanner, context) { (found) throws(LogError) in
            guard found.header.lastOffset < target else { return false }
            end = found.header.nextOffset
            return true
        }
        return (found?.position ?? size, found?.header.baseOffset, end)
    }

    /// The segment from the batch that holds `target` on, for reading without the log's lock.
    ///
    /// - Parameters:
    ///   - end: the base offset of the next segment, or the log end offset.
    ///   - withPrevious: start one batch earlier, so that the base offset can be checked.
    mutating func part(
        from target: Offset, end: Offset, withPrevious: Bool = false, _ context: DirectoryContext
    ) throws(LogError) -> SegmentPart {
        let file = try context.reading { () throws(FileError) in
            try opened(context.files).holding()
        }
        var scanner = try scanner(
            of: file, before: target.advanced(by: withPrevious ? -1 : 0), context)
        var first = baseOffset
        if scanner.position > 0, case .batch(let header)? = try? scanner.peek() {
            first = header.baseOffset
        }
        return SegmentPart(
            context: context, file: file, size: size, end: end,
            start: SegmentPart.Place(position: scanner.position, offset: first), target: target)
    }

    /// Uses the index to find a start at or before the batch that holds `target`.
    private mutating func scanner(
        of file: any File, before target: Offset, _ context: DirectoryContext
    ) throws(LogError) -> BatchScanner {
        let relative = target.distance(from: baseOffset)
        let entry = try context.reading { () throws(FileError) in
            try offsetIndex.floor(
                context.files, share: { Double(relative) / Double(max($0.relativeOffset, 1)) },
                where: { $0.relativeOffset <= relative })
        }
        guard let entry else { return BatchScanner(file: file, from: 0, to: size) }
        let position = Int(entry.position)
        if position >= 0, position < size {
            var scanner = BatchScanner(file: file, from: position, to: size)
            let step = try context.reading { () throws(FileError) in try scanner.peek() }
            // Kafka writes one entry for several batches that were appended together. It points at the
            // first.
            if case .batch(let header) = step, header.baseOffset <= target,
                header.lastOffset.distance(from: baseOffset) <= Int64(entry.relativeOffset)
            {
                return scanner
            }
        }
        context.world.log(
            .warn,
            "\(offsetIndex.path) points to \(position), where no such batch is: entry ignored")
        return BatchScanner(file: file, from: 0, to: size)
    }

    /// Visits the batches from `position` on, until `visit` returns false. Returns the batch at which
    /// it stopped, or nil at the end. A batch must start at `position`.
    mutating func walk(
        from position: Int, _ context: DirectoryContext,
        _ visit: (LocatedBatch, any File) throws(LogError) -> Bool
    ) throws(LogError) -> LocatedBatch? {
        if position >= size { return nil }
        let file = try context.reading { () throws(FileError) in try opened(context.files) }
        var scanner = BatchScanner(file: file, from: position, to: size)
        return try walk(&scanner, context) { (found) throws(LogError) in try visit(found, file) }
    }

    private func walk(
        _ scanner: inout BatchScanner, _ context: DirectoryContext,
        _ visit: (LocatedBatch) throws(LogError) -> Bool
    ) throws(LogError) -> LocatedBatch? {
        while true {
            let step = try context.reading { () throws(FileError) in try scanner.peek() }
            switch step {
            case .end: return nil
            case .damage(let reason):
                throw .corrupt(file: path(.log), position: scanner.position, reason: reason)
            case .batch(let header):
                let found = LocatedBatch(position: scanner.position, header: header)
                if try !visit(found) { return found }
                scanner.pass(header)
            }
        }
    }

    /// The first batch from `position` on that satisfies `isWanted`. A batch must start at `position`.
    mutating func firstBatch(
        from position: Int, _ context: DirectoryContext,
        where isWanted: (RecordBatchHeader) -> Bool
    ) throws(LogError) -> LocatedBatch? {
        try walk(from: position, context) { (found, _) throws(LogError) in !isWanted(found.header) }
    }

    /// The batch that begins at `position`.
    mutating func batch(
        at position: Int, _ context: DirectoryContext
    ) throws(LogError) -> RecordBatchHeader? {
        try firstBatch(from: position, context) { _ in true }?.header
    }

    /// Reads a whole batch. Its size was checked against the file when it was located.
    func load(
        _ located: LocatedBatch, from file: any File, _ context: DirectoryContext
    ) throws(LogError) -> RecordBatch {
        let bytes = try context.reading { () throws(FileError) in
            try file.read(count: located.header.sizeInBytes, at: located.position)
        }
        do { return try RecordBatch(atFrontOf: bytes) } catch {
            throw .corrupt(file: path(.log), position: located.position, reason: "\(error)")
        }
    }

    mutating func load(
        _ located: LocatedBatch, _ context: DirectoryContext
    ) throws(LogError) -> RecordBatch {
        let file = try context.reading { () throws(FileError) in try opened(context.files) }
        return try load(located, from: file, context)
    }

    /// The greatest timestamp and its offset. They come from memory, the time index or a scan,
    /// whichever is first to know.
    mutating func latestMark(_ context: DirectoryContext) throws(LogError) -> TimeMark {
        if let latest { return latest }
        // Retention and searches by time ask every segment, so do not keep its file open.
        let wasOpen = timeIndex.isOpen
        let last = try context.reading { () throws(FileError) in
            try timeIndex.last(context.files)
        }
        if !wasOpen { timeIndex.closeFile() }
        if let last {
            let mark = TimeMark(
                timestamp: last.timestamp,
                offset: baseOffset.advanced(by: Int64(last.relativeOffset)))
            resetMarks(latest: mark, bytesSinceIndexEntry: 0)
            return mark
        }
        return try scanForLatestMark(context)
    }

    /// Checks `latestMark` against its batch, and scans the segment if they differ.
    mutating func confirmLatestMark(_ context: DirectoryContext) throws(LogError) {
        let mark = try latestMark(context)
        if mark.timestamp == .none { return }
        let batch = try locate(mark.offset, context)?.header
        if batch?.maxTimestamp == mark.timestamp { return }
        context.world.log(
            .warn, "\(timeIndex.path) ends with a timestamp that no batch has: entry ignored")
        _ = try scanForLatestMark(context)
    }

    private mutating func scanForLatestMark(
        _ context: DirectoryContext
    ) throws(LogError) -> TimeMark {
        var mark = TimeMark(timestamp: .none, offset: baseOffset)
        _ = try firstBatch(from: 0, context) { header in
            if header.maxTimestamp > mark.timestamp {
                mark = TimeMark(timestamp: header.maxTimestamp, offset: header.lastOffset)
            }
            return false
        }
        resetMarks(latest: mark, bytesSinceIndexEntry: 0)
        return mark
    }

    /// The timestamp from which the segment's age counts; nil when it is empty.
    mutating func ageStart(_ context: DirectoryContext) throws(LogError) -> Timestamp? {
        if let firstTimestamp { return firstTimestamp }
        guard size > 0, let header = try batch(at: 0, context) else { return nil }
        setFirstTimestamp(header.ageStart)
        return header.ageStart
    }

    /// The first batch at or after `start` that may hold a record of `timestamp` or later. Unless
    /// `believingHeaders` is set, that includes batches whose header has a wrong greatest timestamp.
    mutating func locate(
        timestamp: Timestamp, from start: Offset, believingHeaders: Bool,
        _ context: DirectoryContext
    ) throws(LogError) -> LocatedBatch? {
        let entry = try context.reading { () throws(FileError) in
            // No record before the entry's offset is newer than the entry's timestamp.
            try timeIndex.floor(context.files) { $0.timestamp < timestamp }
        }
        let first = baseOffset.advanced(by: Int64(entry?.relativeOffset ?? 0))
        guard let begin = try locate(max(first, start), context) else { return nil }
        // Among consecutive batches with wrong headers that start too early, only the last one may
        // reach the time.
        var last: LocatedBatch?
        let found = try walk(from: begin.position, context) { (found, _) throws(LogError) in
            if found.header.maxTimestamp >= timestamp { return false }
            if believingHeaders || !found.header.hasWrongMaxTimestamp {
                last = nil
                return true
            }
            if found.header.baseTimestamp >= timestamp { return false }
            last = found
            return true
        }
        return last ?? found
    }
}
