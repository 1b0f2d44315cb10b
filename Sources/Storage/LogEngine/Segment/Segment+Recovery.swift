internal import ApusPrimitives
internal import ApusRecordFormat

/// What a scan for damage found in a segment.
struct SegmentScan {
    /// The position after the last valid batch.
    let end: Int
    /// The offset after the last valid batch, or the expected offset if there is none.
    let nextOffset: Offset
    /// Why the bytes at `end` are not a batch; nil if the file ends there.
    let damage: String?
}

extension Segment {
    private static let checksumBufferBytes = 1 << 18

    /// Finds the segment's end and its greatest timestamp after a clean stop, by walking from the last
    /// index entry. Returns the offset after the last batch, or `.none` if the offsets do not ascend.
    mutating func findEnd(_ context: DirectoryContext) throws(LogError) -> Offset {
        let (entry, time) = try context.reading { () throws(FileError) in
            (try offsetIndex.last(context.files), try timeIndex.last(context.files))
        }
        let mark = time.map {
            TimeMark(
                timestamp: $0.timestamp,
                offset: baseOffset.advanced(by: Int64($0.relativeOffset)))
        }
        let base = baseOffset
        // `locate` ignores an index entry that points at no batch.
        let start = try entry.flatMap { (entry) throws(LogError) in
            try locate(base.advanced(by: Int64(entry.relativeOffset)), context)?.position
        }
        var latest = mark ?? TimeMark(timestamp: .none, offset: base)
        var next = base
        var isAscending = true
        _ = try walk(from: start ?? 0, context) { (found, _) throws(LogError) in
            if found.header.maxTimestamp > latest.timestamp {
                latest = TimeMark(
                    timestamp: found.header.maxTimestamp, offset: found.header.lastOffset)
            }
            if found.header.baseOffset < next { isAscending = false }
            next = found.header.nextOffset
            return true
        }
        resetMarks(latest: latest, bytesSinceIndexEntry: size - (start ?? 0))
        return isAscending ? next : .none
    }

    /// Drops index entries for offsets from `end` on, or positions from `position` on.
    mutating func truncateIndexes(
        below end: Offset, position: Int, _ files: any FileSystem
    ) throws(FileError) {
        let relative = end.distance(from: baseOffset)
        try offsetIndex.truncate(files) {
            $0.relativeOffset < relative && $0.position < position
        }
        try timeIndex.truncate(files) { $0.relativeOffset < relative }
        // Truncating would make a file that waits to be rebuilt look sound.
        if !lacksAborted { try transactionIndex?.truncate(files) { $0.lastOffset < end } }
    }

    /// Verifies every batch from the last index entry below `trusted` on, and rebuilds the index
    /// entries after that one. It truncates nothing.
    ///
    /// - Parameters:
    ///   - trusted: lower offsets and their index entries were flushed earlier.
    ///   - successor: the base offset of the next segment; nil for the last one.
    ///   - willScan: called first, with the position at which the scan starts.
    ///   - visit: called for each valid batch.
    mutating func scanForDamage(
        trusted: Offset, before successor: Offset?, _ context: DirectoryContext,
        _ configuration: LogConfiguration, willScan: (Int) throws(LogError) -> Void = { _ in },
        visit: (RecordBatchHeader) -> Void
    ) throws(LogError) -> SegmentScan {
        let start = try keepTrustedIndexes(trusted, context, configuration)
        try willScan(start)
        let file = try context.reading { () throws(FileError) in try opened(context.files) }
        let buffer = ByteStorage(capacity: min(size - start, Self.checksumBufferBytes))
        var scanner = BatchScanner(file: file, from: start, to: size, firstChunk: 65_536)
        var next = baseOffset
        // The previous batch, while its base offset is in doubt.
        var jump: OffsetJump?
        while true {
            let step = try check(&scanner, file, buffer, context)
            if let passed = jump {
                if Self.isRefuted(passed, by: step, trusted: trusted, before: successor) {
                    return SegmentScan(
                        end: passed.batch.position, nextOffset: passed.expected,
                        damage: passed.reason)
                }
                try accept(passed.batch, context, configuration, visit)
                jump = nil
            }
            let position = scanner.position
            switch step {
            case .end: return SegmentScan(end: position, nextOffset: next, damage: nil)
            case .damage(let reason):
                return SegmentScan(end: position, nextOffset: next, damage: reason)
            case .batch(let header) where header.baseOffset < next:
                let reason = "a batch at offset \(header.baseOffset), at least \(next) expected"
                return SegmentScan(end: position, nextOffset: next, damage: reason)
            case .batch(let header):
                let batch = LocatedBatch(position: position, header: header)
                // The index entry confirms the base offset of the scan's first batch.
                if header.baseOffset == next || (position == start && start > 0) {
                    try accept(batch, context, configuration, visit)
                } else {
                    jump = OffsetJump(batch: batch, expected: next)
                }
                next = header.nextOffset
                scanner.pass(header)
            }
        }
    }

