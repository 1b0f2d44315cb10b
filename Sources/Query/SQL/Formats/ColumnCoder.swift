internal import ApusPrimitives

/// Reads and writes the key columns or the value columns of a declared source. Immutable.
struct ColumnCoder: Sendable {
    let format: SQLFormat
    let fields: [SQLField]
    let isKey: Bool
    private let isUnwrapped: Bool
    private let layout: TypeLayout
    private let jsonPrefixes: [Bytes]?

    /// The type on the wire: that of a single key column, and otherwise a struct.
    var wireType: SQLType { layout.type }

    /// Refuses what the format cannot hold. A key without fields is ignored, and written as null.
    init(_ format: SQLFormat, fields: [SQLField], isKey: Bool, hints: SchemaHints = SchemaHints())
        throws(Failure)
    {
        (self.format, self.fields, self.isKey) = (format, fields, isKey)
        isUnwrapped = isKey && fields.count == 1 && format.unwrapsKeys
        layout = TypeLayout(
            isUnwrapped ? fields[0].type : .structure(fields), isAvro: format.kind == .avro,
            isStrict: format.isStrict, hints: hints)
        jsonPrefixes = isUnwrapped ? nil : JSONColumns.prefixes(of: fields)
        try check()
    }

    private var part: String { isKey ? "key" : "value" }
    private var isIgnored: Bool { fields.isEmpty && (isKey || format.kind == .kafka) }
    private var delimited: DelimitedColumns { DelimitedColumns(delimiter: format.delimiter) }

    private func check() throws(Failure) {
        let advice = "set \(part.uppercased())_FORMAT to JSON or AVRO"
        switch format.kind {
        case .absent where !isKey: throw Failure("the format NONE is only for keys")
        case .absent where !fields.isEmpty:
            throw Failure("the format NONE cannot hold the key column \(fields[0].name); \(advice)")
        case .kafka where fields.count > 1:
            throw Failure(
                "the format KAFKA holds one column, and the \(part) has \(fields.count); \(advice)")
        case .delimited where !delimited.isUsable:
            throw Failure(
                "a delimiter is an ASCII character other than a double quote or a line break")
        default: break
        }
        for field in fields {
            if isKey, Self.hasMap(field.type) {
                throw Failure(
                    "the key column \(field.name) has a MAP, and equal maps can have different bytes"
                )
            }
            let fits =
                switch field.type {
                case .int, .bigint, .double, .string, .bytes: true
                case .array, .map, .structure: format.kind != .kafka && format.kind != .delimited
                default: format.kind != .kafka
                }
            if fits { continue }
            throw Failure(
                "the format \(format.kind.rawValue) cannot hold the \(field.type) column \(field.name); \(advice)"
            )
        }
    }

    private static func hasMap(_ type: SQLType) -> Bool {
        switch type {
        case .map: true
        case .array(let element): hasMap(element)
        case .structure(let fields): fields.contains { hasMap($0.type) }
        default: false
        }
    }

    private var registryNeeded: Failure {
        Failure("the format \(format.kind.rawValue) needs a schema registry", endsQuery: true)
    }

    // MARK: Reading

    /// Appends one value for each field, of exactly its type. Returns false if the bytes mean null.
    /// `row` changes only if it returns true.
    ///
    /// - Parameter header: the record's last `__key_schema_id` or `__value_schema_id`.
    /// - Throws: `Failure`, `SQLSchemaMismatch` or `SQLSchemaNeeded`.
    func read(
        _ bytes: Bytes, header: Bytes?, schemas: (any SQLSchemas)?, into row: inout [SQLValue]
    ) throws -> Bool {
        if isIgnored { return true }
        let start = row.count
        do {
            switch format.kind {
            case .json: return try read(json: bytes, into: &row)
            case .jsonSchema: return try read(json: Self.unframed(bytes, header), into: &row)
            case .avro, .protobuf: return try decode(bytes, header, schemas, into: &row)
            case .delimited: try delimited.read(bytes, as: fields, into: &row)
            case .kafka: return try appendSingle(to: &row) { try primitive(bytes) }
            case .absent: break
            }
            return true
        } catch let misfit as Misfit {
            row.removeSubrange(start...)
            let path = Substring(misfit.path.unicodeScalars.dropFirst(2))
            let place = path.isEmpty ? "the \(part)" : "the \(isKey ? "key " : "")column \(path)"
            throw Failure("\(place): \(misfit.reason)")
        }
    }

    private func appendSingle(to row: inout [SQLValue], _ read: () throws -> SQLValue) throws
        -> Bool
    {
        let value = try Misfit.within("->\(fields[0].name)", read)
        if !value.isNull { row.append(value) }
        return !value.isNull
    }

