internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// A reader's position in a segment file that may be growing. It outlasts the file's descriptor.
///
/// Invariant: all bytes before `position` were whole batches when they were read. Bytes after it are read
/// again before they count as invalid, because recovery may truncate a torn end and write something else there.
struct SegmentPosition: Sendable {
    private(set) var name: PartitionOnDisk.SegmentName
    private(set) var position = 0
    /// The batch that ends at `position`.
    private var previous: RecordBatchHeader?
    /// nil while suspended.
    private var reader: BatchReader?

    /// The offset after the last batch that was passed.
    var reached: Offset { previous?.nextOffset ?? name.base }
    var isSuspended: Bool { reader == nil }

    /// Starts at or before the first batch that reaches `offset`. Returns nil if the file is gone.
    init?(
        _ name: PartitionOnDisk.SegmentName, of partition: PartitionOnDisk, near offset: Offset
    ) throws(FileError) {
        guard let file = try partition.open(name, .log) else { return nil }
        self.name = name
        move(to: 0, in: file)
        let bound = offset.distance(from: name.base)
        if bound <= 0 { return }
        let size = try file.size()
        let found = try partition.floor(name, .index) { (entry: OffsetIndexEntry) in
            entry.relativeOffset < bound && entry.position < size
        }
        guard let entry = found?.entry, entry.position > 0 else { return }
        var trial = self
        trial.move(to: Int(entry.position), in: file)
        if case .batch(let batch) = try trial.next(),
            batch.header.lastOffset.distance(from: name.base) == Int64(entry.relativeOffset)
        {
            self = trial
        }
    }

    /// The reader sees nothing until `next` has taken the file's size.
    private mutating func move(to position: Int, in file: any File) {
        self.position = position
        reader = BatchReader(file, from: position, to: position, chunkBytes: 64 << 10)
    }

    /// Releases the descriptor and the buffer.
    mutating func suspend() { reader = nil }

    /// Opens the file again. Returns false if it is gone, or compaction has replaced it.
    mutating func resume(in partition: PartitionOnDisk) throws(FileError) -> Bool {
        guard let file = try partition.open(name, .log) else { return false }
        if let previous {
            let bytes = try file.read(
                atMost: RecordBatchHeader.size, at: position - previous.sizeInBytes)
            guard (try? RecordBatchHeader(reading: bytes)) == previous else { return false }
        }
        move(to: position, in: file)
        return true
    }

    /// - Precondition: it is not suspended.
    mutating func next() throws(FileError) -> BatchReader.Found {
        guard var reader = reader.take() else { preconditionFailure("a suspended reader is read") }
        defer { self.reader = reader }
        if case .batch(let batch) = try take(from: &reader) { return .batch(batch) }
        try reader.refresh()
        if reader.size < position { return .invalid("the file has been truncated") }
        return try take(from: &reader)
    }

    private mutating func take(from reader: inout BatchReader) throws(FileError)
        -> BatchReader.Found
    {
        let found = try reader.peek()
        guard case .batch(let batch) = found else { return found }
        let header = batch.header
        guard header.baseOffset >= reached else {
            return .invalid("a batch at offset \(header.baseOffset), at least \(reached) expected")
        }
        // The checksum does not cover the base offset. Only the next batch tells damage from a gap.
        if header.baseOffset > reached, let following = try reader.header(after: batch),
            following.baseOffset < header.nextOffset
        {
            return .invalid(
                "a batch at offset \(header.baseOffset) before one at \(following.baseOffset)")
        }
        reader.pass(batch)
        (previous, position) = (header, reader.position)
        return found
    }
}
