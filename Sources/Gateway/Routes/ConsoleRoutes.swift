internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemas

/// What the console asks of the registry, with the rights of its user. None of it changes anything.
struct ConsoleRoutes: Sendable {
    /// All that a console's token is good for.
    enum Path: String {
        case decode = "/apus/decode"
        case encode = "/apus/encode"
        case subjects = "/apus/subjects"
        case schema = "/apus/schema"
    }

    let registry: Registry
    let rights: (any SubjectRights)?

    func answer(_ path: String, body: Bytes) async throws -> JSONValue {
        switch Path(rawValue: path) {
        case .decode:
            var route = DecodeRoute(registry: registry, rights: rights)
            return try await route.answer(to: body)
        case .encode: return try await encode(body)
        case .subjects: return try await registry.read(isFixed: false) { subjects(in: $0.state) }
        case .schema:
            let (subject, version, _) = try Self.parse(body)
            return try await registry.read(isFixed: false) {
                try schema(version, of: Subject(subject), in: $0)
            }
        case nil: throw RegistryError.notFound
        }
    }

    /// Without a version, a request means the latest.
    private static func parse(_ body: Bytes, others: [String] = []) throws -> (
        subject: String, version: Int32?, request: RequestObject
    ) {
        let request = try RequestObject(
            JSONValue(body, limits: .request), at: "", names: ["subject", "version"] + others)
        guard let subject = try request.text("subject") else {
            throw request.invalid("subject", expected: "a string")
        }
        return (subject, try request.index("version"), request)
    }

    /// Takes `{"subject", "version", "json"}` with JSON text as `DecodeRoute` writes it, and returns
    /// `{"data"}` in Base64.
    private func encode(_ body: Bytes) async throws -> JSONValue {
        let (subject, version, request) = try Self.parse(body, others: ["json"])
        let text = try request.text("json") ?? ""
        let found = try await registry.schema(subject: subject, version: version, rights: rights)
        var budget = SchemaBudget()
        do {
            let bytes = try found.schema.encode(
                JSONValue(Bytes(text), limits: .request), framedWith: .id(found.id), budget: &budget
            )
            return ["data": .string(Base64.encode(bytes))]
        } catch {
            throw RegistryError(42203, "The data does not fit \(subject.abridged): \(error)")
        }
    }

    private func subjects(in state: RegistryState) -> JSONValue {
        let rows = state.subjects.keys.compactMap { subject -> JSONValue? in
            guard mayRead(subject), let latest = state.latest(of: subject) else { return nil }
            return [
                "name": .string(subject.description), "version": .integer(latest.number),
                "id": .integer(latest.id), "type": .string(latest.schema.typeName),
                "level": level(of: subject, in: state),
            ]
        }
        return ["subjects": .array(rows)]
    }

    /// One version, and a list of those that the caller may read. Null if there is no such subject.
    private func schema(_ number: Int32?, of given: Subject, in view: Registry.View) throws
        -> JSONValue
    {
        let (state, subject) = (view.state, view.state.resolving(given))
        // A stale view cannot tell, and the console would then offer plain text without a warning.
        if view.isCurrent, mayRead(subject), state.latest(of: subject) == nil { return .null }
        let shown = try view.version(number, of: given, rights: rights).version
        let versions = try state.versions(of: subject, includingDeleted: false).filter {
            rights?.allowsReading([VersionKey(subject, $0.number)], in: state) ?? true
        }
        var head = shown.head(of: subject)
        head["type"] = .string(shown.schema.typeName)
        head["level"] = mayRead(subject) ? level(of: subject, in: state) : .null
        head["versions"] = .array(
            versions.map { ["version": .integer($0.number), "id": .integer($0.id)] })
        return try JSONValue(shown.schema.json(between: head))
    }

    private func mayRead(_ subject: Subject) -> Bool { rights?.allows(.read, subject) ?? true }

    private func level(of subject: Subject, in state: RegistryState) -> JSONValue {
        let config = state.config(for: subject, defaultLevel: registry.rules.defaultLevel)
        // The topic may hold any JSON here, and the page takes an object for an element's properties.
        return .optional(config["compatibilityLevel"]?.text)
    }
}
