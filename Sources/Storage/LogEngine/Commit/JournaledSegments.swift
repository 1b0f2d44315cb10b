internal import ApusPrimitives

/// The segments that may have entries in one half of the `Journal`. It syncs them so that no failure is missed.
///
/// They are synced file by file, because a sync of the file system would wait for other programs' pages too.
///
/// Bound: one range for each entry; an eighth as many descriptors as the pool.
struct JournaledSegments: Sendable {
    private enum Watch: Sendable {
        /// Opened for this purpose alone. The kernel reports a failed write-back once to each descriptor, so
        /// no other thread's sync can take the error away.
        case descriptor(any File)
        /// Where the entries are in a segment that got no descriptor.
        case ranges([Range<Int>])
    }

    /// Ranges that touch are joined up to this size, because each is read at once.
    private static let longestRange = 1 << 20

    /// In the order of their first entries.
    private var segments: [(id: JournalFile.SegmentID, watch: Watch)] = []
    private var indices: [JournalFile.SegmentID: Int] = [:]
    /// The lowest base offset of each log.
    private var oldest: [TopicPartition: Offset] = [:]
    private var descriptorCount = 0

    var count: Int { segments.count }
    var isEmpty: Bool { segments.isEmpty }

    func hasEntries(of partition: TopicPartition, below bound: Offset) -> Bool {
        oldest[partition].map { $0 < bound } ?? false
    }

    mutating func add(
        _ range: Range<Int>, of id: JournalFile.SegmentID, _ context: DirectoryContext
    ) {
        if let index = indices[id] { return extend(index, by: range) }
        var watch = Watch.ranges([range])
        if descriptorCount < context.pool.limit / 8,
            let file = try? context.unpooledFiles.open(context.path + "/" + id.path, .readWrite)
        {
            watch = .descriptor(file)
            descriptorCount += 1
        }
        indices[id] = segments.count
        segments.append((id, watch))
        oldest[id.partition] = min(id.baseOffset, oldest[id.partition] ?? id.baseOffset)
    }

    private mutating func extend(_ index: Int, by range: Range<Int>) {
        guard case .ranges(var ranges) = segments[index].watch else { return }
        // This drops the other reference, so that the array is not copied.
        segments[index].watch = .ranges([])
        if let last = ranges.last, last.upperBound == range.lowerBound,
            last.count < Self.longestRange
        {
            ranges[ranges.count - 1] = last.lowerBound..<range.upperBound
        } else {
            ranges.append(range)
        }
        segments[index].watch = .ranges(ranges)
    }

    /// Returns when the bytes of all entries are on disk in their segments. Blocks.
    ///
    /// - Throws: `io` if descriptors are short; `offline`.
    func synchronize(_ waits: OverlappedWaits, _ context: DirectoryContext) throws(LogError) {
        do throws(FileError) {
            try waits.run(segments.count) { [segments] (number) throws(FileError) in
                switch segments[number].watch {
                case .descriptor(let file): try file.synchronize()
                case .ranges(let ranges):
                    try Self.rewrite(ranges, of: segments[number].id, context)
                }
            }
        } catch {
            throw error.isOutOfDescriptors ? .io(error) : context.fail(error)
        }
        // Another sync may have failed meanwhile, and then the entries may be the only copies.
        try context.requireOnline()
    }

    /// Syncs a segment through a new descriptor, which may not report a write-back that has failed. If the kernel has
    /// dropped those pages, reading shows it. If it still has them, writing them again makes the sync cover them.
    private static func rewrite(
        _ ranges: [Range<Int>], of id: JournalFile.SegmentID, _ context: DirectoryContext
    ) throws(FileError) {
        let file: any File
        do throws(FileError) {
            file = try context.files.open(context.path + "/" + id.path, .readWrite).holding()
        } catch  where error.isMissing {
            // It was removed by hand, which its log finds out.
            return
        }
        for range in ranges {
            let bytes = try file.readWrittenBatches(in: range)
            // A file system that copies on write needs room for this.
            do throws(FileError) {
                try file.write(bytes, at: range.lowerBound)
            } catch  where error.isNoSpace {
                continue
            }
        }
        try file.synchronize()
    }
}

extension File {
    /// Reads batches that this process has appended.
    ///
    /// - Throws: also if they are not there. That is all that remains of a failed write-back once the kernel has
    ///   forgotten a file which nobody had open.
    func readWrittenBatches(in range: Range<Int>) throws(FileError) -> Bytes {
        let bytes = try read(atMost: range.count, at: range.lowerBound)
        guard bytes.count == range.count, JournalFile.areSoundBatches(bytes) else {
            throw FileError(
                operation: "find the \(range.count) bytes that were written at \(range.lowerBound)",
                path: path, code: FileError.badData)
        }
        return bytes
    }
}
