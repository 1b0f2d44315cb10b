package import ApusSQL

/// How statements and persistent queries run.
public struct SQLQueryOptions: Sendable {
    /// About how many bytes a query may hold: its groups, joins and tables, and the rows of a collected result. It does
    /// not limit the state of persistent queries.
    public var memoryLimit = 256 << 20

    /// Programs with the same catalog share their streams, tables and persistent queries. The names of its topics,
    /// groups and transactional ids begin with this, which has up to 60 characters.
    public var catalog = "_apus-sql"

    /// How many persistent queries the catalog may have.
    public var queryLimit = 32

    /// `ApusSchemaSQL` sets it.
    package var schemas: (any SQLSchemas)?
    /// What errors call these settings.
    package var names = (
        memoryLimit: "memoryLimit", queryLimit: "queryLimit",
        registry: "the registry of ApusSchemaSQL"
    )

    /// The defaults.
    public init() {}
}
