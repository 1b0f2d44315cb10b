internal import ApusClient
internal import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSchemas

/// `POST /topics/T` and `POST /topics/T/partitions/P`. No record is sent unless all can be converted.
struct ProduceV2 {
    private enum Embedded {
        case plain(DataFormat)
        case schema(SchemaType)
    }

    private static let names = [
        "records", "key_schema", "key_schema_id", "value_schema", "value_schema_id",
    ]

    let writer: TopicWriter
    /// From the path.
    let partition: Int32?

    func respond(to request: HTTPRequest) async throws -> HTTPResponse {
        let embedded = try Self.embeddedFormat(of: request.mediaType)
        let (records, ids) = try await convert(request.body, embedded)
        let highest = records.compactMap(\.partition).max()
        let count = try await writer.partitionCount(needing: highest)
        if let highest, highest >= count { throw RegistryError.noPartition(highest) }
        return Self.response(await writer.write(records), schemaIDs: ids)
    }

    private static func embeddedFormat(of type: String) throws -> Embedded {
        let (prefix, suffix) = ("application/vnd.kafka", "+json")
        if type.hasPrefix(prefix), type.hasSuffix(suffix) {
            var name = type.dropFirst(prefix.count).dropLast(suffix.count)
            if name.hasSuffix(".v2") || name.hasSuffix(".v1") { name = name.dropLast(3) }
            switch name {
            case "", ".binary": return .plain(.binary)
            case ".json": return .plain(.json)
            case ".avro": return .schema(.avro)
            case ".jsonschema": return .schema(.json)
            case ".protobuf": return .schema(.protobuf)
            default: break
            }
        }
        throw RegistryError(
            415,
            "Content-Type must be application/vnd.kafka.FORMAT.v2+json, where FORMAT is json, binary, "
                + "avro, jsonschema or protobuf.")
    }

    private func convert(
        _ text: Bytes, _ embedded: Embedded
    ) async throws -> ([ProducerRecord], schemaIDs: [Int32?]) {
        let limits = JSONLimits(bytes: writer.bodyLimit).withUniqueNames
        let body = try RequestObject(JSONValue(text, limits: limits), at: "", names: Self.names)
        guard let list = body["records"]?.elements, !list.isEmpty else {
            throw body.invalid("records", expected: "an array of at least one record")
        }
        guard list.count <= TopicWriter.recordLimit else { throw TopicWriter.tooManyRecords }
        let given = try list.enumerated().map { number, record in
            try RequestObject(
                record, at: "records[\(number)]", names: ["key", "value", "partition"])
        }
        let choices = try ["key", "value"].map { try choice(for: $0, body, given, embedded) }
        var encoder = RecordEncoder(for: writer)
        var (formats, ids) = ([DataFormat](), [Int32?]())
        for choice in choices {
            var (format, id): (DataFormat, Int32?) = (.binary, nil)
            if case .plain(let plain) = embedded { format = plain }
            if case .schema(let type) = embedded, let choice {
                let found = try await encoder.schema(choice, type: type)
                (format, id) = (.schema(found), found.id)
            }
            formats.append(format)
            ids.append(id)
        }
        let records = try given.map { record in
            let key = try encoder.bytes(
                record["key"] ?? .null, as: formats[0], name: record.path("key"))
            let value = try encoder.bytes(
                record["value"] ?? .null, as: formats[1], name: record.path("value"))
            return ProducerRecord(
                topic: writer.topic, key: key.map { KafkaBytes($0) },
                value: value.map { KafkaBytes($0) },
                partition: try partition ?? record.index("partition"))
        }
        return (records, ids)
    }

    /// The schema of the keys or the values. Nil if none is needed.
    private func choice(
        for side: String, _ body: RequestObject, _ records: [RequestObject], _ embedded: Embedded
    ) throws -> SchemaChoice? {
        guard case .schema(let type) = embedded else { return nil }
        let subject = "\(writer.topic)-\(side)".exact
        if let id = try body.index("\(side)_schema_id") { return .id(id, subject: subject) }
        if let text = try body.text("\(side)_schema") {
            return .text(text.exact, type, subject: subject)
        }
        guard records.contains(where: { $0[side] != nil }) else { return nil }
        throw RegistryError(
            side == "key" ? 42201 : 42202,
            "Request includes \(side)s but does not include \(side)_schema or \(side)_schema_id.")
    }

    private static func response(_ outcomes: [TopicWriter.Outcome], schemaIDs: [Int32?])
        -> HTTPResponse
    {
        let failure = outcomes.totalFailure()
        var json = JSONWriter()
        json.beginObject()
        if let failure {
            json.member("error_code", failure.code)
            json.member("message", failure.message)
        }
        json.name("offsets")
        json.beginArray()
        for outcome in outcomes {
            var (receipt, error): (RecordReceipt?, RegistryError?) = (nil, nil)
            do { receipt = try outcome.get() } catch let refusal { error = refusal }
            json.object { json in
                json.member("partition", receipt?.partition)
                json.member("offset", receipt?.offset)
                json.member("error_code", error?.code)
                json.member("error", error?.message)
            }
        }
        json.endArray()
        json.member("key_schema_id", schemaIDs[0])
        json.member("value_schema_id", schemaIDs[1])
        json.endObject()
        return HTTPResponse(
            failure?.httpStatus ?? .ok, contentType: RecordRoutes.v2Type, body: json.finish())
    }
}
