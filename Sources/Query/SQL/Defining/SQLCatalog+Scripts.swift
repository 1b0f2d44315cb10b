internal import ApusPrimitives

extension SQLCatalog {
    /// Throws unless the statements can run at each start of each instance, and have the same result as once.
    package func requireRepeatable(_ statements: [SQLStatement]) throws(SQLError) {
        var names: Set<ExactString> = []
        for statement in statements {
            switch statement.kind {
            case .set: break
            case .create(let create):
                if names.insert(create.name.name.declared.exact).inserted { continue }
                throw statement.error(
                    "\(create.name.name.declared) is defined twice; keep only its last definition")
            case .insert(let target, let select, _):
                if queries.contains(where: { statement.repeats($0.text) }) { continue }
                let former = queries.first { query in
                    query.isInsert && query.sink.name == target.name.declared
                        && query.sources.first?.name == select.source?.topic.declared
                        && !statements.contains { $0.repeats(query.text) }
                }
                guard let former else { continue }
                throw statement.error(
                    "\(former.id) inserts from the same stream, so rows could arrive twice; TERMINATE it, or keep its statement too"
                )
            default:
                throw statement.error(
                    "this statement would run again at each start, which only CREATE, INSERT … SELECT and SET may; run it separately"
                )
            }
        }
    }
}

/// What a statement asks about the catalog.
package enum CatalogQuestion {
    case sources([DeclaredSource], areTables: Bool)
    case source(DeclaredSource)
    case queries([PersistentQuery])
    case query(PersistentQuery)

    /// nil for another statement.
    package init?(_ statement: SQLStatement, _ catalog: SQLCatalog) throws(SQLError) {
        switch statement.kind {
        case .show(let listing) where listing == .streams || listing == .tables:
            let sources = catalog.sources.filter { $0.isTable == (listing == .tables) }
            self = .sources(
                sources.sorted { $0.name.exact < $1.name.exact }, areTables: listing == .tables)
        case .show(.queries): self = .queries(catalog.queries)
        case .explain(let name): self = .query(try catalog.requireQuery(name))
        case .describe(let written):
            guard let source = catalog.source(written) else { return nil }
            self = .source(source)
        default: return nil
        }
    }
}
