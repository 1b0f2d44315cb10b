internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemaClient
internal import ApusSchemas

/// `apus produce --schema`: turns JSON into a key or value, with one version of a subject.
struct SubjectEncoder {
    private let subject: String
    private let schema: ParsedSchema
    private let id: Int32
    private let options: DataOptions

    init(_ subject: String, version: Int32?, message: String?, _ registry: SchemaRegistry)
        async throws
    {
        let found = try await registry.version(version, of: subject)
        schema = try await registry.parse(found.source, near: subject)
        (self.subject, id) = (subject, found.id)
        options = DataOptions(message: try schema.path(ofMessage: message))
    }

    func encode(text: Bytes) throws(LineForm.Malformed) -> Bytes {
        let json: JSONValue
        do { json = try JSONValue(text, limits: .recordData) } catch {
            throw LineForm.Malformed(reason: "has a part for \(subject) that is \(error)")
        }
        return try encode(json)
    }

    func encode(_ json: JSONValue) throws(LineForm.Malformed) -> Bytes {
        var budget = SchemaBudget()
        do {
            return Bytes(
                try schema.encode(json, framedWith: .id(id), options: options, budget: &budget))
        } catch {
            throw LineForm.Malformed(reason: "does not fit \(subject): \(error)")
        }
    }
}
