internal import ApusPrimitives
internal import ApusSchemas

/// Keeps the schemas that were parsed lately. For any thread; parsing happens outside the lock.
final class ParsedSchemaCache: SchemaParser {
    private final class Entry: SchemaForms {
        let schema: ParsedSchema
        /// All that it refers to, directly or not. A version may be deleted and registered again,
        /// so the entry counts only for a state that has these.
        let dependencies: [VersionKey: StoredSchema]
        private let forms = Guarded<[String?]>([nil, nil, nil, nil])

        init(_ schema: ParsedSchema, dependencies: [VersionKey: StoredSchema]) {
            (self.schema, self.dependencies) = (schema, dependencies)
        }

        var printed: String { form(0) { schema.printed } }
        var normalized: String { form(1) { schema.normalized } }
        var identityForm: String { form(2) { schema.identityForm } }
        var lookupForm: String { form(3) { schema.lookupForm } }

        private func form(_ index: Int, _ make: () -> String) -> String {
            if let known = forms.withLock({ $0[index] }) { return known }
            let text = make()
            forms.withLock { $0[index] = text }
            return text
        }

        /// An entry keeps its dependencies alive, parsed.
        var weight: Int {
            dependencies.values.reduce(256 + schema.source.text.utf8.count) { $0 + $1.body.count }
        }
    }

    /// Drops what was not used while `limit` was added.
    private struct Generations<Key: Hashable & Sendable, Value: Sendable>: Sendable {
        let limit: Int
        private var (young, old): ([Key: Value], [Key: Value]) = ([:], [:])
        private var weight = 0

        init(limit: Int) { self.limit = limit }

        mutating func value(for key: Key, weight: (Value) -> Int) -> Value? {
            if let value = young[key] { return value }
            guard let value = old.removeValue(forKey: key) else { return nil }
            set(value, for: key, weight: weight(value))
            return value
        }

        mutating func set(_ value: Value, for key: Key, weight added: Int) {
            if weight >= limit, young.count >= 4 { (old, young, weight) = (young, [:], 0) }
            young[key] = value
            weight += added
        }
    }

    private struct HashKey: Hashable {
        let guid: SchemaGUID
        let typeName: String
        let context: Subject
    }

    private struct KnownHash {
        let hash: Int
        /// What a reference points to may change, and the schema's own GUID does not show that.
        let dependencies: [VersionKey: SchemaGUID]

        var weight: Int { 1 + dependencies.count }
    }

    private let entries: Guarded<Generations<SchemaSource, Entry>>
    /// These outlast the entries, so that a subject with many versions is not parsed again and again.
    private let hashes = Guarded(Generations<HashKey, KnownHash>(limit: 20_000))

    /// - Parameter textBytes: up to twice as much text is kept, and takes many times that when parsed.
    init(textBytes: Int = 256 << 10) { entries = Guarded(Generations(limit: textBytes)) }

    func parse(
        _ given: SchemaSource, near subject: Subject, in state: RegistryState,
        budget: inout SchemaBudget
    ) throws(SchemaError) -> any SchemaForms {
        try entry(for: given, near: subject, in: state, budget: &budget)
    }

    private func entry(
        for given: SchemaSource, near subject: Subject, in state: RegistryState,
        budget: inout SchemaBudget
    ) throws(SchemaError) -> Entry {
        let source = Self.qualified(given, near: subject)
        if let entry = cached(source, in: state) { return entry }
        var dependencies: [VersionKey: StoredSchema] = [:]
        let schema = try ParsedSchema.resolving(source, budget: &budget) { wanted in
            let key = VersionKey(Subject(wanted.subject), wanted.version)
            guard let stored = state.target(key)?.schema, let own = stored.source else {
                return nil
            }
            dependencies[key] = stored
            let source = Self.qualified(own, near: key.subject)
            guard let entry = cached(source, in: state) else { return .source(source) }
            dependencies.merge(entry.dependencies) { first, _ in first }
            return .parsed(entry.schema)
        }
        let limit = budget.limits.references
        if dependencies.count > limit {
            throw SchemaError(.tooLarge, "the schema refers to more than \(limit) others")
        }
        let entry = Entry(schema, dependencies: dependencies)
        entries.withLock { $0.set(entry, for: source, weight: entry.weight) }
        return entry
    }

    func lookupHash(
        of schema: StoredSchema, near subject: Subject, in state: RegistryState,
        budget: inout SchemaBudget
    ) -> Int? {
        let key = HashKey(guid: schema.guid, typeName: schema.typeName, context: subject.context)
        if let known = hashes.withLock({ $0.value(for: key) { $0.weight } }),
            known.dependencies.allSatisfy({ state.target($0.key)?.schema.guid == $0.value })
        {
            return known.hash
        }
        guard let source = schema.source,
            let entry = try? entry(for: source, near: subject, in: state, budget: &budget)
        else { return nil }
        let form = entry.lookupForm
        // The form may include references that were cached, and so have cost nothing yet. Once the
        // budget is spent, no further version is parsed.
        if !entry.dependencies.isEmpty { try? budget.spend(form.utf8.count / 16) }
        let known = KnownHash(
            hash: form.exact.hashValue, dependencies: entry.dependencies.mapValues(\.guid))
        hashes.withLock { $0.set(known, for: key, weight: known.weight) }
        return known.hash
    }

    private func cached(_ source: SchemaSource, in state: RegistryState) -> Entry? {
        let entry = entries.withLock { $0.value(for: source) { $0.weight } }
        let isCurrent = entry?.dependencies.allSatisfy { key, schema in
            state.target(key).map { $0.schema === schema || $0.schema.body == schema.body } ?? false
        }
        return isCurrent == true ? entry : nil
    }

    /// The source with the full names of its references' subjects.
    private static func qualified(_ source: SchemaSource, near subject: Subject) -> SchemaSource {
        var result = source
        for (place, reference) in source.references.enumerated() {
            result.references[place].subject = Subject(reference.subject, near: subject).description
        }
        return result
    }
}
