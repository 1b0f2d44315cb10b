internal import ApusConnectData
internal import ApusJSONText
internal import ApusPrimitives

/// Turns the JSON text of an outbox's payload into a struct, whose schema it infers. Every part of that is optional.
///
/// Payloads of the same shape share one schema. Bound: it keeps 256 shapes. The JSON parser bounds the depth, and `JSONDecoding` the missing members.
struct JSONExpansion {
    private struct Member: Hashable {
        let name: [UInt8]
        var shape: Shape
    }

    private indirect enum Shape: Hashable {
        /// Null, or the element of an empty array.
        case unknown
        case scalar(ConnectSchema.Kind)
        case array(Shape)
        case object([Member])
    }

    private static let mostNameBytes = 1000

    private let name: String
    /// Whether null becomes optional bytes, and an empty array one of those. Otherwise both are left out.
    private let keepsNull: Bool
    private var decoding = JSONDecoding()
    private var schemas: [Shape: ConnectSchema] = [:]

    init(name: String, keepsNull: Bool) {
        self.name = name
        self.keepsNull = keepsNull
        decoding.dropsOtherMembers = !keepsNull
    }

    /// Returns nil unless the text is a JSON object or array, the elements of each array have one type, and each number
    /// fits one.
    mutating func expand(_ text: String) -> ConnectDatum? {
        guard text.utf8.first == UInt8(ascii: "{") || text.utf8.first == UInt8(ascii: "["),
            let json = try? JSONValue(parsing: text, limits: JSONLimits(repeatedNames: .refused)),
            let shape = Self.shape(of: json),
            let schema = schemas[shape] ?? schema(of: shape, named: name),
            let value = try? decoding.value(of: json, as: schema)
        else { return nil }
        if schemas.count >= 256 { schemas = [:] }
        schemas[shape] = schema
        return ConnectDatum(schema, value)
    }

    private static func shape(of json: JSONValue) -> Shape? {
        switch json {
        case .null: return .unknown
        case .bool: return .scalar(.boolean)
        case .string: return .scalar(.string)
        case .number:
            switch JSONDecoding.value(withoutSchema: json) {
            case .integer(let number):
                return .scalar(Int32(exactly: number) == nil ? .int64 : .int32)
            case .double: return .scalar(.double)
            default: return nil
            }
        case .array(let elements):
            var common = Shape.unknown
            for element in elements {
                guard let merged = shape(of: element).flatMap({ merge(common, $0) }) else {
                    return nil
                }
                common = merged
            }
            return .array(common)
        case .object(let members):
            var shapes: [Member] = []
            for member in members {
                guard let shape = shape(of: member.value) else { return nil }
                shapes.append(Member(name: Array(member.name.utf8), shape: shape))
            }
            return .object(shapes)
        }
    }

    /// Numbers get the wider type. An array's objects may have 1,000 different members.
    private static func merge(_ left: Shape, _ right: Shape) -> Shape? {
        if left == right { return left }
        switch (left, right) {
        case (.unknown, let other), (let other, .unknown): return other
        case (.array(let first), .array(let second)): return merge(first, second).map(Shape.array)
        case (.scalar(let first), .scalar(let second)):
            let numbers: [ConnectSchema.Kind] = [.int32, .int64, .double]
            guard numbers.contains(first), numbers.contains(second) else { return nil }
            return .scalar(first == .double || second == .double ? .double : .int64)
        case (.object(var members), .object(let more)):
            for member in more {
                guard members.count <= 1000 else { return nil }
                guard let index = members.firstIndex(where: { $0.name == member.name }) else {
                    members.append(member)
                    continue
                }
                guard let merged = merge(members[index].shape, member.shape) else { return nil }
                members[index].shape = merged
            }
            return .object(members)
        default: return nil
        }
    }

    /// Returns nil for what is left out. A struct is named after its path.
    private func schema(of shape: Shape, named name: String) -> ConnectSchema? {
        switch shape {
        case .unknown: return keepsNull ? ConnectSchema(.bytes, isOptional: true) : nil
        case .scalar(let kind): return ConnectSchema(kind, isOptional: true)
        case .array(let element):
            return schema(of: element, named: name).map {
                ConnectSchema(.array, isOptional: true, element: $0)
            }
        case .object(let members):
            let start = String(decoding: name.utf8.prefix(Self.mostNameBytes), as: UTF8.self)
            let fields = members.compactMap { member in
                let field = String(decoding: member.name, as: UTF8.self)
                return schema(of: member.shape, named: "\(start).\(field)").map {
                    ConnectSchema.Field(field, $0)
                }
            }
            return ConnectSchema(.structure, isOptional: true, name: name, fields: fields)
        }
    }
}
