internal import ApusPrimitives
internal import ApusSQL
internal import ApusSchemas

/// Protobuf's types and values as those of SQL.
///
/// - A `oneof` is a struct before the other fields. Its name ends in its position, as in `payment_0`.
/// - An absent field is null if it has presence, and otherwise zero or empty.
struct ProtobufColumns {
    /// The messages that stand for one scalar.
    private enum Known {
        case decimal, date, time, timestamp, wrapper

        private static let wrappers = [
            "Double", "Float", "Int64", "UInt64", "Int32", "UInt32", "Bool", "String", "Bytes",
        ].map { "google.protobuf.\($0)Value" }

        init?(_ message: MessageLayout) {
            switch message.name {
            case "confluent.type.Decimal": self = .decimal
            case "google.type.Date": self = .date
            case "google.type.TimeOfDay": self = .time
            case "google.protobuf.Timestamp": self = .timestamp
            case let name where message.fields.count == 1 && Self.wrappers.contains(name):
                self = .wrapper
            default: return nil
            }
        }
    }

    private let types: ProtobufTypes
    private var budget: SchemaBudget

    init(types: ProtobufTypes) {
        var limits = SchemaLimits()
        // This many levels fit 512 KiB of stack in a debug build.
        limits.depth = 64
        (self.types, budget) = (types, SchemaBudget(limits))
    }

    // MARK: Types

    func structure(of message: MessageLayout, _ walk: TypeWalk) throws -> SQLType {
        let groups = Dictionary(grouping: message.declaredFields, by: \.oneof)
        let oneofs = message.oneofs.enumerated().map { ("\($1)_\($0)", groups[$0] ?? []) }
        return try walk.structure(oneofs + (groups[nil] ?? []).map { ($0.name, [$0]) }) { fields in
            if let field = fields.first, field.oneof == nil { return try type(of: field, walk) }
            return try walk.structure(fields.map { ($0.name, $0) }) { try type(of: $0, walk) }
        }
    }

    private func type(of field: FieldLayout, _ walk: TypeWalk) throws -> SQLType {
        try walk.visit(ObjectIdentifier(field)) {
            var element = Self.type(of: field.scalar)
            if field.isMessage {
                let message = try types.message(of: field)
                if message.isMapEntry, field.isRepeated {
                    return .map(try type(of: message.fields[1], walk))
                }
                element =
                    switch Known(message) {
                    case .decimal:
                        try TypeWalk.decimal(
                            precision: field.parameter("precision").flatMap { Int($0) },
                            scale: field.parameter("scale").flatMap { Int($0) })
                    case .date: .date
                    case .time: .time
                    case .timestamp: .timestamp
                    case .wrapper: try type(of: message.fields[0], walk)
                    case nil: try structure(of: message, walk)
                    }
            }
            return field.isRepeated ? .array(element) : element
        }
    }

    /// - Parameter scalar: nil for an enum.
    private static func type(of scalar: ProtobufScalar?) -> SQLType {
        switch scalar {
        case .bool: .boolean
        case .int32, .sint32, .sfixed32: .int
        case .uint32, .fixed32, .int64, .uint64, .sint64, .fixed64, .sfixed64: .bigint
        case .float, .double: .double
        case .bytes: .bytes
        case .string, nil: .string
        }
    }

    // MARK: Values

    /// A message, without the members that are null.
    mutating func structure(_ pieces: [Bytes], as message: MessageLayout, depth: Int) throws
        -> SQLValue
    {
        // An empty message has two bytes, and becomes a member for each field.
        try budget.spend(4 * message.fields.count)
        let contents = try types.contents(of: pieces, as: message, &budget)
        let present = Dictionary(contents.fields.map { ($0.number, $1) }) { first, _ in first }
        var members: [SQLMember] = []
        for field in message.fields {
            guard
                let values = present[field.number]
                    ?? (field.omitsZero || field.isRepeated ? [] : nil)
            else { continue }
            let member = SQLMember(
                field.name,
                try SchemaError.within(field.name) { try value(values, of: field, depth: depth) })
            members.append(
                field.oneof.map { SQLMember("\(message.oneofs[$0])_\($0)", .object([member])) }
                    ?? member)
        }
        return .object(members)
    }

