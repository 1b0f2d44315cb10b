internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemas

/// How a key or a value is written in a request.
enum DataFormat: Sendable {
    /// As Base64.
    case binary
    case json
    case string
    case schema(RegisteredSchema)
}

/// How a request names a schema.
enum SchemaChoice: Hashable, Sendable {
    case id(Int32, subject: ExactString)
    /// Nil for the latest.
    case version(Int32?, subject: ExactString)
    /// It is registered, unless the subject has it.
    case text(ExactString, SchemaType, subject: ExactString)
}

/// Turns the keys and values of one request, or of one piece of a stream, into bytes. It bounds the work and the
/// bytes of all of them together.
struct RecordEncoder {
    /// One request may name so many schemas. Each may cost a write to the registry.
    private static let schemaLimit = 100

    private let writer: TopicWriter
    private var budget: SchemaBudget
    private var bytesLeft: Int
    private var schemas: [SchemaChoice: Result<RegisteredSchema, RegistryError>] = [:]

    init(for writer: TopicWriter) {
        self.writer = writer
        var limits = SchemaLimits()
        limits.steps = max(limits.steps, writer.bodyLimit * 4)
        budget = SchemaBudget(limits)
        // Defaults can make data longer than its JSON.
        bytesLeft = writer.bodyLimit * 4
    }

    /// - Parameter type: what the schema has to be, if the request says.
    mutating func schema(_ choice: SchemaChoice, type: SchemaType?) async throws -> RegisteredSchema
    {
        var result = schemas[choice]
        if result == nil, schemas.count < Self.schemaLimit {
            result = await lookUp(choice)
            schemas[choice] = result
        }
        guard let found = try result?.get() else {
            throw RegistryError(413, "A request may name at most \(Self.schemaLimit) schemas.")
        }
        if let type, type != found.schema.type {
            throw RegistryError(
                42205, "Schema \(found.id) is \(found.schema.type.title), not \(type.title).")
        }
        return found
    }

    private func lookUp(_ choice: SchemaChoice) async -> Result<RegisteredSchema, RegistryError> {
        guard let registry = writer.registry else {
            return .failure(
                RegistryError(
                    501,
                    "This gateway has no schemas: set records.schemas=true, or schema.registry.url."
                ))
        }
        let rights = writer.rights
        do {
            switch choice {
            case .id(let id, let subject):
                return .success(
                    try await registry.schema(id: id, subject: subject.text, rights: rights))
            case .version(let version, let subject):
                return .success(
                    try await registry.schema(
                        subject: subject.text, version: version, rights: rights))
            case .text(let text, let type, let subject):
                return .success(
                    try await registry.register(
                        text.text, type: type, subject: subject.text, rights: rights))
            }
        } catch {
            let error = RegistryError(answering: error)
            // Here 42201 means that the key's schema is missing.
            return .failure(error.code == 42201 ? RegistryError(42205, error.message) : error)
        }
    }

    /// The full name of the record or message that a schema describes.
    mutating func recordName(in text: String, type: SchemaType) throws -> String {
        do throws(SchemaError) {
            let source = SchemaSource(type: type, text: text, references: [])
            if let name = try ParsedSchema(source, imports: [], budget: &budget).name {
                return name
            }
        } catch {
            throw RegistryError(42205, "Invalid schema: \(error)")
        }
        throw RegistryError(42205, "The schema has no name from which a subject could be made.")
    }

    /// Nil for null, whatever the format.
    ///
    /// - Parameter name: of the data in an error, such as "records[2].value".
    mutating func bytes(
        _ data: JSONValue, as format: DataFormat, name: @autoclosure () -> String
    ) throws -> Bytes? {
        if data.isNull { return nil }
        let bytes: Bytes
        switch format {
        case .json: bytes = data.bytes()
        case .string:
            guard let text = data.text else { throw Self.misfit(name(), "is not a string") }
            bytes = Bytes(text)
        case .binary:
            guard let decoded = data.text.flatMap({ Base64.decode(bytes: Bytes($0)) }) else {
                throw Self.misfit(name(), "is not a string of Base64")
            }
            bytes = decoded
        case .schema(let found):
            do throws(SchemaError) {
                var options = DataOptions(unions: .wrapped)
                options.warn = { [writer] in
                    writer.warnings.report($0, topic: writer.topic, schemaID: found.id)
                }
                bytes = Bytes(
                    try found.schema.encode(
                        data, framedWith: .id(found.id), options: options, budget: &budget))
            } catch {
                throw Self.misfit(name(), "does not fit schema \(found.id): \(error)")
            }
        }
        bytesLeft -= bytes.count
        guard bytesLeft >= 0 else {
            throw RegistryError(413, "The records take more than \(writer.bodyLimit * 4) bytes.")
        }
        return bytes
    }

    private static func misfit(_ name: String, _ problem: String) -> RegistryError {
        RegistryError(42203, "\(name) \(problem).")
    }
}
