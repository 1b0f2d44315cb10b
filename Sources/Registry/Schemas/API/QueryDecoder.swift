internal import ApusJSONText
package import ApusPrimitives

/// Turns the data of one schema into JSON for a query, which may want only some of a record's fields.
///
/// The other fields are checked without being built. Data that fails that check is decoded as a whole,
/// so which records are damaged, and how, does not depend on what is wanted. Used by one task.
package final class QueryDecoder {
    private struct Message {
        let layout: MessageLayout
        let wanted: [FieldLayout]
    }

    package let schema: ParsedSchema
    private let isWanted: (String) -> Bool
    /// Only if the schema is an Avro record. It has a flag for each field.
    private let record: (schema: AvroSchema, isWanted: [Bool])?
    private let protobuf: ProtobufSchema?
    /// By their paths. nil for one that is always decoded as a whole.
    private var messages: [[Int32]: Message?] = [:]

    /// - Parameter isWanted: judges the name of a field of the outermost record.
    package init(_ schema: ParsedSchema, isWanted: @escaping (String) -> Bool) {
        self.schema = schema
        self.isWanted = isWanted
        protobuf = schema.format as? ProtobufSchema
        if let avro = schema.format as? AvroSchema, avro[avro.root].kind == .record {
            record = (avro, avro[avro.root].parts.fields.map { isWanted($0.name) })
        } else {
            record = nil
        }
    }

    /// The JSON with all fields.
    package func whole(_ frame: SchemaFrame) throws(SchemaError) -> Bytes {
        var budget = SchemaBudget()
        return Bytes(try schema.decode(frame, isForQueries: true, budget: &budget))
    }

    /// The JSON with at least the wanted fields.
    package func wantedPart(_ frame: SchemaFrame) throws(SchemaError) -> Bytes {
        if let json = try? selection(of: frame) { return json }
        return try whole(frame)
    }

    private func selection(of frame: SchemaFrame) throws(SchemaError) -> Bytes? {
        let (path, data) = try frame.contents(for: schema.type)
        var budget = SchemaBudget()
        if let (avro, isWanted) = record {
            var reader = AvroReader(data, writtenWith: avro, budget)
            let value = try reader.whole { reader throws(SchemaError) in
                try reader.record(keeping: isWanted)
            }
            var options = DataOptions(message: path)
            options.isForQueries = true
            let output = AvroToJSON(avro, options, limit: budget.limits.outputBytes)
            return try output.json(ofRoot: value, keeping: isWanted)
        }
        guard let protobuf, let message = try message(at: path, in: protobuf) else { return nil }
        return try ProtobufDecoder.json(
            of: message.wanted, in: data, as: message.layout, protobuf.types, &budget)
    }

    /// The members of a well-known type are not its fields, and extensions add further ones.
    private func message(at path: [Int32], in protobuf: ProtobufSchema) throws(SchemaError)
        -> Message?
    {
        if let known = messages[path] { return known }
        let layout = try protobuf.message(at: path)
        let isPlain =
            layout.wellKnown == nil && protobuf.types.extensionsByNumber[layout.name] == nil
        let message =
            isPlain
            ? Message(layout: layout, wanted: layout.fields.filter { isWanted($0.name) }) : nil
        messages[path] = .some(message)
        return message
    }
}
