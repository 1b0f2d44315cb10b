package import ApusJSONText
package import ApusPrimitives

/// How a record names its schema.
package enum SchemaIdentifier: Sendable, Hashable, CustomStringConvertible {
    case id(Int32)
    case guid(SchemaGUID)

    package var description: String {
        switch self {
        case .id(let id): "schema \(id)"
        case .guid(let guid): "schema \(guid)"
        }
    }

    /// Byte 0 and the id, or byte 1 and the GUID.
    package var bytes: [UInt8] {
        switch self {
        case .id(let id): [0] + (0..<4).map { UInt8(truncatingIfNeeded: id >> (24 - 8 * $0)) }
        case .guid(let guid): [1] + guid.bytes
        }
    }
}

/// A key or value that seems to name a schema. A small integer also starts with byte 0, so only a
/// successful `ParsedSchema.decode(_:unions:isForQueries:budget:)` shows that it does.
///
/// The identifier comes before the data, or in a header. Protobuf's message path follows it.
package struct SchemaFrame: Sendable {
    package static let keyHeader = "__key_schema_id"
    package static let valueHeader = "__value_schema_id"

    package let identifier: SchemaIdentifier
    /// What follows the identifier.
    private let rest: Bytes
    /// The data, if the identifier is in a header.
    private let bareData: Bytes?

    /// nil if the bytes name no schema.
    ///
    /// - Parameter header: the value of the record's last `keyHeader` or `valueHeader`.
    package init?(_ data: Bytes, header: Bytes? = nil) {
        if let header, let found = Self.identifier(in: header) {
            (identifier, rest, bareData) = (found.identifier, found.rest, data)
        } else if let found = Self.identifier(in: data) {
            (identifier, rest, bareData) = (found.identifier, found.rest, nil)
        } else {
            return nil
        }
    }

    private static func identifier(in bytes: Bytes) -> (identifier: SchemaIdentifier, rest: Bytes)?
    {
        if bytes.count >= 5, bytes[0] == 0 {
            return (.id(bytes.load(at: 1, as: Int32.self)), bytes.slice(5..<bytes.count))
        }
        guard bytes.count >= 17, bytes[0] == 1,
            let guid = SchemaGUID(bytes: bytes.slice(1..<17).array)
        else { return nil }
        return (.guid(guid), bytes.slice(17..<bytes.count))
    }

    /// The data and the message's path, given the type of the schema that `identifier` names.
    package func contents(for type: SchemaType) throws(SchemaError) -> (
        message: [Int32], data: Bytes
    ) {
        guard type == .protobuf else { return ([0], bareData ?? rest) }
        var reader = ByteReader(rest)
        let invalid = SchemaError(.invalidData, "the path of the Protobuf message is invalid")
        guard let count = try? reader.readVarint(), (0...100).contains(count) else { throw invalid }
        var path: [Int32] = count == 0 ? [0] : []
        for _ in 0..<count {
            guard let index = try? reader.readVarint(), index >= 0 else { throw invalid }
            path.append(index)
        }
        return (path, bareData ?? rest.slice(reader.position..<rest.count))
    }

    /// What goes before the data, or into the header.
    package static func prefix(
        _ identifier: SchemaIdentifier, type: SchemaType, message: [Int32] = [0]
    ) -> [UInt8] {
        var bytes = identifier.bytes
        guard type == .protobuf else { return bytes }
        let path = message == [0] ? [] : message
        bytes.append(zigzag: Int64(path.count))
        for index in path { bytes.append(zigzag: Int64(index)) }
        return bytes
    }
}

extension ParsedSchema {
    /// A record's key or value: the identifier, the message's path and the data.
    package func encode(
        _ value: JSONValue, framedWith identifier: SchemaIdentifier,
        options: DataOptions = DataOptions(), budget: inout SchemaBudget
    ) throws(SchemaError) -> [UInt8] {
        try SchemaFrame.prefix(identifier, type: type, message: options.message)
            + encode(value, options: options, budget: &budget)
    }

    /// The data of a frame that names this schema, as compact JSON in UTF-8.
    package func decode(
        _ frame: SchemaFrame, unions: UnionStyle = .bare, isForQueries: Bool = false,
        budget: inout SchemaBudget
    ) throws(SchemaError) -> [UInt8] {
        let (message, data) = try frame.contents(for: type)
        var options = DataOptions(message: message, unions: unions)
        options.isForQueries = isForQueries
        return try decode(data, options: options, budget: &budget)
    }
}

extension [UInt8] {
    /// Seven bits to a byte, lowest first.
    package mutating func append(varint value: UInt64) {
        var rest = value
        while rest >= 0x80 {
            append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        append(UInt8(rest))
    }

    package mutating func append(zigzag value: Int64) {
        append(varint: UInt64(bitPattern: (value << 1) ^ (value >> 63)))
    }

    package mutating func append(littleEndian value: some FixedWidthInteger) {
        for shift in stride(from: 0, to: value.bitWidth, by: 8) {
            append(UInt8(truncatingIfNeeded: value >> shift))
        }
    }
}
