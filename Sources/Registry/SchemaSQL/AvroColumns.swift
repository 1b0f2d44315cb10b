internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSQL
internal import ApusSchemas

/// Avro's types and values as those of SQL.
///
/// - A union of several types besides null is a struct with a member for each.
/// - An array of Kafka Connect's map entries is a map.
/// - Times in units other than milliseconds, and local timestamps, are plain numbers unless they are declared as times.
struct AvroColumns {
    /// No declared type reaches this deep, so what lies below is not converted.
    private static let mostLevels = 40
    private static let unnamedTypes = Dictionary(
        uniqueKeysWithValues: [
            AvroType.Kind.boolean, .int, .long, .float, .double, .bytes, .string, .array, .map,
        ].map { ($0, WrittenType($0.rawValue)) })

    let schema: AvroSchema

    func type(of index: AvroSchema.Index, _ walk: TypeWalk) throws -> SQLType {
        try walk.visit(index) {
            let avro = schema[index]
            switch avro.logical {
            case .decimal(let precision, let scale)?:
                return try TypeWalk.decimal(precision: precision, scale: scale)
            case .date?: return .date
            case .time(3)?: return .time
            case .timestamp(3, isLocal: false)?: return .timestamp
            default: break
            }
            switch avro.kind {
            case .null: throw TypeWalk.refusal("the type is null")
            case .boolean: return .boolean
            case .int: return .int
            case .long: return .bigint
            case .float, .double: return .double
            case .bytes, .fixed: return .bytes
            case .string, .enumeration: return .string
            case .map: return .map(try type(of: avro.element, walk))
            case .array:
                if let entry = schema.mapEntry(of: avro) {
                    return .map(try type(of: entry.value, walk))
                }
                return .array(try type(of: avro.element, walk))
            case .record:
                return try walk.structure(avro.parts.fields.map { ($0.name, $0.type) }) {
                    try type(of: $0, walk)
                }
            case .union:
                let branches = avro.parts.children.filter { schema[$0].kind != .null }
                if branches.count == 1 { return try type(of: branches[0], walk) }
                return try walk.structure(branches.map { (schema[$0].branchName, $0) }) {
                    try type(of: $0, walk)
                }
            }
        }
    }

    func value(_ written: AvroValue, of index: AvroSchema.Index, level: Int = 0) throws
        -> WrittenValue
    {
        var (written, type) = (written, schema[index])
        var branches: [String] = []
        if case .union(let branch, let inner) = written {
            if schema.isChoice(type) {
                branches = type.parts.children.map { schema[$0].branchName }
            }
            written = inner
            type = schema[type.parts.children[branch]]
        }
        guard level <= Self.mostLevels, type.kind != .null else { return .null }
        return WrittenValue(
            try content(of: written, type, level: level + 1),
            of: (branches.isEmpty ? Self.unnamedTypes[type.kind] : nil)
                ?? WrittenType(type.branchName, aliases: type.shortAliases, branches: branches))
    }

    /// - Parameter level: that of its parts.
    private func content(of written: AvroValue, _ type: AvroType, level: Int) throws
        -> WrittenValue.Content
    {
        switch written {
        case .record(let values):
            return .record(
                try zip(type.parts.fields, values).map { field, written in
                    var member = WrittenMember(
                        field.name, try value(written, of: field.type, level: level))
                    member.aliases = field.aliases
                    return member
                })
        case .map(let entries):
            return .map(
                try entries.map {
                    WrittenMember($0.key, try value($0.value, of: type.element, level: level))
                })
        case .array(let items):
            guard let types = schema.mapEntry(of: type) else {
                return .array(try items.map { try value($0, of: type.element, level: level) })
            }
            return .map(try items.map { try entry($0, types, level: level) })
        default: return Self.scalar(written, of: type)
        }
    }

    private func entry(
        _ record: AvroValue, _ types: (key: AvroSchema.Index, value: AvroSchema.Index), level: Int
    ) throws -> WrittenMember {
        guard case .record(let values) = record else {
            throw SQLSchemaProblem("an entry of a map is not a record")
        }
        let key: String
        switch try value(values[0], of: types.key, level: min(level, Self.mostLevels)).content {
        case .scalar(.string(let text)), .symbol(let text, _): key = text
        case .scalar(.integer(let number)): key = String(number)
        case .scalar(.boolean(let flag)): key = String(flag)
        default: throw SQLSchemaProblem("a key of a map is not a string, an integer or a boolean")
        }
        return WrittenMember(key, try value(values[1], of: types.value, level: level))
    }

    /// A date or a time stays a number. The declared type says what it means.
    private static func scalar(_ written: AvroValue, of type: AvroType) -> WrittenValue.Content {
        switch (written, type.logical) {
        case (.boolean(let flag), _): .scalar(.boolean(flag))
        case (.integer(let number), .time(6)?), (.integer(let number), .timestamp(6, _)?):
            .fineTime(number, perMillisecond: 1000)
        case (.integer(let number), .timestamp(9, _)?): .fineTime(number, perMillisecond: 1_000_000)
        case (.integer(let number), _): .scalar(.integer(number))
        case (.float(let number), _): .scalar(.double(Double(number)))
        case (.double(let number), _): .scalar(.double(number))
        case (.string(let text), _): .scalar(.string(text))
        case (.symbol(let position), _): .symbol(type.parts.symbols[position], number: nil)
        case (.bytes(let bytes), .decimal(_, let scale)?):
            .scalar(SQLValue(unscaled: bytes, scale: scale))
        case (.bytes(let bytes), .uuid?):
            .uuid(bytes.array, text: SchemaGUID(bytes: bytes.array)?.description ?? "")
        case (.bytes(let bytes), _): .binary(bytes.array)
        default: .scalar(.null)
        }
    }
}

extension AvroType {
    /// The member that stands for it as a branch of a union.
    var branchName: String { parts.name?.short ?? kind.rawValue }
    /// That name, and then the former ones.
    var branchNames: [String] { [branchName] + shortAliases }
}

extension AvroSchema {
    /// Whether a union has several types besides null.
    func isChoice(_ union: AvroType) -> Bool {
        union.parts.children.count > 2 || union.parts.children.count { self[$0].kind != .null } > 1
    }

    /// nil unless the array is how Kafka Connect writes a map.
    func mapEntry(of array: AvroType) -> (key: Index, value: Index)? {
        let entry = self[array.element].parts
        guard entry.fields.count == 2, entry.fields[0].name == "key",
            entry.fields[1].name == "value",
            entry.notes.properties["connect.internal.type"]?.text == "MapEntry"
                || entry.name?.full == "io.confluent.connect.avro.MapEntry"
        else { return nil }
        return (entry.fields[0].type, entry.fields[1].type)
    }
}
