package import ApusPrimitives
package import ApusRecordFormat

/// Walks the batch headers of a segment file. It reads in chunks that grow while the batches are small.
/// `BatchReader` is the other walk, for callers that need the records.
package struct BatchScanner {
    package enum Step {
        case batch(RecordBatchHeader)
        case end
        /// The bytes at `position` are not a whole batch. The text says why.
        case damage(String)
    }

    private let file: any File
    /// Nothing from this position on is read.
    private let end: Int
    /// Where the next batch begins.
    package private(set) var position: Int
    private var chunk = Bytes.empty
    private var chunkStart = 0
    private var chunkSize: Int

    private static let largestChunk = 65_536

    package init(file: any File, from position: Int, to end: Int, firstChunk: Int = 4096) {
        self.file = file
        self.position = position
        self.end = end
        chunkSize = firstChunk
    }

    /// The batch at `position`, without moving on.
    package mutating func peek() throws(FileError) -> Step {
        if position >= end { return .end }
        let isInside =
            position >= chunkStart
            && position + RecordBatchHeader.size <= chunkStart + chunk.count
        if !isInside { try fill() }
        do throws(BatchError) {
            let header = try RecordBatchHeader(reading: chunk, at: position - chunkStart)
            guard header.sizeInBytes <= end - position else {
                return .damage(
                    "a batch of \(header.sizeInBytes) bytes where \(end - position) are left")
            }
            return .batch(header)
        } catch {
            return .damage(error.description)
        }
    }

    /// Moves past the batch that `peek` returned.
    package mutating func pass(_ header: RecordBatchHeader) { position += header.sizeInBytes }

    private mutating func fill() throws(FileError) {
        // The batches are small, so a larger chunk saves reads.
        if !chunk.isEmpty, position < chunkStart + chunk.count + RecordBatchHeader.size {
            chunkSize = min(chunkSize * 2, Self.largestChunk)
        }
        chunk = try file.read(count: min(chunkSize, end - position), at: position)
        chunkStart = position
    }

    /// Verifies the checksum of the batch at `start`. It reads in chunks, so a damaged length costs no
    /// memory. Returns what is wrong, or nil.
    package static func verify(
        _ header: RecordBatchHeader, in file: any File, at start: Int, buffer: ByteStorage
    ) throws(FileError) -> String? {
        guard header.recordCount >= 0,
            Int64(header.recordCount) <= Int64(header.lastOffsetDelta) + 1
        else {
            return "\(header.recordCount) records with last offset delta \(header.lastOffsetDelta)"
        }
        var sum: UInt32 = 0
        var position = start + checksumStart
        let end = start + header.sizeInBytes
        while position < end {
            let wanted = min(buffer.capacity, end - position)
            let part = unsafe UnsafeMutableRawBufferPointer(
                rebasing: buffer.unsafeMutable[0..<wanted])
            let got = unsafe try file.read(into: part, at: position)
            guard got == wanted else { return "the file ends at \(position + got)" }
            sum = unsafe CRC32C.checksum(UnsafeRawBufferPointer(part), continuing: sum)
            position += got
        }
        if sum == header.crc { return nil }
        return "checksum \(header.crc) in the header, \(sum) over the bytes"
    }

    /// Where the checksummed part of a batch begins: at the attributes, after base offset, length,
    /// leader epoch, magic and the checksum itself.
    private static let checksumStart = 8 + 4 + 4 + 1 + 4
}

/// A batch's header and its position in the segment.
struct LocatedBatch {
    let position: Int
    let header: RecordBatchHeader
}
