internal import ApusClient
internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemas

/// One record of a v3 produce request, converted.
struct RecordV3 {
    private static let names = ["partition_id", "headers", "key", "value", "timestamp"]
    private static let dataNames = [
        "type", "data", "subject", "subject_name_strategy", "schema_id", "schema_version", "schema",
    ]
    private static let schemaTypes: [(name: String, type: SchemaType)] = [
        ("AVRO", .avro), ("JSONSCHEMA", .json), ("PROTOBUF", .protobuf),
    ]

    private(set) var record: ProducerRecord
    /// What the answer says about them. Nil if the request has none.
    private(set) var key: JSONValue?
    private(set) var value: JSONValue?

    init(_ given: JSONValue, topic: String, _ encoder: inout RecordEncoder) async throws {
        let object = try RequestObject(given, at: "", names: Self.names)
        record = ProducerRecord(
            topic: topic, value: nil, headers: try Self.headers(of: object, &encoder),
            partition: try object.index("partition_id"), timestamp: try Self.timestamp(of: object))
        if let data = object["key"] {
            let converted = try await Self.convert(data, "key", topic, &encoder)
            (record.key, key) = converted
        }
        if let data = object["value"] {
            let converted = try await Self.convert(data, "value", topic, &encoder)
            (record.value, value) = converted
        }
    }

    private static func headers(
        of object: RequestObject, _ encoder: inout RecordEncoder
    ) throws -> [KafkaHeader] {
        guard let list = (object["headers"] ?? .array([])).elements else {
            throw object.invalid("headers", expected: "an array")
        }
        return try list.enumerated().map { number, given in
            let header = try RequestObject(
                given, at: "headers[\(number)]", names: ["name", "value"])
            guard let name = try header.text("name") else {
                throw header.invalid("name", expected: "a string")
            }
            let value = try encoder.bytes(
                header["value"] ?? .null, as: .binary, name: header.path("value"))
            return KafkaHeader(name, value.map { KafkaBytes($0) })
        }
    }

    private static func timestamp(of object: RequestObject) throws -> Int64? {
        guard let given = object["timestamp"] else { return nil }
        let time = given.int64 ?? given.text.flatMap(Timestamp.init(iso8601:))?.rawValue
        // Later than the year 9999 cannot be written in the answer.
        guard let time, (0..<253_402_300_800_000).contains(time) else {
            throw object.invalid(
                "timestamp", expected: "such as 2024-05-01T10:30:00Z, or milliseconds since 1970")
        }
        return time
    }

    private static func convert(
        _ given: JSONValue, _ side: String, _ topic: String, _ encoder: inout RecordEncoder
    ) async throws -> (KafkaBytes?, JSONValue?) {
        let object = try RequestObject(given, at: side, names: dataNames)
        let name = try object.text("type")
        let plain: [(String, DataFormat)] = [
            ("BINARY", .binary), ("JSON", .json), ("STRING", .string),
        ]
        var description = JSONMembers()
        let format: DataFormat
        if let found = plain.first(where: { $0.0 == name }) {
            if let extra = dataNames.dropFirst(2).first(where: { object[$0] != nil }) {
                throw object.invalid(extra, expected: "left out for the type \(found.0)")
            }
            (format, description["type"]) = (found.1, .string(found.0))
        } else {
            let type = schemaTypes.first { $0.name == name }?.type
            guard name == nil || type != nil else {
                throw object.invalid(
                    "type", expected: "BINARY, JSON, STRING, AVRO, JSONSCHEMA or PROTOBUF")
            }
            let choice = try choice(in: object, type: type, side, topic, &encoder)
            let found = try await encoder.schema(choice, type: type)
            format = .schema(found)
            description["type"] = .optional(
                schemaTypes.first { $0.type == found.schema.type }?.name)
            description["subject"] = found.subject.map { .string($0) }
            description["schema_id"] = .integer(found.id)
            description["schema_version"] = found.version.map { .integer($0) }
        }
        let bytes = try encoder.bytes(
            object["data"] ?? .null, as: format, name: object.path("data"))
        description["size"] = .integer(bytes?.count ?? 0)
        return (bytes.map { KafkaBytes($0) }, .object(description))
    }

    /// Without an id, a version or a text it is the subject's latest version.
    private static func choice(
        in object: RequestObject, type: SchemaType?, _ side: String, _ topic: String,
        _ encoder: inout RecordEncoder
    ) throws -> SchemaChoice {
        let named = ["schema_id", "schema_version", "schema"].filter { object[$0] != nil }
        if named.count > 1 {
            throw object.invalid(named[1], expected: "left out beside \(named[0])")
        }
        var subject = try object.text("subject") ?? "\(topic)-\(side)"
        if let id = try object.index("schema_id") { return .id(id, subject: subject.exact) }
        let strategy = try object.text("subject_name_strategy") ?? "TOPIC_NAME"
        let needsName = object["subject"] == nil && strategy != "TOPIC_NAME"
        guard let text = try object.text("schema") else {
            if needsName { throw object.invalid("subject", expected: "given for this strategy") }
            return .version(try object.index("schema_version"), subject: subject.exact)
        }
        guard let type else { throw object.invalid("type", expected: "given with a schema") }
        if needsName {
            guard ["RECORD_NAME", "TOPIC_RECORD_NAME"].contains(strategy) else {
                throw object.invalid(
                    "subject_name_strategy",
                    expected: "TOPIC_NAME, RECORD_NAME or TOPIC_RECORD_NAME")
            }
            let name = try encoder.recordName(in: text, type: type)
            subject = strategy == "RECORD_NAME" ? name : "\(topic)-\(name)"
        }
        return .text(text.exact, type, subject: subject.exact)
    }
}

extension Timestamp {
    /// What `UTCTime` reads, also with any number of digits in the fraction and with a zone such as `+02:00`.
    init?(iso8601 text: String) {
        guard text.utf8.count <= 40, text.utf8.allSatisfy({ $0 < 0x80 }) else { return nil }
        var rest = text.hasSuffix("Z") ? text.dropLast() : text[...]
        var shift: Int64 = 0
        if rest.count > 16, let sign = rest.suffix(6).first, sign == "+" || sign == "-" {
            guard let zone = UTCTime.parse("1970-01-01T\(rest.suffix(5))") else { return nil }
            (shift, rest) = (sign == "+" ? zone.rawValue : -zone.rawValue, rest.dropLast(6))
        }
        let parts = rest.split(separator: ".", maxSplits: 1, omittingEmptySubsequences: false)
        guard parts.dropFirst().allSatisfy({ !$0.isEmpty && $0.allSatisfy(\.isNumber) }) else {
            return nil
        }
        let fraction = parts.count == 2 ? ".\((parts[1] + "00").prefix(3))" : ""
        guard let time = UTCTime.parse("\(parts[0])\(fraction)") else { return nil }
        self.init(time.rawValue - shift)
    }
}
