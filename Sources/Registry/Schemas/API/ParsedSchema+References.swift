/// What the caller has for a reference.
package enum ReferenceTarget: Sendable {
    case source(SchemaSource)
    /// From a cache. Its own references are not looked up again.
    case parsed(ParsedSchema)
}

extension ParsedSchema {
    /// Parses a schema and all that it refers to. A shared dependency is looked up and parsed once.
    ///
    /// - Parameters:
    ///   - lookUp: nil for a version that does not exist.
    ///   - didParse: gets each dependency that had to be parsed, for a cache.
    package static func resolving(
        _ source: SchemaSource, budget: inout SchemaBudget,
        didParse: (SubjectVersion, ParsedSchema) -> Void = { _, _ in },
        lookUp: (SubjectVersion) -> ReferenceTarget?
    ) throws(SchemaError) -> ParsedSchema {
        var done: [SubjectVersion: ParsedSchema] = [:]
        var chain = [Unfinished(origin: nil, source: source)]
        var count = 0
        while true {
            try budget.spend()
            let last = chain.count - 1
            guard let wanted = chain[last].nextReference else {
                let finished = chain.removeLast()
                let schema = try finished.parse(&budget)
                guard let origin = finished.origin else { return schema }
                done[origin] = schema
                didParse(origin, schema)
                continue
            }
            if let schema = done[wanted] {
                chain[last].imports.append(schema)
                continue
            }
            count += 1
            guard count <= budget.limits.references else {
                let limit = budget.limits.references
                throw SchemaError(.tooLarge, "the schema refers to more than \(limit) others")
            }
            guard !chain.contains(where: { $0.origin == wanted }) else {
                throw SchemaError(.invalidReference, "\(wanted) refers back to itself")
            }
            try budget.check(depth: chain.count)
            switch lookUp(wanted) {
            case .source(let source): chain.append(Unfinished(origin: wanted, source: source))
            case .parsed(let schema): done[wanted] = schema
            case nil: throw SchemaError(.invalidReference, "\(wanted) does not exist")
            }
        }
    }
}

/// A schema that waits for its references to be parsed.
private struct Unfinished {
    /// nil for the schema that was asked for.
    let origin: SubjectVersion?
    let source: SchemaSource
    var imports: [ParsedSchema] = []

    var nextReference: SubjectVersion? { source.references.dropFirst(imports.count).first?.target }

    func parse(_ budget: inout SchemaBudget) throws(SchemaError) -> ParsedSchema {
        do {
            return try ParsedSchema(source, imports: imports, budget: &budget)
        } catch {
            guard let origin, error.kind != .tooLarge else { throw error }
            throw SchemaError(.invalidReference, "\(origin) is invalid: \(error)")
        }
    }
}
