package import ApusPrimitives

/// The most frequent `ProduceRequest`, and its answer, without their arrays: one partition, no transaction, no tagged field.
///
/// This repeats the layout of `00_Produce.wire` by hand. `SingleProduceTests` holds it against the generated code, in every version.
package struct SingleProduce {
    package let acks: Int16
    package let timeoutMs: Int32
    /// Empty from version 13 on.
    package let name: String
    /// Zero before version 13.
    package let topicId: UUID128
    package let index: Int32
    package let records: Bytes
    private let version: Int16

    /// Reads the body of a request; nil where it has another shape.
    ///
    /// - Precondition: `ProduceRequest` has the version.
    package init?(_ body: ByteReader, version: Int16) throws(DecodeError) {
        var reader = body
        let compact = version >= 9
        self.version = version
        guard compact ? reader.skipZero() : try reader.readInt16() == -1 else { return nil }
        acks = try reader.readInt16()
        timeoutMs = try reader.readInt32()
        guard try reader.readCount(compact: compact) == 1 else { return nil }
        name = version < 13 ? try reader.readString(compact: compact) : ""
        topicId = version < 13 ? .zero : try reader.readUUID()
        guard try reader.readCount(compact: compact) == 1 else { return nil }
        index = try reader.readInt32()
        records = try reader.readBytes(compact: compact)
        // The ends of partition, topic and request.
        for _ in 0..<3 where compact && !reader.skipZero() { return nil }
    }

    /// The whole frame of the answer that the records were appended.
    package func acknowledgement(
        correlationID: Int32, baseOffset: Offset, logAppendTime: Timestamp, logStartOffset: Offset
    ) -> Bytes {
        let compact = version >= 9
        var writer = ByteWriter(capacity: 80 + name.utf8.count)
        writer.write(0 as Int32)
        writer.write(correlationID)
        writer.endStructure(compact)
        writer.write(elementCount: 1, compact: compact)
        if version < 13 {
            writer.write(string: name, compact: compact)
        } else {
            writer.write(topicId)
        }
        writer.write(elementCount: 1, compact: compact)
        writer.write(index)
        writer.write(ErrorCode.noError.rawValue)
        writer.write(baseOffset.rawValue)
        writer.write(logAppendTime.rawValue)
        if version >= 5 { writer.write(logStartOffset.rawValue) }
        if version >= 8 {
            // No errors of records, and no message.
            writer.write(elementCount: 0, compact: compact)
            writer.write(string: nil, compact: compact)
        }
        writer.endStructure(compact)
        writer.endStructure(compact)
        // No throttle time.
        writer.write(0 as Int32)
        writer.endStructure(compact)
        writer.patch(Int32(clamping: writer.count - 4), at: 0)
        return writer.finish()
    }
}

extension ByteWriter {
    /// No tagged fields.
    fileprivate mutating func endStructure(_ compact: Bool) { if compact { write(0 as UInt8) } }
}
