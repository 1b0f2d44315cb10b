package import ApusPrimitives

/// One complete record batch in memory: its header, read, and its bytes, untouched.
///
/// Nothing is copied; the bytes may share memory with a request or a read of a segment.
package struct RecordBatch: Sendable {
    /// Exactly this batch.
    package let bytes: Bytes
    package private(set) var header: RecordBatchHeader

    /// Who wrote a batch decides what it must keep to.
    package enum Source: Sendable {
        /// A client: offsets are not yet given, each has its record.
        case producer
        /// A log or a leader: offsets are final, and compaction may have left gaps.
        case log
    }

    /// The batch at the front of `bytes`, which may hold more after it.
    ///
    /// Throws when the header is not that of a batch or the batch is not all there. The checksum is
    /// for `validate`.
    package init(atFrontOf bytes: Bytes) throws(BatchError) {
        header = try RecordBatchHeader(reading: bytes)
        guard header.sizeInBytes <= bytes.count else {
            throw .truncated(needed: header.sizeInBytes, available: bytes.count)
        }
        self.bytes = bytes.slice(0..<header.sizeInBytes)
    }

    /// How many offsets a batch takes, from bytes whose header has been read before.
    package static func offsetCount(of batch: Bytes) -> Int64 {
        Int64(batch.load(at: RecordBatchHeader.Position.lastOffsetDelta, as: Int32.self)) + 1
    }

    /// Checks the checksum and the header's fields against each other. Records stay unopened.
    package func validate(from source: Source) throws(BatchError) {
        let computed = checksum()
        guard computed == header.crc else {
            throw .checksumMismatch(stored: header.crc, computed: computed)
        }
        // In 64 bits: a last delta of Int32.max has one offset more.
        let offsets = Int64(header.lastOffsetDelta) + 1
        let count = Int64(header.recordCount)
        switch source {
        case .log:
            guard count >= 0, count <= offsets else { throw invalidRecordCount }
        case .producer:
            guard count == offsets else { throw invalidRecordCount }
            try validateProducerFields()
        }
    }

    private func validateProducerFields() throws(BatchError) {
        guard !header.attributes.isControl else { throw .controlBatchFromProducer }
        let consistent =
            header.hasProducerID
            ? header.baseSequence >= 0 && header.producerEpoch > .none
            : !header.attributes.isTransactional
        guard consistent else {
            throw .inconsistentProducer(
                header.producerID, header.producerEpoch, baseSequence: header.baseSequence)
        }
    }

    private var invalidRecordCount: BatchError {
        .invalidRecordCount(header.recordCount, lastOffsetDelta: header.lastOffsetDelta)
    }

    private func checksum() -> UInt32 {
        CRC32C.checksum(bytes.slice(RecordBatchHeader.Position.attributes..<bytes.count))
    }

    // MARK: Stamping

    /// Gives the batch its place in the log. Both fields lie outside the checksum.
    ///
    /// Only for the single owner of the bytes, before anyone else reads them.
    ///
    /// - Precondition: the offsets of the batch fit after `baseOffset`; those of a real log do.
    package mutating func stamp(baseOffset: Offset, leaderEpoch: LeaderEpoch) {
        precondition(
            RecordBatchHeader.offsetsFit(base: baseOffset, lastDelta: header.lastOffsetDelta),
            "a batch at offset \(baseOffset) would pass the last offset there is")
        bytes.overwrite(baseOffset.rawValue, at: RecordBatchHeader.Position.baseOffset)
        bytes.overwrite(leaderEpoch.rawValue, at: RecordBatchHeader.Position.partitionLeaderEpoch)
        header.baseOffset = baseOffset
        header.partitionLeaderEpoch = leaderEpoch
    }

    /// Writes whose clock the batch's times come from, and the greatest of them, and computes the
    /// checksum again where one of these was another. For the single owner of the bytes, as above.
    ///
    /// A delete horizon goes: only compaction gives one.
    package mutating func stamp(_ type: TimestampType, maxTimestamp: Timestamp) {
        var attributes = header.attributes
        attributes.timestampType = type
        attributes.hasDeleteHorizon = false
        if attributes == header.attributes, maxTimestamp == header.maxTimestamp { return }
        header.attributes = attributes
        header.maxTimestamp = maxTimestamp
        bytes.overwrite(attributes.rawValue, at: RecordBatchHeader.Position.attributes)
        bytes.overwrite(maxTimestamp.rawValue, at: RecordBatchHeader.Position.maxTimestamp)
        header.crc = checksum()
        bytes.overwrite(header.crc, at: RecordBatchHeader.Position.crc)
    }

    /// Gives every record the time of the append (`message.timestamp.type=LogAppendTime`).
    package mutating func stamp(logAppendTime: Timestamp) {
        stamp(.logAppendTime, maxTimestamp: logAppendTime)
    }

    // MARK: Records

    /// The batch's records, for reading one after another.
    ///
    /// - Parameter decompressionLimit: bytes that compressed records may expand to; more is refused
    ///   before it is allocated.
    package func records(decompressionLimit: Int) throws(BatchError) -> Records {
        var decompressor = Decompressor(limit: decompressionLimit)
        return Records(
            header: header, content: try content(by: &decompressor, limit: decompressionLimit))
    }

    /// The bytes after the header, decompressed if need be. A batch emptied by compaction has none,
    /// whatever its codec.
    ///
    /// - Parameter limit: as `decompressionLimit` of `records`.
    package func content(
        by decompressor: inout Decompressor, limit: Int
    ) throws(BatchError) -> Bytes {
        let stored = bytes.slice(RecordBatchHeader.size..<bytes.count)
        if header.compression == .none || stored.isEmpty { return stored }
        do throws(CompressionError) {
            return try decompressor.decompress(stored, by: header.compression, limit: limit)
        } catch {
            throw .compression(error)
        }
    }

    /// 1 GiB: whatever a codec makes of it, the batch stays below the 2 GiB that its length can say.
    private static let mostRewritten = 1 << 30

    /// The batch with other content, as bytes of their own with a new checksum.
    ///
    /// - Parameters:
    ///   - content: the records, not compressed. More than `mostRewritten` bytes are refused.
    ///   - compression: how they are to be stored.
    ///   - level: the codec's own scale; nil for its default.
    package func replacing(
        _ content: Bytes, compression: Compression, level: Int? = nil
    ) throws(BatchError) -> RecordBatch {
        var attributes = header.attributes
        attributes.setCompression(compression)
        let packed: Bytes
        do throws(CompressionError) {
            guard content.count <= Self.mostRewritten else {
                throw .exceedsLimit(header.compression, limit: Self.mostRewritten)
            }
            packed = content.isEmpty ? content : try compression.compress(content, level: level)
        } catch {
            throw .compression(error)
        }
        return try RecordBatch(
            atFrontOf: RecordBatchHeader.seal(
                header: bytes.slice(0..<RecordBatchHeader.size), attributes: attributes,
                payload: packed))
    }
}

extension RecordBatchHeader {
    /// Joins a header's bytes and its records, and fills in attributes, length and checksum.
    ///
    /// - Precondition: `header` has 61 bytes; the batch stays below 2 GiB.
    static func seal(header: Bytes, attributes: BatchAttributes, payload: Bytes) -> Bytes {
        precondition(header.count == size, "a header has \(size) bytes")
        let count = size + payload.count
        precondition(count <= Int(Int32.max), "a record batch of \(count) bytes")
        var writer = ByteWriter(capacity: count)
        writer.write(raw: header)
        writer.write(raw: payload)
        return finishInPlace(writer.finish(), attributes: attributes)
    }

    /// Fills in attributes, length and checksum of a batch that is otherwise complete and that
    /// nobody else reads yet.
    static func finishInPlace(_ bytes: Bytes, attributes: BatchAttributes) -> Bytes {
        let count = bytes.count
        bytes.overwrite(Int32(count - prefixSize), at: Position.batchLength)
        bytes.overwrite(attributes.rawValue, at: Position.attributes)
        let sum = CRC32C.checksum(bytes.slice(Position.attributes..<count))
        bytes.overwrite(sum, at: Position.crc)
        return bytes
    }
}
