internal import ApusJSONText
internal import ApusPrimitives

/// The type of a value in Kafka Connect's data model. It never changes.
package final class ConnectSchema: Sendable, Equatable {
    /// The raw values are the names in JSON.
    package enum Kind: String, Sendable, CaseIterable {
        case int8, int16, int32, int64, float, double, boolean, string, bytes, array, map
        case structure = "struct"

        /// nil unless it is an integer.
        package var range: ClosedRange<Int64>? {
            switch self {
            case .int8: -0x80...0x7f
            case .int16: -0x8000...0x7fff
            case .int32: -0x8000_0000...0x7fff_ffff
            case .int64: .min ... .max
            default: nil
            }
        }
    }

    package struct Field: Sendable, Equatable {
        package var name: String
        package var schema: ConnectSchema

        package init(_ name: String, _ schema: ConnectSchema) {
            self.name = name
            self.schema = schema
        }
    }

    package struct Parameter: Sendable, Equatable {
        package var name: String
        package var value: String

        package init(_ name: String, _ value: String) {
            self.name = name
            self.value = value
        }
    }

    /// All that a schema says.
    package struct Parts: Sendable, Equatable {
        package var kind: Kind
        package var isOptional = false
        package var name: String?
        package var version: Int?
        package var doc: String?
        package var parameters: [Parameter] = []
        package var defaultValue: ConnectValue?
        /// Of a struct.
        package var fields: [Field] = []
        /// Of a map.
        package var key: ConnectSchema?
        /// The elements of an array, or the values of a map.
        package var element: ConnectSchema?
    }

    /// The logical types of Kafka Connect itself. The raw values are their schemas' names.
    package enum Logical: String, Sendable {
        /// The unscaled number as bytes, with the parameter `scale`.
        case decimal = "org.apache.kafka.connect.data.Decimal"
        /// Days since 1970.
        case date = "org.apache.kafka.connect.data.Date"
        /// Milliseconds since midnight.
        case time = "org.apache.kafka.connect.data.Time"
        /// Milliseconds since 1970.
        case timestamp = "org.apache.kafka.connect.data.Timestamp"

        package var kind: Kind { self == .decimal ? .bytes : self == .timestamp ? .int64 : .int32 }
    }

    package let parts: Parts
    package let logical: Logical?
    /// nil unless it is a decimal with a valid scale.
    package let scale: Int?

    /// The fields' names in JSON, one after another, each with its colon and with the comma before it.
    let memberNames: (text: Bytes, ends: [Int])

    package init(_ parts: Parts) {
        self.parts = parts
        var names: [UInt8] = []
        let ends = parts.fields.map { field in
            names += (names.isEmpty ? "" : ",").utf8
            names += JSONValue.string(field.name).bytes().array + ":".utf8
            return names.count
        }
        memberNames = (names.isEmpty ? .empty : Bytes(names), ends)
        logical = parts.name.flatMap(Logical.init).flatMap { $0.kind == parts.kind ? $0 : nil }
        let stated = parts.parameters.last { $0.name == "scale" }.flatMap { Int($0.value) }
        scale =
            logical == .decimal
            ? stated.flatMap { BigDecimal.fixedScales ~= $0 ? $0 : nil } : nil
    }

    package convenience init(
        _ kind: Kind, isOptional: Bool = false, name: String? = nil, version: Int? = nil,
        parameters: [Parameter] = [], defaultValue: ConnectValue? = nil, fields: [Field] = [],
        key: ConnectSchema? = nil, element: ConnectSchema? = nil
    ) {
        self.init(
            Parts(
                kind: kind, isOptional: isOptional, name: name, version: version,
                parameters: parameters, defaultValue: defaultValue, fields: fields, key: key,
                element: element))
    }

    /// - Parameter scale: for a decimal.
    package convenience init(_ logical: Logical, scale: Int = 0, isOptional: Bool = false) {
        self.init(
            logical.kind, isOptional: isOptional, name: logical.rawValue, version: 1,
            parameters: logical == .decimal ? [Parameter("scale", "\(scale)")] : [])
    }

    package static let string = ConnectSchema(.string)
    package static let optionalString = ConnectSchema(.string, isOptional: true)

    package var kind: Kind { parts.kind }
    package var isOptional: Bool { parts.isOptional }
    package var name: String? { parts.name }
    package var fields: [Field] { parts.fields }
    package var element: ConnectSchema? { parts.element }

    /// For Kafka's and Debezium's counts of time since 1970, how many digits of a second they have.
    package var timestampDigits: Int? {
        switch name {
        case Logical.timestamp.rawValue, "io.debezium.time.Timestamp": 3
        case "io.debezium.time.MicroTimestamp": 6
        case "io.debezium.time.NanoTimestamp": 9
        default: nil
        }
    }

    package func index(of field: String) -> Int? {
        parts.fields.firstIndex { $0.name.exact == field.exact }
    }

    package func parameter(_ name: String) -> String? {
        parts.parameters.last { $0.name == name }?.value
    }

    /// A copy with changes.
    package func with(_ change: (inout Parts) throws -> Void) rethrows -> ConnectSchema {
        var changed = parts
        try change(&changed)
        return ConnectSchema(changed)
    }

    package static func == (left: ConnectSchema, right: ConnectSchema) -> Bool {
        left === right || left.parts == right.parts
    }
}

/// Keeps what has been derived from schemas, by their identity.
///
/// Bound: it starts again when it has `limit` schemas.
package struct SchemaCache<Derived> {
    private static var limit: Int { 4096 }

    /// An entry holds its schema, so that no other gets its identity.
    private var entries: [ObjectIdentifier: (schema: ConnectSchema, derived: Derived)] = [:]

    package init() {}

    package subscript(schema: ConnectSchema) -> Derived? {
        get { entries[ObjectIdentifier(schema)]?.derived }
        set {
            if entries.count >= Self.limit { entries = [:] }
            entries[ObjectIdentifier(schema)] = newValue.map { (schema, $0) }
        }
    }

    package mutating func value(for schema: ConnectSchema, _ derive: () throws -> Derived) rethrows
        -> Derived
    {
        if let known = self[schema] { return known }
        let derived = try derive()
        self[schema] = derived
        return derived
    }
}
