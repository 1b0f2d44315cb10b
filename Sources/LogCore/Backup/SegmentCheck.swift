internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// Finds damage in a segment of the store or in the last backup's copy, so that the backup gets the sound one.
struct SegmentCheck {
    let original: any File
    /// All batches of the segment begin in this range.
    let offsets: Range<Offset>
    let partition: PartitionCore
    let cancellation: Cancellation

    private static let chunkBytes = 1 << 20

    /// Whether the copy has the first `size` bytes of the original, or is the only sound one of the two.
    func mayKeep(_ copy: any File, size: Int) throws -> Bool {
        if try matches(copy, size: size) { return true }
        let log = partition.log.context.world.log
        do { try verify(original, size: size) } catch {
            guard (try? verify(copy, size: size)) != nil else { throw error }
            log(.error, "the backup keeps its sound copy of a segment: \(error)")
            return true
        }
        log(.warn, "\(copy.path) differs from the store's sound segment, and is copied again")
        return false
    }

    /// Checksums would not do, because they leave out a batch's offset and leader epoch.
    private func matches(_ copy: any File, size: Int) throws -> Bool {
        let originalBuffer = ByteStorage(capacity: min(size, Self.chunkBytes))
        let copyBuffer = ByteStorage(capacity: min(size, Self.chunkBytes))
        for position in stride(from: 0, to: size, by: Self.chunkBytes) {
            // `close` waits for the backup.
            if let ending = partition.ending { throw ending }
            try cancellation.check()
            let count = min(size - position, Self.chunkBytes)
            guard let bytes = try? original.read(count: count, at: position, into: originalBuffer),
                (try? copy.read(count: count, at: position, into: copyBuffer)) == bytes
            else { return false }
        }
        return true
    }

    /// Checks the offsets and checksums of the batches in the first `size` bytes.
    ///
    /// - Throws: `damaged`; `FileError`.
    func verify(_ file: any File, size: Int) throws {
        var scanner = BatchScanner(file: file, from: 0, to: size)
        var next = offsets.lowerBound
        let buffer = ByteStorage(capacity: min(size, Self.chunkBytes))
        func damage(_ reason: String) -> LogStoreError {
            .damaged(file: file.path, position: scanner.position, reason: reason)
        }
        while true {
            try cancellation.check()
            switch try scanner.peek() {
            case .end: return
            case .damage(let reason): throw damage(reason)
            case .batch(let header):
                guard header.baseOffset >= next, header.baseOffset < offsets.upperBound else {
                    throw damage("a batch at offset \(header.baseOffset), \(next) expected")
                }
                let reason = try BatchScanner.verify(
                    header, in: file, at: scanner.position, buffer: buffer)
                if let reason { throw damage(reason) }
                next = header.nextOffset
                scanner.pass(header)
            }
        }
    }
}