    /// Whether recovery has nothing to write, because the segment looks as after a clean stop at `end`:
    /// its last batches are whole, they end there, and the indexes agree with them. If so, the greatest
    /// timestamp is known afterwards.
    mutating func isComplete(
        endingAt end: Offset, indexInterval: Int, _ context: DirectoryContext
    ) throws(LogError) -> Bool {
        let (files, bound, size) = (context.files, end.distance(from: baseOffset), size)
        typealias Entries = (
            time: TimeIndexEntry?, first: OffsetIndexEntry?, last: OffsetIndexEntry?
        )
        let entries = try context.reading { () throws(FileError) -> Entries? in
            guard bound > 0 || size == 0,
                try timeIndex.isSound(
                    files, where: { (0..<max(bound, 0)).contains(Int64($0.relativeOffset)) }),
                try offsetIndex.isSound(
                    files,
                    where: { $0.relativeOffset >= 0 && $0.position > 0 && Int($0.position) < size })
            else { return nil }
            let time = try timeIndex.last(files)
            let first = try offsetIndex.floor(files) {
                $0.relativeOffset <= time?.relativeOffset ?? -1
            }
            return (time, first, try offsetIndex.last(files))
        }
        guard let entries else { return false }
        let start = Int(entries.first?.position ?? 0)
        let file = try context.reading { () throws(FileError) in try opened(files) }
        let buffer = ByteStorage(capacity: min(size - start, Self.checksumBufferBytes))
        var scanner = BatchScanner(file: file, from: start, to: size)
        var unmatched = [entries.first, entries.last].compactMap { $0 }
        var latest = TimeMark(timestamp: .none, offset: baseOffset)
        var next = baseOffset
        while next < end, case .batch(let header) = try check(&scanner, file, buffer, context) {
            guard header.baseOffset == next || (scanner.position == start && start > 0) else {
                return false
            }
            // Otherwise an index lacks the entry for this batch.
            guard scanner.position - Int(entries.last?.position ?? 0) <= indexInterval,
                header.maxTimestamp <= entries.time?.timestamp ?? .none
            else { return false }
            unmatched.removeAll {
                Int($0.position) == scanner.position
                    && $0.relativeOffset == relative(header.lastOffset)
            }
            if header.maxTimestamp > latest.timestamp {
                latest = TimeMark(timestamp: header.maxTimestamp, offset: header.lastOffset)
            }
            next = header.nextOffset
            scanner.pass(header)
        }
        guard next == end, scanner.position == size, unmatched.isEmpty,
            latest.timestamp == entries.time?.timestamp ?? .none,
            relative(latest.offset) == entries.time?.relativeOffset ?? 0
        else { return false }
        resetMarks(latest: latest, bytesSinceIndexEntry: size - Int(entries.last?.position ?? 0))
        return true
    }

    /// Whether the file ends before the batch at `position` does.
    mutating func ends(
        withinBatchAt position: Int, _ context: DirectoryContext
    ) throws(LogError) -> Bool {
        let left = size - position
        if left < RecordBatchHeader.size { return true }
        let head = try context.reading { () throws(FileError) in
            try opened(context.files).read(count: RecordBatchHeader.size, at: position)
        }
        return (try? RecordBatchHeader(reading: head, at: 0)).map { $0.sizeInBytes > left } ?? false
    }

