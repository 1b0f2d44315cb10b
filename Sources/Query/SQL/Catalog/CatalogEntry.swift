internal import ApusJSONText
package import ApusPrimitives
internal import ApusRevisions

/// One change of the catalog. It is stored as JSON.
package struct CatalogEntry: Sendable {
    private static let version = 1

    /// That of the catalog on which it was decided.
    package let revision: Int
    /// Random, so that its writer can recognise it.
    package let token: String
    /// These two are new, or replace the one of the same name.
    package var source: DeclaredSource?
    package var query: PersistentQuery?
    var dropped: String?
    package var endedJobs: [String] = []
    /// Ended jobs whose state is deleted now.
    package var removedJobs: [String] = []

    package init(after catalog: SQLCatalog, random: any RandomSource) {
        (revision, token) = (catalog.revision, String(UUID128.random(random).low, radix: 36))
    }

    /// Ends the query's job, and gives it a new one.
    package mutating func restart(
        _ old: PersistentQuery, as turn: PersistentQuery.Rebuild, in catalog: SQLCatalog
    ) {
        endedJobs = [old.job]
        var new = old
        new.job = jobName(of: old.id, in: catalog)
        new.rebuild = turn
        query = new
    }

    /// For a job that this entry begins.
    func jobName(of id: String, in catalog: SQLCatalog) -> String {
        "\(catalog.name)-\(id)-\(token.suffix(6))"
    }

    package var stored: Bytes {
        let json: JSONValue = [
            "catalogVersion": .integer(Self.version), "revision": .integer(revision),
            "token": .string(token),
            "source": source?.json ?? .null, "query": query?.json ?? .null,
            "dropped": .optional(dropped),
            "endedJobs": .array(endedJobs.map(JSONValue.string)),
            "removedJobs": .array(removedJobs.map(JSONValue.string)),
        ]
        return json.bytes()
    }

    /// nil for a record that somebody has sent to the wrong topic.
    init?(stored: Bytes) throws(CatalogDamage) {
        guard let json = try? JSONValue(stored, limits: JSONLimits(bytes: .max, values: .max)),
            let version = json["catalogVersion"]?.int
        else { return nil }
        guard version == Self.version else {
            throw CatalogDamage.laterRelease
        }
        do {
            (revision, token) = try (json.read("revision", \.int), json.read("token", \.text))
            source = try json.present("source").map(DeclaredSource.init)
            query = try json.present("query").map(PersistentQuery.init)
            dropped = json["dropped"]?.text
            endedJobs = try json.read("endedJobs", \.elements).compactMap(\.text)
            removedJobs = try json.read("removedJobs", \.elements).compactMap(\.text)
        } catch {
            throw CatalogDamage("an entry cannot be read: \(error)")
        }
    }
}

extension JSONValue {
    fileprivate func present(_ name: String) -> JSONValue? {
        self[name].flatMap { $0.isNull ? nil : $0 }
    }

    fileprivate func read<Value>(_ name: String, _ convert: (JSONValue) throws -> Value?) throws
        -> Value
    {
        guard let value = try self[name].flatMap(convert) else {
            throw Failure("\(name) is missing or wrong")
        }
        return value
    }
}

extension SQLFormat {
    fileprivate var json: JSONValue {
        [
            "kind": .string(kind.rawValue), "delimiter": .integer(delimiter),
            "schemaName": .optional(schemaName),
        ]
    }

    fileprivate init(json: JSONValue) throws {
        self.init(try json.read("kind") { $0.text.flatMap(Kind.init) })
        delimiter = try json.read("delimiter") { $0.int.flatMap(UInt8.init(exactly:)) }
        schemaName = json["schemaName"]?.text
    }
}

extension SQLColumn {
    fileprivate var json: JSONValue {
        var members: JSONMembers = [
            "name": .string(name), "type": .string(type.description), "role": .string(role.name),
        ]
        if case .header(let name?) = role { members["header"] = .string(name) }
        return .object(members)
    }

