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
    /// Whether a `uint64` gets a type that has all its values.
    var keepsUnsigned = false

    init(types: ProtobufTypes) {
        var limits = SchemaLimits()
        // This many levels fit 512 KiB of stack in a debug build.
        limits.depth = 64
        (self.types, budget) = (types, SchemaBudget(limits))
    }

    // MARK: Types

    func structure(of message: MessageLayout, _ walk: TypeWalk) throws -> SQLType {
        try walk.structure(message.members.map { ($0.name, $0) }) { member in
            switch member {
            case .field(let field): try type(of: field, walk)
            case .oneof(_, let fields):
                try walk.structure(fields.map { ($0.name, $0) }) { try type(of: $0, walk) }
            }
        }
    }

    private func type(of field: FieldLayout, _ walk: TypeWalk) throws -> SQLType {
        try walk.visit(ObjectIdentifier(field)) {
            var element = Self.type(of: field.scalar)
            if keepsUnsigned, field.scalar == .uint64 || field.scalar == .fixed64 {
                element = .decimal(precision: 20, scale: 0)
            }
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

    /// A message. Of a oneof it has only the field that is set.
    mutating func structure(_ pieces: [Bytes], as message: MessageLayout, depth: Int) throws
        -> WrittenValue
    {
        // An empty message has two bytes, and becomes a member for each field.
        try budget.spend(4 * message.fields.count)
        let contents = try types.contents(of: pieces, as: message, &budget)
        let present = Dictionary(contents.fields.map { ($0.number, $1) }) { first, _ in first }
        var members: [WrittenMember] = []
        for field in message.fields {
            let values = present[field.number] ?? (field.omitsZero || field.isRepeated ? [] : nil)
            if values == nil, field.oneof != nil { continue }
            var member = WrittenMember(
                field.name,
                try SchemaError.within(field.name) {
                    guard let values else { return .null }
                    return try value(values, of: field, depth: depth)
                })
            member.number = field.number
            member.oneof = field.oneof.map(message.name(ofOneof:))
            members.append(member)
        }
        return WrittenValue(.record(members), of: WrittenType(message.name))
    }

    /// A whole field. Without values that is its default.
    private mutating func value(_ values: [WireField], of field: FieldLayout, depth: Int) throws
        -> WrittenValue
    {
        try budget.check(depth: depth)
        guard field.isMessage else {
            return try field.isRepeated
                ? WrittenValue(.array(values.map { try leaf($0, of: field) }))
                : leaf(values.last, of: field)
        }
        let message = try types.message(of: field)
        guard field.isRepeated else {
            return try value(values.map(\.bytes), as: message, depth: depth + 1)
        }
        guard message.isMapEntry else {
            return WrittenValue(
                .array(try values.map { try value([$0.bytes], as: message, depth: depth + 1) }))
        }
        return WrittenValue(.map(try values.map { try entry($0, as: message, depth: depth + 1) }))
    }

    private mutating func entry(_ wire: WireField, as message: MessageLayout, depth: Int) throws
        -> WrittenMember
    {
        let contents = try types.contents(of: [wire.bytes], as: message, &budget)
        let key =
            switch try leaf(contents[1].last, of: message.fields[0]).content {
            case .scalar(let value): value.description
            case .unsigned(let number): String(number)
            default: throw SchemaError(.invalidData, "a key of a map is not a scalar")
            }
        return WrittenMember(key, try value(contents[2], of: message.fields[1], depth: depth))
    }

    private mutating func value(_ pieces: [Bytes], as message: MessageLayout, depth: Int) throws
        -> WrittenValue
    {
        guard let known = Known(message) else {
            return try structure(pieces, as: message, depth: depth)
        }
        let contents = try types.contents(of: pieces, as: message, &budget)
        guard let scalar = try Self.scalar(known, contents) else {
            return try value(contents[1], of: message.fields[0], depth: depth)
        }
        return WrittenValue(.scalar(scalar))
    }

    /// nil for a wrapper.
    private static func scalar(_ known: Known, _ contents: MessageContents) throws -> SQLValue? {
        func int(_ number: Int32) -> Int64 {
            Int64(Int32(truncatingIfNeeded: contents[number].last?.bits ?? 0))
        }
        switch known {
        case .wrapper: return nil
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

    private func leaf(_ wire: WireField?, of field: FieldLayout) throws -> WrittenValue {
        guard let scalar = field.scalar else {
            let symbols = types.enums[field.typeName]
            let number = wire.map { Int32(truncatingIfNeeded: $0.bits) } ?? symbols?.first ?? 0
            return WrittenValue(
                .symbol(symbols?.names[number] ?? String(number), number: number),
                of: WrittenType(field.typeName))
        }
        return WrittenValue(try Self.content(of: wire, as: scalar))
    }

    private static func content(of wire: WireField?, as scalar: ProtobufScalar) throws
        -> WrittenValue.Content
    {
        let (bits, bytes) = (wire?.bits ?? 0, wire?.bytes ?? .empty)
        let low = UInt32(truncatingIfNeeded: bits)
        switch scalar {
        case .bool: return .scalar(.boolean(bits != 0))
        case .double: return .scalar(.double(Double(bitPattern: bits)))
        case .float: return .scalar(.double(Double(Float(bitPattern: low))))
        case .int32, .sfixed32: return .scalar(.integer(Int64(Int32(bitPattern: low))))
        case .uint32, .fixed32: return .scalar(.integer(Int64(low)))
        case .int64, .sfixed64: return .scalar(.integer(Int64(bitPattern: bits)))
        case .uint64, .fixed64:
            return Int64(exactly: bits).map { .scalar(.integer($0)) } ?? .unsigned(bits)
        case .sint32: return .scalar(.integer(Int64(low >> 1) ^ -Int64(low & 1)))
        case .sint64: return .scalar(.integer(Int64(bits >> 1) ^ -Int64(bits & 1)))
        case .bytes: return .binary(bytes.array)
        case .string:
            guard let text = bytes.text else {
                throw SchemaError(.invalidData, "a string is not UTF-8")
            }
            return .scalar(.string(text))
        }
    }
}

extension MessageLayout {
    /// What becomes one member of a message's struct.
    enum Member {
        case field(FieldLayout)
        case oneof(name: String, [FieldLayout])

        var name: String {
            switch self {
            case .field(let field): field.name
            case .oneof(let name, _): name
            }
        }
    }

    var members: [Member] {
        let groups = Dictionary(grouping: declaredFields, by: \.oneof)
        return oneofs.indices.map { .oneof(name: name(ofOneof: $0), groups[$0] ?? []) }
            + (groups[nil] ?? []).map(Member.field)
    }

    func name(ofOneof position: Int) -> String { "\(oneofs[position])_\(position)" }
}
