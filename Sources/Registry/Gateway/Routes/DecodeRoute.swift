internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemas

/// `POST /apus/decode`: the console sends the records that it shows, and gets their keys and values as JSON.
///
/// The body is `{"records": [{"topic", "key", "value", "headers": [[name, value]]}]}`, all bytes in Base64. For each
/// key and value the answer has null if it names no schema, or `{"json", "id", "type"}`, or `{"reason"}`.
struct DecodeRoute {
    static let path = "/apus/decode"
    private static let recordLimit = 1000

    private let registry: Registry
    private let rights: (any SubjectRights)?
    /// For all records together.
    private var budget = SchemaBudget()
    private var bytesLeft = 16 << 20
    /// An unknown id makes the registry catch up, so each is asked for once.
    private var missing: [SchemaIdentifier: RegistryError] = [:]

    init(registry: Registry, rights: (any SubjectRights)?) {
        self.registry = registry
        self.rights = rights
    }

    mutating func answer(to body: Bytes) async throws -> JSONValue {
        guard let records = try JSONValue(body)["records"]?.elements,
            records.count <= Self.recordLimit
        else {
            throw RegistryError(
                422, "records must be an array of at most \(Self.recordLimit) records.")
        }
        var answers: [JSONValue] = []
        for record in records {
            let key = try await decode("key", of: record, header: SchemaFrame.keyHeader)
            let value = try await decode("value", of: record, header: SchemaFrame.valueHeader)
            answers.append(["key": key, "value": value])
        }
        return ["records": .array(answers)]
    }

    private static func bytes(_ given: JSONValue?) throws -> Bytes? {
        guard let given, !given.isNull else { return nil }
        guard let bytes = given.text.flatMap({ Base64.decode(bytes: Bytes($0)) }) else {
            throw RegistryError(422, "Keys, values and headers must be Base64 or null.")
        }
        return bytes
    }

    private mutating func decode(
        _ side: String, of record: JSONValue, header name: String
    ) async throws -> JSONValue {
        let wanted = JSONValue.string(Base64.encode(Array(name.utf8)))
        let header = record["headers"]?.elements?.last { $0.elements?.first == wanted }
        guard let data = try Self.bytes(record[side]),
            let frame = SchemaFrame(
                data, header: try Self.bytes(header?.elements?.dropFirst().first))
        else { return .null }
        guard bytesLeft > 0 else { return ["reason": "Too much has been decoded for one page."] }
        let subject = record["topic"]?.text.map { "\($0)-\(side)" }
        do {
            let found = try await schema(frame.identifier, subject: subject)
            let text = try found.schema.decode(frame, budget: &budget)
            bytesLeft -= text.count
            return [
                "json": .string(String(decoding: text, as: UTF8.self)), "id": .integer(found.id),
                "type": .string(found.schema.type.rawValue),
            ]
        } catch let error as SchemaError {
            return ["reason": .string("The data does not fit schema \(frame.identifier): \(error)")]
        } catch let error as RegistryError where error.status < 500 {
            missing[frame.identifier] = error
            return ["reason": .string(error.message)]
        }
    }

    private func schema(_ identifier: SchemaIdentifier, subject: String?) async throws
        -> RegisteredSchema
    {
        if let error = missing[identifier] { throw error }
        switch identifier {
        case .id(let id): return try await registry.schema(id: id, subject: subject, rights: rights)
        case .guid(let guid): return try await registry.schema(guid: guid, rights: rights)
        }
    }
}
