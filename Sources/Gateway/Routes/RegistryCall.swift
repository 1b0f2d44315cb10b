internal import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSchemas

/// One request to the registry, with the readers of its parts.
struct RegistryCall: Sendable {
    /// How a route is answered.
    enum Plan: Sendable {
        /// With an answer that does not change. If it is known, it is given on the event loop.
        case prepared(@Sendable (Registry.View) throws -> Bytes)
        /// Away from the loop, as `Registry.read` says.
        case read(isFixed: Bool, @Sendable (Registry.View) throws -> Bytes)
        /// Away from the loop, for a change or anything else that may wait for the cluster.
        case write(@Sendable () async throws -> Bytes)
    }

    let request: HTTPRequest
    let rights: (any SubjectRights)?
    let registry: Registry
    /// From a path that starts with `/contexts/NAME`.
    var context = Subject.defaultContext

    // MARK: Parameters

    func parameter(_ name: String) -> String? {
        request.query.text.isEmpty ? nil : request.query[name]
    }

    /// Python writes `True`.
    func flag(_ name: String) -> Bool { parameter(name)?.lowercased() == "true" }

    func subject(_ name: String) -> Subject { Subject(name, near: context) }

    /// Old clients fail on members that they do not know.
    var acceptsNewMembers: Bool {
        request.fields["confluent-accept-unknown-properties"]?.lowercased() == "true"
    }

    /// nil for the latest.
    func version(_ text: String) throws(RegistryError) -> Int32? {
        if let number = Int32(text), number > 0 { return number }
        guard text == "-1" || text.lowercased() == "latest" else { throw .invalidVersion(text) }
        return nil
    }

    /// Whether `deleted` and `deletedOnly` ask for such a version or subject.
    func lists(isDeleted: Bool) -> Bool {
        flag("deletedOnly") ? isDeleted : !isDeleted || flag("deleted")
    }

    /// The subjects that `subjectPrefix` selects and the caller may read, in order.
    func subjects(in state: RegistryState) -> [Subject] {
        let given = parameter("subjectPrefix") ?? (context == .defaultContext ? ":*:" : "")
        let isEverywhere = given.exact.hasPrefix(":*:")
        let start = subject(given)
        let local =
            isEverywhere ? String(decoding: given.utf8.dropFirst(3), as: UTF8.self) : start.local
        let scope = start.context
        return state.subjects.keys.filter {
            (isEverywhere || $0.context == scope) && $0.local.exact.hasPrefix(local)
                && rights?.allows(.read, $0) ?? true
        }
    }

    // MARK: The body

    func body() throws(RegistryError) -> JSONMembers {
        let json: JSONValue
        do { json = try JSONValue(request.body, limits: .request) } catch {
            throw RegistryError(400, "The request's body is \(error)")
        }
        guard let members = json.members else {
            throw RegistryError(422, "The request's body is \(json.kind), but must be an object")
        }
        return members
    }

    func submission(to name: String) throws(RegistryError) -> Submission {
        var submission = try Submission(try body(), subject: subject(name))
        (submission.normalizes, submission.isForced) = (flag("normalize"), flag("force"))
        return submission
    }

    // MARK: Answers

    /// The part of a list that `offset` and `limit` select.
    func page<Element>(_ all: [Element]) -> ArraySlice<Element> {
        func count(_ name: String) -> Int? { parameter(name).flatMap { Int($0) } }
        let limit = count("limit").flatMap { $0 < 0 ? nil : $0 }
        return all.dropFirst(max(count("offset") ?? 0, 0)).prefix(limit ?? .max)
    }

    func list(_ all: [JSONValue]) -> Bytes { JSONValue.array(Array(page(all))).bytes() }

    /// The schema in the `format` that was asked for.
    func formatted(_ schema: StoredSchema, near subject: Subject, in view: Registry.View)
        throws(RegistryError) -> StoredSchema
    {
        guard isSerialized, schema.typeName == SchemaType.protobuf.rawValue else { return schema }
        return try registry.parse(schema, near: subject, in: view).serialized.map(schema.with)
            ?? schema
    }

    private var isSerialized: Bool { parameter("format")?.lowercased() == "serialized" }

    /// For an answer that does not change, and has a schema in it.
    func fixed(_ question: @escaping @Sendable (Registry.View) throws -> Bytes) -> Plan {
        isSerialized ? .read(isFixed: true, question) : .prepared(question)
    }

    /// The schema after `head`, with its GUID and type for clients that accept them.
    func json(_ schema: StoredSchema, after head: JSONMembers = JSONMembers()) -> Bytes {
        guard acceptsNewMembers else { return schema.json(between: head) }
        var head = head
        head["guid"] = .string(schema.guid.description)
        if schema.typeName == SchemaType.avro.rawValue {
            head["schemaType"] = .string(schema.typeName)
        }
        return schema.json(between: head)
    }

    func json(_ version: StoredVersion, of subject: Subject, in view: Registry.View)
        throws(RegistryError) -> Bytes
    {
        var head = version.head(of: subject)
        if acceptsNewMembers { head["deleted"] = .bool(version.isDeleted) }
        return json(try formatted(version.schema, near: subject, in: view), after: head)
    }
}
