/// An Avro or Protobuf value, with the names and types of its writer's schema.
package struct WrittenValue {
    package enum Content {
        case scalar(SQLValue)
        /// Bytes that are also a string if they are UTF-8.
        case binary([UInt8])
        /// The 16 bytes of a UUID.
        case uuid([UInt8], text: String)
        /// A number that is too large for a `BIGINT`.
        case unsigned(UInt64)
        /// A time in units below milliseconds.
        case fineTime(Int64, perMillisecond: Int64)
        /// Only Protobuf's symbols have a number.
        case symbol(String, number: Int32?)
        case array([WrittenValue])
        case map([WrittenMember])
        case record([WrittenMember])
    }

    package let content: Content
    /// nil for Protobuf's scalars and collections.
    package let type: WrittenType?

    package init(_ content: Content, of type: WrittenType? = nil) {
        self.content = content
        self.type = type
    }

    package static var null: WrittenValue { WrittenValue(.scalar(.null)) }

    var isNull: Bool { if case .scalar(.null) = content { true } else { false } }

    /// The fields of a record, or the entries of a map.
    var members: [WrittenMember]? {
        switch content {
        case .record(let members), .map(let members): members
        default: nil
        }
    }

    /// The SQL value that is most like it, for messages. It leaves out what is nested more deeply.
    func outline(levels: Int = 3) -> SQLValue {
        let count = levels > 0 ? 20 : 0
        return switch content {
        case .scalar(let value): value
        case .binary(let bytes), .uuid(let bytes, _): .bytes(bytes)
        case .unsigned(let number): SQLValue(number: String(number))
        case .fineTime(let number, _): .integer(number)
        case .symbol(let name, _): .string(name)
        case .array(let elements):
            .array(elements.prefix(count).map { $0.outline(levels: levels - 1) })
        case .map(let members), .record(let members):
            .object(
                members.prefix(count).map {
                    SQLMember($0.name, $0.value.outline(levels: levels - 1))
                })
        }
    }
}

/// A field of a record or a message, or an entry of a map.
package struct WrittenMember {
    package let name: String
    package let value: WrittenValue
    /// Avro's former names of the field.
    package var aliases: [String] = []
    /// Protobuf's number of the field.
    package var number: Int32?
    /// The struct that stands for the field's `oneof`.
    package var oneof: String?

    package init(_ name: String, _ value: WrittenValue) {
        self.name = name
        self.value = value
    }
}

/// What a writer's schema calls the type of a value.
package final class WrittenType: Sendable {
    /// Such as `int`. A named type of Avro lacks its namespace.
    let name: String
    let aliases: [String]
    /// The names of all branches, if the value is of a union with several types besides null.
    let branches: [String]

    package init(_ name: String, aliases: [String] = [], branches: [String] = []) {
        self.name = name
        self.aliases = aliases
        self.branches = branches
    }

    /// The types that Avro promotes this one to.
    var promotions: [String] {
        switch name {
        case "int": ["long", "float", "double"]
        case "long": ["float", "double"]
        case "float": ["double"]
        case "string": ["bytes"]
        case "bytes": ["string"]
        default: []
        }
    }
}
