internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemas

// The routes under /schemas.

extension RegistryCall {
    func schemas(_ method: String, _ path: [String]) throws(RegistryError) -> Plan {
        guard method == "GET" else { throw .wrongMethod }
        switch (path.first, path.count) {
        case ("ids", 2), ("ids", 3):
            guard let id = Int32(path[1]) else { throw .notFound }
            return try schema(id, part: path.dropFirst(2).first)
        case ("guids", 2), ("guids", 3):
            guard let guid = SchemaGUID(text: path[1]) else {
                throw .schemaNotFound(path[1].abridged)
            }
            return try schema(guid, part: path.dropFirst(2).first)
        case ("types", 1):
            return .prepared { _ in list(SchemaType.allCases.map { .string($0.rawValue) }) }
        case (nil, _): return .read(isFixed: false) { try all(in: $0) }
        default: throw .notFound
        }
    }

    private func schema(_ number: Int32, part: String?) throws(RegistryError) -> Plan {
        let near = parameter("subject").map(subject) ?? context
        let find: @Sendable (Registry.View) throws -> (id: SchemaID, schema: StoredSchema) = {
            try $0.entry(number, near: $0.snapshot.state.resolving(near), rights: rights)
        }
        switch part {
        case nil where flag("fetchMaxId") || flag("includeSubjects"):
            return .read(isFixed: false) { view in
                let (id, schema) = try find(view)
                var head = JSONMembers()
                if flag("fetchMaxId") {
                    head["maxId"] = .integer(view.state.highestIDs[id.context] ?? 0)
                }
                if flag("includeSubjects") {
                    head["subjects"] = .array(subjectNames(of: id, in: view))
                }
                return json(try formatted(schema, near: id.context, in: view), after: head)
            }
        case nil, "schema":
            return fixed { view in
                let (id, stored) = try find(view)
                let schema = try formatted(stored, near: id.context, in: view)
                return part == nil ? json(schema) : Bytes(schema.text)
            }
        case "subjects":
            return .read(isFixed: false) { list(subjectNames(of: try find($0).id, in: $0)) }
        case "versions":
            return .read(isFixed: false) { view in
                list(
                    versions(of: try find(view).id, in: view).map {
                        [
                            "subject": .string($0.subject.description),
                            "version": .integer($0.number),
                        ]
                    })
            }
        default: throw .notFound
        }
    }

    private func schema(_ guid: SchemaGUID, part: String?) throws(RegistryError) -> Plan {
        if part == nil {
            return fixed { view in
                let (id, schema) = try view.entry(guid, rights: rights)
                return json(try formatted(schema, near: id.context, in: view))
            }
        }
        guard part == "ids" else { throw .notFound }
        return .read(isFixed: false) { view in
            _ = try view.entry(guid, rights: rights)
            let ids = (view.state.idsByGUID[guid.value] ?? []).sorted()
            return list(
                ids.map { ["context": .string($0.context.contextName), "id": .integer($0.number)] })
        }
    }

    private func versions(of id: SchemaID, in view: Registry.View) -> [VersionKey] {
        view.state.versions(with: id, includingDeleted: flag("deleted"))
            .filter { rights?.allows(.read, $0.subject) ?? true }.sorted()
    }

    private func subjectNames(of id: SchemaID, in view: Registry.View) -> [JSONValue] {
        Set(versions(of: id, in: view).map(\.subject)).sorted().map { .string($0.description) }
    }

    /// The most bytes of one answer with many schemas.
    private static let listLimit = 64 << 20

    private func all(in view: Registry.View) throws(RegistryError) -> Bytes {
        let (state, isLatestOnly) = (view.state, flag("latestOnly"))
        let (showsLive, showsDeleted) = (lists(isDeleted: false), lists(isDeleted: true))
        let all = subjects(in: state).flatMap { subject in
            (state.subjects[subject] ?? []).filter { $0.isDeleted ? showsDeleted : showsLive }
                .suffix(isLatestOnly ? 1 : .max).map { (subject, $0) }
        }
        var writer = JSONWriter()
        writer.beginArray()
        for (subject, version) in page(all) {
            writer.write(json: try json(version, of: subject, in: view))
            if writer.count > Self.listLimit {
                throw RegistryError(
                    422, "The list is too long: ask for parts with offset and limit")
            }
        }
        writer.endArray()
        return writer.finish()
    }
}
