internal import ApusJSONText
internal import ApusPrimitives
internal import LogCore

/// Kafka's `JsonConverter`: a payload, alone or in an envelope with its schema.
///
/// A schema is most of a record, and rarely changes. So its text is kept, and a record that begins with a known schema's
/// text is parsed only from there on.
final class JSONConverter: RecordConverter {
    private enum DecimalFormat: String, CaseIterable {
        case base64 = "BASE64"
        case numeric = "NUMERIC"
    }

    private static let limits = JSONLimits(values: 4_000_000, repeatedNames: .refused)
    private static let blockBytes = 64 << 10
    private static let mostKnownBytes = 8 << 20

    private let hasEnvelope: Bool
    /// The schema of records that have no envelope.
    private let fixedSchema: ConnectSchema?
    private var encoding = JSONEncoding()
    private var decoding = JSONDecoding()
    private var writer = ByteWriter()
    /// Records lie side by side in a block, which saves two allocations for each.
    private var block = ByteStorage(capacity: 0)
    private var blockEnd = 0
    private var schemaTexts = SchemaCache<Bytes>()
    /// By topic, whose names are ASCII: the last schemas, each with an envelope's text up to the payload.
    private var known: [String: [(start: Bytes, schema: ConnectSchema)]] = [:]
    private var knownBytes = 0

    init(_ settings: SettingsReader) {
        hasEnvelope = settings.flag(
            "schemas.enable", default: true, "Whether each record has its schema.")
        fixedSchema = settings.optionalText(
            "schema.content", "The schema of records that have none, for a sink."
        )
        .flatMap { text in
            settings.checking("schema.content") {
                try ConnectSchema(json: JSONValue(parsing: text))
            }
        }
        encoding.writesDecimalsAsNumbers =
            settings.choice(
                "decimal.format", default: DecimalFormat.base64, "How decimals are written.")
            == .numeric
        encoding.replacesNullWithDefault = settings.flag(
            "replace.null.with.default", default: false, "Whether a null field gets its default.")
        decoding.replacesNullWithDefault = encoding.replacesNullWithDefault
        decoding.dropsOtherMembers = fixedSchema != nil
        // Outbox configurations often keep the settings of `BinaryDataConverter`.
        settings.ignore("schemas.cache.size", "delegate.converter.*")
    }

    func encode(_ datum: ConnectDatum, topic: String) throws -> Bytes? {
        if datum.schema == nil, datum.value.isNull { return nil }
        if hasEnvelope {
            writer.put("{\"schema\":")
            if let schema = datum.schema {
                writer.write(raw: schemaTexts.value(for: schema) { schema.json.bytes() })
            } else {
                writer.put("null")
            }
            writer.put(",\"payload\":")
        }
        do { try encoding.write(datum.value, as: datum.schema, into: &writer) } catch {
            writer = ByteWriter()
            throw error
        }
        if hasEnvelope { writer.put("}") }
        // The writer would keep the memory of its longest record.
        if writer.count > Self.blockBytes / 8 {
            return exchange(&writer, with: ByteWriter()).finish()
        }
        if blockEnd + writer.count > block.capacity {
            block = ByteStorage(capacity: Self.blockBytes)
            blockEnd = 0
        }
        let (storage, range) = (block, blockEnd..<blockEnd + writer.count)
        // The range lies in the block, and nothing has been handed out of it yet.
        writer.drain { written in
            unsafe written.withUnsafeBytes {
                unsafe UnsafeMutableRawBufferPointer(rebasing: storage.unsafeMutable[range])
                    .copyMemory(from: $0)
            }
        }
        blockEnd = range.upperBound
        return storage.bytes(range)
    }

    func decode(_ bytes: Bytes?, of _: LogRecord, topic: String) throws -> ConnectDatum {
        guard let bytes else { return .null }
        if bytes.isEmpty {
            guard hasEnvelope, fixedSchema == nil else { return .null }
            throw ConnectError(.record, "it is empty, and so has no \"schema\" and \"payload\"")
        }
        if hasEnvelope, fixedSchema == nil,
            let (schema, payload) = knownEnvelope(bytes, topic: topic)
        {
            return ConnectDatum(schema, try decoding.value(of: payload, as: schema))
        }
        let json: JSONValue
        do { json = try JSONValue(bytes, limits: Self.limits) } catch {
            let hint = bytes[0] == 0 ? "; it begins as Avro from a schema registry does" : ""
            throw ConnectError(.record, "it is \(error)\(hint)")
        }
        guard hasEnvelope, fixedSchema == nil else {
            let schema = hasEnvelope ? fixedSchema : nil
            return ConnectDatum(schema, try decoding.value(of: json, as: schema))
        }
        guard json.members?.count == 2, let stated = json["schema"], let payload = json["payload"]
        else {
            throw ConnectError(
                .record,
                "JsonConverter expects an object with only \"schema\" and \"payload\"; for plain JSON, name the "
                    + "converter in the connector and set its schemas.enable to false")
        }
        let schema = stated.isNull ? nil : try schema(stated, topic: topic)
        return ConnectDatum(schema, try decoding.value(of: payload, as: schema))
    }

    private func knownEnvelope(_ bytes: Bytes, topic: String) -> (ConnectSchema, JSONValue)? {
        guard bytes[bytes.count - 1] == UInt8(ascii: "}") else { return nil }
        for (start, schema) in known[topic] ?? []
        where bytes.count > start.count && bytes.slice(0..<start.count) == start {
            let payload = bytes.slice(start.count..<bytes.count - 1)
            return (try? JSONValue(payload, limits: Self.limits)).map { (schema, $0) }
        }
        return nil
    }

    /// Returns the same object for the same schema, also if the record has other blanks.
    private func schema(_ json: JSONValue, topic: String) throws -> ConnectSchema {
        let start = Bytes("{\"schema\":\(json.compact),\"payload\":")
        if let found = known[topic]?.first(where: { $0.start == start }) { return found.schema }
        let schema = try ConnectSchema(json: json)
        knownBytes += start.count
        if knownBytes > Self.mostKnownBytes {
            known = [:]
            knownBytes = start.count
        }
        known[topic] = [(start, schema)] + (known[topic] ?? []).prefix(15)
        return schema
    }
}
