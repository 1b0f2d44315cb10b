internal import ApusPrimitives

extension AvroReader {
    /// The root record, with null for each field that is not wanted. Those are checked, but not built.
    mutating func record(keeping isWanted: [Bool]) throws(SchemaError) -> AvroValue {
        let fields = schema[schema.root].parts.fields
        try expect(values: fields.count, depth: 1)
        var values = [AvroValue](repeating: .null, count: fields.count)
        for position in fields.indices {
            if isWanted[position] {
                values[position] = try value(of: fields[position].type, depth: 1)
            } else {
                try skip(fields[position].type, depth: 1)
            }
        }
        return .record(values)
    }

    /// Throws if `value(of:depth:)` would, but does not name the place.
    private mutating func skip(_ index: AvroSchema.Index, depth: Int) throws(SchemaError) {
        let type = schema[index]
        switch type.kind {
        case .union:
            let branch = try position(among: type.parts.children.count, "branch of the union")
            try skip(type.parts.children[branch], depth: depth)
        case .record:
            try expect(values: type.parts.fields.count, depth: depth + 1)
            for position in type.parts.fields.indices {
                try skip(type.parts.fields[position].type, depth: depth + 1)
            }
        case .array, .map:
            while let count = try nextBlock(depth: depth + 1) {
                for _ in 0..<count {
                    if type.kind == .map { try skipText() }
                    try skip(type.element, depth: depth + 1)
                }
            }
        case .string: try skipText()
        default: _ = try scalar(type)
        }
    }
}
