internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// The first section after a piece's batches: their checksums, and an index by offset and by time.
///
/// Layout: the topic's name, the block size (4), a CRC-32C per block (4 + 4 each), the marks (4 + 20 each).
struct PieceIndex: Sendable {
    /// The first batch that starts in a stretch of the piece. It stands for all up to the next mark.
    struct Mark: Sendable {
        let offset: Offset
        let position: Int
        var maxTimestamp: Timestamp
    }

    /// For people who look into a bucket. Nothing reads it.
    let topic: String
    let blockBytes: Int
    /// Unlike a batch's own checksum, these cover base offsets and leader epochs.
    var checksums: [UInt32] = []
    /// Both columns ascend. The first is at position zero.
    var marks: [Mark] = []

    /// The last mark at or below `offset`, or else the first.
    func markNumber(for offset: Offset) -> Int {
        max(marks.indices.firstWhere { marks[$0].offset > offset } - 1, 0)
    }

    /// Checks the bytes that begin at `position`, which is the start of a block.
    func verify(_ bytes: Bytes, at position: Int, key: String) throws(ArchiveError) {
        for start in stride(from: 0, to: bytes.count, by: blockBytes) {
            let block = bytes.slice(start..<min(start + blockBytes, bytes.count))
            guard CRC32C.checksum(block) == checksums[(position + start) / blockBytes] else {
                throw .damaged(key: key, reason: "the checksum at \(position + start) is wrong")
            }
        }
    }

    func sealed(key: String) -> Bytes {
        var writer = ByteWriter()
        writer.write(string: topic, compact: false)
        writer.write(Int32(blockBytes))
        writer.write(elementCount: checksums.count, compact: false)
        for checksum in checksums { writer.write(checksum) }
        writer.write(elementCount: marks.count, compact: false)
        for mark in marks {
            writer.write(mark.offset.rawValue)
            writer.write(UInt32(mark.position))
            writer.write(mark.maxTimestamp.rawValue)
        }
        return ArchiveSeal.seal(writer.finish(), as: .index, key: key)
    }
}

extension PieceIndex {
    init(sealed bytes: Bytes, of piece: ArchiveEntry, key: String) throws(ArchiveError) {
        self = try ArchiveSeal.decode(bytes, as: .index, key: key) { (reader) throws(DecodeError) in
            let topic = try reader.readString(compact: false)
            var index = PieceIndex(topic: topic, blockBytes: Int(try reader.readInt32()))
            try reader.check((1...1 << 20).contains(index.blockBytes), "an impossible block size")
            index.checksums = try reader.readList { (reader) throws(DecodeError) in
                try reader.readUInt32()
            }
            index.marks = try reader.readList { (reader) throws(DecodeError) in
                Mark(
                    offset: Offset(try reader.readInt64()), position: Int(try reader.readUInt32()),
                    maxTimestamp: Timestamp(try reader.readInt64()))
            }
            try reader.check(index.fits(piece), "the index does not fit the batches")
            return index
        }
    }

    private func fits(_ piece: ArchiveEntry) -> Bool {
        guard let first = marks.first, let last = marks.last else { return false }
        return checksums.count == (Int(piece.size) + blockBytes - 1) / blockBytes
            && first.offset == piece.start && first.position == 0
            && last.offset < piece.end && last.position < piece.size
            && zip(marks, marks.dropFirst()).allSatisfy {
                $0.offset < $1.offset && $0.position < $1.position
            }
    }
}

/// The second section: the transactions whose abort markers are in the piece, as in a `.txnindex`.
extension [AbortedTransaction] {
    func sealed(key: String) -> Bytes {
        var writer = ByteWriter()
        writer.write(elementCount: count, compact: false)
        for transaction in self { transaction.write(into: &writer) }
        return ArchiveSeal.seal(writer.finish(), as: .aborts, key: key)
    }

    init(sealed bytes: Bytes, of piece: ArchiveEntry, key: String) throws(ArchiveError) {
        self = try ArchiveSeal.decode(bytes, as: .aborts, key: key) {
            (reader) throws(DecodeError) in
            let all = try reader.readList { (reader) throws(DecodeError) in
                AbortedTransaction(
                    from: try reader.readBytes(count: AbortedTransaction.size), at: 0)
            }
            try reader.check(
                all.allSatisfy { $0.isPlausible(inSegmentAt: piece.start) }
                    && zip(all, all.dropFirst()).allSatisfy { $1.mayFollow($0) },
                "the aborted transactions are out of order")
            return all
        }
    }
}

extension Range<Int> {
    /// The first number that satisfies a condition which holds for all later ones too; else the upper bound.
    func firstWhere(_ isReached: (Int) -> Bool) -> Int {
        var (low, high) = (lowerBound, upperBound)
        while low < high {
            let middle = low + (high - low) / 2
            if isReached(middle) { high = middle } else { low = middle + 1 }
        }
        return low
    }
}

extension RecordBatchHeader {
    /// Whether a record may be later than the header says, because the client has left the field out.
    var hasDoubtfulTime: Bool { baseTimestamp > maxTimestamp && deleteHorizon == nil }
}

extension RecordBatch {
    /// Visits each record's offset and timestamp. It may decompress.
    func forEachTime(_ visit: (Offset, Timestamp) -> Void) throws(BatchError) {
        var records = try records(decompressionLimit: LogConfiguration.defaultDecompressionLimit)
        while let record = try records.nextPlace() { visit(record.offset, record.timestamp) }
    }
}
