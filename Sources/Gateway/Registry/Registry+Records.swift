internal import ApusPrimitives
internal import ApusSchemas

// What the conversion of records needs. These calls may parse, so they are not for an event loop.

struct RegisteredSchema: Sendable {
    let id: Int32
    /// nil if it was found by its id or GUID.
    let subject: String?
    let version: Int32?
    let schema: ParsedSchema
}

/// Where records get their schemas: this gateway's registry, or another one.
protocol RecordSchemas: Sendable {
    func schema(id: Int32, subject: String?, rights: (any SubjectRights)?) async throws
        -> RegisteredSchema
    func schema(subject: String, version: Int32?, rights: (any SubjectRights)?) async throws
        -> RegisteredSchema
    func register(_ text: String, type: SchemaType, subject: String, rights: (any SubjectRights)?)
        async throws -> RegisteredSchema
}

extension Registry: RecordSchemas {
    /// - Parameter subject: gives the context.
    func schema(id: Int32, subject: String? = nil, rights: (any SubjectRights)?)
        async throws(RegistryError) -> RegisteredSchema
    {
        try await read(isFixed: true) { view in
            try parsed(try view.entry(id, near: Subject(subject ?? ""), rights: rights), in: view)
        }
    }

    /// - Parameter version: nil for the latest.
    func schema(subject: String, version: Int32?, rights: (any SubjectRights)?)
        async throws(RegistryError) -> RegisteredSchema
    {
        try await read(isFixed: version != nil) { view in
            try parsed(try view.version(version, of: Subject(subject), rights: rights), in: view)
        }
    }

    func register(_ text: String, type: SchemaType, subject: String, rights: (any SubjectRights)?)
        async throws(RegistryError) -> RegisteredSchema
    {
        if text.isEmpty { throw RegistryError(42201, "Empty schema") }
        let submission = Submission(
            subject: Subject(subject), source: SchemaSource(type: type, text: text))
        let registered = try await register(submission, rights: rights)
        return try parsed(registered, in: try loadedView())
    }

    func parse(_ schema: StoredSchema, near subject: Subject, in view: View) throws(RegistryError)
        -> ParsedSchema
    {
        var budget = SchemaBudget()
        do {
            return try rules.parser.parse(schema, near: subject, in: view.state, budget: &budget)
                .schema
        } catch {
            throw .invalid(error)
        }
    }

    func parsed(_ entry: (id: SchemaID, schema: StoredSchema), in view: View)
        throws(RegistryError) -> RegisteredSchema
    {
        RegisteredSchema(
            id: entry.id.number, subject: nil, version: nil,
            schema: try parse(entry.schema, near: entry.id.context, in: view))
    }

    private func parsed(_ found: (subject: Subject, version: StoredVersion), in view: View)
        throws(RegistryError) -> RegisteredSchema
    {
        RegisteredSchema(
            id: found.version.id, subject: found.subject.description, version: found.version.number,
            schema: try parse(found.version.schema, near: found.subject, in: view))
    }
}
