internal import ApusPrimitives

/// Reads Avro's binary encoding into values.
///
/// Bound: a few bytes can announce billions of nulls, so the values are limited by the size of the
/// data as well as by the budget.
struct AvroReader {
    let schema: AvroSchema
    var budget: SchemaBudget
    private var input: ByteReader
    private var valuesLeft: Int

    init(_ data: Bytes, writtenWith schema: AvroSchema, _ budget: SchemaBudget) {
        (self.schema, self.budget, input) = (schema, budget, ByteReader(data))
        valuesLeft = 65_536 + 8 * data.count
    }

    /// Reads the one value that the data must consist of.
    mutating func whole(_ read: (inout AvroReader) throws(SchemaError) -> AvroValue)
        throws(SchemaError) -> AvroValue
    {
        if schema[schema.root].kind == .bytes {
            // Serializers leave the length out if the whole schema is `bytes`.
            var framed: [UInt8] = []
            framed.append(zigzag: Int64(input.remaining))
            input = ByteReader(Bytes(framed + input.bytes.array))
        }
        let value = try read(&self)
        guard input.remaining == 0 else {
            let count = input.remaining
            throw invalid("\(count == 1 ? "1 byte is" : "\(count) bytes are") left after the value")
        }
        return value
    }

    /// A value as it was written.
    mutating func value(of index: AvroSchema.Index, depth: Int) throws(SchemaError) -> AvroValue {
        let type = schema[index]
        switch type.kind {
        case .union:
            let branch = try position(among: type.parts.children.count, "branch of the union")
            return .union(branch: branch, try value(of: type.parts.children[branch], depth: depth))
        case .record: return try record(type, depth: depth + 1)
        case .array, .map:
            return try collection(type.kind, depth: depth + 1) { reader throws(SchemaError) in
                try reader.value(of: type.element, depth: depth + 1)
            }
        default: return try scalar(type)
        }
    }

    private mutating func record(_ type: AvroType, depth: Int) throws(SchemaError) -> AvroValue {
        try expect(values: type.parts.fields.count, depth: depth)
        var values: [AvroValue] = []
        values.reserveCapacity(type.parts.fields.count)
        for position in type.parts.fields.indices {
            do {
                values.append(try value(of: type.parts.fields[position].type, depth: depth))
            } catch {
                throw error.within(type.parts.fields[position].name)
            }
        }
        return .record(values)
    }

    /// An array or a map.
    mutating func collection(
        _ kind: AvroType.Kind, depth: Int,
        element: (inout AvroReader) throws(SchemaError) -> AvroValue
    ) throws(SchemaError) -> AvroValue {
        var (items, entries) = ([AvroValue](), [(key: String, value: AvroValue)]())
        while let count = try nextBlock(depth: depth) {
            for _ in 0..<count {
                let key = kind == .map ? try text() : nil
                do {
                    let value = try element(&self)
                    if let key { entries.append((key, value)) } else { items.append(value) }
                } catch {
                    throw error.within(key ?? "\(items.count)")
                }
            }
        }
        return kind == .map ? .map(entries) : .array(items)
    }

    /// The number of elements in the next block; nil after the last.
    mutating func nextBlock(depth: Int) throws(SchemaError) -> Int? {
        let written = try long()
        // A negative count is followed by the block's size.
        if written < 0 { _ = try long() }
        let count = Int(clamping: written.magnitude)
        try expect(values: count, depth: depth)
        return count == 0 ? nil : count
    }

    mutating func expect(values count: Int, depth: Int) throws(SchemaError) {
        try budget.check(depth: depth)
        guard count <= valuesLeft else {
            throw SchemaError(.tooLarge, "the data announces far more values than it has bytes")
        }
        valuesLeft -= count
        try budget.spend(count)
    }

    /// A primitive, an enum or a fixed type.
    mutating func scalar(_ type: AvroType) throws(SchemaError) -> AvroValue {
        switch type.kind {
        case .boolean:
            let byte = try bytes(1)[0]
            guard byte < 2 else { throw invalid("a boolean is 0 or 1, not \(byte)") }
            return .boolean(byte == 1)
        case .int:
            let number = try long()
            guard Int32(exactly: number) != nil else { throw invalid("\(number) is not an int") }
            return .integer(number)
        case .long: return .integer(try long())
        case .float:
            return .float(Float(bitPattern: try bytes(4).load(at: 0, as: UInt32.self).byteSwapped))
        case .double:
            return .double(
                Double(bitPattern: try bytes(8).load(at: 0, as: UInt64.self).byteSwapped))
        case .bytes: return .bytes(try bytes(long()))
        case .string: return .string(try text())
        case .fixed: return .bytes(try bytes(Int64(type.parts.size)))
        case .enumeration:
            return .symbol(try position(among: type.parts.symbols.count, "symbol of the enum"))
        case .null, .record, .array, .map, .union: return .null
        }
    }

    mutating func position(among count: Int, _ what: StaticString) throws(SchemaError) -> Int {
        let position = try long()
        guard position >= 0, position < count else {
            throw invalid("no \(what) has the number \(position)")
        }
        return Int(position)
    }

    private mutating func long() throws(SchemaError) -> Int64 {
        do { return try input.readVarlong() } catch {
            throw invalid(error.reason == .varintTooLong ? "a number is too long" : Self.cutOff)
        }
    }

    private mutating func bytes(_ count: Int64) throws(SchemaError) -> Bytes {
        guard count >= 0 else { throw invalid("a length is negative") }
        do { return try input.readBytes(count: Int(count)) } catch { throw invalid(Self.cutOff) }
    }

    private mutating func text() throws(SchemaError) -> String {
        guard let text = try bytes(long()).text else { throw invalid(Self.notText) }
        return text
    }

    mutating func skipText() throws(SchemaError) {
        guard try bytes(long()).isUTF8 else { throw invalid(Self.notText) }
    }

    private static let notText = "a string is not UTF-8"
    private static let cutOff = "the data ends too early"

    private func invalid(_ message: String) -> SchemaError { SchemaError(.invalidData, message) }
}
