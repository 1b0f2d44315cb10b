internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemas

/// `POST /apus/decode`: the console sends the records that it shows or searches, and gets their keys and values as JSON.
///
/// The body is `{"records": [{"topic", "key", "value", "headers": [[name, value]]}]}`, all bytes in Base64. For each
/// key and value the answer has null if it names no schema, or `{"json", "id", "type"}`, or `{"reason"}`.
struct DecodeRoute {
    private static let recordLimit = 1000

    private let registry: Registry
    private let rights: (any SubjectRights)?
    /// For all records together.
    private var budget = SchemaBudget()
    private var bytesLeft = 16 << 20
    /// An unknown id makes the registry catch up. Once is enough, since the records are older than the request.
    private var caughtUp: Registry.View?
    private var failures: [SchemaIdentifier: RegistryError] = [:]

    init(registry: Registry, rights: (any SubjectRights)?) {
        self.registry = registry
        self.rights = rights
    }

    mutating func answer(to body: Bytes) async throws -> JSONValue {
        guard let records = try JSONValue(body, limits: .request)["records"]?.elements,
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
            return ["reason": .string("The data does not fit \(frame.identifier): \(error)")]
        } catch let error as RegistryError where error.status < 500 {
            failures[frame.identifier] = error
            return ["reason": .string(error.message)]
        }
    }

    private mutating func schema(_ identifier: SchemaIdentifier, subject: String?) async throws
        -> RegisteredSchema
    {
        if let error = failures[identifier] { throw error }
        func find(in view: Registry.View) throws -> (id: SchemaID, schema: StoredSchema) {
            switch identifier {
            case .id(let id): try view.entry(id, near: Subject(subject ?? ""), rights: rights)
            case .guid(let guid): try view.entry(guid, rights: rights)
            }
        }
        if let caughtUp { return try registry.parsed(find(in: caughtUp), in: caughtUp) }
        return try await registry.read(isFixed: true) { view in
            if view.isCurrent { caughtUp = view }
            return try registry.parsed(find(in: view), in: view)
        }
    }
}
