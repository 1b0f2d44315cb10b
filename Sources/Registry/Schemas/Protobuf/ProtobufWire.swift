package import ApusPrimitives

/// One value in Protobuf's binary format.
package struct WireField {
    enum Kind: UInt8 {
        case varint = 0
        case fixed64, delimited, group, groupEnd, fixed32
    }

    /// What a value takes from the budget. It is high because all values of a message are held at once.
    static let steps = 4

    var number: Int32
    var kind: Kind
    /// A varint, or a fixed number.
    package var bits: UInt64 = 0
    /// What a length announces, or what is inside a group.
    package var bytes = Bytes.empty

    /// The values of one message, in their order. Nested messages stay bytes.
    static func all(in data: Bytes, _ budget: inout SchemaBudget) throws(SchemaError) -> [WireField]
    {
        var reader = ByteReader(data)
        var fields: [WireField] = []
        while reader.remaining > 0 {
            try budget.spend(steps)
            var field = try WireField(from: &reader)
            if field.kind == .groupEnd { throw malformed("a group ends that has not begun") }
            if field.kind == .group { try field.readGroup(from: &reader, &budget) }
            fields.append(field)
        }
        return fields
    }

    static func malformed(_ reason: String) -> SchemaError {
        SchemaError(.invalidData, "not Protobuf: \(reason)")
    }

    /// Reads what follows the tag. Of a group that is nothing.
    mutating func readValue(from reader: inout ByteReader) throws(SchemaError) {
        do throws(DecodeError) {
            switch kind {
            case .varint: bits = try reader.readUnsignedVarlong()
            case .fixed64: bits = try reader.readInteger(UInt64.self).byteSwapped
            case .fixed32: bits = UInt64(try reader.readUInt32().byteSwapped)
            case .delimited:
                bytes = try reader.readBytes(count: Int(clamping: try reader.readUnsignedVarlong()))
            case .group, .groupEnd: break
            }
        } catch {
            throw Self.malformed("the value of field \(number) is cut short or too long")
        }
    }

    private mutating func readGroup(from reader: inout ByteReader, _ budget: inout SchemaBudget)
        throws(SchemaError)
    {
        let start = reader.position
        var (open, end) = ([number], start)
        while let innermost = open.last {
            try budget.spend()
            try budget.check(depth: open.count)
            end = reader.position
            guard reader.remaining > 0 else {
                throw Self.malformed("group \(innermost) does not end")
            }
            let field = try WireField(from: &reader)
            if field.kind == .group { open.append(field.number) }
            if field.kind == .groupEnd, open.removeLast() != field.number {
                throw Self.malformed("group \(innermost) ends as group \(field.number)")
            }
        }
        bytes = reader.bytes.slice(start..<end)
    }
}

extension WireField {
    private init(from reader: inout ByteReader) throws(SchemaError) {
        guard let tag = try? reader.readUnsignedVarlong(), tag >= 8, tag <= UInt32.max,
            let kind = Kind(rawValue: UInt8(tag & 7))
        else { throw Self.malformed("a field has an invalid tag") }
        self.init(number: Int32(tag >> 3), kind: kind)
        try readValue(from: &reader)
    }
}

extension [UInt8] {
    mutating func append(tag number: Int32, _ kind: WireField.Kind) {
        append(varint: UInt64(number) << 3 | UInt64(kind.rawValue))
    }

    /// A number without its tag.
    mutating func append(bits: UInt64, as kind: WireField.Kind) {
        switch kind {
        case .fixed64: append(littleEndian: bits)
        case .fixed32: append(littleEndian: UInt32(truncatingIfNeeded: bits))
        default: append(varint: bits)
        }
    }

    /// A string, bytes, a message or a group, with its tag.
    mutating func append(field number: Int32, _ content: [UInt8], isGroup: Bool = false) {
        append(tag: number, isGroup ? .group : .delimited)
        if !isGroup { append(varint: UInt64(content.count)) }
        append(contentsOf: content)
        if isGroup { append(tag: number, .groupEnd) }
    }

    mutating func append(field number: Int32, text: String) {
        append(field: number, [UInt8](text.utf8))
    }

    mutating func append(field number: Int32, integer: some BinaryInteger) {
        append(tag: number, .varint)
        append(varint: UInt64(truncatingIfNeeded: integer))
    }

    mutating func append(wire field: WireField) {
        if field.kind == .delimited || field.kind == .group {
            return append(field: field.number, field.bytes.array, isGroup: field.kind == .group)
        }
        append(tag: field.number, field.kind)
        append(bits: field.bits, as: field.kind)
    }
}
