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

    func value(_ written: AvroValue, of index: AvroSchema.Index) throws -> SQLValue {
        let type = schema[index]
        guard case .union(let branch, let inner) = written else {
            return try bare(written, of: type)
        }
        let chosen = schema[type.parts.children[branch]]
        let found = try bare(inner, of: chosen)
        if found.isNull || !schema.isChoice(type) { return found }
        return .object([SQLMember(chosen.branchName, found)])
    }

    /// Anything but a union. With one function for both, 100 levels need over 512 KiB of stack.
    private func bare(_ written: AvroValue, of type: AvroType) throws -> SQLValue {
        switch written {
        case .record(let values):
            return .object(
                try zip(type.parts.fields, values).map {
                    SQLMember($0.name, try value($1, of: $0.type))
                })
        case .map(let entries):
            return .object(
                try entries.map { SQLMember($0.key, try value($0.value, of: type.element)) })
        case .array(let items):
            let elements = try items.map { try value($0, of: type.element) }
            return schema.mapEntry(of: type) == nil
                ? .array(elements) : .object(try elements.map(Self.entry))
        default: return Self.scalar(written, of: type)
        }
    }

    private static func entry(_ record: SQLValue) throws -> SQLMember {
        guard case .object(let members) = record else {
            throw SQLSchemaProblem("an entry of a map is not a record")
        }
        switch members[0].value {
        case .string, .integer, .boolean:
            return SQLMember(members[0].value.description, members[1].value)
        default: throw SQLSchemaProblem("a key of a map is not a string, an integer or a boolean")
        }
    }

    /// A date or a time stays a number. The declared type says what it means.
    private static func scalar(_ written: AvroValue, of type: AvroType) -> SQLValue {
        switch written {
        case .boolean(let flag): .boolean(flag)
        case .integer(let number):
            switch type.logical {
            case .time(6)?, .timestamp(6, _)?: .fineTime(number, perMillisecond: 1000)
            case .timestamp(9, _)?: .fineTime(number, perMillisecond: 1_000_000)
            default: .integer(number)
            }
        case .float(let number): .double(Double(number))
        case .double(let number): .double(number)
        case .string(let text): .string(text)
        case .symbol(let position): .string(type.parts.symbols[position])
        case .bytes(let bytes):
            if case .decimal(_, let scale)? = type.logical {
                SQLValue(unscaled: bytes, scale: scale)
            } else {
                .bytes(bytes.array)
            }
        case .null, .array, .map, .record, .union: .null
        }
    }
}

extension AvroType {
    /// The member that stands for it as a branch of a union.
    var branchName: String { parts.name?.short ?? kind.rawValue }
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
