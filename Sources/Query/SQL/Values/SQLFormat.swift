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
    /// Whether a `uint64` keeps its value where ksqlDB would make it negative. It is a reader's choice, and not stored.
    package var keepsUnsigned = false

    package init(_ kind: Kind) { self.kind = kind }

    func keepingUnsigned(_ isKept: Bool) -> SQLFormat {
        var format = self
        format.keepsUnsigned = isKept
        return format
    }
}
