package import ApusPrimitives

extension ListOffsetsResponse.ListOffsetsPartitionResponse {
    /// The one after the tag of Apus's other fields, because this message has one of those too.
    private static var gapsTag: UInt32 { 0x4151 }

    /// The offsets at which the replica has lost records, ascending. Kafka's brokers name none.
    package var gaps: [Range<Offset>] {
        get {
            guard let field = unknownTaggedFields.first(where: { $0.tag == Self.gapsTag })
            else { return [] }
            var reader = ByteReader(field.content)
            var gaps: [Range<Offset>] = []
            while let start = try? reader.readInt64(), let end = try? reader.readInt64() {
                if start < end { gaps.append(Offset(start)..<Offset(end)) }
            }
            return gaps
        }
        set {
            unknownTaggedFields.removeAll { $0.tag == Self.gapsTag }
            if newValue.isEmpty { return }
            var writer = ByteWriter()
            for gap in newValue {
                writer.write(gap.lowerBound.rawValue)
                writer.write(gap.upperBound.rawValue)
            }
            unknownTaggedFields.append(TaggedField(tag: Self.gapsTag, content: writer.finish()))
            unknownTaggedFields.sort { $0.tag < $1.tag }
        }
    }
}