    private func read(json: Bytes, into row: inout [SQLValue]) throws -> Bool {
        var reader = JSONColumns(for: json, allowsEntries: format.kind == .jsonSchema)
        if isUnwrapped { return try appendSingle(to: &row) { try reader.whole(json, as: layout) } }
        if try reader.read(json, as: layout, into: &row) { return true }
        // It is not an object, so this throws unless it is null.
        _ = try reader.whole(json, as: layout)
        return false
    }

    /// JSON describes itself, so the schema that its id or GUID names is not fetched.
    private static func unframed(_ bytes: Bytes, _ header: Bytes?) throws -> Bytes {
        if bytes.count >= 5, bytes[0] == 0 { return bytes.slice(5..<bytes.count) }
        if bytes.count >= 17, bytes[0] == 1 { return bytes.slice(17..<bytes.count) }
        if header != nil { return bytes }
        throw Misfit("the bytes do not begin with a schema's id; for plain JSON, declare JSON")
    }

    private func decode(
        _ bytes: Bytes, _ header: Bytes?, _ schemas: (any SQLSchemas)?, into row: inout [SQLValue]
    ) throws -> Bool {
        guard let schemas else { throw registryNeeded }
        let value: WrittenValue
        do { value = try schemas.decode(bytes, header: header, format: format) } catch {
            if error is SQLSchemaMismatch { throw SQLSchemaMismatch("the \(part): \(error)") }
            throw error is SQLSchemaNeeded ? error : Misfit("\(error)")
        }
        var allowance = MemberAllowance(for: bytes)
        if isUnwrapped { return try appendSingle(to: &row) { try layout.adapt(value, &allowance) } }
        if value.isNull { return false }
        try layout.adapt(value, into: &row, &allowance)
        return true
    }

    /// As Kafka's own serializers write it.
    private func primitive(_ bytes: Bytes) throws -> SQLValue {
        switch (fields[0].type, bytes.count) {
        case (.string, _): .string(bytes.text ?? String(decoding: bytes.array, as: UTF8.self))
        case (.bytes, _): .bytes(bytes.array)
        case (.int, 4): .integer(Int64(bytes.load(at: 0, as: Int32.self)))
        case (.bigint, 8): .integer(bytes.load(at: 0, as: Int64.self))
        case (.double, 8): .double(Double(bitPattern: bytes.load(at: 0, as: UInt64.self)))
        case (let type, let count):
            throw Misfit(
                "\(type) has \(type == .int ? 4 : 8) bytes in the format KAFKA, not \(count); for a number "
                    + "in text, declare STRING, or \(isKey ? "KEY_FORMAT = 'JSON'" : "VALUE_FORMAT = 'DELIMITED'")"
            )
        }
    }

    // MARK: Writing

    /// nil for a null key or value. Throws only `Failure`.
    ///
    /// - Parameter values: one for each field, of its type.
    func write(_ values: ArraySlice<SQLValue>, encoder: SQLSchemaEncoder?) throws -> Bytes? {
        precondition(values.count == fields.count, "each column needs one value")
        let first = values.first ?? .null
        if isIgnored || isUnwrapped && first.isNull { return nil }
        switch format.kind {
        case .json: return JSONColumns.write(values, prefixes: jsonPrefixes)
        case .delimited: return delimited.write(values)
        case .kafka: return try bytes(ofPrimitive: first)
        case .absent: return nil
        case .avro:
            guard let encoder else { throw registryNeeded }
            do { return try encoder(isUnwrapped ? first : layout.structure(of: values)) } catch {
                throw Failure("the \(part) does not fit its schema: \(error)")
            }
        case .protobuf, .jsonSchema:
            throw Failure("writing \(format.kind.rawValue) is not supported", endsQuery: true)
        }
    }

    private func bytes(ofPrimitive value: SQLValue) throws(Failure) -> Bytes? {
        func bigEndian(_ number: some FixedWidthInteger) -> Bytes {
            var writer = ByteWriter(capacity: 8)
            writer.write(number)
            return writer.finish()
        }
        switch (value, fields[0].type) {
        case (.null, _): return nil
        case (.string(let text), .string): return Bytes(text)
        case (.bytes(let bytes), .bytes): return Bytes(bytes)
        case (.integer(let number), .int) where Int32(exactly: number) != nil:
            return bigEndian(Int32(number))
        case (.integer(let number), .bigint): return bigEndian(number)
        case (.double(let number), .double):
            return bigEndian((number.isNaN ? .nan : number).bitPattern)
        case (_, let type): throw .expected("for the column \(fields[0].name), \(type)", value)
        }
    }
}
