package import ApusJSONText
package import ApusPrimitives

/// The full name of a record, an enum or a fixed type.
package struct AvroName: Sendable {
    /// Empty for none.
    package let namespace: String
    package let short: String

    /// - Parameter namespace: counts only if `name` has no dot.
    package init(_ name: String, in namespace: String) {
        let bytes = name.utf8
        guard let dot = bytes.lastIndex(of: UInt8(ascii: ".")) else {
            (self.namespace, short) = (namespace, name)
            return
        }
        self.namespace = String(decoding: bytes[..<dot], as: UTF8.self)
        short = String(decoding: bytes[bytes.index(after: dot)...], as: UTF8.self)
    }

    package var full: String { namespace.isEmpty ? short : "\(namespace).\(short)" }

    /// Whether a name without dots has only letters of any script, digits and `_`, and no digit first.
    package static func isAllowed(_ name: String) -> Bool {
        guard let first = name.unicodeScalars.first, !("0"..."9").contains(first) else {
            return false
        }
        return name.unicodeScalars.allSatisfy { scalar in
            switch scalar {
            case "a"..."z", "A"..."Z", "0"..."9", "_": true
            default: !scalar.isASCII && scalar.properties.isAlphabetic
            }
        }
    }
}

/// What the schema says about a type or a field besides its data.
package struct AvroNotes: Sendable {
    package var doc: String?
    /// Full names for a type.
    var aliases: [String] = []
    /// The members that Avro does not define. `logicalType` is one of them.
    package var properties = JSONMembers()
}

package struct AvroField: Sendable {
    package let name: String
    package var type: AvroSchema.Index
    /// As it is written. Registries accept one that does not fit the type.
    package let defaultValue: JSONValue?
    /// nil for ascending.
    let order: String?
    package let notes: AvroNotes

    package var aliases: [String] { notes.aliases }
    var hasDefault: Bool { defaultValue != nil }
}

/// One type of a schema. It refers to others by their index in the schema, so recursive types make
/// no cycle of references.
package final class AvroType: Sendable {
    package enum Kind: String, Sendable {
        case null, boolean, int, long, float, double, bytes, string
        case record, array, map, union, fixed
        case enumeration = "enum"

        static let primitives: Set<Kind> = [
            .null, .boolean, .int, .long, .float, .double, .bytes, .string,
        ]
    }

    /// The parts that only some kinds have.
    package struct Parts: Sendable {
        package var name: AvroName?
        package var fields: [AvroField] = []
        package var symbols: [String] = []
        /// The symbol that stands for unknown ones.
        package var defaultSymbol: Int?
        /// A union's branches, or the one type of an array's items or a map's values.
        package var children: [AvroSchema.Index] = []
        package var size = 0
        /// The positions of the fields, the symbols or the branches, by name.
        package var positions: [ExactString: Int] = [:]
        /// A record that was declared as `error`.
        var isError = false
        package var notes = AvroNotes()
        /// The referenced schema that defines it; nil for a type of this schema's text.
        var origin: SubjectVersion?
    }

    package let kind: Kind
    package let parts: Parts
    package let logical: AvroLogicalType?

    init(_ kind: Kind, _ parts: Parts = Parts()) {
        (self.kind, self.parts) = (kind, parts)
        logical = AvroLogicalType(parts.notes.properties, on: kind, size: parts.size)
    }

    /// The type of an array's items or a map's values.
    package var element: AvroSchema.Index { parts.children[0] }

    var isFloatingPoint: Bool { kind == .float || kind == .double }

    /// The full name, or else the kind. It names the type as a union's branch.
    package var label: String { parts.name?.full ?? kind.rawValue }

    /// Its aliases without their namespaces.
    package var shortAliases: [String] { parts.notes.aliases.map { AvroName($0, in: "").short } }

    /// For messages: "long", or "record shop.Order".
    package var title: String {
        parts.name.map { "\(kind.rawValue) \($0.full.abridged)" } ?? kind.rawValue
    }
}

/// A value of some `AvroType`, which is needed to interpret it.
package enum AvroValue: Sendable {
    case null
    case boolean(Bool)
    /// An int or a long.
    case integer(Int64)
    case float(Float)
    case double(Double)
    /// Bytes, or a fixed type.
    case bytes(Bytes)
    case string(String)
    /// The position of an enum's symbol.
    case symbol(Int)
    case array([AvroValue])
    case map([(key: String, value: AvroValue)])
    /// In the order of the fields.
    case record([AvroValue])
    indirect case union(branch: Int, AvroValue)
}
