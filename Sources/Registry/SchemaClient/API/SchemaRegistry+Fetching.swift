internal import ApusClient
internal import ApusPrimitives
package import ApusSchemas
internal import Synchronization

/// The schemas that records have named, and the requests for them that are under way.
struct FetchedSchemas: Sendable {
    struct Key: Hashable, Sendable {
        let identifier: SchemaIdentifier
        /// Each context has ids of its own. Empty for the default one.
        let context: ExactString
    }

    var cache = SchemaCache<Key, ParsedSchema>()
    var pending: [Key: Promise<Result<ParsedSchema, SchemaRegistryError>>] = [:]
}

extension SchemaRegistry {
    /// The schema that a record names. Calls for one schema share their requests.
    ///
    /// - Parameter subject: decides the context.
    /// - Returns: a failure if the registry has said that there is no such schema, or it is invalid.
    /// - Throws: any other failure, which says nothing about the record.
    package nonisolated(nonsending) func schema(
        _ identifier: SchemaIdentifier, near subject: String = ""
    )
        async throws -> Result<ParsedSchema, SchemaRegistryError>
    {
        let key = FetchedSchemas.Key(
            identifier: identifier, context: SubjectVersion.context(of: subject).exact)
        if let known = fetched.withLock({ $0.cache.fresh(key) }) { return known }
        let own = Promise<Result<ParsedSchema, SchemaRegistryError>>()
        let shared = fetched.withLock { state in
            if state.pending[key] == nil { state.pending[key] = own }
            return state.pending[key] ?? own
        }
        // In a task of its own, because cancelling one caller must not fail the others.
        if shared === own { Task { await fetch(key, into: own) } }
        return try await shared.value
    }

    /// What `schema` returns in the default context; nil if it would have to ask the registry.
    package func cachedSchema(_ identifier: SchemaIdentifier) -> Result<
        ParsedSchema, SchemaRegistryError
    >? {
        let key = FetchedSchemas.Key(identifier: identifier, context: "".exact)
        return fetched.withLock { $0.cache.fresh(key) }
    }

    private func fetch(
        _ key: FetchedSchemas.Key, into promise: Promise<Result<ParsedSchema, SchemaRegistryError>>
    ) async {
        let outcome: Result<Result<ParsedSchema, SchemaRegistryError>, any Error>
        do {
            let source = try await source(of: key.identifier, in: key.context.text)
            let schema = try await parse(source, near: key.context.text)
            fetched.withLock { $0.cache.store(schema, for: key, textBytes: source.text.utf8.count) }
            outcome = .success(.success(schema))
        } catch let error as SchemaRegistryError
            where [.notFound, .invalidSchema].contains(error.kind)
        {
            fetched.withLock { $0.cache.store(failure: error, for: key) }
            outcome = .success(.failure(error))
        } catch {
            outcome = .failure(error)
        }
        fetched.withLock { $0.pending[key] = nil }
        promise.finish(outcome)
    }

    /// The text that has this id or GUID. It is not cached.
    package func source(of identifier: SchemaIdentifier, in context: String = "") async throws
        -> SchemaSource
    {
        let missing = SchemaRegistryError(
            .notFound, "the registry has no \(identifier)", code: 40403)
        let path: [String]
        switch identifier {
        case .id(let id) where id < 0: throw missing
        case .id(let id): path = ["schemas", "ids", "\(id)"]
        case .guid(let guid): path = ["schemas", "guids", guid.description]
        }
        do {
            let query = context.isEmpty ? [] : [("subject", context)]
            return try SchemaSource(await connection.call("GET", path, query: query))
        } catch let error as SchemaRegistryError {
            // A registry without that route has no GUIDs.
            throw error.kind == .notFound || error.code == 404 && path[1] == "guids"
                ? missing : error
        }
    }

    /// Fetches all that a schema refers to, and parses it.
    ///
    /// - Parameter subject: references without a context are in the context of this subject.
    package func parse(_ source: SchemaSource, near subject: String = "") async throws
        -> ParsedSchema
    {
        var budget = SchemaBudget()
        var sources: [SubjectVersion: SchemaSource] = [:]
        var wanted = source.references.map(\.target)
        // With more than the limit, parsing says so.
        while let target = wanted.popLast(), sources.count <= budget.limits.references {
            if sources[target] != nil { continue }
            let owner = target.near(subject).subject
            let found = try await version(target.version, of: owner, includingDeleted: true)
                .imported(by: subject)
            sources[target] = found
            wanted += found.references.map(\.target)
        }
        do {
            return try ParsedSchema.resolving(source, budget: &budget) {
                sources[$0].map(ReferenceTarget.source)
            }
        } catch {
            throw SchemaRegistryError(.invalidSchema, "the schema is invalid: \(error)")
        }
    }
}

extension SchemaVersion {
    /// The references of a schema in another context than the root's lie in its own, so they then name it.
    package func imported(by root: String) -> SchemaSource {
        if SubjectVersion.context(of: subject) == SubjectVersion.context(of: root) { return source }
        var result = source
        for (place, reference) in source.references.enumerated() {
            result.references[place].subject = reference.target.near(subject).subject
        }
        return result
    }
}
