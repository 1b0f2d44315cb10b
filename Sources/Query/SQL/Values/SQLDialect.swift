/// Whose rules a query follows where PostgreSQL and ksqlDB differ.
package enum SQLDialect: String, Sendable, CaseIterable {
    /// A query gives PostgreSQL's answer, or fails.
    case postgres = "postgresql"
    /// A comparison with null is false, a null key has no group, and an expression that fails is null.
    case ksqlDB = "ksqldb"
}
