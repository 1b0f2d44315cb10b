internal import ApusArguments
internal import ApusJSONText
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSchemaClient
internal import ApusSchemas

/// A record whose key and value are JSON, as far as they could be decoded.
struct DecodedRecord {
    enum Outcome {
        /// It is null, or names no schema.
        case untouched
        case decoded(SchemaIdentifier)
        /// It seems to name a schema, and is left as it is.
        case failed(String)
    }

    var record: Record
    var key = Outcome.untouched
    var value = Outcome.untouched
}

/// `apus consume --decode`. Used by one task.
///
/// A small integer also starts with byte 0. So bytes count as framed only if their id exists and
/// decoding uses them all. Otherwise they are shown as they are, and standard error says why.
final class RecordDecoder {
    /// Reasons that are said. Later ones show only in `--json`.
    private static let mostNotes = 10

    private let registry: SchemaRegistry
    private let session: ClusterSession
    private let unions: UnionStyle
    private var noted: Set<ExactString> = []

    init(_ registry: RegistryOptions, unions: UnionStyle, _ session: ClusterSession)
        throws(UsageError)
    {
        self.registry = try registry.connect(session.shell)
        (self.unions, self.session) = (unions, session)
    }

    /// Throws unless the registry responds, and accepts the login.
    nonisolated(nonsending) func checkRegistry() async throws {
        do { _ = try await registry.schema(.id(.max)) } catch let error as SchemaRegistryError
            where error.code == 403 || error.code == 40301
        {
            // A user may be allowed only some schemas.
        }
    }

    /// Throws if the registry cannot be asked.
    nonisolated(nonsending) func decode(_ record: Record, of partition: TopicPartition) async throws
        -> DecodedRecord
    {
        var result = DecodedRecord(record: record)
        (result.record.key, result.key) = try await decode(
            record.key, SchemaFrame.keyHeader, record)
        (result.record.value, result.value) = try await decode(
            record.value, SchemaFrame.valueHeader, record)
        for case (let part, .failed(let reason)) in [("key", result.key), ("value", result.value)]
        where noted.count < Self.mostNotes && noted.insert(part + reason).inserted {
            session.note(
                "the \(part) at offset \(record.offset) of \(partition) is not decoded: \(reason)")
        }
        return result
    }

    private nonisolated(nonsending) func decode(
        _ bytes: Bytes?, _ headerName: String, _ record: Record
    )
        async throws -> (Bytes?, DecodedRecord.Outcome)
    {
        let header = record.headers.last { $0.key == Bytes(headerName) }?.value
        guard let bytes, let frame = SchemaFrame(bytes, header: header) else {
            return (bytes, .untouched)
        }
        switch try await registry.json(of: frame, unions: unions) {
        case .success(let decoded): return (Bytes(decoded.json), .decoded(frame.identifier))
        case .failure(let error): return (bytes, .failed("\(error)"))
        }
    }
}

extension Output {
    /// Like `writeJSON(_:of:)`, with JSON in place of what was decoded.
    func writeJSON(_ decoded: DecodedRecord, of partition: TopicPartition) {
        let record = decoded.record
        var object = JSONObject(self)
        object.add(partition)
        object.add("offset", record.offset.rawValue)
        object.add("timestamp", record.timestamp.rawValue)
        object.add("key") { $0.write(record.key, decoded.key) }
        object.add("value") { $0.write(record.value, decoded.value) }
        object.add(headersOf: record)
        object.add(decoded.key, schema: "key_schema", error: "key_error")
        object.add(decoded.value, schema: "value_schema", error: "value_error")
        object.end()
    }

    /// Like `writePlain(_:)`.
    func writePlain(_ decoded: DecodedRecord) {
        beginPlain(decoded.record)
        write(" key=" as StaticString)
        writeJSON { $0.write(decoded.record.key, decoded.key) }
        write(" value=" as StaticString)
        writeJSON { $0.write(decoded.record.value, decoded.value) }
        endPlain(decoded.record)
    }
}

extension JSONWriter {
    fileprivate mutating func write(_ bytes: Bytes?, _ outcome: DecodedRecord.Outcome) {
        guard case .decoded = outcome, let bytes else { return write(content: bytes) }
        if (0..<bytes.count).allSatisfy({ bytes[$0] < 0x7f }) { return write(json: bytes) }
        // Written again, so that what a terminal would obey is escaped.
        guard let json = try? JSONValue(bytes, limits: .recordData) else {
            return write(json: bytes)
        }
        write(json)
    }
}

extension JSONObject {
    fileprivate mutating func add(
        _ outcome: DecodedRecord.Outcome, schema: StaticString, error: StaticString
    ) {
        switch outcome {
        case .untouched: break
        case .decoded(.id(let id)): add(schema, Int64(id))
        case .decoded(.guid(let guid)): add(schema, guid.description)
        case .failed(let reason): add(error, reason)
        }
    }
}
