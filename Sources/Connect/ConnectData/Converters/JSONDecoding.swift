package import ApusJSONText
internal import ApusPrimitives

/// Reads a payload as Kafka's `JsonConverter` does. That one turns a value of the wrong type into 0 or null, rounds numbers
/// and drops members that the schema lacks. This one refuses them.
///
/// Bound: missing fields and defaults let a short text stand for a huge value, so what they add is limited.
package struct JSONDecoding: Sendable {
    /// What a missing field takes in memory, apart from its name.
    private static let fieldBytes = 32

    /// The most that missing fields and defaults may add to one payload.
    private static let mostAddedBytes = 64 << 20

    package var replacesNullWithDefault = false
    /// Whether a struct's schema chooses among an object's members.
    package var dropsOtherMembers = false

    package init() {}

    package func value(of json: JSONValue, as schema: ConnectSchema?) throws(ConnectError)
        -> ConnectValue
    {
        var room = Self.mostAddedBytes
        return try value(of: json, as: schema, room: &room)
    }

    /// - Parameters:
    ///   - given: nil for a missing field. That is null if it may be, and otherwise has its default.
    ///   - room: how many bytes missing fields and defaults may still add.
    func value(of given: JSONValue?, as schema: ConnectSchema?, room: inout Int)
        throws(ConnectError)
        -> ConnectValue
    {
        let json = given ?? .null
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
            let isReplaced = replacesNullWithDefault || given == nil && !schema.isOptional
            if isReplaced, let preset = schema.parts.defaultValue { return preset }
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

    /// An object is a map. A number that 64 bits or a double would change stays as it was written.
    package static func value(withoutSchema json: JSONValue) -> ConnectValue {
        switch json {
        case .null: .null
        case .bool(let flag): .boolean(flag)
        case .number(let text): number(text)
        case .string(let text): .string(text)
        case .array(let elements): .array(elements.map(value(withoutSchema:)))
        case .object(let members):
            .map(members.map { ConnectEntry(.string($0.name), value(withoutSchema: $0.value)) })
        }
    }

    private static func number(_ text: String) -> ConnectValue {
        if let integer = Int64(text) { return .integer(integer) }
        let isInteger = !text.utf8.contains { $0 == UInt8(ascii: ".") || $0 > UInt8(ascii: "9") }
        guard !isInteger, let number = Double(spelledExactly: text) else { return .number(text) }
        return .double(number)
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
            let number = json.int64 ?? json.numberText.flatMap { BigDecimal($0.utf8)?.int64 }
            return number.flatMap { schema.kind.range?.contains($0) == true ? .integer($0) : nil }
        case .float: return Self.real(json, as: Float.self).map(ConnectValue.float)
        case .double: return Self.real(json, as: Double.self).map(ConnectValue.double)
        case .boolean: return json.flag.map(ConnectValue.boolean)
        case .string: return json.text.map(ConnectValue.string)
        case .bytes:
            guard let scale = schema.scale, let number = json.numberText else {
                return json.text.flatMap { Base64.decode(bytes: Bytes($0)) }.map(ConnectValue.bytes)
            }
            return BigDecimal(number.utf8)?.rescaled(to: scale).map { .bytes($0.unscaled) }
        case .array:
            guard let elements = json.elements else { return nil }
            return .array(
                try elements.map { each throws(ConnectError) in
                    try value(of: each, as: schema.element, room: &room)
                })
        case .map: return try entries(of: json, as: schema, room: &room).map(ConnectValue.map)
        case .structure:
            guard let members = json.members else { return nil }
            return .structure(try fields(of: members, as: schema, room: &room))
        }
    }

    private func fields(of members: JSONMembers, as schema: ConnectSchema, room: inout Int)
        throws(ConnectError) -> [ConnectValue]
    {
        var values: [ConnectValue] = []
        values.reserveCapacity(schema.fields.count)
        var unread = members.count
        for field in schema.fields {
            let member = members[field.name]
            if member == nil {
                room -= Self.fieldBytes + field.name.utf8.count
            } else {
                unread -= 1
            }
            do {
                values.append(try value(of: member, as: field.schema, room: &room))
            } catch {
                throw error.within(field: field.name)
            }
        }
        if unread == 0 || dropsOtherMembers { return values }
        let names = Set(schema.fields.map(\.name.exact))
        for member in members where !member.value.isNull && !names.contains(member.name.exact) {
            throw ConnectError(.record, "the payload has this field, but its schema does not")
                .within(field: member.name)
        }
        return values
    }

    private static func real<Real: BinaryFloatingPoint & LosslessStringConvertible>(
        _ json: JSONValue, as _: Real.Type
    ) -> Real? {
        if let text = json.numberText { return Real(printedAs: text) }
        guard let word = json.text, ["NaN", "Infinity", "-Infinity"].contains(word) else {
            return nil
        }
        return Real(word)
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
