internal import ApusPrimitives

extension AvroSchema {
    /// Avro's binary encoding of a value of the root type, as serializers write it.
    package func bytes(of value: AvroValue, _ limits: SchemaLimits) throws(SchemaError) -> [UInt8] {
        // Serializers leave the length out if the whole schema is `bytes`.
        if self[root].kind == .bytes, case .bytes(let bytes) = value { return bytes.array }
        var output: [UInt8] = []
        output.reserveCapacity(128)
        try write(value, of: root, to: &output, SchemaBudget(limits))
        return output
    }

    /// - Precondition: the value is of this type.
    private func write(
        _ value: AvroValue, of index: Index, to output: inout [UInt8], _ budget: SchemaBudget
    ) throws(SchemaError) {
        var (value, type) = (value, self[index])
        if case .union(let branch, let inner) = value {
            output.append(zigzag: Int64(branch))
            (value, type) = (inner, self[type.parts.children[branch]])
        }
        switch value {
        case .array(let items):
            if !items.isEmpty { output.append(zigzag: Int64(items.count)) }
            for item in items { try write(item, of: type.element, to: &output, budget) }
            output.append(0)
        case .map(let entries):
            if !entries.isEmpty { output.append(zigzag: Int64(entries.count)) }
            for (key, value) in entries {
                output.append(scalar: .string(key), hasLength: true)
                try write(value, of: type.element, to: &output, budget)
            }
            output.append(0)
        case .record(let values):
            for position in values.indices {
                try write(
                    values[position], of: type.parts.fields[position].type, to: &output, budget)
            }
        default: output.append(scalar: value, hasLength: type.kind != .fixed)
        }
        try budget.check(outputBytes: output.count)
    }
}

extension [UInt8] {
    fileprivate mutating func append(scalar: AvroValue, hasLength: Bool) {
        switch scalar {
        case .boolean(let flag): append(flag ? 1 : 0)
        case .integer(let number): append(zigzag: number)
        case .symbol(let position): append(zigzag: Int64(position))
        case .float(let number): append(littleEndian: number.bitPattern)
        case .double(let number): append(littleEndian: number.bitPattern)
        case .bytes(let bytes):
            if hasLength { append(zigzag: Int64(bytes.count)) }
            append(contentsOf: bytes.array)
        case .string(let text):
            append(zigzag: Int64(text.utf8.count))
            append(contentsOf: text.utf8)
        case .null, .array, .map, .record, .union: break
        }
    }
}
