/// How the keys or the values of a stream or a table are encoded.
package struct SQLFormat: Sendable, Hashable {
    package enum Kind: String, Sendable, CaseIterable {
        case json = "JSON"
        case avro = "AVRO"
        case delimited = "DELIMITED"
        case kafka = "KAFKA"
        case absent = "NONE"
        case protobuf = "PROTOBUF"
        case jsonSchema = "JSON_SR"

        package var usesRegistry: Bool { self == .avro || !isWritable }
        var isWritable: Bool { self != .protobuf && self != .jsonSchema }
    }

    package var kind: Kind
    /// An ASCII character, for `delimited`.
    var delimiter = UInt8(ascii: ",")
    /// The full name of the Avro record or the Protobuf message.
    package var schemaName: String?
    /// Whether it is read in PostgreSQL's dialect: a `uint64` keeps its value, and a time in JSON may be ISO 8601 text. It is
    /// not stored.
    package var isStrict = false

    package init(_ kind: Kind) { self.kind = kind }

    func reading(strictly isStrict: Bool) -> SQLFormat {
        var format = self
        format.isStrict = isStrict
        return format
    }
}