    /// A whole field. Without values that is its default.
    private mutating func value(_ values: [WireField], of field: FieldLayout, depth: Int) throws
        -> SQLValue
    {
        try budget.check(depth: depth)
        guard field.isMessage else {
            return try field.isRepeated
                ? .array(values.map { try scalar($0, of: field) }) : scalar(values.last, of: field)
        }
        let message = try types.message(of: field)
        guard field.isRepeated else {
            return try value(values.map(\.bytes), as: message, depth: depth + 1)
        }
        guard message.isMapEntry else {
            return .array(try values.map { try value([$0.bytes], as: message, depth: depth + 1) })
        }
        return .object(
            try values.map { entry in
                let contents = try types.contents(of: [entry.bytes], as: message, &budget)
                let key = try scalar(contents[1].last, of: message.fields[0]).description
                return SQLMember(
                    key, try value(contents[2], of: message.fields[1], depth: depth + 1))
            })
    }

    private mutating func value(_ pieces: [Bytes], as message: MessageLayout, depth: Int) throws
        -> SQLValue
    {
        guard let known = Known(message) else {
            return try structure(pieces, as: message, depth: depth)
        }
        let contents = try types.contents(of: pieces, as: message, &budget)
        func int(_ number: Int32) -> Int64 {
            Int64(Int32(truncatingIfNeeded: contents[number].last?.bits ?? 0))
        }
        switch known {
        case .wrapper: return try value(contents[1], of: message.fields[0], depth: depth)
        case .decimal:
            return SQLValue(unscaled: contents[1].last?.bytes ?? .empty, scale: Int(int(3)))
        case .time:
            let seconds: Int64 = (int(1) * 60 + int(2)) * 60 + int(3)
            return .time(seconds * 1000 + int(4) / 1_000_000)
        case .date:
            // A partial date stays text, so that it fails only if it is a declared column.
            let text = zip([int(1), int(2), int(3)], [4, 2, 2]).map { number, width in
                String(repeating: "0", count: max(width - String(number).count, 0)) + String(number)
            }.joined(separator: "-")
            return UTCTime.parse(text + "T00:00:00Z").map { .date($0.rawValue / 86_400_000) }
                ?? .string(text)
        case .timestamp:
            let seconds = Int64(bitPattern: contents[1].last?.bits ?? 0)
            guard seconds.magnitude < 1 << 52 else {
                throw SchemaError(.invalidData, "the timestamp is out of range")
            }
            return .timestamp(seconds * 1000 + int(2) / 1_000_000)
        }
    }

    private func scalar(_ wire: WireField?, of field: FieldLayout) throws -> SQLValue {
        let (bits, bytes) = (wire?.bits ?? 0, wire?.bytes ?? .empty)
        let low = UInt32(truncatingIfNeeded: bits)
        switch field.scalar {
        case .bool: return .boolean(bits != 0)
        case .double: return .double(Double(bitPattern: bits))
        case .float: return .double(Double(Float(bitPattern: low)))
        case .int32, .sfixed32: return .integer(Int64(Int32(bitPattern: low)))
        case .uint32, .fixed32: return .integer(Int64(low))
        case .int64, .sfixed64, .uint64, .fixed64: return .integer(Int64(bitPattern: bits))
        case .sint32: return .integer(Int64(low >> 1) ^ -Int64(low & 1))
        case .sint64: return .integer(Int64(bits >> 1) ^ -Int64(bits & 1))
        case .bytes: return .bytes(bytes.array)
        case .string:
            guard let text = bytes.text else {
                throw SchemaError(.invalidData, "a string is not UTF-8")
            }
            return .string(text)
        case nil:
            let number = Int32(bitPattern: low)
            return .string(types.enums[field.typeName]?.names[number] ?? String(number))
        }
    }
}
