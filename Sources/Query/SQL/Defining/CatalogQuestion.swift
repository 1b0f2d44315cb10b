internal import ApusPrimitives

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
