internal import ApusConnectData

/// A table that the sink keeps for itself in the target.
struct SinkOwnTable {
    private let name: TableName
    private let contents: String
    private let columns: String
    private let rights: String

    static func offsets(_ name: TableName) -> Self {
        Self(
            name: name, contents: "its offsets",
            columns:
                "connector text, topic text, partition integer, topic_id text NOT NULL, tables text NOT NULL, "
                + "epoch bigint NOT NULL, next_offset bigint, PRIMARY KEY (connector, topic, partition)",
            rights: "SELECT, INSERT, UPDATE")
    }

    static func keys(_ name: TableName) -> Self {
        Self(
            name: name, contents: "the order of changes in several partitions",
            columns:
                "key uuid PRIMARY KEY, connector text NOT NULL, topic text NOT NULL, partition integer NOT NULL, "
                + "changed bigint NOT NULL, fields text",
            rights: "SELECT, INSERT, UPDATE, DELETE")
    }

    static func truncations(_ name: TableName) -> Self {
        Self(
            name: name, contents: "the truncations of several partitions",
            columns:
                "connector text, topic text, partition integer, topic_id text NOT NULL, position text NOT NULL, "
                + "end_offset bigint NOT NULL, PRIMARY KEY (connector, topic, partition)",
            rights: "SELECT, INSERT, UPDATE, DELETE")
    }

    private var creation: String { "CREATE TABLE IF NOT EXISTS \(name.quoted) (\(columns))" }

    func exists(on connection: PostgresConnection) async throws -> Bool {
        try await connection.run("SELECT pg_catalog.to_regclass($1)", [name.quoted]).rows != [[nil]]
    }

    /// Even with IF NOT EXISTS, creating needs the right to create.
    func create(on connection: PostgresConnection) async throws {
        do {
            if try await !exists(on: connection) { try await connection.run(creation) }
        } catch let error as PostgresError {
            if !error.isLostRace { throw await explained(error, on: connection) }
        }
    }

    /// If a right is missing, it says what the database's owner has to run.
    func explained(_ error: PostgresError, on connection: PostgresConnection) async -> ConnectError
    {
        guard ["42501", "3F000"].contains(error.code) else {
            return error.tableError("cannot keep \(contents) in \(name)")
        }
        _ = try? await connection.run("ROLLBACK")
        let row = try? await connection.run("SELECT quote_ident(current_user)").rows.first
        let user = row?.first.flatMap(\.self) ?? "the connector's user"
        return ConnectError(
            .failure,
            "the sink keeps \(contents) in the table \(name), but cannot: \(error); set offsets.table.name "
                + "to a table that it may create, or have the database's owner run: \(creation); "
                + "GRANT \(rights) ON \(name.quoted) TO \(user)")
    }
}
