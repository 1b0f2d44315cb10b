internal import ApusPrimitives

/// What `SET` has said.
package struct SessionSettings: Sendable {
    private static let offsetReset = "auto.offset.reset"
    private static let dialectName = "sql.dialect"

    package var dialect = SQLDialect.postgres
    /// Whether EMIT CHANGES and new persistent queries begin with the earliest records; nil if nobody has said.
    package var startsAtEarliest: Bool?

    /// A result that lacked the existing records would be wrong, so only ksqlDB's dialect skips them by default.
    package var startsNewQueriesAtEarliest: Bool { startsAtEarliest ?? (dialect == .postgres) }

    /// Throws unless there is such a setting.
    package static func require(_ name: String) throws(SQLError) {
        try require(name, at: TextPlace())
    }

    private static func require(_ name: String, at place: TextPlace) throws(SQLError) {
        guard name != dialectName, KSQLSettings.bare(name) != offsetReset,
            KSQLSettings.reasonToIgnore(name) == nil
        else { return }
        throw .unsupported(
            "the setting '\(SQLValue.string(name).shortened)'", at: place,
            "there are only '\(offsetReset)' and '\(dialectName)'")
    }

    /// Those that have an effect, by ksqlDB's names.
    var properties: [(name: String, value: String)] {
        [
            ("ksql.streams." + Self.offsetReset, startsAtEarliest == true ? "earliest" : "latest"),
            ("ksql.streams.processing.guarantee", "exactly_once_v2"),
            (Self.dialectName, dialect.rawValue),
        ]
    }

    /// Returns a warning if the setting has no effect.
    package mutating func set(_ name: String, to value: String) throws(SQLError) -> String? {
        try set(name, to: value, at: TextPlace())
    }

    /// As `set`, if the statement is a SET.
    mutating func apply(_ statement: SQLStatement) throws(SQLError) -> String? {
        guard case .set(let name, let value) = statement.kind else { return nil }
        return try set(name, to: value, at: statement.place)
    }

    private mutating func set(_ name: String, to text: String, at place: TextPlace)
        throws(SQLError) -> String?
    {
        try Self.require(name, at: place)
        if let reason = KSQLSettings.reasonToIgnore(name) {
            return "'\(name.printable)' has no effect, because \(reason)"
        }
        let value = text.lowercased()
        if name == Self.dialectName {
            guard let chosen = SQLDialect(rawValue: value) else {
                throw SQLError("'\(name)' is 'postgresql' or 'ksqldb'", at: place)
            }
            dialect = chosen
        } else {
            guard value == "earliest" || value == "latest" else {
                throw SQLError("'\(name)' is 'earliest' or 'latest'", at: place)
            }
            startsAtEarliest = value == "earliest"
        }
        return nil
    }
}
