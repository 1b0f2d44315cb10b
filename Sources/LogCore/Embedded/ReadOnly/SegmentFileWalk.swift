internal import ApusPrimitives
internal import ApusRecordFormat

/// Goes through the batches of one segment file that may be growing, and checks each of them.
///
/// Invariant: all bytes before `position` were whole batches when they were read. Nothing after it is
/// believed from an earlier read, because recovery may truncate a torn end and write something else there.
struct SegmentFileWalk: Sendable {
    enum Step {
        case batch(RecordBatch)
        /// The file ends at `position`.
        case end
        /// What is at `position` is not a whole batch. It is being written, torn or damaged.
        case invalid(String)
    }

    private(set) var name: PartitionOnDisk.SegmentName
    private(set) var position = 0
    /// The batch that ends at `position`.
    private var previous: RecordBatchHeader?
    /// nil while suspended.
    private var file: (any File)?
    /// What was read ahead, from `position` on.
    private var ahead = Bytes.empty

    private static let chunkBytes = 64 << 10
    /// A longer batch is checked in pieces first, so that a damaged length costs no memory.
    private static let trustedLength = 32 << 20

    /// The offset after the last batch that was passed.
    var reached: Offset { previous?.nextOffset ?? name.base }
    var isSuspended: Bool { file == nil }

    /// Starts at or before the first batch that reaches `offset`. Returns nil if the file is gone.
    init?(
        _ name: PartitionOnDisk.SegmentName, of partition: PartitionOnDisk, near offset: Offset
    ) throws(FileError) {
        guard let file = try partition.open(name, .log) else { return nil }
        self.name = name
        self.file = file
        let bound = offset.distance(from: name.base)
        if bound <= 0 { return }
        let size = try file.size()
        let found = try partition.floor(name, .index) { (entry: OffsetIndexEntry) in
            entry.relativeOffset < bound && entry.position < size
        }
        guard let entry = found?.entry, entry.position > 0 else { return }
        var trial = self
        trial.position = Int(entry.position)
        if case .batch(let batch) = try trial.next(),
            batch.header.lastOffset.distance(from: name.base) == Int64(entry.relativeOffset)
        {
            self = trial
        }
    }

    /// Releases the descriptor and the buffer.
    mutating func suspend() {
        file = nil
        ahead = .empty
    }

    /// Opens the file again. Returns false if it is gone, or compaction has replaced it.
    mutating func resume(in partition: PartitionOnDisk) throws(FileError) -> Bool {
        guard let file = try partition.open(name, .log) else { return false }
        if let previous {
            let bytes = try file.read(
                atMost: RecordBatchHeader.size, at: position - previous.sizeInBytes)
            guard (try? RecordBatchHeader(reading: bytes)) == previous else { return false }
        }
        self.file = file
        return true
    }

    /// - Precondition: the walk is not suspended.
    mutating func next() throws(FileError) -> Step {
        if !ahead.isEmpty, case .batch(let batch) = try take() { return .batch(batch) }
        guard let file else { preconditionFailure("a suspended walk is read") }
        let left = try file.size() - position
        if left == 0 { return .end }
        if left < 0 { return .invalid("the file has been truncated") }
        ahead = try file.read(atMost: min(left, Self.chunkBytes), at: position)
        if let header = try? RecordBatchHeader(reading: ahead), header.sizeInBytes > ahead.count,
            header.sizeInBytes <= left
        {
            if header.sizeInBytes > Self.trustedLength,
                let reason = try BatchScanner.verify(
                    header, in: file, at: position, buffer: ByteStorage(capacity: Self.chunkBytes))
            {
                return .invalid(reason)
            }
            ahead = try file.read(atMost: header.sizeInBytes, at: position)
        }
        return try take()
    }

    private mutating func take() throws(FileError) -> Step {
        let batch: RecordBatch
        do throws(BatchError) {
            batch = try RecordBatch(atFrontOf: ahead)
            try batch.validate(from: .log)
        } catch {
            return .invalid(error.description)
        }
        let (header, size) = (batch.header, batch.bytes.count)
        guard header.baseOffset >= reached else {
            return .invalid("a batch at offset \(header.baseOffset), at least \(reached) expected")
        }
        // The checksum does not cover the base offset. Only the next batch tells damage from a gap.
        if header.baseOffset > reached, let following = try self.header(after: size),
            following.baseOffset < header.nextOffset
        {
            return .invalid(
                "a batch at offset \(header.baseOffset) before one at \(following.baseOffset)")
        }
        previous = header
        position += size
        ahead = ahead.slice(size..<ahead.count)
        return .batch(batch)
    }

    /// The header that begins `count` bytes after `position`; nil if there is none.
    private func header(after count: Int) throws(FileError) -> RecordBatchHeader? {
        if let header = try? RecordBatchHeader(reading: ahead.slice(count..<ahead.count)) {
            return header
        }
        let bytes = try file?.read(atMost: RecordBatchHeader.size, at: position + count)
        return bytes.flatMap { try? RecordBatchHeader(reading: $0) }
    }
}
