internal import ApusPrimitives

/// A JSON document, or a part of one.
///
/// Two values are equal if their strings and numbers have the same bytes. The order of an object's
/// members does not count.
package enum JSONValue: Sendable {
    case null
    case bool(Bool)
    /// As it is written, so that nothing is rounded.
    case number(String)
    case string(String)
    case array([JSONValue])
    case object(JSONMembers)

    package static func integer(_ number: some BinaryInteger) -> JSONValue {
        .number(String(number))
    }

    /// Null if the number is not finite.
    package static func double(_ number: Double) -> JSONValue {
        number.isFinite ? .number(number.description) : .null
    }

    package static func optional(_ text: String?) -> JSONValue { text.map(string) ?? .null }

    /// Nil if there is no such member, or if this is not an object.
    package subscript(name: String) -> JSONValue? {
        if case .object(let members) = self { members[name] } else { nil }
    }

    package var isNull: Bool { if case .null = self { true } else { false } }
    package var flag: Bool? { if case .bool(let flag) = self { flag } else { nil } }
    package var text: String? { if case .string(let text) = self { text } else { nil } }
    package var numberText: String? { if case .number(let text) = self { text } else { nil } }

    package var elements: [JSONValue]? {
        if case .array(let elements) = self { elements } else { nil }
    }

    package var members: JSONMembers? {
        if case .object(let members) = self { members } else { nil }
    }

    /// Nil for a number with a fraction or an exponent, even `1.0`.
    package var int64: Int64? { numberText.flatMap { Int64($0) } }
    package var uint64: UInt64? { numberText.flatMap { UInt64($0) } }
    package var int: Int? { numberText.flatMap { Int($0) } }
    /// The nearest double, which may be infinite.
    package var double: Double? { numberText.flatMap { Double($0) } }

    /// A whole number from 0 on.
    package var index: Int32? {
        numberText.flatMap { Int32($0) }.flatMap { $0 >= 0 ? $0 : nil }
    }

    /// For messages, such as "a string".
    package var kind: String {
        switch self {
        case .null: "null"
        case .bool: "a boolean"
        case .number: "a number"
        case .string: "a string"
        case .array: "an array"
        case .object: "an object"
        }
    }

    /// With the members of every object in the order of their names' bytes.
    package var sortedByName: JSONValue {
        switch self {
        case .array(let elements): return .array(elements.map(\.sortedByName))
        case .object(let members):
            let sorted = members.sorted { $0.name.exact < $1.name.exact }
            return .object(JSONMembers(sorted.map { ($0.name, $0.value.sortedByName) }))
        default: return self
        }
    }
}

extension JSONValue: Hashable {
    package static func == (left: JSONValue, right: JSONValue) -> Bool {
        switch (left, right) {
        case (.null, .null): true
        case (.bool(let left), .bool(let right)): left == right
        case (.number(let left), .number(let right)), (.string(let left), .string(let right)):
            left.exact == right.exact
        case (.array(let left), .array(let right)): left == right
        case (.object(let left), .object(let right)): left == right
        default: false
        }
    }

    package func hash(into hasher: inout Hasher) {
        switch self {
        case .null: hasher.combine(-1)
        case .bool(let flag): hasher.combine(flag)
        case .number(let text), .string(let text): hasher.combine(text.exact)
        case .array(let elements): hasher.combine(elements)
        case .object(let members): hasher.combine(members)
        }
    }
}

extension JSONValue: ExpressibleByStringInterpolation, ExpressibleByIntegerLiteral,
    ExpressibleByBooleanLiteral, ExpressibleByArrayLiteral, ExpressibleByDictionaryLiteral
{
    package init(stringLiteral text: String) { self = .string(text) }
    package init(integerLiteral number: Int) { self = .integer(number) }
    package init(booleanLiteral flag: Bool) { self = .bool(flag) }
    package init(arrayLiteral elements: JSONValue...) { self = .array(elements) }

    package init(dictionaryLiteral members: (String, JSONValue)...) {
        self = .object(JSONMembers(members))
    }
}
