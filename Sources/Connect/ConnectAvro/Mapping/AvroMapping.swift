internal import ApusConnectData
internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemas

/// The choices in how Connect's types and Avro's correspond, and the names by which each notes what only the other has.
struct AvroMapping: Sendable {
    static let namespace = "io.confluent.connect.avro"
    /// The name of a record whose struct has none.
    static let unnamed = namespace + ".ConnectDefault"
    /// A map with other keys than strings is an array of such records.
    static let mapEntry = namespace + ".MapEntry"
    /// A struct of this name has an optional field for each branch of a union.
    static let union = namespace + ".Union"

    /// The names of a Connect schema's parameters.
    enum Parameter {
        /// It holds the enum's name. Each symbol has a parameter whose name continues this one.
        static let enumeration = namespace + ".Enum"
        static let recordDoc = namespace + ".record.doc"
        /// It says that the default was an Avro field's, without `connect.default`.
        static let hasFieldDefault = namespace + ".field.default"
        static let precision = "connect.decimal.precision"
        static let fixedSize = "connect.fixed.size"

        static func fieldDoc(_ field: String) -> String { "\(namespace).field.doc.\(field)" }
        static func enumDoc(_ name: String) -> String { "\(namespace).enum.doc.\(name)" }
        static func enumDefault(_ name: String) -> String { "\(namespace).enum.default.\(name)" }
    }

    /// The precision of a decimal that states none.
    static let defaultPrecision = 64

    /// Whether names, versions, parameters and narrow integers are noted in Avro schemas.
    var keepsMetadata = true
    /// Whether enums are written as enums, and a union's fields have full names.
    var isEnhanced = false
    var scrubsNames = false
    var replacesNullWithDefault = false
    /// Whether a map with optional strings as keys is an Avro map.
    var allowsOptionalKeys = false

    func isAvroMap(_ schema: ConnectSchema) -> Bool {
        schema.parts.key.map { $0.kind == .string && (allowsOptionalKeys || !$0.isOptional) }
            ?? false
    }

    /// A name without dots, as Avro gets it. Scrubbing gives what URL-encoding would, with `_` for each sign.
    func avroName(_ name: String) -> String {
        guard scrubsNames else { return name }
        let scrubbed = name.utf8.map { byte -> String in
            switch Unicode.Scalar(byte) {
            case "a"..."z", "A"..."Z", "0"..."9": String(Unicode.Scalar(byte))
            case "_", "-", ".", "*", " ": "_"
            default: (byte < 16 ? "_0" : "_") + String(byte, radix: 16, uppercase: true)
            }
        }
        let beginsWithDigit = name.utf8.first.map { $0 &- 0x30 < 10 } ?? false
        return (beginsWithDigit ? "x" : "") + scrubbed.joined()
    }
}

/// Bounds a walk over a schema. Named types may be used many times, so a short text can stand for a huge tree.
struct SchemaWalk {
    private static let mostDepth = 48
    private static let mostTypes = 100_000

    private var depth = 0
    private var types = 0

    /// - Parameter extra: how many more types the work for this one counts as.
    mutating func enter(extra: Int = 0) throws(ConnectError) {
        types += 1 + extra
        guard depth < Self.mostDepth, types <= Self.mostTypes else {
            throw ConnectError(
                .record,
                "the schema has more than \(Self.mostDepth) levels or \(Self.mostTypes) types")
        }
        depth += 1
    }

    mutating func leave() { depth -= 1 }
}

extension ConnectSchema {
    var isAvroUnion: Bool { kind == .structure && name == AvroMapping.union }
}

extension AvroSchema {
    init(text: String) throws {
        var budget = SchemaBudget()
        let parsed = try ParsedSchema(SchemaSource(type: .avro, text: text), budget: &budget)
        self = try Self(parsed)
    }

    init(_ parsed: ParsedSchema) throws(ConnectError) {
        guard let avro = parsed.format as? AvroSchema else {
            throw ConnectError(.record, "the schema is \(parsed.type.title), not Avro")
        }
        self = avro
    }

    /// The types of a map's keys and values, if this array stands for a map.
    func entryTypes(of array: AvroType) -> (key: Index, value: Index)? {
        guard array.kind == .array, case let entry = self[array.element].parts,
            entry.name?.full == AvroMapping.mapEntry
                || entry.notes.properties["connect.internal.type"]?.text == "MapEntry",
            entry.fields.map(\.name) == ["key", "value"]
        else { return nil }
        return (entry.fields[0].type, entry.fields[1].type)
    }
}

extension Bytes {
    /// A number in two's complement with exactly so many bytes; nil if it needs more.
    func signExtended(to size: Int) -> Bytes? {
        guard !isEmpty, count <= size, size <= SchemaLimits().outputBytes else { return nil }
        return Bytes([UInt8](repeating: self[0] < 0x80 ? 0 : 0xff, count: size - count) + array)
    }
}

/// Puts the field's name before the message of a `ConnectError`.
func naming<Value>(_ field: String, _ body: () throws -> Value) throws -> Value {
    do { return try body() } catch let error as ConnectError { throw error.within(field: field) }
}
