internal import ApusConnectData
internal import ApusPrimitives

/// The name of a table, as PostgreSQL stores it.
struct TableName: Sendable, CustomStringConvertible {
    /// PostgreSQL cuts longer names.
    static let mostBytes = 63

    /// nil leaves the choice to the search path.
    let schema: String?
    let table: String

    var description: String { schema.map { "\($0).\(table)" } ?? table }

    var quoted: String {
        (schema.map { PostgresName.quoted($0) + "." } ?? "") + PostgresName.quoted(table)
    }

    /// Whether both could name one table, with some search path.
    func mayBe(_ other: TableName) -> Bool {
        table.exact == other.table.exact
            && (schema == nil || other.schema == nil || schema?.exact == other.schema?.exact)
    }

    /// What PostgreSQL makes of a name that is not quoted.
    static func folded(_ name: String) -> String {
        String(decoding: name.utf8.map { $0 &- 0x41 < 26 ? $0 | 0x20 : $0 }, as: UTF8.self)
    }

    /// What PostgreSQL keeps of a name.
    static func clipped(_ name: String) -> String {
        guard name.utf8.count > mostBytes else { return name }
        let bytes = Array(name.utf8)
        let end = bytes[...mostBytes].lastIndex { $0 & 0xc0 != 0x80 } ?? 0
        return String(decoding: bytes[..<end], as: UTF8.self)
    }
}

extension TableName {
    /// Reads `table`, `schema.table` or `database.schema.table`.
    init(parsing text: String, database: String) throws(ConnectError) {
        var parts = ConfigurationText.list(text, separator: ".")
        if parts.count == 3, parts[0].exact == database.exact { parts.removeFirst() }
        guard let last = parts.last, parts.count <= 2, !parts.contains(""), !text.utf8.contains(0)
        else {
            throw ConnectError(
                .failure, "it must be a table, or a schema and a table with a dot between them")
        }
        // Two names that differ only further on would be one table.
        guard parts.allSatisfy({ $0.utf8.count <= Self.mostBytes }) else {
            throw ConnectError(.failure, "PostgreSQL's names have at most \(Self.mostBytes) bytes")
        }
        self.init(schema: parts.count == 2 ? parts[0] : nil, table: last)
    }
}