    fileprivate init(json: JSONValue) throws {
        var parser = Parser(try Lexer.tokens(of: json.read("type", \.text)), parameters: [])
        let roles: [Role] = [.key, .value, .header(json["header"]?.text)]
        try self.init(
            SQLField(json.read("name", \.text), parser.type()),
            json.read("role") { written in roles.first { $0.name == written.text } })
    }
}

extension DeclaredSource {
    fileprivate var json: JSONValue {
        let window: JSONValue? = window.map {
            ["kind": .string($0.kind.rawValue), "size": .integer($0.size)]
        }
        return [
            "name": .string(name), "isTable": .bool(isTable), "isReadOnly": .bool(isReadOnly),
            "isDerived": .bool(isDerived), "topic": .string(topic),
            "columns": .array(columns.map(\.json)),
            "keyFormat": keyFormat.json, "valueFormat": valueFormat.json, "window": window ?? .null,
            "timeColumn": .optional(timeColumn), "timePattern": .optional(timePattern),
            "skipsSchemaErrors": .bool(skipsSchemaErrors),
            "keyHints": keyHints.json, "valueHints": valueHints.json,
            "text": .string(text),
        ]
    }

    fileprivate init(json: JSONValue) throws {
        (name, topic, text) = try (
            json.read("name", \.text), json.read("topic", \.text), json.read("text", \.text)
        )
        isTable = try json.read("isTable", \.flag)
        (isReadOnly, isDerived) = try (
            json.read("isReadOnly", \.flag), json.read("isDerived", \.flag)
        )
        columns = try json.read("columns", \.elements).map(SQLColumn.init(json:))
        keyFormat = try json.read("keyFormat", SQLFormat.init(json:))
        valueFormat = try json.read("valueFormat", SQLFormat.init(json:))
        window = try json.present("window").map { window in
            try Window(
                kind: window.read("kind") { $0.text.flatMap(Window.Kind.init) },
                size: window.read("size", \.int64))
        }
        skipsSchemaErrors = json["skipsSchemaErrors"]?.flag ?? false
        keyHints = SchemaHints(json: json["keyHints"] ?? .null)
        valueHints = SchemaHints(json: json["valueHints"] ?? .null)
        (timeColumn, timePattern) = (json["timeColumn"]?.text, json["timePattern"]?.text)
    }
}

extension PersistentQuery {
    fileprivate var json: JSONValue {
        let starts = starts.map { start -> JSONValue in
            [
                "topic": .string(start.topic), "topicID": .string(start.topicID),
                "offsets": .array(start.offsets.map { .integer($0) }),
                "fingerprint": .optional(start.fingerprint),
            ]
        }
        return [
            "id": .string(id), "job": .string(job), "text": .string(text),
            "sources": .array(sources.map(\.json)),
            "sink": sink.json, "isInsert": .bool(isInsert), "starts": .array(starts),
            "planVersion": .integer(planVersion), "rebuild": .optional(rebuild?.rawValue),
            "sinkPartitions": sinkPartitions.map { .integer($0) } ?? .null,
        ]
    }

    fileprivate init(json: JSONValue) throws {
        (id, job, text) = try (
            json.read("id", \.text), json.read("job", \.text), json.read("text", \.text)
        )
        sources = try json.read("sources", \.elements).map(DeclaredSource.init(json:))
        sinkPartitions = json["sinkPartitions"]?.int
        rebuild = json["rebuild"]?.text.flatMap(Rebuild.init)
        sink = try json.read("sink", DeclaredSource.init(json:))
        (isInsert, planVersion) = try (
            json.read("isInsert", \.flag), json.read("planVersion", \.int)
        )
        starts = try json.read("starts", \.elements).map { start in
            try Start(
                topic: start.read("topic", \.text), topicID: start.read("topicID", \.text),
                offsets: start.read("offsets", \.elements).compactMap(\.int64),
                fingerprint: start["fingerprint"]?.text)
        }
    }
}
