internal import ApusConnectData
internal import ApusPrimitives

/// A row of a query, by the names of its columns.
struct CatalogRow {
    fileprivate let columns: [PostgresResult.Column]
    fileprivate let values: [String?]

    subscript(name: String) -> String? { zip(columns, values).first { $0.0.name == name }?.1 }

    func text(_ name: String) -> String { self[name] ?? "" }
    func flag(_ name: String) -> Bool { self[name] == "t" || self[name] == "true" }
    func number(_ name: String) -> Int64 { Int64(text(name)) ?? 0 }
    func id(_ name: String) -> UInt32 { UInt32(text(name)) ?? 0 }

    /// The elements of an array; nil for NULL.
    func list(_ name: String) throws -> [String]? {
        try self[name].map { try CapturedText.array(Bytes($0)).elements.compactMap { $0?.text } }
    }
}

extension PostgresConnection {
    func catalogRows(_ text: String, _ values: String?...) async throws -> [CatalogRow] {
        let result = try await run(text, values)
        return result.rows.map { CatalogRow(columns: result.columns, values: $0) }
    }

    /// The locks that are held or awaited on these tables.
    func locks(on tables: [UInt32]) async throws -> [CatalogRow] {
        try await catalogRows(
            """
            SELECT relation, mode, granted, virtualtransaction FROM pg_locks WHERE relation = ANY ($1::oid[])
                AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
            """, "{\(tables.map { "\($0)" }.joined(separator: ","))}")
    }

    /// For a statement that always has a row.
    func catalogRow(_ text: String) async throws -> CatalogRow {
        guard let row = try await catalogRows(text).first else {
            throw PostgresError(message: "the server has returned no row")
        }
        return row
    }
}

/// The ordinary connection of capture, and what the server says of itself.
struct CaptureServer: Sendable {
    /// A copy may take hours, and must fail rather than leave out rows that a policy hides. A database without an encoding sends
    /// its bytes as they are, so that one bad value is one bad record.
    private static let sessionSettings = """
        SET search_path = ''; SET row_security = off;
        SELECT set_config('client_encoding', 'SQL_ASCII', false) WHERE current_setting('server_encoding') = 'SQL_ASCII';
        SELECT set_config(name, '0', false) FROM pg_settings WHERE name IN ('statement_timeout', 'lock_timeout',
            'idle_in_transaction_session_timeout', 'idle_session_timeout', 'transaction_timeout');
        SELECT set_config(name, '10s', false) FROM pg_settings
        WHERE name = 'wal_sender_timeout' AND context = 'user' AND setting <> '0' AND length(setting) < 5
        """

    let connection: PostgresConnection
    let settings: CaptureSettings
    /// Such as 150004.
    let version: Int64
    let moneyDigits: Int
    private let hasLogicalLog: Bool
    private let isStandby: Bool
    private let mayReplicate: Bool

    init(_ connection: PostgresConnection, _ settings: CaptureSettings) async throws {
        self.connection = connection
        self.settings = settings
        try await connection.run(Self.sessionSettings)
        let facts = try await connection.catalogRow(
            """
            SELECT current_setting('server_version_num') AS version, current_setting('wal_level') = 'logical' AS logical,
                pg_is_in_recovery() AS standby, scale(0::money::numeric) AS digits,
                EXISTS (SELECT FROM pg_roles WHERE rolname = current_user AND (rolsuper OR rolreplication)
                    OR rolname = 'rds_replication' AND pg_has_role(oid, 'member')) AS replicates
            """)
        version = facts.number("version")
        moneyDigits = Int(facts.number("digits"))
        hasLogicalLog = facts.flag("logical")
        isStandby = facts.flag("standby")
        mayReplicate = facts.flag("replicates")
        guard version >= 120_000 else {
            throw ConnectError(.failure, "change capture needs PostgreSQL 12 or later")
        }
    }

    var role: String { PostgresName.quoted(settings.login.user) }

    /// How much of its log the server keeps for the slot; nil if there is none.
    func retainedBytes() async throws -> Int64? {
        try await connection.catalogRows(
            "SELECT pg_current_wal_lsn() - restart_lsn AS bytes FROM pg_replication_slots WHERE slot_name = $1",
            settings.slot
        ).first?.number("bytes")
    }

    /// Opens the connection for the stream. The caller closes it.
    func connectForReplication(_ host: ConnectHost) async throws -> PostgresConnection {
        if isStandby {
            throw ConnectError(
                .outage,
                "\(settings.login.address) is a standby; promote it, or set database.hostname to the primary"
            )
        }
        guard hasLogicalLog else {
            throw ConnectError(
                .failure,
                "the server's wal_level is not logical; run ALTER SYSTEM SET wal_level = logical, restart PostgreSQL, "
                    + "and restart the connector")
        }
        let stream: PostgresConnection
        do {
            stream = try await PostgresConnection(connection.login, host, isReplication: true)
        } catch let error
            as ConnectError where !mayReplicate
        {
            throw ConnectError(.failure, "\(error); run ALTER ROLE \(role) REPLICATION")
        }
        do { try await stream.run(Self.sessionSettings) } catch {
            await stream.close()
            throw error
        }
        return stream
    }
}