    /// Like `BatchScanner.peek`, but it also verifies the batch's checksum and that its offsets fit the
    /// segment.
    private func check(
        _ scanner: inout BatchScanner, _ file: any File, _ buffer: ByteStorage,
        _ context: DirectoryContext
    ) throws(LogError) -> BatchScanner.Step {
        try context.reading { () throws(FileError) in
            let step = try scanner.peek()
            guard case .batch(let header) = step else { return step }
            if relative(header.lastOffset) == nil {
                return .damage("offset \(header.lastOffset) is out of the segment's reach")
            }
            let reason = try BatchScanner.verify(
                header, in: file, at: scanner.position, buffer: buffer)
            return reason.map { .damage($0) } ?? step
        }
    }

    private static func isRefuted(
        _ jump: OffsetJump, by step: BatchScanner.Step, trusted: Offset, before successor: Offset?
    ) -> Bool {
        switch step {
        case .batch(let header): return jump.isRefuted(byNext: header.baseOffset)
        case .damage: return jump.isRefuted(byFlushUpTo: trusted)
        case .end:
            guard let successor else { return jump.isRefuted(byFlushUpTo: trusted) }
            return jump.isRefuted(byNext: successor)
        }
    }

    private mutating func accept(
        _ batch: LocatedBatch, _ context: DirectoryContext, _ configuration: LogConfiguration,
        _ visit: (RecordBatchHeader) -> Void
    ) throws(LogError) {
        try context.indexing { () throws(FileError) in
            try note(
                batch.header, at: batch.position, interval: configuration.indexIntervalBytes,
                context.files)
        }
        visit(batch.header)
    }

    /// Keeps the index entries that were flushed before the crash, and drops the others. Returns the
    /// position of the last entry kept, where the scan starts.
    ///
    /// One index may have reached the disk without the other. The greatest timestamp is known only as
    /// far as the time index goes, so the scan starts no later than that.
    private mutating func keepTrustedIndexes(
        _ trusted: Offset, _ context: DirectoryContext, _ configuration: LogConfiguration
    ) throws(LogError) -> Int {
        let files = context.files
        let bound = trusted.distance(from: baseOffset)
        let (size, limit) = (size, max(configuration.segmentIndexBytes, 10_485_760))
        let kept = try context.reading {
            () throws(FileError) -> (count: Int, last: OffsetIndexEntry?) in
            let times = try timeIndex.trustedPrefix(files, limit: limit) {
                $0.relativeOffset >= 0 && Int64($0.relativeOffset) < bound
            }
            guard let lastTime = times.last else { return (0, nil) }
            return try offsetIndex.trustedPrefix(files, limit: limit) {
                $0.relativeOffset >= 0 && $0.relativeOffset <= lastTime.relativeOffset
                    && $0.position > 0 && Int($0.position) < size
            }
        }
        var start = 0
        var mark: TimeMark?
        var counts = (offsets: 0, times: 0)
        if let last = kept.last, try isBatch(at: Int(last.position), of: last, context) {
            start = Int(last.position)
            counts.offsets = kept.count
            let times = try context.reading { () throws(FileError) in
                try timeIndex.trustedPrefix(files, limit: limit) {
                    $0.relativeOffset >= 0 && $0.relativeOffset <= last.relativeOffset
                }
            }
            counts.times = times.count
            mark = times.last.map {
                TimeMark(
                    timestamp: $0.timestamp,
                    offset: baseOffset.advanced(by: Int64($0.relativeOffset)))
            }
        }
        try context.writing { () throws(FileError) in
            try offsetIndex.truncate(files, keeping: counts.offsets)
            try timeIndex.truncate(files, keeping: counts.times)
        }
        // The first batch scanned is the entry's own; it counts towards the next entry.
        resetMarks(latest: mark, bytesSinceIndexEntry: 0)
        return start
    }

    /// Whether the index entry describes the batch at `position`. It returns false for an entry that
    /// covers several batches, as Kafka writes them.
    private mutating func isBatch(
        at position: Int, of entry: OffsetIndexEntry, _ context: DirectoryContext
    ) throws(LogError) -> Bool {
        let file = try context.reading { () throws(FileError) in try opened(context.files) }
        var scanner = BatchScanner(file: file, from: position, to: size)
        guard
            case .batch(let header) = try context.reading({ () throws(FileError) in
                try scanner.peek()
            })
        else { return false }
        return header.baseOffset >= baseOffset
            && relative(header.lastOffset) == entry.relativeOffset
    }
}
