internal import ApusLogEngine
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusRecordFormat

/// Builds a piece in memory: whole batches, unchanged, and then three sealed sections. They are the
/// `PieceIndex`, the aborted transactions and the producer snapshot at the piece's end. A fetch loads only
/// those that it needs.
struct PieceBuilder: ~Copyable {
    private let indexBytes: Int
    private var index: PieceIndex
    /// The batches are kept in chunks of this size, each of whole blocks.
    private let chunkBytes: Int
    private var chunks: [Bytes] = []
    private var chunk = ByteWriter()

    private(set) var size = 0
    /// The offset after the last batch.
    private(set) var end = Offset.none

    init(topic: String, _ sizes: ArchiveSizes) {
        indexBytes = sizes.indexBytes
        chunkBytes = 16 * sizes.blockBytes
        index = PieceIndex(topic: topic, blockBytes: sizes.blockBytes)
    }

    /// - Precondition: the batch follows the last one.
    /// - Throws: if the index needs the records' times, and their codec is missing.
    mutating func append(_ batch: RecordBatch) throws(ArchiveError) {
        let header = batch.header
        precondition(header.baseOffset >= end, "the batches of a piece do not ascend")
        var latest = header.maxTimestamp
        if header.hasDoubtfulTime {
            do throws(BatchError) { try batch.forEachTime { latest = max(latest, $1) } } catch {
                // The index is final, and searches would miss these records for good.
                if error.isLibraryFailure { throw .log(.invalidBatch(error)) }
            }
        }
        if let last = index.marks.last, last.position / indexBytes == size / indexBytes {
            index.marks[index.marks.count - 1].maxTimestamp = max(last.maxTimestamp, latest)
        } else {
            index.marks.append(
                .init(offset: header.baseOffset, position: size, maxTimestamp: latest))
        }
        var rest = batch.bytes
        while !rest.isEmpty {
            let count = min(rest.count, chunkBytes - chunk.count)
            chunk.write(raw: rest.slice(0..<count))
            rest = rest.slice(count..<rest.count)
            if chunk.count == chunkBytes { finishChunk(nextCapacity: chunkBytes) }
        }
        size += batch.bytes.count
        end = header.nextOffset
    }

    private mutating func finishChunk(nextCapacity: Int) {
        let bytes = exchange(&chunk, with: ByteWriter(capacity: nextCapacity)).finish()
        chunks.append(bytes)
        for start in stride(from: 0, to: bytes.count, by: index.blockBytes) {
            let block = bytes.slice(start..<min(start + index.blockBytes, bytes.count))
            index.checksums.append(CRC32C.checksum(block))
        }
    }

    /// - Precondition: there is at least one batch.
    mutating func finish(
        _ name: ObjectName, key: String, aborted: [AbortedTransaction], producers: Bytes,
        now: Timestamp
    ) -> (entry: ArchiveEntry, data: ObjectData) {
        if chunk.count > 0 { finishChunk(nextCapacity: 0) }
        let sections = [
            index.sealed(key: key), aborted.sealed(key: key),
            ArchiveSeal.seal(producers, as: .producers, key: key),
        ]
        let latest = index.marks.reduce(Timestamp.none) { max($0, $1.maxTimestamp) }
        let entry = ArchiveEntry(
            version: name.version, token: name.token, start: index.marks[0].offset, end: end,
            size: Int64(size), maxTimestamp: latest,
            ageTime: max(latest, now, Timestamp(0)),
            lowestAborted: aborted.map(\.firstOffset).min(), indexBytes: sections[0].count,
            abortBytes: sections[1].count, producerBytes: sections[2].count)
        return (entry, ObjectData(chunks: chunks + sections))
    }
}
