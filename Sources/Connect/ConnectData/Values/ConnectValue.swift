package import ApusEvents
package import ApusPrimitives
package import LogCore

/// A value of Kafka Connect's data model, in its physical form.
package enum ConnectValue: Sendable, Hashable {
    case null
    case boolean(Bool)
    /// Of any width. Without a schema it counts as 64 bits.
    case integer(Int64)
    case float(Float)
    case double(Double)
    /// A number of JSON that neither 64 bits nor a double hold, as it was written. It never has a schema.
    case number(String)
    case string(String)
    case bytes(Bytes)
    case array([ConnectValue])
    /// In order. A JSON object without a schema is a map.
    case map([ConnectEntry])
    /// One value for each field of its schema, without which it means nothing.
    case structure([ConnectValue])

    package var isNull: Bool { if case .null = self { true } else { false } }
    package var text: String? { if case .string(let text) = self { text } else { nil } }
    package var integer: Int64? { if case .integer(let number) = self { number } else { nil } }

    /// Unlike `==`, it tells spellings of a text apart, and finds NaN equal to itself.
    package func isIdentical(to other: ConnectValue) -> Bool {
        switch (self, other) {
        case (.string(let left), .string(let right)): left.exact == right.exact
        case (.float(let left), .float(let right)): left.bitPattern == right.bitPattern
        case (.double(let left), .double(let right)): left.bitPattern == right.bitPattern
        case (.array(let left), .array(let right)), (.structure(let left), .structure(let right)):
            left.elementsEqual(right) { $0.isIdentical(to: $1) }
        case (.map(let left), .map(let right)):
            left.elementsEqual(right) {
                $0.key.isIdentical(to: $1.key) && $0.value.isIdentical(to: $1.value)
            }
        default: self == other
        }
    }

    /// For messages, such as "a string".
    package var kind: String {
        switch self {
        case .null: "null"
        case .boolean: "a boolean"
        case .integer: "an integer"
        case .float, .double: "a floating-point number"
        case .number: "a number with more digits than a double has"
        case .string: "a string"
        case .bytes: "bytes"
        case .array: "an array"
        case .map: "a map"
        case .structure: "a struct"
        }
    }
}

/// One entry of a map.
package struct ConnectEntry: Sendable, Hashable {
    package var key: ConnectValue
    package var value: ConnectValue

    package init(_ key: ConnectValue, _ value: ConnectValue) {
        self.key = key
        self.value = value
    }
}

/// A value with its schema, if it has one.
package struct ConnectDatum: Sendable {
    package var schema: ConnectSchema?
    package var value: ConnectValue

    /// A missing key, or a tombstone.
    package static let null = ConnectDatum(nil, .null)

    package init(_ schema: ConnectSchema?, _ value: ConnectValue) {
        self.schema = schema
        self.value = value
    }

    /// A field of a struct, or the entry of a map with this string as its key. It is nil if there is none.
    package subscript(name: String) -> ConnectDatum? {
        switch value {
        case .structure(let values):
            guard let schema, let index = schema.index(of: name), index < values.count else {
                return nil
            }
            return ConnectDatum(schema.fields[index].schema, values[index])
        case .map(let entries):
            return entries.last { $0.key.text?.exact == name.exact }.map {
                ConnectDatum(schema?.element, $0.value)
            }
        default: return nil
        }
    }
}

/// A header of a record. A name may occur more than once.
package struct ConnectHeader: Sendable {
    package var name: String
    package var datum: ConnectDatum

    package init(_ name: String, _ datum: ConnectDatum) {
        self.name = name
        self.datum = datum
    }
}

/// A record between a task and a converter.
package struct ConnectRecord: Sendable {
    /// Where a sink's record was read. Transforms do not change it.
    package struct Origin: Sendable {
        package let partition: EventPartition
        package let raw: LogRecord

        package init(_ partition: EventPartition, _ raw: LogRecord) {
            self.partition = partition
            self.raw = raw
        }
    }

    package var topic: String
    /// In a source's record, nil leaves the choice to the key.
    package var partition: Int?
    package var key: ConnectDatum
    package var value: ConnectDatum
    /// Milliseconds since 1970. In a source's record, nil stands for the time of the write.
    package var timestamp: Int64?
    package var headers: [ConnectHeader]
    /// nil in a source's record.
    package var origin: Origin?

    package init(
        topic: String, partition: Int? = nil, key: ConnectDatum = .null, value: ConnectDatum,
        timestamp: Int64? = nil, headers: [ConnectHeader] = [], origin: Origin? = nil
    ) {
        self.topic = topic
        self.partition = partition
        self.key = key
        self.value = value
        self.timestamp = timestamp
        self.headers = headers
        self.origin = origin
    }
}
