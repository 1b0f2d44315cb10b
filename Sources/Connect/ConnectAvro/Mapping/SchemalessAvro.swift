internal import ApusConnectData
internal import ApusJSONText
internal import ApusSchemas

/// The one Avro record that holds any value without a schema. It has an optional field for each kind of value.
enum SchemalessAvro {
    static let name = AvroMapping.namespace + ".Anything"

    private static let labels = [
        "boolean", "bytes", "double", "float", "int", "long", "string", "array", "map",
    ]

    static let text: String = {
        let entry: JSONValue = [
            "type": "record", "name": "MapEntry",
            "fields": [
                ["name": "key", "type": "Anything"], ["name": "value", "type": "Anything"],
            ],
        ]
        let fields = labels.map { label -> JSONValue in
            let items: JSONValue? = label == "array" ? "Anything" : label == "map" ? entry : nil
            let type: JSONValue = items.map { ["type": "array", "items": $0] } ?? .string(label)
            return ["name": .string(label), "type": ["null", type], "default": .null]
        }
        let record: JSONValue = [
            "type": "record", "name": "Anything", "namespace": .string(AvroMapping.namespace),
            "fields": .array(fields),
        ]
        return record.compact
    }()

    static func isSchemaless(_ avro: AvroSchema) -> Bool {
        avro.name == name && avro.printed == (try? AvroSchema(text: text))?.printed
    }

    /// Each level of a map takes three of Avro's, and readers bound those.
    static func avro(of value: ConnectValue, depth: Int = 0) throws -> AvroValue {
        let limit = SchemaLimits().depth / 3 - 1
        guard depth <= limit else {
            throw ConnectError(.record, "it has no schema, and more than \(limit) levels")
        }
        func inner(_ value: ConnectValue) throws -> AvroValue {
            try avro(of: value, depth: depth + 1)
        }
        let present: (label: String, value: AvroValue)? =
            switch value {
            case .null: nil
            case .boolean(let flag): ("boolean", .boolean(flag))
            case .bytes(let bytes): ("bytes", .bytes(bytes))
            case .double(let number): ("double", .double(number))
            case .float(let number): ("float", .float(number))
            case .integer(let number): ("long", .integer(number))
            case .string(let text): ("string", .string(text))
            case .array(let elements): ("array", .array(try elements.map(inner)))
            case .map(let entries):
                (
                    "map",
                    .array(
                        try entries.map { entry in
                            try naming(entry.key.text ?? "an entry") {
                                AvroValue.record([try inner(entry.key), try inner(entry.value)])
                            }
                        })
                )
            case .number:
                throw ConnectError(
                    .record, "it is \(value.kind); make it a string with the transform Cast")
            case .structure: throw ConnectError(.record, "a struct has no schema")
            }
        return .record(
            labels.map {
                guard let present, present.label == $0 else { return .union(branch: 0, .null) }
                return .union(branch: 1, present.value)
            })
    }

    static func value(of avro: AvroValue) -> ConnectValue {
        guard case .record(let fields) = avro else { return .null }
        for case (let label, .union(branch: 1, let present)) in zip(labels, fields) {
            guard case .array(let items) = present else { return AvroToConnect.scalar(present) }
            if label == "array" { return .array(items.map(value)) }
            return .map(
                items.compactMap {
                    guard case .record(let pair) = $0 else { return nil }
                    return ConnectEntry(value(of: pair[0]), value(of: pair[1]))
                })
        }
        return .null
    }
}
