internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemaClient
internal import ApusSchemas

/// All that a registry has, as its routes show it.
struct RegistryContents {
    typealias Entry = (schema: SchemaVersion, isDeleted: Bool)

    /// One way in which another registry differs from this one.
    struct Difference {
        enum Kind: String {
            /// Only this registry has the version.
            case missing
            /// Only the other one has it.
            case extra
            /// Both have it, with another id or schema.
            case conflict
            /// Only one of them has deleted it.
            case deletion
            case level
        }

        let kind: Kind
        /// nil for the default level.
        let subject: String?
        let version: Int32?
        let detail: String
    }

    /// By subject, and then by version.
    private(set) var entries: [Entry] = []
    /// The subjects' own settings.
    private(set) var configs: [ExactString: JSONMembers] = [:]
    private(set) var defaults: JSONMembers?
    private var positions: [SubjectVersion: Int] = [:]

    init(of registry: SchemaRegistry) async throws {
        defaults = try await registry.config(of: nil)
        for subject in try await Self.subjects(of: registry).sortedTexts {
            for entry in try await unlessMissing({ try await registry.history(of: subject) }) ?? []
            {
                positions[SubjectVersion(subject, entry.schema.version)] = entries.count
                entries.append(entry)
            }
            configs[subject] = try await registry.config(of: subject)
        }
    }

    /// Those of all contexts. A registry without contexts takes the wildcard for a plain prefix.
    private static func subjects(of registry: SchemaRegistry) async throws -> Set<ExactString> {
        let query = [("deleted", "true"), ("subjectPrefix", ":*:")]
        let all = try await registry.connection.call("GET", ["subjects"], query: query)
        let plain = try await registry.subjects(includingDeleted: true)
        return (plain + (all.elements ?? []).compactMap(\.text)).exactSet
    }

    subscript(version: SubjectVersion) -> Entry? { positions[version].map { entries[$0] } }

    func differences(in other: RegistryContents) -> [Difference] {
        var found: [Difference] = []
        func note(_ kind: Difference.Kind, _ schema: SchemaVersion, _ detail: String) {
            found.append(
                Difference(
                    kind: kind, subject: schema.subject, version: schema.version, detail: detail))
        }
        for (schema, isDeleted) in entries {
            guard let twin = other[schema.place] else {
                note(.missing, schema, "id \(schema.id)")
                continue
            }
            if twin.schema.id != schema.id {
                note(.conflict, schema, "id \(twin.schema.id) instead of \(schema.id)")
            } else if let detail = difference(of: twin.schema, in: other, from: schema) {
                note(.conflict, schema, detail)
            } else if twin.isDeleted != isDeleted {
                note(.deletion, schema, isDeleted ? "not deleted" : "deleted")
            }
        }
        for (schema, _) in other.entries where self[schema.place] == nil {
            note(.extra, schema, "id \(schema.id)")
        }
        for subject in [nil] + Set(configs.keys).union(other.configs.keys).sortedTexts {
            let (ours, theirs) = (level(of: subject), other.level(of: subject))
            if ours == theirs { continue }
            let detail = "\(theirs) instead of \(ours)"
            found.append(Difference(kind: .level, subject: subject, version: nil, detail: detail))
        }
        return found
    }

    private func level(of subject: String?) -> String {
        (subject.flatMap { configs[$0] }?["compatibilityLevel"] ?? defaults?["compatibilityLevel"])?
            .text ?? "unknown"
    }

    /// Registries print differently, so texts that differ are parsed.
    func difference(of twin: SchemaVersion, in other: RegistryContents, from schema: SchemaVersion)
        -> String?
    {
        for member in ["metadata", "ruleSet"]
        where twin.response[member] ?? .null != schema.response[member] ?? .null {
            return "another \(member)"
        }
        if twin.source == schema.source { return nil }
        guard let ours = parsed(schema), let theirs = other.parsed(twin) else {
            return "another text, and one of them is invalid"
        }
        return theirs.firstDifference(from: ours)
    }

    private func parsed(_ schema: SchemaVersion) -> ParsedSchema? {
        var budget = SchemaBudget()
        return try? ParsedSchema.resolving(schema.source, budget: &budget) { target in
            self[target.near(schema.subject)].map {
                .source($0.schema.imported(by: schema.subject))
            }
        }
    }
}

extension SchemaVersion {
    var place: SubjectVersion { SubjectVersion(subject, version) }
}

extension [RegistryContents.Difference] {
    func write(_ session: ClusterSession) {
        Listing<Element>([
            .init("SUBJECT", "subject") { .text($0.subject) },
            .init("VERSION", "version") { .number($0.version.map(Int64.init)) },
            .init("DIFFERENCE", "difference") { .text($0.kind.rawValue) },
            .init("DETAIL", "detail") { .text($0.detail) },
        ]).write(self, session)
    }
}
