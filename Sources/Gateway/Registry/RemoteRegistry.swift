internal import ApusJSONText
internal import ApusSchemaClient
internal import ApusSchemas

/// The registry at `schema.registry.url`. It sees only the gateway's login, so the caller's rights
/// are checked here.
///
/// While it cannot be called, records fail: an id from another topic means another schema to their readers.
struct RemoteRegistry: RecordSchemas {
    let client: SchemaRegistry
    private let isReadOnly: Bool

    /// Connects when it is first used.
    init(_ settings: GatewaySettings) throws {
        var remote = try SchemaRegistrySettings(properties: settings.remoteRegistry)
        remote.timeout = .milliseconds(settings.writeMilliseconds)
        client = try SchemaRegistry(remote)
        isReadOnly = settings.isReadOnly
    }

    func schema(id: Int32, subject: String?, rights: (any SubjectRights)?) async throws
        -> RegisteredSchema
    {
        let context = Subject(subject ?? "").context.description
        if let rights {
            let query = [("deleted", "true")] + (context.isEmpty ? [] : [("subject", context)])
            let names = try await client.connection.call(
                "GET", ["schemas", "ids", "\(id)", "subjects"], query: query)
            let subjects = (names.elements ?? []).compactMap(\.text)
            guard subjects.contains(where: { rights.allows(.read, Subject($0)) }) else {
                throw RegistryError.denied(schema: id)
            }
        }
        let schema = try await client.schema(.id(id), near: context).get()
        return RegisteredSchema(id: id, subject: nil, version: nil, schema: schema)
    }

    func schema(subject: String, version: Int32?, rights: (any SubjectRights)?) async throws
        -> RegisteredSchema
    {
        try await require(.read, subject, rights)
        return try await parsed(client.version(version, of: subject))
    }

    /// Looks the schema up first, because the gateway's login may only be allowed to read.
    func register(_ text: String, type: SchemaType, subject: String, rights: (any SubjectRights)?)
        async throws -> RegisteredSchema
    {
        try await require(.register, subject, rights)
        let source = SchemaSource(type: type, text: text)
        do {
            return try await parsed(client.lookUp(source, subject: subject))
        } catch let error as SchemaRegistryError where error.kind == .notFound {}
        if isReadOnly { throw RegistryError.readOnly }
        let id = try await client.register(source, subject: subject)
        // The instance that responds may not have the new version yet. Records need only the id.
        let version = try? await client.lookUp(source, subject: subject).version
        let schema = try await client.parse(source, near: subject)
        return RegisteredSchema(id: id, subject: subject, version: version, schema: schema)
    }

    func require(_ action: SubjectAction, _ name: String, _ rights: (any SubjectRights)?)
        async throws
    {
        let subject = Subject(name)
        // In a path, a server would take the dots for a step to another route.
        if subject.isContext || name == "." || name == ".." {
            throw RegistryError.subjectNotFound(subject)
        }
        guard let rights else { return }
        try rights.require(action, subject)
        if let target = try await aliasTarget(of: name) { try rights.require(action, target) }
    }

    private func aliasTarget(of subject: String) async throws -> Subject? {
        do {
            let config = try await client.connection.call("GET", ["config", subject])
            guard let alias = config["alias"]?.text, !alias.isEmpty else { return nil }
            return Subject(alias, near: Subject(subject))
        } catch let error as SchemaRegistryError where error.kind == .notFound {
            return nil
        }
    }

    private func parsed(_ found: SchemaVersion) async throws -> RegisteredSchema {
        RegisteredSchema(
            id: found.id, subject: found.subject, version: found.version,
            schema: try await client.schema(.id(found.id), near: found.subject).get())
    }
}

extension RegistryError {
    /// What a caller is told about an error of the remote registry.
    init(remote error: SchemaRegistryError) {
        let text = error.description
        switch error.kind {
        case .unavailable: self = .unavailable("\(text). \(GatewaySettings.ownTopicAdvice)")
        case .invalidSchema: self.init(42201, text)
        case .incompatible: self.init(409, text)
        case .notFound: self.init(error.code.flatMap { $0 / 100 == 404 ? $0 : nil } ?? 40403, text)
        case .denied: self.init(40301, "\(text). \(GatewaySettings.remoteLoginAdvice).")
        default: self.init(error.code.flatMap { $0 / 100 == 422 ? $0 : nil } ?? 50001, text)
        }
    }
}
