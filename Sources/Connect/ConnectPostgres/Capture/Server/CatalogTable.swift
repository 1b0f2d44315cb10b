internal import ApusConnectData
internal import ApusPrimitives

/// What the catalog says about a table, as far as choosing and publishing need it.
struct CatalogTable {
    /// Why a table must not be published.
    struct Flaw {
        /// It names the table, and says what to do.
        let sentence: String
        /// Whether the server would refuse its updates and deletions. Otherwise its records would have no key.
        var breaksWrites = true
    }

    /// The number of its last column that is not generated, with the end of its file's number, which changes when the
    /// table is rewritten.
    struct Layout {
        let number: UInt32

        /// The server writes no changes for the values that it computes while it adds a column.
        func hasComputedColumn(since earlier: UInt32) -> Bool {
            number >> 21 > earlier >> 21 && number << 11 != earlier << 11
        }
    }

    let id: UInt32
    let name: CapturedName
    let isPartitioned: Bool
    /// The table that it is a partition of, or 0.
    let parent: UInt32
    /// The transaction that made it a partition, or 0.
    let attachment: UInt32
    /// Whether it is known to have been created as a partition, and never to have been detached.
    let hasAlwaysBeenPartition: Bool
    /// The tables that it inherits from.
    let bases: [UInt32]
    let layout: Layout
    let isLogged: Bool
    let isOwned: Bool
    let hasPrimaryKey: Bool
    let isReadable: Bool
    let hidesRows: Bool
    private let hasIdentity: Bool
    private let isIdentityFull: Bool
    /// A generated column of its replica identity, and whether that is virtual.
    private let generated: (name: String, isVirtual: Bool)?

    /// It locks no table.
    ///
    /// Attaching and detaching update the catalog's rows of all ordinary columns. So if one of those is still from the
    /// command that wrote the row of the system column `ctid`, the table was created as a partition.
    static func all(on connection: PostgresConnection) async throws -> [CatalogTable] {
        try await connection.catalogRows(
            """
            SELECT c.oid, nspname, relname, relkind = 'p' AS partitioned, relpersistence = 'p' AS logged,
                (SELECT inhparent FROM pg_inherits WHERE relispartition AND inhrelid = c.oid) AS parent,
                (SELECT xmin FROM pg_inherits WHERE relispartition AND inhrelid = c.oid) AS attachment,
                (SELECT true FROM pg_attribute a, pg_attribute s WHERE relispartition AND s.attrelid = c.oid AND s.attnum = -1
                    AND a.attrelid = c.oid AND a.attinhcount > 0 AND a.xmin = s.xmin AND a.cmin = s.cmin LIMIT 1) AS born,
                ARRAY(SELECT inhparent FROM pg_inherits WHERE NOT relispartition AND inhrelid = c.oid) AS bases,
                (SELECT coalesce(max(attnum), 0) FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND attgenerated = ''
                    AND NOT attisdropped)::bigint * 2097152 + relfilenode::bigint % 2097152 AS layout,
                pg_has_role(relowner, 'USAGE') AS owned, relreplident = 'f' AS whole,
                (SELECT indimmediate FROM pg_index WHERE indrelid = c.oid AND indisprimary) AS keyed, key IS NOT NULL AS indexed,
                (SELECT max(attgenerated::text || attname::text) FROM pg_attribute WHERE attrelid = c.oid AND attgenerated <> ''
                    AND NOT attisdropped AND (relreplident = 'f' OR attnum = ANY (key))) AS generated,
                has_schema_privilege(n.oid, 'USAGE') AND has_any_column_privilege(c.oid, 'SELECT') AS readable,
                row_security_active(c.oid) AS hides
            FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
                LEFT JOIN LATERAL (SELECT indkey[:indnkeyatts - 1] AS key FROM pg_index WHERE indrelid = c.oid AND indisvalid
                    AND indimmediate AND (indisprimary AND relreplident = 'd' OR indisreplident AND relreplident = 'i')
                    LIMIT 1) i ON true
            WHERE relkind IN ('r', 'p') AND relpersistence <> 't' AND nspname NOT IN ('pg_catalog', 'information_schema')
            """
        ).map(CatalogTable.init)
    }

    private init(_ row: CatalogRow) throws {
        id = row.id("oid")
        name = CapturedName(schema: row.text("nspname"), table: row.text("relname"))
        isPartitioned = row.flag("partitioned")
        parent = row.id("parent")
        attachment = row.id("attachment")
        hasAlwaysBeenPartition = row.flag("born")
        bases = try row.list("bases")?.compactMap { UInt32($0) } ?? []
        layout = Layout(number: row.id("layout"))
        isLogged = row.flag("logged")
        isOwned = row.flag("owned")
        hasPrimaryKey = row.flag("keyed")
        isReadable = row.flag("readable")
        hidesRows = row.flag("hides")
        isIdentityFull = row.flag("whole")
        hasIdentity = row.flag("whole") || row.flag("indexed")
        generated = row["generated"].map { (String($0.dropFirst()), $0.hasPrefix("v")) }
    }

    /// - Parameter sendsGenerated: whether the publication has the stored generated columns.
    func flaw(version: Int64, sendsGenerated: Bool) -> Flaw? {
        guard isLogged else { return nil }
        let harm = "so publishing it makes its updates and deletions fail"
        guard hasIdentity else {
            return Flaw(
                sentence:
                    "\(name) has no replica identity, \(harm); give it a primary key, run ALTER TABLE \(name.quoted) "
                    + "REPLICA IDENTITY FULL, or exclude it")
        }
        guard let generated, generated.isVirtual || !sendsGenerated else { return nil }
        let cause = "the replica identity of \(name) has the generated column \(generated.name)"
        if version >= 180_000 {
            let remedy =
                generated.isVirtual
                ? "give it a primary key and REPLICA IDENTITY DEFAULT"
                : "set the publication's publish_generated_columns to stored"
            return Flaw(sentence: "\(cause), \(harm); \(remedy), or exclude it")
        }
        if isIdentityFull { return nil }
        return Flaw(
            sentence:
                "\(cause), which PostgreSQL sends only from version 18; run ALTER TABLE \(name.quoted) REPLICA IDENTITY "
                + "FULL and name other columns in message.key.columns, or exclude it",
            breaksWrites: false)
    }
}
