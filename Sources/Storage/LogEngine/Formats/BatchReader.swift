package import ApusPrimitives
package import ApusRecordFormat

/// Reads the batches of a file in order, each whole and with its checksum verified. `BatchScanner`
/// is the cheaper walk, for callers that need only the headers.
///
/// It never writes, and another process may append to the file or truncate it meanwhile.
///
/// Invariant: `buffered` holds bytes from `position` on.
/// Bound: one chunk in memory, or one batch if that is larger. A batch that claims more than 16 MiB is
/// loaded only after its checksum has been verified.
package struct BatchReader: Sendable {
    /// What is at `position`.
    package enum Found: Sendable {
        case batch(RecordBatch)
        /// Not a whole batch. It is damaged, torn or still being written.
        case invalid(String)
        case end
    }

    package enum Step: Sendable {
        case batch(RecordBatch, position: Int)
        case damage(Damage)
        case end
    }

    package struct Damage: Sendable {
        package let position: Int
        package let reason: String
        /// Where the next whole batch starts; nil if there is none.
        package let resumesAt: Int?
        /// The base offset of that batch.
        package let nextOffset: Offset?
        /// The bytes are a message of format 0 or 1, which is unsupported rather than damaged.
        package let isOldFormat: Bool
    }

    package let file: any File
    /// Nothing from here on is read. It shrinks if the file turns out to be shorter.
    package private(set) var size: Int
    /// Where the next batch starts.
    package private(set) var position: Int
    /// How many bytes have been loaded into memory.
    private(set) var bytesRead = 0
    private var buffered = Bytes.empty
    private let chunkBytes: Int

    private static let defaultChunkBytes = 1 << 20
    private static let unverifiedLimit = 16 << 20

    package init(_ file: any File, from position: Int, to size: Int, chunkBytes: Int) {
        self.file = file
        self.position = position
        self.size = size
        self.chunkBytes = chunkBytes
    }

    /// Opens a file, to read as much as it holds now.
    package init(_ path: String, from position: Int = 0, files: any FileSystem) throws(FileError) {
        let file = try files.open(path, .read)
        self.init(file, from: position, to: try file.size(), chunkBytes: Self.defaultChunkBytes)
    }

    package var path: String { file.path }

    /// Does not move on.
    package mutating func peek() throws(FileError) -> Found {
        if position < size { try fill(RecordBatchHeader.size) }
        if position >= size { return .end }
        let header: RecordBatchHeader
        do throws(BatchError) {
            header = try RecordBatchHeader(reading: buffered)
        } catch {
            return .invalid(error.description)
        }
        guard header.sizeInBytes <= size - position else {
            return .invalid(
                "a batch of \(header.sizeInBytes) bytes where \(size - position) are left")
        }
        if header.sizeInBytes > Self.unverifiedLimit, let reason = try problem(header, position) {
            return .invalid(reason)
        }
        try fill(header.sizeInBytes)
        do throws(BatchError) {
            let batch = try RecordBatch(atFrontOf: buffered)
            try batch.validate(from: .log)
            return .batch(batch)
        } catch {
            return .invalid(error.description)
        }
    }

    /// Moves past the batch that `peek` has returned.
    package mutating func pass(_ batch: RecordBatch) {
        position += batch.bytes.count
        buffered = buffered.slice(batch.bytes.count..<buffered.count)
    }

    /// The header after the batch that `peek` has returned; nil if there is none.
    package func header(after batch: RecordBatch) throws(FileError) -> RecordBatchHeader? {
        let count = batch.bytes.count
        if let header = try? RecordBatchHeader(reading: buffered, at: count) { return header }
        let bytes = try file.read(atMost: RecordBatchHeader.size, at: position + count)
        return try? RecordBatchHeader(reading: bytes)
    }

    /// Forgets what was read ahead, and takes the file's present size.
    package mutating func refresh() throws(FileError) {
        buffered = .empty
        size = try file.size()
    }

    /// Returns the next batch and moves on. After damage it goes on with the next whole batch.
    package mutating func next() throws(FileError) -> Step {
        switch try peek() {
        case .end: return .end
        case .invalid(let reason): return .damage(try skipDamage(reason))
        case .batch(let batch):
            defer { pass(batch) }
            return .batch(batch, position: position)
        }
    }

    private func problem(
        _ header: RecordBatchHeader, _ position: Int
    ) throws(FileError) -> String? {
        let buffer = ByteStorage(capacity: 1 << 18)
        return try BatchScanner.verify(header, in: file, at: position, buffer: buffer)
    }

    /// Buffers at least `count` bytes, or all that are left.
    private mutating func fill(_ count: Int) throws(FileError) {
        if buffered.count >= min(count, size - position) { return }
        let wanted = min(max(count, chunkBytes), size - position)
        buffered = try file.read(atMost: wanted, at: position)
        bytesRead += buffered.count
        if buffered.count < wanted { size = position + buffered.count }
    }

    // MARK: Damage

    private mutating func skipDamage(_ reason: String) throws(FileError) -> Damage {
        let start = position
        let format = try OldMessage.format(in: file, at: start, end: size)
        let next = format == nil ? try wholeBatch(after: start) : nil
        (position, buffered) = (next?.position ?? size, .empty)
        let old = format.map { OldMessage.refusal(of: $0) }
        return Damage(
            position: start, reason: old ?? reason, resumesAt: next?.position,
            nextOffset: next?.header.baseOffset, isOldFormat: old != nil)
    }

    /// The first whole batch after `start`. It tries every byte, because the length at `start` may be wrong.
    private func wholeBatch(after start: Int) throws(FileError) -> LocatedBatch? {
        var base = start + 1
        while base + RecordBatchHeader.size <= size {
            let piece = try file.read(count: min(Self.defaultChunkBytes, size - base), at: base)
            // The last positions of this chunk are tried with the next one.
            let places = piece.count - RecordBatchHeader.size + 1
            for place in 0..<max(places, 0) {
                guard let header = Self.plausibleHeader(piece, at: place),
                    header.sizeInBytes <= size - base - place
                else { continue }
                if try problem(header, base + place) == nil {
                    return LocatedBatch(position: base + place, header: header)
                }
            }
            base += max(places, 1)
        }
        return nil
    }

    /// A header whose fields could be those of a batch. The magic byte rules out most positions.
    private static func plausibleHeader(_ bytes: Bytes, at place: Int) -> RecordBatchHeader? {
        guard bytes[place + 16] == UInt8(RecordBatchHeader.currentMagic),
            let header = try? RecordBatchHeader(reading: bytes, at: place),
            header.attributes.rawValue & ~0x7f == 0, header.recordCount >= 0
        else { return nil }
        return header
    }
}
