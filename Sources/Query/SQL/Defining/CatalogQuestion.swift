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
            self.init(all: listing, in: catalog)
        case .show(.queries): self = .queries(catalog.queries)
        case .explain(let name): self = .query(try catalog.requireQuery(name))
        case .describe(let written):
            guard let source = catalog.source(written) else { return nil }
            self = .source(source)
        default: return nil
        }
    }

    /// For DESCRIBE STREAMS and DESCRIBE TABLES; nil for another statement. Those words can also be the names of topics.
    package init?(describingAll statement: SQLStatement, _ catalog: SQLCatalog) {
        guard case .describe(let written) = statement.kind, !written.isTopic,
            let listing = SQLStatement.Listing(rawValue: written.topic.declared),
            listing == .streams || listing == .tables
        else { return nil }
        self.init(all: listing, in: catalog)
    }

    private init(all listing: SQLStatement.Listing, in catalog: SQLCatalog) {
        let sources = catalog.sources.filter { $0.isTable == (listing == .tables) }
        self = .sources(
            sources.sorted { $0.name.exact < $1.name.exact }, areTables: listing == .tables)
    }
}
