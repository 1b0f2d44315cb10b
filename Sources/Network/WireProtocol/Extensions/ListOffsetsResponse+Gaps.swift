package import ApusPrimitives

extension ListOffsetsRequest {
    /// Asks for `offsetGaps` in the response.
    package var wantsOffsetGaps: Bool {
        get { unknownTaggedFields[apus: 2] != nil }
        set { unknownTaggedFields[apus: 2] = newValue ? .empty : nil }
    }
}

extension ListOffsetsResponse.ListOffsetsPartitionResponse {
    /// The offsets at which the replica has lost records, ascending. Kafka's brokers name none.
    package var gaps: [Range<Offset>] {
        get { self[ranges: 1] }
        set { self[ranges: 1] = newValue }
    }

    /// The offsets that a leader has skipped with empty batches, ascending. Kafka's brokers name none.
    package var offsetGaps: [Range<Offset>] {
        get { self[ranges: 2] }
        set { self[ranges: 2] = newValue }
    }

    private subscript(ranges number: UInt32) -> [Range<Offset>] {
        get {
            var reader = ByteReader(unknownTaggedFields[apus: number] ?? .empty)
            var ranges: [Range<Offset>] = []
            while let start = try? reader.readInt64(), let end = try? reader.readInt64() {
                if start < end { ranges.append(Offset(start)..<Offset(end)) }
            }
            return ranges
        }
        set {
            var writer = ByteWriter()
            for range in newValue {
                writer.write(range.lowerBound.rawValue)
                writer.write(range.upperBound.rawValue)
            }
            unknownTaggedFields[apus: number] = newValue.isEmpty ? nil : writer.finish()
        }
    }
}
