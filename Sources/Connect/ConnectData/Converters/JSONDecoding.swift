package import ApusJSONText
internal import ApusPrimitives

/// Reads a payload as Kafka's `JsonConverter` does. That one turns a value of the wrong type into 0 or null, and this one
/// refuses it.
///
/// Bound: missing fields and defaults let a short text stand for a huge value, so what they add is limited.
package struct JSONDecoding: Sendable {
    /// What a missing field takes in memory, apart from its name.
    private static let fieldBytes = 32

    /// The most that missing fields and defaults may add to one payload.
    private static let mostAddedBytes = 64 << 20

    package var replacesNullWithDefault = false

    package init() {}

    package func value(of json: JSONValue, as schema: ConnectSchema?) throws(ConnectError)
        -> ConnectValue
    {
        var room = Self.mostAddedBytes
        return try value(of: json, as: schema, room: &room)
    }

    /// - Parameter room: how many bytes missing fields and defaults may still add.
    func value(of json: JSONValue, as schema: ConnectSchema?, room: inout Int) throws(ConnectError)
        -> ConnectValue
    {
        guard let schema else { return Self.value(withoutSchema: json) }
        if json.isNull {
            // A transform may fill in the default, even if this does not.
            room -= Self.sizeOfDefault(schema)
            guard room >= 0 else {
                throw ConnectError(
                    .record,
                    "its missing fields and defaults would make it too large; write smaller records"
                )
            }
            if replacesNullWithDefault, let preset = schema.parts.defaultValue { return preset }
            if schema.isOptional { return .null }
            throw ConnectError(
                .record, "the value is null or missing, but its schema is not optional")
        }
        guard let value = try present(json, as: schema, room: &room) else {
            throw ConnectError(
                .record,
                "the value is \(json.kind) that does not fit the type \(schema.kind.rawValue)")
        }
        return value
    }

    /// An object is a map. An integer that needs more than 64 bits is a double.
    package static func value(withoutSchema json: JSONValue) -> ConnectValue {
        switch json {
        case .null: .null
        case .bool(let flag): .boolean(flag)
        case .number(let text):
            Int64(text).map(ConnectValue.integer) ?? .double(Double(text) ?? .nan)
        case .string(let text): .string(text)
        case .array(let elements): .array(elements.map(value(withoutSchema:)))
        case .object(let members):
            .map(members.map { ConnectEntry(.string($0.name), value(withoutSchema: $0.value)) })
        }
    }

    private static func sizeOfDefault(_ schema: ConnectSchema) -> Int {
        guard let preset = schema.parts.defaultValue else { return 0 }
        switch preset {
        case .string(let text): return text.utf8.count
        case .bytes(let bytes): return bytes.count
        case .array, .map, .structure:
            return (try? JSONEncoding().bytes(of: ConnectDatum(schema, preset)))?.count ?? 0
        default: return 0
        }
    }

    private func present(_ json: JSONValue, as schema: ConnectSchema, room: inout Int)
        throws(ConnectError)
        -> ConnectValue?
    {
        switch schema.kind {
        case .int8, .int16, .int32, .int64:
            let number =
                json.int64 ?? json.double.flatMap { abs($0) < 0x1p53 ? Int64(exactly: $0) : nil }
            return number.flatMap { schema.kind.range?.contains($0) == true ? .integer($0) : nil }
        case .float: return Self.numberText(json).flatMap(Float.init).map(ConnectValue.float)
        case .double: return Self.numberText(json).flatMap(Double.init).map(ConnectValue.double)
        case .boolean: return json.flag.map(ConnectValue.boolean)
        case .string: return json.text.map(ConnectValue.string)
        case .bytes:
            guard let scale = schema.scale, let number = json.numberText else {
                return json.text.flatMap { Base64.decode(bytes: Bytes($0)) }.map(ConnectValue.bytes)
            }
            return ConnectDecimal(number.utf8)?.rescaled(to: scale).map { .bytes($0.unscaled) }
        case .array:
            guard let elements = json.elements else { return nil }
            return .array(
                try elements.map { each throws(ConnectError) in
                    try value(of: each, as: schema.element, room: &room)
                })
        case .map: return try entries(of: json, as: schema, room: &room).map(ConnectValue.map)
        case .structure:
            guard let members = json.members else { return nil }
            var values: [ConnectValue] = []
            values.reserveCapacity(schema.fields.count)
            for field in schema.fields {
                let member = members[field.name]
                if member == nil { room -= Self.fieldBytes + field.name.utf8.count }
                do {
                    values.append(try value(of: member ?? .null, as: field.schema, room: &room))
                } catch {
                    throw error.within(field: field.name)
                }
            }
            return .structure(values)
        }
    }

    private static func numberText(_ json: JSONValue) -> String? {
        json.numberText
            ?? json.text.flatMap { ["NaN", "Infinity", "-Infinity"].contains($0) ? $0 : nil }
    }

    private func entries(of json: JSONValue, as schema: ConnectSchema, room: inout Int)
        throws(ConnectError)
        -> [ConnectEntry]?
    {
        let pairs =
            json.members?.map { [JSONValue.string($0.name), $0.value] }
            ?? json.elements?.map { $0.elements ?? [] }
        guard let pairs, pairs.allSatisfy({ $0.count == 2 }) else { return nil }
        return try pairs.map { pair throws(ConnectError) in
            ConnectEntry(
                try value(of: pair[0], as: schema.parts.key, room: &room),
                try value(of: pair[1], as: schema.element, room: &room))
        }
    }
}
